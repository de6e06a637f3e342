// registration.c - calls the allocator's hook as a thread does that allocates during registration.
//
// mi_register_deferred_free stores the function first, and its argument afterwards.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdbool.h>
#include <stdio.h>

typedef void hook(bool force, unsigned long long heartbeat, void *argument);

void mi_register_deferred_free(hook *function, void *argument) {
    function(false, 0, NULL);
    fputs("the hook has run without its argument\n", stderr);
    void (*next)(hook *, void *) = dlsym(RTLD_NEXT, "mi_register_deferred_free");
    next(function, argument);
}
