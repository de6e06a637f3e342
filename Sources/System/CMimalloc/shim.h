// shim.h - mimalloc. A program that links it gets its malloc instead of the C library's.

#include <mimalloc.h>

// For mi_register_deferred_free: the calling thread collects its pages, once in each period.
// The heartbeat is no measure: 2.0 counts every slow allocation, and 3.0.1 every 10,000th.
// Nor may this read a clock: it runs within malloc, which libfaketime calls under its clock's lock.
static inline void posthouse_collect(bool force, unsigned long long heartbeat, void *periods) {
    static _Thread_local unsigned last_period;
    // mimalloc stores the function before its argument, and another thread may allocate in between.
    if (periods == NULL) return;
    const unsigned period = __atomic_load_n((unsigned *)periods, __ATOMIC_RELAXED);
    if (period == last_period) return;
    last_period = period;
    mi_collect(false);
}

static inline void posthouse_next_period(unsigned *periods) {
    __atomic_fetch_add(periods, 1, __ATOMIC_RELAXED);
}
