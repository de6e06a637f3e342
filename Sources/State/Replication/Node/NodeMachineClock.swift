// NodeMachineClock.swift - decides whether queue time includes a full cluster stop.
//
// Queue time is the replicated clock for retries and expiry. After a stop of all nodes, only wall
// clocks can tell how much time has passed, and a wrong clock could expire mail that nobody has
// tried. So the downtime counts, up to one day, only if a majority of the voters' clocks agree with
// the leader's within 60 s. Otherwise queue time resumes where it stopped, with an alarm.
//
// The leader decides before it stamps its first entry, and counts a missing clock as disagreeing.
// If the leader fails before that entry commits, the next leader decides. For example, after a stop
// of ten minutes, leader A's clock is five hours fast. B and C disagree, so A adds no time, and
// retries are merely ten minutes late.
//
// The comparison also decides whether entries store a wall time, and whether scheduled mail starts.
//
// See       QueueClock, NodeClock (the driver), Docs/Internals/Consensus.md.

import MailQueue
package import Primitives
package import QueueModel
package import Raft

/// Which members' wall clocks agree with this node's. The lists are unordered.
struct WallClocks {
    var agreeing: [MemberID] = []
    var differing: [MemberID] = []
    /// The driver's readings are the majority's time, even if this node's own clock is wrong.
    var isCorrected = false
    /// See `isClockDoubted`.
    var isDoubted = false
}

extension NodeMachine {
    /// Set if a majority's clocks disagreed with this node while it led, or if it led after a stop
    /// that could not be measured. Raises an alarm until a majority agrees.
    package var isClockDoubted: Bool { self.wallClocks.isDoubted }

    /// Called when the driver receives clock reports or loses a link. This precedes any turn that
    /// appends a command, since a peer reports its clock before it votes
    /// (Docs/Internals/Formats.md#peers).
    ///
    /// - Parameters:
    ///   - agreeing: members that are linked and whose wall clocks differ from this node's by
    ///     `QueueClock.agreementMax` at most.
    ///   - differing: those that are linked and whose clocks differ by more.
    ///   - isCorrected: see `MajorityClock.isConfirmed`.
    package mutating func compareWallClocks(
        agreeing: [MemberID], differing: [MemberID], isCorrected: Bool = false
    ) {
        self.wallClocks.isCorrected = isCorrected
        self.wallClocks.agreeing = agreeing
        self.wallClocks.differing = differing
        switch self.wallBallot {
        case .won: self.wallClocks.isDoubted = false
        case .lost where isCorrected: return
        case .lost where self.replica.raft.role == .leader: self.wallClocks.isDoubted = true
        case .lost, .pending: return
        }
    }

    /// Whether a majority of voters, including this node, agrees with its wall clock. A joint
    /// configuration needs both majorities; a sole voter always wins. Pending: too few reports.
    private var wallBallot: BallotResult {
        let id = self.id
        let clocks = self.wallClocks
        return self.configuration.result { member in
            if member == id || clocks.agreeing.contains(member) { return true }
            return clocks.differing.contains(member) ? false : nil
        }
    }

    /// Returns the wall time for the log, or nil if a majority disagrees with it. A later stop is
    /// measured from this value, possibly against another node's clock.
    package func trustedWallTime(_ wall: WallTime) -> WallTime? {
        if self.wallClocks.differing.isEmpty { return wall }
        return self.wallClocks.isCorrected || self.wallBallot != .lost ? wall : nil
    }

    /// Starts scheduled mail and ends mail past its limit, but only by a clock that a majority
    /// confirms. Neither can be undone.
    package func timedWork(at wall: WallTime) -> Command? {
        guard self.queue.nextTimedWork != nil,
            self.wallClocks.isCorrected || self.wallBallot == .won
        else { return nil }
        return self.queue.timedWork(at: wall)
    }

    /// Returns how long the leader may sleep before the next `timedWork`, or nil for no limit.
    package func timedWait(at wall: WallTime) -> Duration? {
        guard let next = self.queue.nextTimedWork else { return nil }
        // The wall clock may be set, or be confirmed, during the sleep.
        return next > wall ? min(next - wall, .seconds(1)) : .seconds(1)
    }

    /// Drops the downtime estimate unless a majority confirms it. Runs before a leader uses queue
    /// time. With no new stamp since startup, all nodes may have been down, and only wall clocks
    /// can tell for how long.
    mutating func judgeGuess() {
        guard self.clock.isGuessed, self.clock.isBlindGuess || self.wallBallot != .won else {
            return
        }
        self.clock.dropGuess()
        self.wallClocks.isDoubted = true
    }
}
