// SmartHostWatch.swift - tells a smart host's refusal of one message from a refusal of all mail.
//
// Takes     one node's unclear 5yz replies and successes at one smart host; the time.
// Gives     whether a refusal is final; which mail is tried while the host accepts none.
// Never     holds back a sender for the refusals of others alone.
// Durable   nothing. A node that forgets only lets a refused message wait longer.
// See       RefusalCause; RefusalStreak.

package import Primitives
package import SMTP

package struct SmartHostWatch: Sendable {
    package enum Limit {
        /// Refused recipients that are remembered. Further ones wait until there is room.
        package static let recipients = 100_000
        /// A recipient that is not refused again within this time is forgotten.
        package static let recipientAge = Duration.seconds(86_400)
        /// Wordings that are remembered as withdrawn. A full table is cleared.
        static let wordings = 100
        /// For so long after the last success, a sender that was refused alone shows no outage.
        package static let exemptionAge = Duration.seconds(600)
        package static let probeInterval = Duration.seconds(60)
    }

    /// One recipient of one message.
    package struct Mail: Hashable, Sendable {
        package var message: QueueID
        package var recipient: UInt16

        package init(_ message: QueueID, recipient: UInt16) {
            self.message = message
            self.recipient = recipient
        }
    }

    /// A reply's codes and first words. Its ids and addresses differ from message to message.
    package struct Wording: Hashable, Sendable {
        private let hash: UInt64

        package init(_ reply: Reply) {
            var hash = StableHash()
            hash.add(Reply(reply.code, reply.enhanced, "").summary)
            let words = (reply.lines.first ?? "").split { " :.,;".contains($0) }
            for word in words.filter({ $0.allSatisfy(\.isLetter) }).prefix(4) {
                hash.add(String(word))
            }
            self.hash = hash.value
        }
    }

    private struct Refusal {
        var first: Instant
        var last: Instant
        var wording: Wording
    }

    private let probeInterval: Duration
    private var refusals: [Mail: Refusal] = [:]
    /// When the host last accepted a recipient that it had refused in these words.
    private var withdrawn: [Wording: Instant] = [:]
    private var streak: RefusalStreak?
    /// The host has refused only this sender, and has then accepted another's mail.
    private var exempt: Set<RefusalStreak.Sender> = []
    /// When the newest accepted transaction began. Read it before each attempt, for `isFinal`.
    package private(set) var lastSuccess: Instant?

    /// - Parameter longestRetry: probes are never further apart than retries.
    package init(longestRetry: Duration) {
        self.probeInterval = min(Limit.probeInterval, longestRetry)
    }

    /// The host refuses several messages, or one for long, and has accepted none since.
    package var refusesAll: Bool { self.streak?.isOutage == true }

    package var isEmpty: Bool { self.refusals.isEmpty }

    /// Notes an unclear refusal of one recipient.
    ///
    /// - Parameter successBefore: `lastSuccess` when this attempt began.
    /// - Returns: whether the recipient fails.
    package mutating func isFinal(
        _ mail: Mail, _ wording: Wording, successBefore: Instant?, at now: Instant
    ) -> Bool {
        var first = self.refusals[mail]?.first ?? now
        // Such words mean a quota or an outage, which may have begun again.
        if let time = self.withdrawn[wording], time >= first { first = now }
        if let successBefore, successBefore >= first, first < now, !self.refusesAll {
            self.refusals[mail] = nil
            return true
        }
        if self.refusals.count < Limit.recipients || self.refusals[mail] != nil {
            self.refusals[mail] = Refusal(first: first, last: now, wording: wording)
        }
        return false
    }

    /// Counts a transaction whose refusal may concern all mail.
    package mutating func refused(
        _ message: QueueID, from sender: RefusalStreak.Sender, at now: Instant
    ) {
        if let lastSuccess, now - lastSuccess >= Limit.exemptionAge { self.exempt = [] }
        guard !self.exempt.contains(sender) else { return }
        if self.streak == nil {
            self.streak = RefusalStreak(since: now, probeInterval: self.probeInterval)
        }
        self.streak?.add(message, from: sender, at: now)
    }

    /// Keeps one refused message on a short schedule, so that the end of an outage is noticed.
    ///
    /// - Returns: the message's wait; nil: that of the retry schedule.
    package mutating func probeWait(of message: QueueID, at now: Instant) -> Duration? {
        self.streak?.makesProbe(of: message, at: now) == true ? self.probeInterval : nil
    }

    package mutating func accepted(
        _ mail: Mail, from sender: RefusalStreak.Sender, begunAt: Instant, at now: Instant
    ) {
        self.lastSuccess = max(begunAt, self.lastSuccess ?? begunAt)
        self.exempt.remove(sender)
        if let refusal = self.refusals.removeValue(forKey: mail) {
            if self.withdrawn.count >= Limit.wordings { self.withdrawn = [:] }
            self.withdrawn[refusal.wording] = now
        }
        // Race: 1 a transaction begins; 2 the host closes our account, and refuses others; 3 the
        // first one's 250 arrives.
        guard let streak, begunAt >= streak.since else { return }
        if streak.isOutage, streak.senders.count == 1, !streak.senders.contains(sender) {
            self.exempt = streak.senders
        }
        self.streak = nil
    }

    package mutating func admission(
        of mail: Mail, from sender: RefusalStreak.Sender, at now: Instant
    ) -> RefusalStreak.Admission {
        let isNew = self.refusals[mail] == nil
        return self.streak?.admission(of: mail.message, from: sender, isNew: isNew, at: now)
            ?? .free
    }

    /// An operator wants mail tried now.
    package mutating func admitAll() { self.streak?.admitAll() }

    package mutating func forgetOld(at now: Instant) {
        self.refusals = self.refusals.filter { now - $0.value.last < Limit.recipientAge }
    }
}
