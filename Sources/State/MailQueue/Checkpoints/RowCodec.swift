// RowCodec.swift - one message with its deliveries, recipients and pending reports as a row of the
// checkpoint.
//
// A checkpoint rewrites only the messages that have changed, so each message has its own row. The
// row begins with the state that changes, such as each recipient's status. It ends with the "static
// part", which has the envelope and is copied from memory as it is. Nodes compare the hashes of
// their rows, so the same state must always give the same bytes.
//
// Format    u8 version; stamp, order, flags, next report number; the number of its set of holders
//           (the sets are in the meta blob); copies (holder, queue id); recipients (status, their
//           delivery, verdict as a blob while pending); deliveries (state; destination, payload,
//           attempts, suspect, flags, verb, reason, last node unless ended); reports (number,
//           session, content); the static part to the end. Numbers are varints, states one byte.
//           Version 3 adds operator actions (`DeferredAction`) after the last node, and a report's
//           due time after its session. A row with neither uses version 2, so its bytes do not
//           depend on the feature level at which it is written. In both, bit 7 of a recipient's
//           status says that the count of its events follows. See also `VerdictTable.Mark`.
//           Version 4 is only for moved or limited mail. See SteeringCodec.swift for what follows
//           the operator actions.

import Primitives
import QueueModel
import Spool

/// A delivery waits in this form until the rest of its message's row is decoded.
private struct DecodedDelivery {
    var row: DeliveryRow
    var reason: UInt32 = 0
    var actions: [DeferredAction] = []
    var steering = Steering()
    var deferredSteering: [DeferredSteering] = []
}

extension QueueCore {
    private enum RowVersion {
        static let released: UInt8 = 2
        static let withAsks: UInt8 = 3
        static let withSteering: UInt8 = 4
    }

    /// Writes the row of a message into `scratch`.
    mutating func encodeRow(_ slot: UInt32) {
        self.scratch.bytes.removeAll(keepingCapacity: true)
        var writer = ByteWriter()
        swap(&writer, &self.scratch)
        self.encodeRow(slot, into: &writer)
        swap(&writer, &self.scratch)
    }

    private func encodeRow(_ slot: UInt32, into writer: inout ByteWriter) {
        let row = self.messages[slot]
        let hasSteering = self.hasSteering(row)
        let hasMore = hasSteering || self.hasMoreThanReleased(row)
        let usual = hasMore ? RowVersion.withAsks : RowVersion.released
        writer.u8(hasSteering ? RowVersion.withSteering : usual)
        writer.varint(row.stamp)
        writer.varint(row.order)
        writer.u8(row.flags.intersection(.replicated).rawValue)
        writer.varint(UInt64(row.nextReport))
        writer.varint(UInt64(row.holders))
        let copies = self.copyRows.isEmpty ? [] : self.copyRows[slot] ?? []
        writer.varint(copies.count)
        for copy in copies {
            copy.holder.encode(into: &writer)
            copy.queueID.encode(into: &writer)
        }
        writer.varint(row.recipientCount)
        writer.varint(row.deliveryCount)
        self.encodeRecipients(of: row, into: &writer)
        for index in 0..<row.deliveryCount {
            let delivery = row.deliverySlot(UInt16(index))
            self.encodeDelivery(delivery, into: &writer)
            guard hasMore, delivery != Slot.none else { continue }
            let actions = self.deferredActions[delivery] ?? []
            writer.list(actions)
            if hasSteering { self.encodeSteering(of: delivery, into: &writer) }
        }
        writer.varint(row.reports.count)
        for report in row.reports {
            writer.varint(UInt64(report.number))
            writer.varint(report.session.raw)
            if hasMore { writer.varint(report.dueAt) }
            report.content.unpacked.encode(into: &writer)
        }
        row.blob.withUnsafeBytes {
            writer.raw(UnsafeRawBufferPointer(rebasing: $0[row.staticStart...]))
        }
    }

    private func encodeRecipients(of row: borrowing MessageRow, into writer: inout ByteWriter) {
        var firstWith: [UInt32: UInt16] = [:]
        for recipient in 0..<row.recipientCount {
            let events = row.eventCount(recipient)
            writer.u8(row.status(recipient).rawValue | (events > 0 ? 128 : 0))
            if events > 0 { writer.varint(events) }
            writer.varint(UInt64(row.delivery(of: recipient)))
            let verdict = row.verdict(recipient)
            if let first = firstWith[verdict] {
                writer.varint(3 as Int)
                writer.u8(VerdictTable.Mark.repeated)
                writer.u16(first)
                continue
            }
            writer.blob(self.verdicts.bytes(verdict))
            if row.recipientCount > 1, self.verdicts.isBudgeted(verdict) {
                firstWith[verdict] = UInt16(recipient)
            }
        }
    }

    /// Whether the row has data that the first release's format cannot encode.
    private func hasMoreThanReleased(_ row: MessageRow) -> Bool {
        if row.reports.contains(where: { $0.dueAt > 0 }) { return true }
        return !self.deferredActions.isEmpty
            && (0..<row.deliveryCount).contains {
                self.deferredActions[row.deliverySlot(UInt16($0))] != nil
            }
    }

    private func encodeDelivery(_ slot: UInt32, into writer: inout ByteWriter) {
        guard slot != Slot.none else { return writer.u8(DeliveryState.ended.rawValue) }
        let row = self.deliveries[slot]
        writer.u8(row.state.rawValue)
        writer.string(self.destinations[row.destination].name)
        writer.varint(row.payload)
        writer.varint(UInt64(row.attempts))
        writer.u8(row.suspect)
        writer.u8(row.flags.intersection(.replicated).rawValue)
        writer.u8(row.deferredVerb.rawValue)
        writer.blob(self.verdicts.bytes(self.reasons[slot] ?? 0))
        writer.varint(UInt64(row.lastNode))
    }

    /// Creates the rows of one message and indexes its queue id. `finishRestoring` builds the
    /// lists.
    mutating func decodeRow(_ queueID: QueueID, _ bytes: [UInt8], in records: ClusterRecords)
        throws(CodecError) -> UInt32
    {
        var reader = ByteReader(bytes)
        let version = try reader.u8()
        guard (RowVersion.released...RowVersion.withSteering).contains(version) else {
            throw .unknown("version of a row")
        }
        let hasMore = version >= RowVersion.withAsks
        let stamp = try reader.varint()
        let order = try reader.varint()
        let flags = MessageFlags(rawValue: try reader.u8())
        guard flags.isSubset(of: .replicated) else { throw .unknown("flags of a row") }
        let nextReport = try reader.varint16()
        let holders = try reader.varint16()
        guard Int(holders) < self.holderSets.rows.count else { throw .outOfRange("placement") }
        let copies = try self.decodeCopies(&reader)
        let recipients = try reader.count(atMost: Enqueue.recipientsMax)
        let deliveries = try reader.count(atMost: recipients)
        guard deliveries > 0 else { throw .outOfRange("deliveries") }
        self.scratch.bytes.removeAll(keepingCapacity: true)
        self.scratch.u16(UInt16(recipients))
        self.scratch.u16(UInt16(deliveries))
        let pending = try self.decodeRecipients(recipients, deliveries, &reader)
        if deliveries > 1 { for _ in 0..<deliveries { self.scratch.u32(Slot.none) } }
        var live: [DecodedDelivery] = []
        for index in 0..<deliveries {
            let delivery = try self.decodeDelivery(
                UInt16(index), pending[index], version: version, &reader)
            guard (delivery != nil) == (pending[index] > 0) else {
                throw .outOfRange("pending recipients")
            }
            if let delivery { live.append(delivery) }
        }
        let reports = try Self.decodeReports(haveTimes: hasMore, &reader)
        var fixed = reader
        let head = try StaticPart.head(from: &fixed)
        guard max(head.originalBytes, head.storedBytes) <= 1 << 40 else {
            throw .outOfRange("size of a message")
        }
        bytes.withUnsafeBytes {
            let start = bytes.count - reader.remaining
            self.scratch.raw(UnsafeRawBufferPointer(rebasing: $0[start...]))
        }
        var row = MessageRow(
            queueID: queueID, stamp: stamp, order: order,
            blob: self.scratch.bytes.withUnsafeBytes { Array($0) }, reports: reports,
            holders: holders, flags: flags)
        row.nextReport = nextReport
        row.isIncoming = row.spans.isIncoming
        let slot = self.addMessage(row)
        for copy in copies { self.addCopy(copy, of: slot) }
        guard !live.isEmpty else { return slot }
        let sender = self.sender(
            of: head.envelope, from: head.receivedFrom, bytes: head.originalBytes, in: records)
        self.countUse(of: slot, by: sender, 1)
        for var one in live {
            one.row.message = slot
            let delivery = self.addDelivery(one.row, sender: sender, with: one.steering)
            self.setReason(one.reason, of: delivery)
            self.setDeferred(actions: one.actions, of: delivery)
            self.setDeferred(steering: one.deferredSteering, of: delivery)
        }
        return slot
    }

    private func decodeCopies(
        _ reader: inout ByteReader
    ) throws(CodecError) -> [CopyRow] {
        var copies: [CopyRow] = []
        for _ in 0..<(try reader.count(atMost: QueueLimits.holders)) {
            let holder = try Holder(from: &reader)
            let copy = CopyRow(holder: holder, queueID: try QueueID(from: &reader))
            guard self.copies[copy.queueID] == nil,
                !copies.contains(where: { $0.queueID == copy.queueID })
            else {
                throw .outOfRange("a copy's queue id for the second time")
            }
            copies.append(copy)
        }
        return copies
    }

    /// Appends recipients to the scratch bytes.
    ///
    /// - Returns: how many are pending, by delivery.
    private mutating func decodeRecipients(
        _ count: Int, _ deliveries: Int, _ reader: inout ByteReader
    ) throws(CodecError) -> [UInt16] {
        var pending = [UInt16](repeating: 0, count: deliveries)
        for _ in 0..<count {
            let first = try reader.u8()
            guard let status = RecipientStatus(rawValue: first & 127) else {
                throw .unknown("recipient status")
            }
            let events = first < 128 ? 0 : try reader.count(atMost: EventDetails.sequenceMax)
            let delivery = try reader.count(atMost: deliveries - 1)
            if status == .pending { pending[delivery] += 1 }
            let verdict = try self.retainVerdict(stored: try reader.blob())
            self.scratch.u16(UInt16(events) << 3 | UInt16(status.rawValue))
            self.scratch.u16(UInt16(delivery))
            self.scratch.u32(verdict)
        }
        return pending
    }

    /// The earlier recipients of the row must be in the scratch bytes.
    private mutating func retainVerdict(stored bytes: [UInt8]) throws(CodecError) -> UInt32 {
        guard bytes.first == VerdictTable.Mark.repeated else {
            return bytes.isEmpty ? 0 : self.verdicts.retain(encoded: bytes)
        }
        var reference = ByteReader(bytes, range: 1..<bytes.count)
        let index = Int(try reference.u16())
        var earlier = ByteReader(self.scratch.bytes)
        try earlier.skip(MessageRow.headBytes + MessageRow.recipientBytes * index + 4)
        let number = try earlier.u32()
        self.verdicts.retain(number)
        return number
    }

    /// - Returns: nil for one that has ended.
    private mutating func decodeDelivery(
        _ index: UInt16, _ pending: UInt16, version: UInt8, _ reader: inout ByteReader
    ) throws(CodecError) -> DecodedDelivery? {
        let state: DeliveryState = try reader.tag("delivery state")
        if state == .ended { return nil }
        let destination = try reader.string()
        guard !destination.isEmpty else { throw .outOfRange("destination") }
        var row = DeliveryRow(
            message: Slot.none, destination: self.destinations.slot(destination), index: index)
        row.state = state
        row.pending = pending
        row.payload = try reader.varint()
        row.attempts = try reader.varint32()
        row.suspect = try reader.u8()
        row.flags = DeliveryFlags(rawValue: try reader.u8())
        guard row.flags.isSubset(of: .replicated) else { throw .unknown("flags of a delivery") }
        row.deferredVerb = try reader.tag("afterwards")
        let reason = try reader.blob()
        row.lastNode = try reader.varint16()
        var decoded = DecodedDelivery(row: row)
        if !reason.isEmpty { decoded.reason = self.verdicts.retain(encoded: reason) }
        guard version >= RowVersion.withAsks else { return decoded }
        decoded.actions = try reader.list(atMost: Enqueue.recipientsMax)
        guard version == RowVersion.withSteering else { return decoded }
        decoded.steering = try Steering(from: &reader)
        for _ in 0..<(try reader.count(atMost: reader.remaining)) {
            decoded.deferredSteering.append(
                DeferredSteering(
                    rule: try reader.varint(),
                    recipients: try reader.list(atMost: Enqueue.recipientsMax)))
        }
        return decoded
    }

    private static func decodeReports(
        haveTimes: Bool, _ reader: inout ByteReader
    ) throws(CodecError) -> [ReportRow] {
        var reports: [ReportRow] = []
        for _ in 0..<(try reader.count(atMost: Int(UInt16.max))) {
            let number = try reader.varint16()
            let session = SessionID(raw: try reader.varint())
            let dueAt = haveTimes ? try reader.varint() : 0
            let content = PackedReport(try OwedReport(from: &reader))
            reports.append(
                ReportRow(
                    number: number, session: session, dueAt: dueAt, content: content,
                    isInRing: false))
        }
        return reports
    }

    private func hasSteering(_ row: MessageRow) -> Bool {
        guard !self.turns.steerings.isEmpty || !self.deferredSteering.isEmpty else { return false }
        return (0..<row.deliveryCount).contains { index in
            let slot = row.deliverySlot(UInt16(index))
            guard slot != Slot.none else { return false }
            return !self.steering(of: slot).isEmpty || self.deferredSteering[slot] != nil
        }
    }

    private func encodeSteering(of slot: UInt32, into writer: inout ByteWriter) {
        self.steering(of: slot).encode(into: &writer)
        let deferred = self.deferredSteering[slot] ?? []
        writer.varint(deferred.count)
        for one in deferred {
            writer.varint(one.rule)
            writer.list(one.recipients)
        }
    }
}
