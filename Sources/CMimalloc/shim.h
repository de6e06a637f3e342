// shim.h - mimalloc. A program that links it gets its malloc instead of the C library's.

#include <mimalloc.h>
#include <time.h>

// For mi_register_deferred_free: the calling thread collects its pages, once in 10 seconds.
// The heartbeat is no measure: 2.0 counts every slow allocation, and 3.0.1 every 10,000th.
static inline void posthouse_collect(bool force, unsigned long long heartbeat, void *unused) {
    static _Thread_local time_t last_period;
    const time_t period = time(NULL) / 10;
    if (period == last_period) return;
    last_period = period;
    mi_collect(false);
}
