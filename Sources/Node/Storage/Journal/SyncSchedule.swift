// SyncSchedule.swift - lets the records of one message share a single sync of the journal.
//
// The journal has one sync under way at a time, so a record that arrives just after a sync has
// begun waits for two. For example, when a client sends one message after the other, a follower
// gets the log entry with the previous message's delivery result (an Outcome), then the new body,
// and a round trip later the entry that queues that body (an Enqueue). If each record started a
// sync, the client's `250` would take three syncs.
//
// The schedule therefore postpones a sync while recent traffic shows that another record is close:
// - A body waits for an Enqueue for at most one sync time. An Enqueue without a body waits for at
//   most an eighth of a sync time. Both wait only if the last two bodies arrived within one sync
//   time of their Enqueues.
// - Up to 16 Outcomes wait for the next message, until three sync times after the last message's
//   sync. They wait only if the last two messages arrived within that time.
//
// No record waits longer than 100 ms, and none waits if syncs take less than 0.25 ms. The schedule
// cannot lose mail, because nothing is acknowledged before its sync.
//
// See       AppendBuffer (the driver); Docs/Internals/Storage.md, "One sync for a message".

import Primitives

/// Says who waits for the log entries of one append.
package struct EntryUrgency: Equatable, Sendable {
    /// The entries include an Enqueue.
    package var hasEnqueue = false
    /// The number of entries for whose commit nobody waits.
    package var outcomes = 0
    /// The append includes something else, which must be synced at once.
    package var isUrgent = false

    package init() {}

    package static var urgent: EntryUrgency {
        var urgency = EntryUrgency()
        urgency.isUrgent = true
        return urgency
    }
}

/// Each function that returns a Boolean returns true if the new record may wait until `deadline`.
struct SyncSchedule {
    /// This is a fifth of the shortest election timeout.
    static let waitMax = Duration.milliseconds(100)
    /// A faster sync costs less than the timer that would avoid it.
    static let syncTimeMin = Duration.microseconds(250)
    /// Each waiting Outcome holds a lease, so many of them would slow down delivery.
    static let outcomesMax = 16
    /// A pattern must occur this many times in a row before a record waits for it.
    private static let repetitions = 2

    private struct Contents {
        var hasBody = false
        var hasEnqueue = false
        /// An Enqueue has arrived without a body. This node may not be one of its holders.
        var lacksBody = false
        var outcomes = 0
    }

    private(set) var isInUse = false
    private var pending = Contents()
    private var running = Contents()
    private var runningSince = Duration.zero
    private var syncMicroseconds: Int64 = 0
    /// The arrival time of the oldest body that no Enqueue has followed yet.
    private var bodyArrival: Duration?
    /// The time at which the last sync of an Enqueue ended.
    private var messageEnd: Duration?
    /// A body or an Enqueue waits for its counterpart until this time.
    private var pairDeadline: Duration?
    /// Counts the bodies in a row that arrived within one sync time of their Enqueues.
    private var closePairs = 0
    /// Counts the messages in a row that closely followed their predecessors.
    private var closeMessages = 0

    /// The waiting records must be synced at this time. The value is nil if no record waits.
    var deadline: Duration? {
        if let pairDeadline { return pairDeadline }
        return self.pending.outcomes > 0 ? self.nextMessageDeadline : nil
    }

    private var isWorthWaiting: Bool { .microseconds(self.syncMicroseconds) >= Self.syncTimeMin }

    private var nextMessageDeadline: Duration? {
        self.messageEnd.map { $0 + self.wait(eighthsOfSync: 24) }
    }

    private func wait(eighthsOfSync eighths: Int64) -> Duration {
        min(Self.waitMax, .microseconds(self.syncMicroseconds * eighths / 8))
    }

    private func isMessageRecent(at now: Duration) -> Bool {
        self.running.hasEnqueue || now < self.nextMessageDeadline ?? now
    }

    private static func counted(_ count: Int, isClose: Bool) -> Int {
        isClose ? min(count + 1, Self.repetitions) : 0
    }

    // MARK: Records.

    mutating func bodyAppended() { self.pending.hasBody = true }

    /// A client waits for the sync of the body that was appended last.
    mutating func bodyAwaited(at now: Duration) -> Bool {
        if self.pending.lacksBody || self.running.lacksBody {
            self.pending.lacksBody = false
            self.running.lacksBody = false
            self.closePairs = Self.counted(self.closePairs, isClose: true)
            return false
        }
        self.bodyArrival = self.bodyArrival ?? now
        // An Enqueue that takes longer than a sync finds the disk idle again anyway.
        return self.waitForPair(until: now + self.wait(eighthsOfSync: 8))
    }

    mutating func entriesAppended(_ urgency: EntryUrgency, at now: Duration) -> Bool {
        if urgency.hasEnqueue || urgency.outcomes > 0 { self.isInUse = true }
        self.pending.outcomes += urgency.outcomes
        let mayWait = urgency.hasEnqueue ? self.enqueueAppended(at: now) : self.expectsMessage(now)
        return mayWait && !urgency.isUrgent && self.pending.outcomes <= Self.outcomesMax
    }

    private func expectsMessage(_ now: Duration) -> Bool {
        if self.pairDeadline != nil { return true }
        return self.isWorthWaiting && self.closeMessages == Self.repetitions
            && self.isMessageRecent(at: now)
    }

    private mutating func enqueueAppended(at now: Duration) -> Bool {
        if !self.pending.hasEnqueue {
            self.closeMessages = Self.counted(
                self.closeMessages, isClose: self.isMessageRecent(at: now))
        }
        self.pending.hasEnqueue = true
        if let arrival = self.bodyArrival.take() {
            self.closePairs = Self.counted(
                self.closePairs, isClose: now - arrival < self.wait(eighthsOfSync: 8))
            return false
        }
        guard !self.pending.hasBody else { return false }
        // The body uses another connection, and is either just behind or not meant for this node.
        self.pending.lacksBody = true
        return self.waitForPair(until: now + self.wait(eighthsOfSync: 1))
    }

    private mutating func waitForPair(until deadline: Duration) -> Bool {
        guard self.isWorthWaiting, self.closePairs == Self.repetitions else { return false }
        self.pairDeadline = min(deadline, self.pairDeadline ?? deadline)
        return true
    }

    // MARK: The writer.

    /// The writer has taken the pending records.
    mutating func syncBegan(at now: Duration) {
        self.running = self.pending
        self.runningSince = now
        self.pending = Contents()
        self.pairDeadline = nil
    }

    mutating func syncEnded(after duration: Duration, at now: Duration) {
        self.syncMicroseconds = (self.syncMicroseconds + duration.inNanoseconds / 1000) / 2
        if self.running.hasEnqueue { self.messageEnd = now }
        if let arrival = self.bodyArrival, arrival <= self.runningSince {
            // The Enqueue is far away, or is proposed only after the body's sync.
            self.bodyArrival = nil
            self.closePairs = 0
        }
        self.running = Contents()
    }
}
