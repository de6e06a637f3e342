// FollowerLag.swift - measures how long followers take to store the leader's appends.
//
// Takes     the leader's appends, and what followers have acknowledged; ticks of 20 ms.
// Gives     the time from an append to each follower's acknowledgement. One append is sampled at a
//           time: at most fifty per second for each follower, whatever the load.
// Limits    one sampled append. A follower still silent after `ticksMax` is recorded with that
//           time.
// See       `posthouse_follower_lag_seconds`.

package import Primitives
package import Raft

package struct FollowerLag {
    private struct Sample {
        var index: UInt64
        var at: Instant
        var waits: [MemberID]
        var ticks = 0
    }

    private var sample: Sample?
    private var isDue = false
    /// A sample times out after one second; then another append is sampled.
    private static let ticksMax = 50

    package init() {}

    package var isSampling: Bool { self.sample != nil }
    /// Whether the next append is to be sampled.
    package var wantsSample: Bool { self.isDue && self.sample == nil }

    /// If the sample has timed out, returns its age and how many followers have not acknowledged
    /// it.
    package mutating func tick(_ now: Instant) -> (age: Duration, count: Int)? {
        self.isDue = true
        guard var sample else { return nil }
        sample.ticks += 1
        self.sample = sample
        guard sample.ticks >= Self.ticksMax else { return nil }
        self.sample = nil
        return (now - sample.at, sample.waits.count)
    }

    /// The leader has appended up to `index`, which `followers` are to store.
    package mutating func appended(_ index: UInt64, _ followers: [MemberID], at now: Instant) {
        self.isDue = false
        if !followers.isEmpty { self.sample = Sample(index: index, at: now, waits: followers) }
    }

    /// A follower has stored up to `index`.
    package mutating func acknowledged(
        _ follower: MemberID, _ index: UInt64, at now: Instant
    ) -> Duration? {
        guard var sample, index >= sample.index,
            let position = sample.waits.firstIndex(of: follower)
        else { return nil }
        sample.waits.remove(at: position)
        self.sample = sample.waits.isEmpty ? nil : sample
        return now - sample.at
    }

    /// Resets when this node loses leadership.
    package mutating func end() { self = FollowerLag() }
}
