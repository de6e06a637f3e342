#ifndef POSTHOUSE_CIDN2_SHIM_H
#define POSTHOUSE_CIDN2_SHIM_H

/* Leaves out the macros that imitate the older libidn. */
#define IDN2_SKIP_LIBIDN_COMPAT
#include <idn2.h>

#endif
