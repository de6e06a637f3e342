#ifndef POSTHOUSE_CZSTD_SHIM_H
#define POSTHOUSE_CZSTD_SHIM_H

#include <zstd.h>

#endif
