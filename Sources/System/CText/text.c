// text.c - the inner loops of JSON strings, base64 and quoted-printable, 16 bytes a step. Swift's
// vectors are too slow in a debug build.

#include "text.h"

#include <stdint.h>
#include <string.h>

typedef unsigned char lanes __attribute__((vector_size(16)));

/// What one step may write, at most.
enum { step_room = 32 };

/// Lanes past the end are 0, which no scan below takes as plain.
static inline lanes lanes_at(const unsigned char *bytes, size_t count) {
    lanes all = {0};
    if (count >= sizeof all) {
        memcpy(&all, bytes, sizeof all);
    } else if (count > 0) {
        memcpy(&all, bytes, count);
    }
    return all;
}

_Static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, "the first lane is the lowest byte");

/// The index of the first lane that is set, or 16.
static inline size_t first(lanes all) {
    uint64_t halves[2];
    memcpy(halves, &all, sizeof halves);
    if (halves[0]) return (size_t)__builtin_ctzll(halves[0]) / 8;
    return halves[1] ? 8 + (size_t)__builtin_ctzll(halves[1]) / 8 : 16;
}

static inline size_t json_plain(lanes all) {
    return first((lanes)((all < 0x20) | (all == '"') | (all == '\\')));
}

size_t posthouse_json_plain(const void *bytes, size_t count) {
    const unsigned char *in = bytes;
    for (size_t at = 0;; at += sizeof(lanes)) {
        size_t run = json_plain(lanes_at(in + at, count - at));
        if (run < sizeof(lanes)) return at + run;
    }
}

/// Four hexadecimal digits, or -1.
static inline int code_at(const unsigned char *in) {
    int code = 0;
    for (int at = 0; at < 4; at++) {
        unsigned digit = (unsigned)in[at] - '0', letter = ((unsigned)in[at] | 0x20) - 'a';
        if (digit > 9 && letter > 5) return -1;
        code = code << 4 | (int)(digit <= 9 ? digit : letter + 10);
    }
    return code;
}

posthouse_progress posthouse_json_unescape(const void *bytes, size_t count, void *to, size_t room) {
    static const unsigned char escapes[256] = {
        ['"'] = '"', ['\\'] = '\\', ['/'] = '/', ['b'] = 8,
        ['f'] = 12,  ['n'] = 10,    ['r'] = 13,  ['t'] = 9,
    };
    const unsigned char *in = bytes;
    unsigned char *out = to;
    size_t at = 0, end = 0;
    while (room - end >= step_room) {
        lanes all = lanes_at(in + at, count - at);
        size_t run = json_plain(all);
        memcpy(out + end, &all, sizeof all);
        at += run, end += run;
        if (run == sizeof all) continue;
        if (count - at < 2 || in[at] != '\\') break;
        if (escapes[in[at + 1]]) {
            out[end++] = escapes[in[at + 1]];
            at += 2;
            continue;
        }
        int code = in[at + 1] == 'u' && count - at >= 6 ? code_at(in + at + 2) : -1;
        if (code < 0 || (code >= 0xD800 && code < 0xE000)) break;
        at += 6;
        if (code >= 0x800) {
            out[end++] = (unsigned char)(0xE0 | code >> 12);
            out[end++] = (unsigned char)(0x80 | (code >> 6 & 63));
        } else if (code >= 0x80) {
            out[end++] = (unsigned char)(0xC0 | code >> 6);
        }
        out[end++] = (unsigned char)(code < 0x80 ? code : 0x80 | (code & 63));
    }
    return (posthouse_progress){at, end};
}

size_t posthouse_base64_digits(const void *bytes, size_t count) {
    const unsigned char *in = bytes;
    for (size_t at = 0;; at += sizeof(lanes)) {
        lanes all = lanes_at(in + at, count - at);
        // The slash comes right before the figures.
        lanes letter = (all | 0x20) - 'a', figure = all - '/';
        size_t run = first((lanes)((letter > 25) & (figure > 10) & (all != '+')));
        if (run < sizeof all) return at + run;
    }
}

size_t posthouse_base64_decode(const void *bytes, size_t count, void *to) {
    typedef uint32_t words __attribute__((vector_size(16)));
    const unsigned char *in = bytes;
    unsigned char *out = to;
    size_t end = 0;
    for (size_t at = 0; at < count; at += sizeof(lanes)) {
        lanes all = lanes_at(in + at, count - at);
        lanes shift = ((lanes)(all >= 'a') & (unsigned char)(26 - 'a')) |
                      ((lanes)((all >= 'A') & (all <= 'Z')) & (unsigned char)(0 - 'A')) |
                      ((lanes)((all >= '0') & (all <= '9')) & (52 - '0')) |
                      ((lanes)(all == '+') & (62 - '+')) | ((lanes)(all == '/') & (63 - '/'));
        words six = (words)(all + shift);
        // Each word's four digits become its three lowest bytes.
        words three = (six << 2 & 0xFC) | (six >> 12 & 0x03) | (six << 4 & 0xF000) |
                      (six >> 10 & 0x0F00) | (six << 6 & 0xC00000) | (six >> 8 & 0x3F0000);
        uint64_t low = three[0] | (uint64_t)three[1] << 24 | (uint64_t)three[2] << 48;
        uint64_t twelve[2] = {low, three[2] >> 16 | (uint64_t)three[3] << 8};
        if (count - at >= sizeof all) {
            memcpy(out + end, twelve, 12);
            end += 12;
        } else {
            memcpy(out + end, twelve, (count - at) * 3 / 4);
            end += (count - at) * 3 / 4;
        }
    }
    return end;
}

/// The length of the line end at `at`, or 0.
static inline size_t line_end(const unsigned char *in, size_t at, size_t count) {
    if (at < count && in[at] == '\n') return 1;
    return at + 1 < count && in[at] == '\r' && in[at + 1] == '\n' ? 2 : 0;
}

static inline bool is_blank(unsigned char byte) { return byte == ' ' || byte == '\t'; }

posthouse_progress posthouse_quoted_printable(const void *bytes, size_t count, void *to,
                                              size_t room, size_t *state) {
    // Characters of a line, without the `=` that breaks it (RFC 2045 §6.7).
    enum { columns = 75 };
    const unsigned char *in = bytes;
    unsigned char *out = to;
    size_t at = 0, end = 0, column = *state;
    while (at < count && room - end >= step_room) {
        lanes all = lanes_at(in + at, count - at);
        size_t run = first((lanes)((all < 0x20) | (all > 0x7E) | (all == '=')));
        if (run > columns - column) run = columns - column;
        // A blank may turn out to be the last of its line.
        if (run > 0 && in[at + run - 1] == ' ') run--;
        memcpy(out + end, &all, sizeof all);
        at += run, end += run, column += run;
        if (run == sizeof all || at == count) continue;
        size_t length = line_end(in, at, count);
        if (length > 0) {
            memcpy(out + end, "\r\n", 2);
            at += length, end += 2, column = 0;
            continue;
        }
        unsigned char byte = in[at++];
        bool is_plain = is_blank(byte) ? at < count && line_end(in, at, count) == 0
                                       : byte > 0x20 && byte < 0x7F && byte != '=';
        if (column + (is_plain ? 1 : 3) > columns) {
            memcpy(out + end, "=\r\n", 3);
            end += 3, column = 0;
            // No line of our making begins like a boundary, or with a dot (RFC 2049 §3).
            if (byte == '.' || (byte == '-' && at < count && in[at] == '-')) is_plain = false;
        }
        if (is_plain) {
            out[end++] = byte;
            column += 1;
        } else {
            out[end++] = '=';
            out[end++] = (unsigned char)"0123456789ABCDEF"[byte >> 4];
            out[end++] = (unsigned char)"0123456789ABCDEF"[byte & 15];
            column += 3;
        }
    }
    *state = column;
    return (posthouse_progress){at, end};
}
