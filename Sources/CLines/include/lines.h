#ifndef POSTHOUSE_LINES_H
#define POSTHOUSE_LINES_H

#include <stdbool.h>
#include <stddef.h>

/// The length of some whole lines at the start that end in CR LF and have no other CR or LF. None
/// but the first begins with a dot or NUL. It may leave out the last such lines.
///
/// Sets `has_eight_bit` if it sees a byte above 127, and never looks past a line that is not plain.
size_t posthouse_plain_lines(const void *bytes, size_t count, bool *has_eight_bit);

#endif
