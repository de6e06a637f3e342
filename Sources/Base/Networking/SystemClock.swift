// SystemClock.swift - the only reader of system clocks; state machines get the time as values.

import Glibc
package import Primitives
import Synchronization

/// The clocks of a simulation.
package protocol SimulatedClock: AnyObject, Sendable {
    var bootTime: Instant { get }
    var wallTime: WallTime { get }
}

/// A reading costs about 25 ns: read by the C library, without a system call.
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

    /// Set by the node that this process serves.
    package static let correction = ClockCorrection()

    /// The time of day: the machine's, unless the majority of a cluster contradicts it.
    package static func wallTime() -> WallTime {
        let own = Self.machineTime()
        return Self.correction.replacement(for: own) ?? own
    }

    /// CLOCK_REALTIME.
    package static func machineTime() -> WallTime {
        if let simulated = Self.simulated { return simulated.wallTime }
        var time = timespec()
        clock_gettime(CLOCK_REALTIME, &time)
        return WallTime(milliseconds: Int64(time.tv_sec) &* 1000 &+ Int64(time.tv_nsec) / 1_000_000)
    }
}

/// Replaces readings of a wrong wall clock, on any thread. It counts from CLOCK_BOOTTIME, so not
/// even the first reading after a jump is wrong.
package final class ClockCorrection: Sendable {
    private let epochMilliseconds = Atomic<Int64>(.min)
    private let toleranceMilliseconds = Atomic<Int64>(0)

    package init() {}

    /// - Parameter epoch: the right time at which CLOCK_BOOTTIME was zero; nil corrects nothing.
    package func set(epoch: WallTime?, tolerance: Duration) {
        self.toleranceMilliseconds.store(tolerance.inMilliseconds, ordering: .relaxed)
        self.epochMilliseconds.store(epoch?.milliseconds ?? .min, ordering: .releasing)
    }

    /// Nil if the reading, which was taken just now, may be used.
    package func replacement(for reading: WallTime) -> WallTime? {
        let epoch = self.epochMilliseconds.load(ordering: .acquiring)
        guard epoch != .min else { return nil }
        let right = epoch + SystemClock.bootTime().nanoseconds / 1_000_000
        let tolerance = self.toleranceMilliseconds.load(ordering: .relaxed)
        return abs(right - reading.milliseconds) > tolerance ? WallTime(milliseconds: right) : nil
    }
}
