// QueueTime.swift - the only time that the replicated state knows.

/// Queue time: replicated, monotonic milliseconds (Docs/Internals/Consensus.md).
package struct QueueTime: Hashable, Comparable, Sendable {
    package var milliseconds: UInt64
    package init(milliseconds: UInt64) { self.milliseconds = milliseconds }
    package static let zero = QueueTime(milliseconds: 0)
    package static func < (a: Self, b: Self) -> Bool { a.milliseconds < b.milliseconds }
    /// Negative durations count as zero.
    package static func + (a: Self, b: Duration) -> QueueTime {
        QueueTime(milliseconds: a.milliseconds &+ UInt64(max(0, b.inMilliseconds)))
    }
    package static func - (a: Self, b: Self) -> Duration {
        .milliseconds(Int64(a.milliseconds) - Int64(b.milliseconds))
    }
}
