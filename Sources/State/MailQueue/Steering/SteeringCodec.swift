// SteeringCodec.swift - a delivery's moves and limits in checkpoints and in backups.
//
// An operator can move queued mail to another path, or limit its rate. A delivery's `Steering`
// lists the ids of the rules that do so, and must survive a restart. If a rule matches a delivery
// that is leased, the rule is deferred until the lease ends. A checkpoint stores deferred rules
// separately. A backup has no leases, so it stores them as if they were already applied.
//
// The encoding has the ids of the moves, and then the ids of the limits. Each list begins with its
// length, so a delivery that only rule 7 has moved has the varints 1, 7, 0. A checkpoint's row
// continues with the number of deferred rules, and with each rule's id and list of recipients.

import Primitives

extension Steering {
    func encode(into writer: inout ByteWriter) {
        for ids in [self.moves, self.limits] {
            writer.varint(ids.count)
            for id in ids { writer.varint(id) }
        }
    }

    init(from reader: inout ByteReader) throws(CodecError) {
        self.init()
        for _ in 0..<(try reader.count(atMost: reader.remaining)) {
            self.moves.append(try reader.varint())
        }
        for _ in 0..<(try reader.count(atMost: reader.remaining)) {
            self.limits.append(try reader.varint())
        }
    }
}

extension MailQueue {
    func hasSteering(_ row: MessageRow) -> Bool {
        guard !self.turns.steerings.isEmpty || !self.deferredSteering.isEmpty else { return false }
        return (0..<row.deliveryCount).contains { index in
            let slot = row.deliverySlot(UInt16(index))
            guard slot != Slot.none else { return false }
            return !self.steering(of: slot).isEmpty || self.deferredSteering[slot] != nil
        }
    }

    func encodeSteering(of slot: UInt32, into writer: inout ByteWriter) {
        self.steering(of: slot).encode(into: &writer)
        let deferred = self.deferredSteering[slot] ?? []
        writer.varint(deferred.count)
        for one in deferred {
            writer.varint(one.rule)
            writer.varint(one.recipients.count)
            for recipient in one.recipients { writer.varint(UInt64(recipient)) }
        }
    }

    /// Reads the part of the delivery that was restored last. The result is for `join`.
    mutating func decodeSteering(_ reader: inout ByteReader) throws(CodecError) -> Steering {
        let slot = UInt32(self.deliveries.rows.count - 1)
        let steering = try Steering(from: &reader)
        for _ in 0..<(try reader.count(atMost: reader.remaining)) {
            var one = DeferredSteering(rule: try reader.varint(), recipients: [])
            for _ in 0..<(try reader.count(atMost: Enqueue.recipientsMax)) {
                one.recipients.append(UInt16(try reader.count(atMost: Int(UInt16.max))))
            }
            self.deferredSteering[slot, default: []].append(one)
        }
        return steering
    }

    /// A backup has no leases, so the rules that wait for the end of a lease count as applied.
    func savedSteering(of recipient: UInt16, in slot: UInt32) -> Steering {
        var steering = self.steering(of: slot)
        for one in self.deferredSteering[slot] ?? [] where one.recipients.contains(recipient) {
            steering = self.adding(one.rule, to: steering)
        }
        return steering
    }
}
