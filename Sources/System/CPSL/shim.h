#ifndef POSTHOUSE_CPSL_SHIM_H
#define POSTHOUSE_CPSL_SHIM_H

#include <libpsl.h>

#endif
