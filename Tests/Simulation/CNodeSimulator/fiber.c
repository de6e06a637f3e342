// fiber.c - simulated threads as stacks that share one real thread.
//
// Why       only one simulated thread runs at a time. Real threads would pay the kernel's scheduler
//           for each change of turn.

#include "CNodeSimulator.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <ucontext.h>

enum { stack_bytes = 1 << 20, guard_bytes = 1 << 16 };

struct fiber {
    ucontext_t own, caller;
    void (*body)(void *);
    void *argument;
    char *stack;
    fiber *next_spare;
};

static fiber *spares;
static fiber *resumed;

static void require(bool holds) {
    if (holds) return;
    perror("fiber");
    abort();
}

static void enter(void) { resumed->body(resumed->argument); }

static fiber *spare(void) {
    fiber *made = spares;
    if (made) {
        spares = made->next_spare;
        return made;
    }
    made = calloc(1, sizeof *made);
    require(made);
    made->stack = mmap(
        NULL, stack_bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_STACK, -1, 0);
    require(made->stack != MAP_FAILED && mprotect(made->stack, guard_bytes, PROT_NONE) == 0);
    return made;
}

fiber *fiber_make(void (*body)(void *), void *argument) {
    fiber *made = spare();
    require(getcontext(&made->own) == 0);
    made->body = body;
    made->argument = argument;
    made->own.uc_stack.ss_sp = made->stack;
    made->own.uc_stack.ss_size = stack_bytes;
    made->own.uc_link = &made->caller;
    makecontext(&made->own, enter, 0);
    return made;
}

void fiber_resume(fiber *which) {
    resumed = which;
    require(swapcontext(&which->caller, &which->own) == 0);
}

void fiber_yield(fiber *which) { require(swapcontext(&which->own, &which->caller) == 0); }

void fiber_free(fiber *which) {
    which->next_spare = spares;
    spares = which;
}
