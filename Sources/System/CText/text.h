#ifndef POSTHOUSE_TEXT_H
#define POSTHOUSE_TEXT_H

#include <stdbool.h>
#include <stddef.h>

/// Bytes that a function has read and written.
typedef struct {
    size_t read, written;
} posthouse_progress;

/// The number of bytes before the first quote, backslash or control character.
size_t posthouse_json_plain(const void *bytes, size_t count);

/// Decodes the inside of a JSON string. It stops at a quote, a control character, a surrogate, a
/// faulty escape, and when fewer than 32 bytes of `room` are left.
posthouse_progress posthouse_json_unescape(const void *bytes, size_t count, void *out, size_t room);

/// The number of bytes before the first that is no digit of base64.
size_t posthouse_base64_digits(const void *bytes, size_t count);

/// Decodes `count` bytes that are all digits of base64. `out` needs `count * 3 / 4` bytes.
size_t posthouse_base64_decode(const void *bytes, size_t count, void *out);

/// Encodes a text as quoted-printable. LF and CR LF end a line. It stops when fewer than 32 bytes
/// of `room` are left; `column` carries the state to the next call, and begins at 0.
posthouse_progress posthouse_quoted_printable(const void *bytes, size_t count, void *out,
                                              size_t room, size_t *column);

/// Converts a text in `charset` to UTF-8, as far as `room` lasts. A byte that is not valid becomes
/// U+FFFD. Returns the number of bytes written, or -1 if the C library lacks the charset.
long posthouse_to_utf8(const char *charset, const void *bytes, size_t count, void *out,
                       size_t room);

#endif
