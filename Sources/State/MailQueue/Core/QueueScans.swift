// QueueScans.swift - counts the queued mail, and walks through it in slices.
//
// The counts are maintained with each change. A walk visits the messages in the order of their
// arrival, in slices that the caller sizes. For example, a listing of a million messages keeps a
// `QueueCursor` between its slices, so that the node can apply entries meanwhile.

package import Primitives
import QueueModel
package import SMTP
package import Spool

/// The position of a queue scan, starting at the oldest message. Entries may be applied between
/// slices. A message present throughout the scan is visited exactly once, in its state at that
/// time.
package struct QueueCursor: Sendable {
    /// The log index of the next message to visit; 0: start at the oldest.
    fileprivate var order: UInt64 = 0
    fileprivate var slot = Slot.none
    package fileprivate(set) var isDone = false
    package init() {}

    /// Starts behind the message with this `MessageView.order`, which need not be queued any more.
    package init(after order: UInt64) {
        self.order = min(order, .max - 1) + 1
        self.slot = 0
    }
}

/// One destination's backlog.
package struct DestinationView: Equatable, Sendable {
    package var name: String
    package var queued: UInt32
    package var leased: UInt32
    package var deferred: UInt32
    package var held: UInt32
    /// Queue time; nil: not suspended.
    package var suspendedUntil: QueueTime?
    package var reason: Reply?
}

extension QueueCore {
    /// False only for a message that cannot match. It decodes no envelope.
    ///
    /// - Parameter known: earlier answers, by sender.
    func mayMatch(_ message: UInt32, _ filter: QueueFilter, _ known: inout [UInt32: Bool]) -> Bool {
        if filter.isHeldReport, !self.heldReports.contains(message) { return false }
        guard filter.account != nil || filter.scope != nil else { return true }
        for index in 0..<self.messages[message].deliveryCount {
            let slot = self.messages[message].deliverySlot(UInt16(index))
            guard slot != Slot.none else { continue }
            let row = self.senderSlot(of: slot)
            // A user's mail can share the row of an own account.
            if filter.isOfOwnAccount, !self.messages[message].factTags.has(.account) {
                return false
            }
            if let answer = known[row] { return answer }
            let sender = self.turns.senders[row].sender
            let account = filter.account ?? sender.name
            let answer =
                filter.isConfined
                ? sender.isCustomer != filter.isOfOwnAccount && sender.name == account
                    && filter.scope?.lists(account) != false
                : sender.name.lowercased() == account.lowercased()
            known[row] = answer
            return answer
        }
        return !filter.isConfined
    }

    package var counts: QueueCounts {
        var counts = QueueCounts()
        counts.messages = self.messages.count
        counts.recipients = self.sums.recipients
        counts.due = self.sums.ready - self.sums.readySuspended
        counts.leased = self.sums.leased
        counts.deferred = self.sums.queued + self.sums.deferred - counts.due
        counts.held = self.sums.held
        counts.reportsOwed = self.sums.reports
        counts.storedBytes = self.sums.storedBytes
        counts.originalBytes = self.sums.originalBytes
        counts.scheduled = self.sums.scheduled
        counts.oldest = self.oldestStamp
        return counts
    }

    /// The envelope of a message in the queue.
    package func envelope(_ queueID: QueueID) -> Envelope? {
        let slot = self.find(queueID)
        return slot == Slot.none ? nil : self.messages[slot].contents.envelope
    }

    /// The queue ids of the holder's copies among the next `steps` messages. Advances `cursor`; its
    /// `isDone` marks the end.
    package func bodyIDs(
        on holder: Holder, cursor: inout QueueCursor, steps: Int
    ) -> [QueueID] {
        var queueIDs: [QueueID] = []
        self.walk(QueueFilter(), &cursor, steps: steps, recipients: .max) { slot in
            if let queueID = self.bodyID(of: self.messages[slot].queueID, on: holder) {
                queueIDs.append(queueID)
            }
            return true
        }
        return queueIDs
    }

    /// Visits at most `steps` messages. It also stops once those that `body` got have `recipients`,
    /// since most callers unpack them.
    ///
    /// - Parameter body: returns false to stop after this message.
    func walk(
        _ filter: QueueFilter, _ cursor: inout QueueCursor, steps: Int,
        recipients: Int = QueueCore.unpackedRecipientsMax, _ body: (UInt32) -> Bool
    ) {
        var senders: [UInt32: Bool] = [:]
        if let id = filter.id {
            let slot = self.find(id)
            if slot != Slot.none, !cursor.isDone, self.mayMatch(slot, filter, &senders) {
                _ = body(slot)
            }
            cursor.isDone = true
            return
        }
        var slot = self.position(cursor)
        var left = steps
        var room = recipients
        while slot != Slot.none, left > 0, room > 0 {
            left -= 1
            let mayMatch = self.mayMatch(slot, filter, &senders)
            if mayMatch { room -= self.messages[slot].recipientCount }
            let goesOn = !mayMatch || body(slot)
            slot = self.messages[slot].newer
            if !goesOn { break }
        }
        // Remember the next message, because the caller may be about to drop the last match.
        cursor.slot = slot
        cursor.isDone = slot == Slot.none
        if !cursor.isDone { cursor.order = self.messages[slot].order }
    }

    /// A scan of the messages that were enqueued after this log index.
    func cursor(after index: UInt64) -> QueueCursor {
        var cursor = QueueCursor()
        cursor.order = index + 1
        var slot = self.messages.newest
        while slot != Slot.none, self.messages[slot].order > index {
            cursor.slot = slot
            cursor.order = self.messages[slot].order
            slot = self.messages[slot].older
        }
        cursor.isDone = cursor.slot == Slot.none
        return cursor
    }

    /// The first message not yet visited.
    private func position(_ cursor: QueueCursor) -> UInt32 {
        guard cursor.order > 0 else { return self.messages.oldest }
        if cursor.slot == Slot.none { return Slot.none }
        // A snapshot may have replaced the rows.
        if cursor.slot < self.messages.rows.count, self.messages[cursor.slot].isUsed,
            self.messages[cursor.slot].order == cursor.order
        {
            return cursor.slot
        }
        // The cursor's message has ended, so search from the oldest.
        var slot = self.messages.oldest
        while slot != Slot.none, self.messages[slot].order < cursor.order {
            slot = self.messages[slot].newer
        }
        return slot
    }

    /// The destinations with the largest backlogs, largest first.
    package func destinationViews(limit: Int, time: QueueTime) -> [DestinationView] {
        let slots = self.destinations.slots.filter { !self.destinations[$0].name.isEmpty }
        let sorted = slots.sorted { a, b in
            let (x, y) = (self.destinations[a], self.destinations[b])
            return x.live != y.live ? x.live > y.live : x.name < y.name
        }
        return sorted.prefix(limit).map { slot in
            let row = self.destinations[slot]
            let isSuspended = row.suspendedUntil > time.milliseconds
            return DestinationView(
                name: row.name, queued: row.queued, leased: row.leased, deferred: row.deferred,
                held: row.held,
                suspendedUntil: isSuspended ? QueueTime(milliseconds: row.suspendedUntil) : nil,
                reason: self.verdicts[row.reason]?.reply)
        }
    }
}
