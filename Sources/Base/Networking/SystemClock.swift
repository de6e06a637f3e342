// SystemClock.swift - the only reader of system clocks; state machines get the time as values.

import Glibc
package import Primitives

/// The clocks of a simulation.
package protocol SimulatedClock: AnyObject, Sendable {
    var bootTime: Instant { get }
    var wallTime: WallTime { get }
}

/// Both cost about 25 ns: read by the C library, without a system call.
package enum SystemClock {
    /// Nil except in a simulation, which has a process of its own and sets it before anything runs.
    /// `unchecked`, `unsafe`: it never changes after that, and each reading is one load.
    @exclusivity(unchecked) package nonisolated(unsafe) static var simulated: (any SimulatedClock)?

    /// CLOCK_BOOTTIME: goes on during suspend, never jumps.
    package static func bootTime() -> Instant {
        if let simulated = Self.simulated { return simulated.bootTime }
        var time = timespec()
        clock_gettime(CLOCK_BOOTTIME, &time)
        return Instant(nanoseconds: Int64(time.tv_sec) &* 1_000_000_000 &+ Int64(time.tv_nsec))
    }

    /// CLOCK_REALTIME, for printing.
    package static func wallTime() -> WallTime {
        if let simulated = Self.simulated { return simulated.wallTime }
        var time = timespec()
        clock_gettime(CLOCK_REALTIME, &time)
        return WallTime(milliseconds: Int64(time.tv_sec) &* 1000 &+ Int64(time.tv_nsec) / 1_000_000)
    }
}
