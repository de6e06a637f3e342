// MailOwners.swift - who owns how much of the queued mail.
//
// Cost      a message only changes a few counts in its sender's row. Senders are summed up by owner
//           when a resource is short.
// Never     read by `apply`, so any release may correct the estimates.
// See       FairShare (the rule), Cluster's NodeOwners; Docs/Internals/Storage.md#owners.

package import Primitives
package import QueueModel
package import SMTP

/// What the messages of one `SenderRow` take. A message counts until its last delivery ends.
struct SenderUse {
    var messages = 0
    var recipients = 0
    var deliveries = 0
    var lanes = 0
    var storedBytes = 0
    /// The size of the envelopes. An erasure changes an envelope, and leaves this sum inexact.
    var staticBytes = 0
}

/// An amount of each resource that queued mail takes.
package struct MailUse: Equatable, Sendable {
    package var messages: Int
    /// The size of one stored copy of each body.
    package var bytes: Int
    package var memory: Int

    package init(messages: Int = 0, bytes: Int = 0, memory: Int = 0) {
        self.messages = messages
        self.bytes = bytes
        self.memory = memory
    }

    package mutating func add(_ other: Self, times: Int = 1) {
        self.messages += other.messages * times
        self.bytes += other.bytes * times
        self.memory += other.memory * times
    }
}

/// One ledger for each member of `MailUse`.
package struct MailLedgers: Equatable, Sendable {
    package private(set) var messages = OwnerLedger()
    package private(set) var bytes = OwnerLedger()
    package private(set) var memory = OwnerLedger()

    package init() {}

    init(memory: OwnerLedger) { self.memory = memory }

    package mutating func add(_ use: MailUse, to owner: ResourceOwner) {
        self.messages.add(use.messages, to: owner)
        self.bytes.add(use.bytes, to: owner)
        self.memory.add(use.memory, to: owner)
    }
}

extension MailQueue {
    /// The owner of an account's mail or rows. An empty name stands for the operator.
    package func owner(ofAccount name: String, _ stream: MailStream = .transactional)
        -> ResourceOwner
    {
        let platform = name.isEmpty ? nil : self.records.activeAccount(named: name)?.platform
        return ResourceOwner(account: name, platform: platform ?? "", stream: stream)
    }

    /// The owner that a new message will have.
    package func owner(of envelope: Envelope, receivedFrom: String) -> ResourceOwner {
        self.owner(of: Sender(envelope, receivedFrom: receivedFrom))
    }

    /// The message that a pending report is about, if that report is only a delay notice.
    package func delayedMessage(of report: ReportID) -> (envelope: Envelope, receivedFrom: String)?
    {
        guard let found = self.core.findReport(report), found.row.content.isNotice else {
            return nil
        }
        let head = self.core.messages[found.message].head
        return (head.envelope, head.receivedFrom)
    }

    private func owner(of sender: Sender) -> ResourceOwner {
        if sender.isIncoming {
            return ResourceOwner(party: .incoming, member: sender.name)
        }
        if sender.isReports { return self.owner(ofAccount: sender.name).reports }
        // Other reports count as the operator's bulk mail, so they never stop its transactional
        // mail. Reports to the postmaster have the account or the platform as their origin.
        let isReport =
            sender.name.isEmpty || sender.name.hasPrefix("account:")
            || sender.name.hasPrefix("platform:")
        let stream = isReport ? .bulk : sender.stream
        guard sender.isCounted else {
            return ResourceOwner(party: .noAccount, member: sender.name, stream: stream)
        }
        return self.owner(ofAccount: sender.name, stream)
    }

    /// Describes the largest owners of the session's leases, if the session is short of credit or
    /// its node is short of connections.
    package func largestLeaseOwners(of session: SessionID, lacksConnections: Bool) -> String? {
        guard let index = self.roster.openSessionIndex(of: session) else { return nil }
        let credit = FairShare(
            capacity: Int(self.roster.sessions[index].credit),
            used: Int(self.roster.sessions[index].leases))
        guard lacksConnections || credit.reserve > 0 && credit.isShort(adding: 1) else {
            return nil
        }
        var counts: [UInt32: Int] = [:]
        for slot in self.core.leaseSlots(of: self.roster.sessions[index]) {
            counts[self.core.senderSlot(of: slot), default: 0] += 1
        }
        var ledger = OwnerLedger()
        for (sender, count) in counts {
            let row = self.core.turns.senders[sender]
            ledger.add(count, to: self.owner(of: row.sender))
        }
        return counts.isEmpty ? nil : ledger.summary(of: ledger.total)
    }

    /// The number of rows that `mailLedgers` visits.
    package var senderCount: Int { self.core.turns.senders.count }

    package func mailLedgers(addingTo start: MailLedgers = MailLedgers()) -> MailLedgers {
        var ledgers = start
        for slot in self.core.turns.senders.unordered {
            let row = self.core.turns.senders[slot]
            let use = MailUse(
                messages: row.use.messages, bytes: row.use.storedBytes,
                memory: self.memory(for: row.use))
            ledgers.add(use, to: self.owner(of: row.sender))
        }
        return ledgers
    }

    /// Estimates what a message will take, before it is stored.
    ///
    /// - Parameter isExact: looks up the destinations. Otherwise the result is an upper bound, in
    ///   which each change of destination leads to a new one.
    package func expectedUse(
        of envelope: Envelope, destinations: [String], storedBytes: Int, isExact: Bool
    ) -> MailUse {
        var use = SenderUse(messages: 1, recipients: envelope.recipients.count)
        use.staticBytes = Self.usualHeadBytes + envelope.facts.byteCount
        for recipient in envelope.recipients {
            use.staticBytes += recipient.address.utf8.count + (recipient.orcpt?.utf8.count ?? 0) + 2
        }
        // A new destination takes as much memory as the lane that leads to it.
        if isExact {
            let distinct = Set(destinations)
            use.deliveries = distinct.count
            use.lanes = 2 * distinct.count { self.core.destinations.find($0) == Slot.none }
        } else {
            use.deliveries = destinations.indices.count {
                $0 == 0 || destinations[$0] != destinations[$0 - 1]
            }
            use.lanes = 2 * use.deliveries
        }
        return MailUse(messages: 1, bytes: storedBytes, memory: self.memory(for: use))
    }

    /// The size of a `StaticPart` without facts and recipients.
    private static let usualHeadBytes = 96
}

extension QueueCore {
    /// Counts a message that gets its first delivery (1), or loses its last one (-1).
    mutating func countUse(of message: UInt32, by sender: UInt32, _ sign: Int) {
        var use = self.turns.senders[sender].use
        use.messages += sign
        use.recipients += sign * self.messages[message].recipientCount
        use.storedBytes += sign * Int(min(self.messages[message].sizes.stored, 1 << 40))
        let staticBytes = self.messages[message].blob.count - self.messages[message].staticStart
        use.staticBytes += sign * staticBytes
        self.turns.senders[sender].use = use
    }
}
