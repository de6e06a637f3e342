// QueueErasure.swift - the command `erase`: takes one address out of queued mail.
//
// Order     a recipient is dropped first, and loses its address once no lease can need that. So the
//           proposer repeats the command until the message no longer has the address.
// Never     changes another recipient, or a body.
// See       Docs/Internals/Storage.md#erasing-an-address.

package import Primitives
import SMTP
import Tables

package struct ErasureStep: Hashable, Sendable {
    package static let messagesMax = 64

    let address: String
    private(set) var messages: [QueueID]
    /// The last step has it.
    let history: HistoryErasure?

    package init(_ address: String, messages: [QueueID] = [], history: HistoryErasure? = nil) {
        self.address = address
        self.messages = messages
        self.history = history
    }

    func encode(into writer: inout ByteWriter) {
        writer.string(self.address)
        writer.optional(self.history) { $1.encode(into: &$0) }
        writer.varint(self.messages.count)
        for id in self.messages { id.encode(into: &writer) }
    }

    init(from reader: inout ByteReader) throws(CodecError) {
        self.address = try reader.string()
        self.history = try reader.optional { r throws(CodecError) in try HistoryErasure(from: &r) }
        self.messages = []
        for _ in 0..<(try reader.count(atMost: Self.messagesMax)) {
            self.messages.append(try QueueID(from: &reader))
        }
    }
}

/// A queued message that concerns a person.
package struct PersonalMail: Equatable, Sendable {
    package var id: QueueID
    package var account: String?
    package var sender: String
    package var acceptedAt: WallTime
    package var isRecipient: Bool
    /// Other recipients that have not ended.
    package var others: Int
    /// The message that it sends again.
    package var resendOf: String?

    /// - Parameter own: the recipients that stand for the person.
    fileprivate init(_ row: MessageRow, own: Set<Int>) {
        let head = row.head
        let facts = head.envelope.facts
        self.id = row.queueID
        self.account = facts[text: .account] ?? facts[text: .reportsOnAccount]
        self.sender = head.envelope.sender
        self.acceptedAt = head.acceptedAt
        self.isRecipient = !own.isEmpty
        self.others = (0..<row.recipientCount).count {
            !own.contains($0) && row.status($0) == .pending
        }
        self.resendOf = facts[text: .resendOf]
    }
}

/// What a search of the queue has found for a person.
package struct PersonalQueue: Sendable {
    /// From or to the person.
    package var own: [PersonalMail] = []
    /// All others of these two kinds. Their envelopes do not say whom they are about.
    package var resends: [PersonalMail] = []
    package var reports: [PersonalMail] = []

    package init() {}
}

extension MailQueue {
    /// Looks at the next messages that were enqueued before `index`, and advances `cursor`.
    package func mail(of person: Person, before index: UInt64, cursor: inout QueueCursor)
        -> PersonalQueue
    {
        var found = PersonalQueue()
        self.walk(QueueFilter(), &cursor, steps: 1000) { slot in
            let row = self.messages[slot]
            guard row.order < index else { return true }
            let envelope = row.contents.envelope
            if person.isParty(to: envelope) {
                found.own.append(PersonalMail(row, own: Set(person.recipients(in: envelope))))
            } else if envelope.facts.has(.resendOf) {
                found.resends.append(PersonalMail(row, own: []))
            } else if row.flags.contains(.isReport) {
                found.reports.append(PersonalMail(row, own: []))
            }
            return true
        }
        return found
    }

    mutating func erase(_ step: ErasureStep, _ effects: inout [Effect]) -> CommandResult {
        let person = Person(step.address, account: nil)
        for id in step.messages { self.erase(person, in: id, &effects) }
        guard var row = step.history else { return .done }
        self.maskSharedReplies(person)
        row.index = self.applied
        row.madeAt = self.time
        self.tables.put(row, ignoringLimit: true)
        return .done
    }

    private mutating func erase(_ person: Person, in id: QueueID, _ effects: inout [Effect]) {
        let slot = self.queueIDs.find(id, in: self.messages)
        guard slot != Slot.none else { return }
        var envelope = self.messages[slot].contents.envelope
        let own = person.recipients(in: envelope)
        // The proposer names a resend if its original was the person's.
        guard !own.isEmpty || person.hasSent(envelope) || envelope.facts.has(.resendOf) else {
            return
        }
        // An attempt that is under way must cause no report either.
        for index in own { envelope.recipients[index].notify = .never }
        envelope.facts[bytes: .keepsContent] = nil
        envelope.hideInLaterEvents(person, own: Set(own))
        self.rewrite(slot, with: envelope)
        // A line does not name a hidden alias, only its target.
        let targets = Set(own.map { envelope.recipients[$0].address })
        let isInLeasedReport = self.removeReportLines(from: slot) {
            person.receives(as: $0) || targets.contains($0.address)
        }
        let pending = own.filter { self.messages[slot].status($0) == .pending }
        let drops = pending.map { index in
            QueueAction(
                verb: .drop,
                deliveries: [
                    DeliveryID(message: id, index: self.messages[slot].delivery(of: index))
                ],
                reason: "erased", by: "address erase",
                parts: [QueueAction.Part(index: 0, recipients: [UInt16(index)])])
        }
        for drop in drops { _ = self.administer(drop, from: .none, &effects) }
        if drops.isEmpty { self.finishIfDone(slot, &effects) }
        guard self.queueIDs.find(id, in: self.messages) == slot, !isInLeasedReport else { return }
        var hidden = envelope.hiddenAliases
        for index in own where self.messages[slot].status(index) != .pending {
            envelope.recipients[index] = Recipient(address: Person.placeholder, notify: .never)
            hidden[index] = nil
        }
        envelope.hiddenAliases = hidden
        self.rewrite(slot, with: envelope)
    }

    /// - Returns: whether a report that is being written has such a line. It stays as it is.
    private mutating func removeReportLines(from slot: UInt32, where isErased: (Recipient) -> Bool)
        -> Bool
    {
        var isLeased = false
        for (index, report) in self.messages[slot].reports.enumerated().reversed() {
            let others = report.content.lines.filter { !isErased($0.recipient) }
            guard others.count < report.content.lineCount else { continue }
            guard report.session == .none else {
                isLeased = true
                continue
            }
            let rest = PackedReport(OwedReport(lines: others, kind: report.content.kind))
            self.reportBytes += rest.byteCount - report.content.byteCount
            self.messages[slot].reports[index].content = rest
            guard others.isEmpty else { continue }
            self.messages[slot].reports.remove(at: index)
            self.sums.reports -= 1
        }
        return isLeased
    }

    /// The envelope must have as many recipients as before.
    private mutating func rewrite(_ slot: UInt32, with envelope: Envelope) {
        self.touch(slot)
        let row = self.messages[slot]
        var head = row.head
        head.envelope = envelope
        var writer = ByteWriter()
        writer.bytes += row.blob[..<row.staticStart]
        StaticPart.encode(head, into: &writer)
        self.messages.blobBytes += writer.count - row.blob.count
        self.messages[slot].blob = writer.bytes
        self.events.forgetOffsets()
    }

    /// The reply that has slowed a site or suspended a destination may name its recipient.
    private mutating func maskSharedReplies(_ person: Person) {
        for old in self.pace.records {
            var record = old
            record.reason = old.reason.map { person.masked($0) }
            record.state = person.masked(old.state)
            if record != old { _ = self.setPace(record) }
        }
        for slot in self.destinations.slots {
            let old = self.destinations[slot].reason
            guard var verdict = self.verdicts[old], person.masked(verdict.reply) != verdict.reply
            else { continue }
            verdict.reply = person.masked(verdict.reply)
            let new = self.verdicts.retain(verdict)
            self.destinations[slot].reason = new
            self.verdicts.release(old)
        }
    }
}

extension Envelope {
    /// - Parameter own: the recipients that stand for the person.
    fileprivate mutating func hideInLaterEvents(_ person: Person, own: Set<Int>) {
        for fact in [MessageFact.meta, .tags, .subject, .authorName] {
            guard let text = self.facts[bytes: fact] else { continue }
            self.facts[bytes: fact] = person.masked(text)
        }
        let roles = RecipientRoles(in: self.facts)
        let others = self.recipients.indices.filter {
            !own.contains($0) && self.recipients[$0].address != Person.placeholder
        }
        let leavesOnlyCopies = !others.isEmpty && others.allSatisfy { roles[$0] == .copy }
        guard leavesOnlyCopies || person.hasSent(self) else { return }
        let shown = person.masked(address: self.facts[text: .senderAfterErasure] ?? self.sender)
        let isRewritten = person.has(self.facts[text: .givenSender] ?? "")
        self.facts[text: .senderAfterErasure] = isRewritten ? Person.placeholder : shown
    }
}
