// CPUTimes.swift - the CPU time of this process and of the calling thread.
//
// Standard  clock_gettime(2); the kernel's sched-stats.rst.

import Glibc

package struct CPUTimes: Sendable {
    package var process = Duration.zero
    package var thread = Duration.zero
    /// How long the thread could have run, but had no core. Zero if the kernel does not tell.
    package var threadWaiting = Duration.zero

    package init() {}

    /// All zero in a simulation.
    package static func read() -> CPUTimes {
        var times = CPUTimes()
        guard SystemClock.simulated == nil else { return times }
        times.process = Self.time(of: CLOCK_PROCESS_CPUTIME_ID)
        times.thread = Self.time(of: CLOCK_THREAD_CPUTIME_ID)
        let fields = SystemFile.text("/proc/thread-self/schedstat")?.split(separator: " ") ?? []
        times.threadWaiting = .nanoseconds(fields.dropFirst().first.flatMap { Int64($0) } ?? 0)
        return times
    }

    private static func time(of clock: clockid_t) -> Duration {
        var time = timespec()
        clock_gettime(clock, &time)
        return .seconds(time.tv_sec) + .nanoseconds(time.tv_nsec)
    }
}
