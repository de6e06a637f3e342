// Sender.swift - whose mail a delivery is, for turns, quotas and charges.

package import Primitives
package import SMTP

/// A sender is an account, else a user, else a client address. Each of its streams has a row.
package struct Sender: Hashable, Sendable {
    package var name = ""
    /// An empty name stands for the default pool.
    package var pool = ""
    package var priority = Priority.normal
    /// The account `name` has a rate.
    package var hasRate = false
    /// `name` is an account. Pool, priority and rate then follow its row, if it has one. The name
    /// is enough here, because it is used again only after its mail has left.
    package var isAccount = false
    package var isCustomer = false
    /// These are the reports about the mail of the customer `name`.
    package var isReports = false
    /// This is incoming mail, with the reports about it. `name` is then the client's network.
    package var isIncoming = false
    /// All mail from before `FeatureLevel.streams` counts as transactional here.
    package var stream = MailStream.transactional

    package init() {}

    package init(customer name: String, _ stream: MailStream) {
        self.stream = stream
        self.name = name
        self.isAccount = true
        self.isCustomer = true
    }

    package init(reportsOn name: String) { (self.name, self.isReports) = (name, true) }

    /// Whether its mail counts towards a quota.
    package var isCounted: Bool { self.isAccount || self.isReports }

    /// The key finds the sender's row. `apply` reads a row's counts, so the mail of an own account
    /// and of a user with its name must share a row, as it does in every earlier release.
    package var key: Sender {
        var key = self
        key.isAccount = self.isCustomer
        return key
    }

    package init(_ envelope: borrowing Envelope, receivedFrom: String) {
        self.name = envelope.user ?? receivedFrom
        self.stream = envelope.facts.queuedStream
        self.isIncoming = envelope.isIncoming
        // One stranger can use every address of its network, and must not get a turn for each.
        if self.isIncoming { self.name = IncomingNetwork(receivedFrom: receivedFrom).description }
        guard let account = envelope.facts[text: .account] else {
            if let name = envelope.facts[text: .reportsOnAccount] { self = Self(reportsOn: name) }
            return
        }
        self.name = account
        self.isAccount = true
        self.isCustomer = envelope.facts.has(.customerIndex)
        if self.isCustomer { return }
        self.pool = envelope.facts[text: .pool] ?? ""
        let priority = envelope.facts[number: .priority] ?? 0
        self.priority = Priority(rawValue: UInt8(clamping: priority)) ?? .normal
        self.hasRate = envelope.facts[number: .hasRate] != nil
    }

    /// The sender gets this many turns for each turn of a sender with low priority.
    package var weight: UInt32 {
        switch self.priority {
        case .low: 1
        case .normal: 4
        case .high: 16
        }
    }
}

extension Sender {
    /// The `number` of all incoming mail. Strangers can choose among many addresses, so the
    /// agreement of two strangers proves nothing about our own mail.
    package static let incomingNumber = UInt32.max - 1

    /// Returns the same value for the `number` of an account and for that of its reports.
    package static func party(ofNumber number: UInt32) -> UInt32 { number & ~1 }
}

extension Facts<MessageFact> {
    /// Unlike `stream`, it reads only facts of `FeatureLevel.streams`, so `apply` may go by it.
    package var queuedStream: MailStream {
        self.has(.countsAsTest) ? .test : self.streamMark == .bulk ? .bulk : .transactional
    }
}
