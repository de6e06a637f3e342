// SchedulerOutbox.swift - what `apply` tells the scheduler, whose state it cannot reach.
//
// Limits    the outbox holds the notes of one entry, and reuses its memory for the next entry.
// See       Scheduler.swift, which takes the notes after each entry.

import Primitives
import QueueModel

struct SchedulerOutbox {
    enum Note {
        /// The node has accepted a message.
        case accepted(node: UInt16)
        /// `destination` is the hash of the destination's name.
        case leased(recipients: UInt16, destination: UInt64, node: UInt16)
        /// A transaction for the provider in this slot has ended.
        case finished(provider: UInt32)
        /// Recipients of an account with a rate were granted, and have not left.
        indirect case refund(MailQueue.RateCharge)
        /// The node with this number has stopped delivering.
        case nodeLeft(Int)
        /// The delivery in this slot has expired, but an absent node has an address for it.
        case expiryPostponed(UInt32)
        /// A sample of the mail that was delivered.
        indirect case delivered(MailPath, sender: String)
        /// The result of an attempt at a provider that defers mail.
        indirect case attempted(SourceResult)
    }

    private static let sampleInterval = Duration.milliseconds(100)

    private(set) var notes: [Note] = []
    private var nextSampleAt = QueueTime.zero

    /// The slots of the providers that have lately deferred mail. The scheduler maintains the set,
    /// and it decides only which notes are made.
    var watchedProviders: Set<UInt32> = []

    func isWatching(_ provider: UInt32) -> Bool {
        !self.watchedProviders.isEmpty && self.watchedProviders.contains(provider)
    }

    mutating func add(_ note: Note) { self.notes.append(note) }

    mutating func clear() {
        if !self.notes.isEmpty { self.notes.removeAll(keepingCapacity: true) }
    }

    /// Limits the notes about delivered mail, so that most messages cost none.
    mutating func admitsSample(at now: QueueTime) -> Bool {
        guard self.nextSampleAt <= now else { return false }
        self.nextSampleAt = now + Self.sampleInterval
        return true
    }
}
