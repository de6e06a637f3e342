// EventRecords.swift - the events of one log entry as bytes.
//
// `apply` records an event for each recipient that is accepted, delivered, deferred and so on. This
// happens on every node, so it must be cheap: the recorder copies bytes from the message's row, and
// only an `original` record allocates. The message's data is written once for consecutive events.
// For example, a delivery to three recipients gives one message record and three event records.
//
// The recorder writes four kinds of record:
// 1. A message is u8 0, queue id, Message-ID, sender, blob (`MessageDetails`).
// 2. An event is u8 kind, address, blob (`EventDetails`).
// 3. An original is u8 254, address, empty blob. It has the address that the sender wrote for the
//    recipient of the next event.
// 4. A retry is u8 255, no address, blob (varint ms). It has the wait of the deferrals before it.
//
// See       Events.swift (when), Docs/Internals/Formats.md, "history/".

package import Primitives
import QueueModel
import SMTP

/// Collects the events of the entry that is being applied. Not part of the replicated state.
package struct EventRecorder {
    package var isOn = false
    package private(set) var records = ByteWriter()
    /// False while a checkpoint is restored: its deliveries enter their states without events.
    var isApplying = false
    /// Who causes the events of this entry, and why; empty if no operator does.
    var by = ""
    var reason = ""
    private var scratch = ByteWriter()
    /// The message of the last message record.
    private var message: QueueID?
    /// Offsets in that message's static part: of its first recipient, and of recipient `index`.
    private var first = 0
    private var next = (index: 0, offset: 0)

    mutating func begin() {
        (self.isApplying, self.by, self.reason, self.message) = (true, "", "", nil)
        self.clear()
    }

    /// Call when a message's static part has changed.
    mutating func forgetOffsets() { self.message = nil }

    package mutating func clear() {
        if self.records.count > 0 { self.records.bytes.removeAll(keepingCapacity: true) }
    }

    mutating func add(_ kind: EventKind, _ details: EventDetails, of row: MessageRow, level: UInt8)
    {
        do {
            if self.message != row.queueID { try self.describe(row, level: level) }
            if self.next.index > details.recipient { self.next = (0, self.first) }
            var reader = ByteReader(
                row.blob, range: row.staticStart + self.next.offset..<row.blob.count)
            while self.next.index < details.recipient {
                try StaticPart.skipRecipient(in: &reader)
                self.next.index += 1
            }
            self.next.offset = row.blob.count - reader.remaining - row.staticStart
            let hasOrcpt = try reader.u8() & StaticPart.hasOrcpt != 0
            let address = try reader.span(end: row.blob.count)
            if hasOrcpt, level >= FeatureLevel.originalRecipients {
                self.addOriginal(try reader.span(end: row.blob.count), of: address, in: row.blob)
            }
            self.records.u8(kind.rawValue)
            self.records.copy(address, of: row.blob)
            self.end(details)
        } catch {
            unreachable("own row: \(error)")
        }
    }

    private mutating func addOriginal(_ orcpt: Range<Int>, of address: Range<Int>, in blob: [UInt8])
    {
        // Postfix states ORCPT for every recipient, and mostly repeats the address.
        if blob[orcpt].dropFirst("rfc822;".utf8.count) == blob[address] { return }
        let recipient = Recipient(
            address: String(decoding: blob[address], as: UTF8.self),
            orcpt: String(decoding: blob[orcpt], as: UTF8.self))
        guard let original = recipient.original else { return }
        self.records.u8(EventRecord.original)
        self.records.string(original)
        self.records.u8(0)
    }

    /// For a message that has left the queue. Only its id is known.
    mutating func add(_ kind: EventKind, _ details: EventDetails, ofEnded id: QueueID) {
        self.message = nil
        self.records.u8(EventRecord.message)
        id.encode(into: &self.records)
        self.records.bytes += [0, 0, 0, kind.rawValue, 0]
        self.end(details)
    }

    /// For mail that has left, as the command describes it.
    mutating func add(_ kind: EventKind, _ details: EventDetails, of copy: SentCopy) {
        self.message = nil
        self.records.u8(EventRecord.message)
        copy.id.encode(into: &self.records)
        self.records.string(copy.messageID)
        self.records.string(copy.sender)
        self.records.blob(copy.message.bytesOfRecord)
        if !copy.original.isEmpty {
            self.records.u8(EventRecord.original)
            self.records.string(copy.original)
            self.records.u8(0)
        }
        self.records.u8(kind.rawValue)
        self.records.string(copy.address)
        self.end(details)
    }

    mutating func addRetry(of id: QueueID, afterMilliseconds wait: UInt64) {
        guard self.message == id else { return }
        self.scratch.bytes.removeAll(keepingCapacity: true)
        self.scratch.varint(wait)
        self.records.u8(EventRecord.retry)
        self.records.u8(0)
        self.records.blob(self.scratch.bytes)
    }

    private mutating func end(_ details: EventDetails) {
        self.scratch.bytes.removeAll(keepingCapacity: true)
        details.encode(into: &self.scratch)
        self.records.blob(self.scratch.bytes)
    }

    private mutating func describe(_ row: MessageRow, level: UInt8) throws(CodecError) {
        let spans = row.spans
        let facts = ShownFacts(row, spans.facts, level: level)
        self.message = row.queueID
        self.first = spans.receivedFrom.upperBound - row.staticStart
        self.next = (0, self.first)
        self.records.u8(EventRecord.message)
        row.queueID.encode(into: &self.records)
        self.records.copy(facts.messageID, of: row.blob)
        self.records.copy(facts.senderAfterErasure ?? spans.sender, of: row.blob)
        self.scratch.bytes.removeAll(keepingCapacity: true)
        self.scratch.varint(spans.acceptedAt)
        self.scratch.varint(spans.originalBytes)
        self.scratch.varint(row.recipientCount)
        let isReport = row.flags.contains(.isReport)
        self.scratch.u8(MessageDetails.flags(isReport: isReport, isIncoming: spans.isIncoming))
        self.scratch.copy(spans.user, of: row.blob)
        self.scratch.copy(spans.receivedFrom, of: row.blob)
        self.scratch.copy(facts.account, of: row.blob)
        self.scratch.copy(facts.pool, of: row.blob)
        self.scratch.copy(facts.meta, of: row.blob)
        if facts.closingBytes > 0 {
            self.scratch.varint(facts.closingBytes)
            row.visitFacts(in: spans.facts) { tag, _, field in
                guard facts.closesRecord(tag) else { return }
                row.blob.withUnsafeBytes { self.scratch.raw($0.part(field)) }
            }
        }
        if facts.senderAfterErasure != nil {
            var reader = ByteReader(self.scratch.bytes)
            self.scratch.bytes = try MessageDetails(from: &reader).withoutSender.bytesOfRecord
        }
        self.records.blob(self.scratch.bytes)
    }
}

extension ByteWriter {
    /// Writes a part of `source` as a blob.
    fileprivate mutating func copy(_ span: Range<Int>, of source: [UInt8]) {
        self.varint(span.count)
        if !span.isEmpty { source.withUnsafeBytes { self.raw($0.part(span)) } }
    }
}

/// The facts of a message that its events show, as ranges of the row's blob.
private struct ShownFacts {
    /// For each tag, whether its fact ends the details of every event. Four facts have fixed
    /// fields instead, and only the events of an account have the recipients' roles.
    private static let shownTags: [Bool] = (0...UInt8.max).map { tag in
        guard let fact = MessageFact(rawValue: tag) else { return false }
        let elsewhere: [MessageFact] = [.messageID, .account, .pool, .meta, .recipientRoles]
        return fact.declaration.copies.contains(.events) && !elsewhere.contains(fact)
    }

    var messageID = 0..<0, account = 0..<0, pool = 0..<0, meta = 0..<0
    var senderAfterErasure: Range<Int>?
    /// The size of the fields for which `closesRecord` is true.
    var closingBytes = 0
    private var hasRoles = false

    init(_ row: borrowing MessageRow, _ range: Range<Int>, level: UInt8) {
        let shownTags = Self.shownTags
        var rolesBytes = 0
        row.visitFacts(in: range) { tag, span, field in
            switch MessageFact(rawValue: tag) {
            case .messageID: self.messageID = span
            case .account: self.account = span
            case .pool: self.pool = span
            case .meta: self.meta = span
            case .senderAfterErasure: self.senderAfterErasure = span
            case .customerIndex: self.hasRoles = true
            case .recipientRoles: rolesBytes += field.count
            case _: break
            }
            if shownTags[Int(tag)] { self.closingBytes += field.count }
        }
        if level >= FeatureLevel.declarations, !self.account.isEmpty { self.hasRoles = true }
        if self.hasRoles { self.closingBytes += rolesBytes }
    }

    func closesRecord(_ tag: UInt8) -> Bool {
        Self.shownTags[Int(tag)]
            || self.hasRoles && tag == MessageFact.recipientRoles.rawValue
    }
}
