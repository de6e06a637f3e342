// lines.c - passes over ordinary lines of mail, 16 bytes a step. Swift's vectors are too slow in a
// debug build.

#include "lines.h"

#include <stdint.h>
#include <string.h>

typedef unsigned char lanes __attribute__((vector_size(16)));

static inline lanes lanes_at(const unsigned char *bytes) {
    lanes all;
    memcpy(&all, bytes, sizeof all);
    return all;
}

static inline bool any(lanes all) {
    uint64_t halves[2];
    memcpy(halves, &all, sizeof halves);
    return (halves[0] | halves[1]) != 0;
}

size_t posthouse_plain_lines(const void *bytes, size_t count, bool *has_eight_bit) {
    const unsigned char *start = bytes;
    if (count == 0 || start[0] == '\n') return 0;
    size_t end = 0;
    lanes seen = {0};
    for (; count - end > sizeof(lanes); end += sizeof(lanes)) {
        lanes here = lanes_at(start + end), next = lanes_at(start + end + 1);
        lanes unpaired = (lanes)((here == '\r') ^ (next == '\n'));
        lanes odd_start = (lanes)((here == '\n') & ((next == '.') | (next == 0)));
        if (any(unpaired | odd_start)) break;
        seen |= here;
    }
    if (any(seen & 0x80)) *has_eight_bit = true;
    while (end > 0 && start[end - 1] != '\n') end--;
    return end;
}
