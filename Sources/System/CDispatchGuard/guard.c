// guard.c - keeps libdispatch from ending a process that has no free descriptors.
//
// Why       while work waits, it opens /proc/TID/stat of its threads each second, and traps if it
//           cannot. It tolerates a failed read, so it gets a descriptor that cannot exist.
// Limits    the linker's --wrap reaches only a libdispatch that is linked statically.

#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdarg.h>

int __real_open(const char *path, int flags, ...);

int __wrap_open(const char *path, int flags, ...) {
    mode_t mode = 0;
    if ((flags & O_CREAT) || (flags & O_TMPFILE) == O_TMPFILE) {
        va_list rest;
        va_start(rest, flags);
        mode = va_arg(rest, mode_t);
        va_end(rest);
    }
    int descriptor = __real_open(path, flags, mode);
    if (descriptor >= 0 || flags != (O_RDONLY | O_NONBLOCK)) return descriptor;
    if (errno != EMFILE && errno != ENFILE) return descriptor;
    return fnmatch("/proc/[0-9]*/stat", path, FNM_PATHNAME) == 0 ? INT_MAX : descriptor;
}
