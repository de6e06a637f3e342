#ifndef POSTHOUSE_LINES_H
#define POSTHOUSE_LINES_H

#include <stdbool.h>
#include <stddef.h>

/// The length of some whole lines at the start that end in CR LF and have no other CR or LF. None
/// but the first begins with a dot or NUL. It may leave out the last such lines.
///
/// Sets `has_eight_bit` if it sees a byte above 127, and never looks past a line that is not plain.
size_t posthouse_plain_lines(const void *bytes, size_t count, bool *has_eight_bit);

/// Copies text in DKIM's relaxed form: a run of blanks becomes one space, or nothing before CR LF.
/// The last byte must not be a blank or CR. `out` needs `count` bytes. Returns how many it got.
size_t posthouse_relax_lines(const void *bytes, size_t count, void *out);

/// Whether the word RCPT stands anywhere, or DATA or BDAT at the start of a line, in any case.
bool posthouse_has_command(const void *bytes, size_t count);

#endif
