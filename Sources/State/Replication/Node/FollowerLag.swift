// FollowerLag.swift - measures how long followers take to store the leader's appends.
//
// Takes     the leader's appends, and what followers have acknowledged; ticks of 20 ms.
// Gives     the time from an append to each follower's acknowledgement. One append is sampled at a
//           time: at most fifty per second for each follower, whatever the load.
// Limits    one marked append. A follower still silent after `ticksMax` is recorded with that time.
// See       `posthouse_follower_lag_seconds`.

package import Primitives
package import Raft

package struct FollowerLag {
    private struct Mark {
        var index: UInt64
        var at: Instant
        var waits: [MemberID]
        var ticks = 0
    }

    private var mark: Mark?
    private var isDue = false
    /// A mark times out after one second; then another append is marked.
    private static let ticksMax = 50

    package init() {}

    package var isMarked: Bool { self.mark != nil }
    /// Whether the next append is to be marked.
    package var wantsMark: Bool { self.isDue && self.mark == nil }

    /// If the mark has timed out, returns its age and how many followers have not acknowledged it.
    package mutating func tick(_ now: Instant) -> (age: Duration, count: Int)? {
        self.isDue = true
        guard var mark else { return nil }
        mark.ticks += 1
        self.mark = mark
        guard mark.ticks >= Self.ticksMax else { return nil }
        self.mark = nil
        return (now - mark.at, mark.waits.count)
    }

    /// The leader has appended up to `index`, which `followers` are to store.
    package mutating func appended(_ index: UInt64, _ followers: [MemberID], at now: Instant) {
        self.isDue = false
        if !followers.isEmpty { self.mark = Mark(index: index, at: now, waits: followers) }
    }

    /// A follower has stored up to `index`.
    package mutating func acknowledged(
        _ follower: MemberID, _ index: UInt64, at now: Instant
    ) -> Duration? {
        guard var mark, index >= mark.index,
            let position = mark.waits.firstIndex(of: follower)
        else { return nil }
        mark.waits.remove(at: position)
        self.mark = mark.waits.isEmpty ? nil : mark
        return now - mark.at
    }

    /// Resets when this node loses leadership.
    package mutating func end() { self = FollowerLag() }
}
