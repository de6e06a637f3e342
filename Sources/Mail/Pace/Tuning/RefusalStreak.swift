// RefusalStreak.swift - the mail that a smart host has refused since it last accepted any.
//
// Gives     whether that is an outage; whose mail waits untried; which messages probe.
// Why       mail is held back by sender, and only after refusals of that sender's own mail. So
//           nobody can pause a route for others, whatever mail they send.

import Primitives

package struct RefusalStreak: Sendable {
    package enum Limit {
        /// Refused messages that show an outage. As many hold back their sender if another sender
        /// is refused too.
        package static let messages = 3
        /// Refused messages that hold back a sender that is refused alone. As many addresses hold
        /// back a client's whole domain, since some programs use a new address for each message.
        package static let loneMessages = 20
        /// Refusals over this time show an outage, however few they are.
        package static let age = Duration.seconds(300)
        /// Senders that are remembered. The mail of further ones is tried.
        package static let senders = 10_000
    }

    package struct Sender: Hashable, Sendable {
        /// Stands for the account, else the user, else the client's address.
        private let client: UInt32
        fileprivate let address: String

        package init(client: UInt32, address: String) {
            self.client = client
            self.address = address
        }

        fileprivate var domain: Sender {
            Sender(client: self.client, address: String(self.address.drop { $0 != "@" }))
        }
    }

    package enum Admission: Equatable, Sendable {
        /// Its sender is not held back yet. Ask again before the transaction.
        case free
        /// It is tried on behalf of the mail that waits.
        case probe
        case waits
    }

    let since: Instant
    private let probeInterval: Duration
    private(set) var isOutage = false
    private(set) var senders: Set<Sender> = []
    private var firstMessages: Set<QueueID> = []
    private var firstSenders: Set<Sender> = []
    private var messages: [Sender: Set<QueueID>] = [:]
    private var addressCounts: [Sender: Int] = [:]
    private var standingProbe: (message: QueueID, overdueAt: Instant)?
    /// The host may refuse the standing probe for a reason of its own, so other mail gets turns.
    /// Untried mail has its own, which refused mail cannot use up.
    private var nextTurn: (new: Instant, refused: Instant)

    init(since: Instant, probeInterval: Duration) {
        self.since = since
        self.probeInterval = probeInterval
        self.nextTurn = (new: since, refused: since + probeInterval)
    }

    mutating func add(_ message: QueueID, from sender: Sender, at now: Instant) {
        // Many hosts that work refuse the null sender.
        if !sender.address.isEmpty {
            if !self.isOutage { self.firstMessages.insert(message) }
            if self.firstSenders.count < 2 { self.firstSenders.insert(sender) }
            self.isOutage =
                self.firstMessages.count >= Limit.messages || now - self.since >= Limit.age
        }
        guard self.senders.count < Limit.senders || self.senders.contains(sender) else { return }
        self.senders.insert(sender)
        let count = self.messages[sender]?.count ?? 0
        if count == 0 { self.addressCounts[sender.domain, default: 0] += 1 }
        if count < Limit.loneMessages { self.messages[sender, default: []].insert(message) }
    }

    mutating func makesProbe(of message: QueueID, at now: Instant) -> Bool {
        guard self.isOutage else { return false }
        if let probe = self.standingProbe, probe.message != message, now < probe.overdueAt {
            return false
        }
        self.standingProbe = (message, now + self.probeInterval * 2)
        return true
    }

    mutating func admission(
        of message: QueueID, from sender: Sender, isNew: Bool, at now: Instant
    ) -> Admission {
        guard self.holdsBack(sender) else { return .free }
        if message == self.standingProbe?.message { return .probe }
        guard now >= (isNew ? self.nextTurn.new : self.nextTurn.refused) else { return .waits }
        if isNew {
            // A young outage may be only a row of bad messages.
            self.nextTurn.new = now + min(self.probeInterval, max(.seconds(1), now - self.since))
        } else {
            self.nextTurn.refused = now + self.probeInterval
        }
        return .probe
    }

    mutating func admitAll() {
        self.messages = [:]
        self.addressCounts = [:]
    }

    private func holdsBack(_ sender: Sender) -> Bool {
        guard self.isOutage else { return false }
        let needed = self.firstSenders.count > 1 ? Limit.messages : Limit.loneMessages
        return self.messages[sender]?.count ?? 0 >= needed
            || self.addressCounts[sender.domain] ?? 0 >= Limit.loneMessages
    }
}
