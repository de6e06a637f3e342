// CNodeSimulator.h - the parts of the simulator that Swift cannot express.

#include <stdbool.h>

/// A stack of its own on the calling thread.
typedef struct fiber fiber;

/// Makes a fiber that calls `body(argument)` when it is first resumed.
fiber *_Nonnull fiber_make(void (*_Nonnull body)(void *_Nonnull), void *_Nonnull argument);
/// Runs the fiber until it yields or its body returns.
void fiber_resume(fiber *_Nonnull);
/// Returns from `fiber_resume`. Call it on the fiber itself.
void fiber_yield(fiber *_Nonnull);
/// Call it when the body has returned.
void fiber_free(fiber *_Nonnull);

/// Whether TLS connections of this process skip the cryptography; see plain_tls.c.
void tls_set_plain(bool is_plain);
