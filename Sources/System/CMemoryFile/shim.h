// shim.h - memfd_create(2), which Swift's Glibc lacks because it needs _GNU_SOURCE.

#ifndef POSTHOUSE_CMEMORYFILE_SHIM_H
#define POSTHOUSE_CMEMORYFILE_SHIM_H

#include <linux/memfd.h>

int memfd_create(const char *name, unsigned int flags);

#endif
