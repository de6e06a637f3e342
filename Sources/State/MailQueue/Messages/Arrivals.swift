// Arrivals.swift - enqueues a message: groups it into deliveries and leases or queues each.
//
// Takes     an Enqueue, or the message of a Report.
// Gives     `.enqueued`; a refusal changes nothing.

import Primitives
import QueueModel
import SMTP
import Spool

extension MailQueue {
    mutating func enqueue(
        _ message: Enqueue, queueID: QueueID, flags: MessageFlags
    ) -> CommandResult {
        if let refusal = self.refusal(of: message) { return .refused(refusal) }
        let flags = flags.union(MessageFlags(timingOf: message, level: self.entryLevel))
        let slot = self.core.insert(message, queueID: queueID, flags: flags, in: self.records)
        if message.isUnconfirmed {
            let holders = message.receipt.holders
            // A single holder is never believed that it has not had the body.
            self.unconfirmed.append(
                UnconfirmedMessage(
                    queueID: queueID, unchecked: holders, wasStored: holders.count == 1))
        }
        self.recordAccepted(slot, holdReason: message.holdReason)
        if !flags.contains(.isReport) { self.totals.accepted += 1 }
        let catches = self.catches(of: message, in: slot)
        let stopped = self.stoppedOnArrival(slot, message.envelope)
        let mayLease = catches.isEmpty && stopped == nil
        let isRepeat = message.fingerprint.map { self.firstCopies.arrive(queueID, $0) } ?? false
        let own = self.roster.openSessionIndex(of: queueID.session)
        if let own { self.outbox.add(.accepted(node: self.roster.sessions[own].node)) }
        for index in 0..<self.core.messages[slot].deliveryCount {
            let delivery = self.core.messages[slot].deliverySlot(UInt16(index))
            var session = own
            if let planned = message.plan?.sessions.dropFirst(index).first {
                session = self.roster.openSessionIndex(of: planned)
            }
            if message.holdReason != nil {
                self.enter(delivery, .held)
            } else if isRepeat, !flags.contains(.awaitsTime) {
                let end = (self.time + Self.repeatWait).milliseconds
                self.enter(delivery, .deferred, payload: end, isEvent: false)
            } else if mayLease, let session, !flags.contains(.awaitsTime),
                self.mayLeaseFirst(delivery, to: session)
            {
                self.lease(delivery, to: session)
            } else {
                self.enter(delivery, .queued)
            }
        }
        if let reason = message.holdReason { self.explainHold(slot, reason) }
        if let stopped { self.suppress(stopped, in: slot) }
        self.enforce(catches, on: queueID)
        return .enqueued(recipients: UInt32(message.envelope.recipients.count))
    }

    /// Operators see the reason as each recipient's last reply.
    private mutating func explainHold(_ slot: UInt32, _ reason: String) {
        let verdict = Verdict(.deferred, Reply(451, EnhancedCode(4, 7, 1), reason))
        for index in 0..<self.core.messages[slot].recipientCount {
            let number = self.core.verdicts.retain(verdict)
            self.core.setVerdict(number, for: index, of: slot)
        }
    }

    private func refusal(of message: Enqueue) -> CommandResult.Refusal? {
        let count = message.envelope.recipients.count
        guard count > 0, count <= Enqueue.recipientsMax, message.destinations.count == count,
            !message.destinations.contains("")
        else { return .malformed }
        if let refusal = self.refusal(ofHolders: message.receipt.holders) { return refusal }
        guard self.entryLevel >= FeatureLevel.accounts else { return nil }
        return self.accountRefusal(of: message.envelope.facts)
    }

    func refusal(ofHolders holders: [Holder]) -> CommandResult.Refusal? {
        guard holders.count >= max(1, Int(self.settings.copies)) else { return .tooFewHolders }
        for (index, holder) in holders.enumerated() {
            // Ascending, so that a holder named twice does not count as two copies.
            guard index == 0 || holders[index - 1] < holder else { return .malformed }
            guard self.roster.isMember(holder) else { return .tooFewHolders }
        }
        return self.core.holderSets.hasRoom(for: holders) ? nil : .tooManyPlacements
    }

    /// New mail must not overtake its sender's backlog, and a slow provider must not use up all
    /// credit.
    private func mayLeaseFirst(_ delivery: UInt32, to index: Int) -> Bool {
        let lane = self.core.turns.lanes[self.core[delivery].lane]
        let destination = self.core.destinations[lane.destination]
        let queued = self.entryLevel >= FeatureLevel.throttling ? lane.queued : destination.queued
        guard self.roster.canLease(index) else { return false }
        let room = self.roster.sessions[index].credit - self.roster.sessions[index].leases
        return queued == 0 && self.hasCredit(for: delivery, at: index)
            && self.core.turns.hasShare(
                sender: lane.sender, at: index, room: room, level: self.entryLevel, in: self.roster)
            && destination.suspendedUntil <= self.time.milliseconds
            && !self.core.turns.senders[lane.sender].sender.hasRate && !self.core.isPaused(delivery)
            && self.core.hasRoom(flow: lane.flow, at: self.entryLevel)
            && self.constraint(of: delivery, at: self.time).allows(index)
    }

    /// Nil if the message is no such report.
    mutating func enqueuePassed(
        _ message: Enqueue, queueID: QueueID
    ) -> CommandResult? {
        guard self.entryLevel >= FeatureLevel.lateEvents,
            let report = ForwardedReport(in: message.envelope.facts)
        else { return nil }
        guard case .new(let place) = report.standing(in: self.records) else {
            return .refused(.repeated)
        }
        let facts = message.envelope.facts
        if let name = facts[text: .reportsOnAccount], !self.hasRoomForReport(on: name, facts) {
            // As for a repeat, the host is told that the report was taken. It has left its event.
            return .refused(.repeated)
        }
        // If it fails in its turn, nobody is told.
        let flags: MessageFlags = [.isReport, .isDoubleBounce]
        let result = self.enqueue(message, queueID: queueID, flags: flags)
        if case .enqueued = result {
            self.records.keepReceipt(report.reference, place: place, digest: report.digest)
        }
        return result
    }

    /// Enqueues a client's message, unless its idempotency key forbids that.
    mutating func enqueueOnce(
        _ message: Enqueue, queueID: QueueID
    ) -> CommandResult {
        if !self.records.usesTables { self.records.legacy.idempotency.expire(at: self.time) }
        guard let key = IdempotencyKey(message.envelope.facts) else {
            return self.enqueue(message, queueID: queueID, flags: [])
        }
        guard self.records.answer(to: key, at: self.time) == .unused else {
            return .refused(.idempotencyKey)
        }
        let result = self.enqueue(message, queueID: queueID, flags: [])
        guard case .enqueued = result else { return result }
        self.records.store(key, of: queueID, message.envelope.facts)
        return result
    }

    /// Enqueues a client's message and counts it, unless its user has reached the limit.
    mutating func enqueueCounted(
        _ message: Enqueue, queueID: QueueID
    ) -> CommandResult {
        if let result = self.enqueuePassed(message, queueID: queueID) { return result }
        // A customer has its quota instead.
        guard let user = message.envelope.user, !message.envelope.facts.has(.customerIndex) else {
            return self.enqueueOnce(message, queueID: queueID)
        }
        if self.entryLevel >= FeatureLevel.userLimits,
            let limit = message.envelope.facts[number: .userLimit],
            !self.records.hasRoom(forUser: user, limit: Int(clamping: limit), at: self.time)
        {
            return .refused(.userLimit)
        }
        let result = self.enqueueOnce(message, queueID: queueID)
        if case .enqueued = result { self.records.countMessage(of: user) }
        return result
    }
}

extension MessageRow {
    /// The packed form of a new message; see the header of Rows.swift.
    ///
    /// - Parameter indexes: each recipient's delivery; empty if there is only one.
    static func blob(
        _ message: Enqueue, indexes: [UInt16], deliveries: Int, _ scratch: inout ByteWriter
    ) -> [UInt8] {
        scratch.bytes.removeAll(keepingCapacity: true)
        scratch.u16(UInt16(message.envelope.recipients.count))
        scratch.u16(UInt16(deliveries))
        for index in 0..<message.envelope.recipients.count {
            scratch.u8(RecipientStatus.pending.rawValue)
            scratch.u8(0)
            scratch.u16(indexes.isEmpty ? 0 : indexes[index])
            scratch.u32(0)
        }
        if deliveries > 1 { for _ in 0..<deliveries { scratch.u32(Slot.none) } }
        StaticPart.encode(message, into: &scratch)
        // Return an exact-size copy; `scratch` keeps its capacity for the next message.
        return scratch.bytes.withUnsafeBytes { Array($0) }
    }
}

/// The deliveries of a new message, in the order of their first recipients. The usual message has
/// one, and needs no array.
struct RecipientGroups {
    typealias Group = (destination: String, recipients: Int)

    private let first: Group
    private var several: [Group] = []
    /// The array has each recipient's delivery. It is empty if there is only one delivery.
    private(set) var indexes: [UInt16] = []

    /// - Parameter partRecipients: larger groups are divided, except those for mailboxes.
    init(_ message: borrowing Enqueue, partRecipients: Int) {
        let names =
            message.envelope.waivesTLSPolicy
            ? message.destinations.map(QueueGroup.tlsOptional) : message.destinations
        self.first = (names[0], names.count)
        guard names.count > partRecipients || names.contains(where: { $0 != names[0] }) else {
            return
        }
        var open: [String: Int] = [:]
        for name in names {
            let index = open[name] ?? self.several.count
            if index == self.several.count {
                open[name] = index
                self.several.append((name, 0))
            }
            self.several[index].recipients += 1
            self.indexes.append(UInt16(index))
            if self.several[index].recipients == partRecipients,
                QueueGroup(name).usesPools(knowsURLs: false)
            {
                open[name] = nil
            }
        }
    }

    var count: Int { max(1, self.several.count) }

    subscript(index: Int) -> Group { self.several.isEmpty ? self.first : self.several[index] }
}
