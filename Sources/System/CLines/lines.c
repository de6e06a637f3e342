// lines.c - passes over ordinary lines of mail, 16 bytes a step. Swift's vectors are too slow in a
// debug build.

#include "lines.h"

#include <stdint.h>
#include <string.h>
#include <strings.h>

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

static inline bool is_blank(unsigned char byte) { return byte == ' ' || byte == '\t'; }

size_t posthouse_relax_lines(const void *bytes, size_t count, void *out) {
    const unsigned char *in = bytes, *end = in + count;
    unsigned char *to = out;
    while (in < end) {
        if ((size_t)(end - in) > sizeof(lanes)) {
            lanes here = lanes_at(in), next = lanes_at(in + 1);
            lanes odd = (lanes)((here == '\t') | ((here == ' ') & (next <= ' ')));
            memcpy(to, in, sizeof here);
            size_t same = any(odd) ? 0 : sizeof here;
            while (same < sizeof here && !odd[same]) same++;
            in += same, to += same;
            if (same == sizeof here) continue;
        }
        if (!is_blank(*in)) {
            *to++ = *in++;
            continue;
        }
        while (in < end && is_blank(*in)) in++;
        if (end - in < 2 || in[0] != '\r' || in[1] != '\n') *to++ = ' ';
    }
    return (size_t)(to - (unsigned char *)out);
}

static inline lanes begins_with(const unsigned char *at, const char letters[3]) {
    return (lanes)(((lanes_at(at) | 0x20) == (unsigned char)letters[0])
        & ((lanes_at(at + 1) | 0x20) == (unsigned char)letters[1])
        & ((lanes_at(at + 2) | 0x20) == (unsigned char)letters[2]));
}

static bool is_command(const char *start, size_t at) {
    const char *word = start + at;
    if ((unsigned char)word[4] > ' ') return false;
    if (strncasecmp(word, "rcpt", 4) == 0) return true;
    return (at == 0 || word[-1] == '\n')
        && (strncasecmp(word, "data", 4) == 0 || strncasecmp(word, "bdat", 4) == 0);
}

bool posthouse_has_command(const void *bytes, size_t count) {
    for (size_t at = 0; at + 4 < count; at += sizeof(lanes)) {
        const unsigned char *here = (const unsigned char *)bytes + at;
        if (count - at >= sizeof(lanes) + 4) {
            lanes near = begins_with(here, "rcp") | begins_with(here, "dat")
                | begins_with(here, "bda");
            if (!any(near)) continue;
        }
        for (size_t i = at; i < at + sizeof(lanes) && i + 4 < count; i++) {
            if (is_command(bytes, i)) return true;
        }
    }
    return false;
}
