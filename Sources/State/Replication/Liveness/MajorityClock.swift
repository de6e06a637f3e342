// MajorityClock.swift - finds the time of day on which a majority of the voters agrees.
//
// Takes     the voters' clocks, each as an epoch: its reading minus this machine's CLOCK_BOOTTIME.
//           An epoch changes only when that clock is set.
// Gives     the epoch that this node goes by if its own clock is far from it.
// See       NodeClock (the driver), Docs/Reference/Operations.md#clocks.

package import Primitives

package struct MajorityClock: Sendable {
    /// Reports that have waited in a paused process look like clocks that are all behind. So peers
    /// must contradict a clock that was right, and was not set, for this long.
    package static let confirmation = Duration.seconds(3)

    /// Nil: the node's own clock counts.
    package private(set) var epoch: WallTime?
    /// A majority agrees with `epoch` now. Otherwise it is only remembered.
    package private(set) var isConfirmed = false
    private var contradictedSince: Instant?

    package init() {}

    /// Whether a clock is wrong by the majority's.
    package func rejects(_ clock: WallTime) -> Bool {
        self.epoch.map { !QueueClock.agrees(clock - $0) } ?? false
    }

    /// - Parameter voters: one for each voter, perhaps this node; nil for one that is not reached.
    package mutating func compare(own: WallTime, voters: [WallTime?], at now: Instant) {
        let known = voters.compactMap { $0 }.sorted()
        let median = known.dropFirst(known.count / 2).prefix(1)
        let agreed = ([own] + median + known).first { clock in
            2 * known.count { QueueClock.agrees($0 - clock) } > voters.count
        }
        let since = self.contradictedSince.take() ?? now
        self.isConfirmed = false
        guard let agreed else {
            // A voter that restarts must not send a node back to its wrong clock.
            if known.count == voters.count { self.epoch = nil }
            return
        }
        if self.rejects(agreed), !self.rejects(own), now - since < Self.confirmation {
            self.contradictedSince = since
            return
        }
        self.epoch = agreed
        self.isConfirmed = true
    }
}
