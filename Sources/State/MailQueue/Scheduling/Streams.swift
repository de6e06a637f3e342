// Streams.swift - a sender's transactional mail is leased before its bulk mail.
//
// A sign-in code must not wait behind its own sender's newsletter. So each of a sender's streams,
// transactional and bulk, has its own row in the fair queue (see FairQueuing.swift), with its own
// lists of mail and its own part of each provider's leases. This file links the two rows as
// siblings. Siblings share one turn, so a second stream takes nothing from other senders.
//
// For example, a shop has 100,000 newsletters queued, and submits 18 codes. While both streams have
// mail, the codes get nine of every ten of the shop's leases (`MailStream.passesPerBulk`). The
// tenth lease keeps bulk mail from starving.
//
// Bulk leases can wait long for slow providers, so they may take only seven eighths of the leases
// that a node can hold (its credit).
//
// See       Delivery's ProviderTurns (the order on a node); Docs/Internals/Delivery.md#streams.

import Primitives
import QueueModel
import SMTP

extension Session {
    /// The session may get this many further bulk leases. Bulk leases can wait long for slow
    /// providers, so an eighth of the credit is reserved for other mail.
    var bulkRoom: UInt32 {
        let most = self.credit - UInt32((UInt64(self.credit) + 6) / 8)
        return most - min(most, self.bulkLeases)
    }
}

extension Turns {
    mutating func add(_ sender: Sender) -> UInt32 {
        self.sendersAdded += 1
        let row = SenderRow(key: sender, sender: sender, serial: self.sendersAdded)
        let slot = self.senders.insert(row, for: sender)
        if sender.stream == .bulk { self.bulkSenders += 1 }
        guard self.bulkSenders > 0, sender.stream != .test else { return slot }
        var other = sender
        other.stream = sender.stream.other
        if let sibling = self.senders.find(other) {
            self.senders[slot].sibling = sibling
            self.senders[sibling].sibling = slot
        }
        return slot
    }

    mutating func remove(sender slot: UInt32) {
        let row = self.senders[slot]
        if row.sender.stream == .bulk { self.bulkSenders -= 1 }
        if row.sibling != Slot.none { self.senders[row.sibling].sibling = Slot.none }
        self.senders.remove(row.key)
    }

    func isBulk(sender: UInt32) -> Bool {
        self.bulkSenders > 0 && self.senders[sender].sender.stream == .bulk
    }

    func isBulk(lane: UInt32) -> Bool { self.isBulk(sender: self.lanes[lane].sender) }

    /// Returns the first row of the ring that has a turn of its own, or `Slot.none` if the ring is
    /// empty.
    mutating func nextTurn() -> UInt32 {
        while self.firstSender != Slot.none, self.isBulk(sender: self.firstSender),
            self.senderRing.contains(self.senders[self.firstSender].sibling)
        {
            self.firstSender = self.senderRing.next(after: self.firstSender)
        }
        return self.firstSender
    }

    /// The row of the sender's other stream, if that stream has mail that can be granted.
    func waitingSibling(of slot: UInt32) -> UInt32? {
        let sibling = self.senders[slot].sibling
        guard sibling != Slot.none, !self.senders[sibling].isPaused else { return nil }
        return self.senders[sibling].firstFlow != Slot.none ? sibling : nil
    }
}

extension Sender {
    /// See `Throttling.sender`.
    var number: UInt32 {
        if self.isIncoming { return Self.incomingNumber }
        return UInt32(truncatingIfNeeded: StableHash.of(self.name)) ^ (self.isReports ? 1 : 0)
    }
}
