// clock.c - sets the wall clock of a process wrong, while it runs.
//
// Takes     POSTHOUSE_CLOCK_FILE, a file of four bytes, mapped: the seconds to add, in the
//           machine's order, which another process changes at any time.
// Gives     the change at once and at no cost. For that, libfaketime reads a file in every call.
// Use       cc -O2 -shared -fPIC -o clock.so clock.c; LD_PRELOAD=clock.so PROGRAM (64 bits only).
// Never     changes the other clocks, the times of files, or the deadlines of timed waits.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

static volatile int32_t *offset;
static int (*read_clock)(clockid_t, struct timespec *);

__attribute__((constructor)) static void map_offset(void) {
    const char *path = getenv("POSTHOUSE_CLOCK_FILE");
    int file = path == NULL ? -1 : open(path, O_RDONLY | O_CLOEXEC);
    if (file < 0) _exit(71);
    void *map = mmap(NULL, 4, PROT_READ, MAP_SHARED, file, 0);
    if (map == MAP_FAILED) _exit(71);
    close(file);
    offset = map;
    read_clock = dlsym(RTLD_NEXT, "clock_gettime");
}

int clock_gettime(clockid_t clock, struct timespec *now) {
    // The allocator asks before the constructor has run.
    if (read_clock == NULL) return (int)syscall(SYS_clock_gettime, clock, now);
    int result = read_clock(clock, now);
    int is_wall = clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE;
    if (result == 0 && is_wall) now->tv_sec += *offset;
    return result;
}

int gettimeofday(struct timeval *result, void *zone) {
    (void)zone;
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    TIMESPEC_TO_TIMEVAL(result, &now);
    return 0;
}

time_t time(time_t *result) {
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    if (result != NULL) *result = now.tv_sec;
    return now.tv_sec;
}
