// Scheduling.swift - asks the kernel to treat the node's threads as batch work.
//
// Why       a thread that wakes up then lets the running one finish its turn, and finds more work
//           when it runs. The node's share of the CPU is unchanged, and so is its latency while a
//           core is free.
// Standard  sched(7), SCHED_BATCH.

import Glibc
import Storage

enum Scheduling {
    /// <sched.h> names it only with _GNU_SOURCE.
    private static let batch: Int32 = 3

    /// For all threads; later ones inherit it. A policy that the operator has chosen stays. If the
    /// kernel refuses, the node is only slower.
    static func preferBatches() {
        guard sched_getscheduler(0) == SCHED_OTHER,
            let threads = try? DiskFiles().list("/proc/self/task")  // without /proc: only slower
        else { return }
        var parameters = sched_param()
        for thread in threads.compactMap({ pid_t($0) }) {
            _ = sched_setscheduler(thread, Self.batch, &parameters)
        }
    }
}
