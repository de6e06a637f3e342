// QueuedEvents.swift - events that stand for queued mail of which the history knows nothing.
//
// A backup has the queue but no history, and a history that is short of space deletes old events.
// Such mail must still be found. So each of its waiting recipients gets an `accepted` event, which
// is made for one search and never stored.
//
// Cost      one pass over the messages up to `last`, the newest first, in slices.
// See       History's EventStore+Queued.swift, which searches these events.

package import Primitives
import QueueModel

package struct QueuedEvents: Sendable {
    private static let sliceRecipients = 2000

    /// The log index of the newest message that is still to be visited.
    package private(set) var last: UInt64
    /// The slot of that message, unless it has ended.
    private var slot = Slot.none
    /// The records of the last slice's messages, the oldest first.
    package private(set) var slice: [(index: UInt64, time: WallTime, records: [UInt8])] = []
    private let only: QueueID?

    /// - Parameter only: visits no other message.
    package init(upTo last: UInt64, only: QueueID? = nil) {
        self.last = last
        self.only = only
    }

    package var isDone: Bool { self.last == 0 }

    package mutating func readSlice(of queue: MailQueue) {
        var slot = self.start(in: queue.core)
        var (recorder, room) = (EventRecorder(), Self.sliceRecipients)
        self.slice = []
        while slot != Slot.none, room > 0 {
            let row = queue.core.messages[slot]
            recorder.begin()
            for index in 0..<row.recipientCount where row.status(index) == .pending {
                var details = EventDetails()
                details.recipient = index
                recorder.add(.accepted, details, of: row, level: queue.level)
            }
            let time = WallTime(milliseconds: Int64(clamping: row.spans.acceptedAt))
            self.slice.append((row.order, time, recorder.records.bytes))
            room -= row.recipientCount
            slot = self.only == nil ? row.older : Slot.none
        }
        self.slice.reverse()
        self.slot = slot
        self.last = slot == Slot.none ? 0 : queue.core.messages[slot].order
    }

    private func start(in core: QueueCore) -> UInt32 {
        if let only {
            let slot = core.find(only)
            return slot != Slot.none && core.messages[slot].order <= self.last ? slot : Slot.none
        }
        if self.slot < core.messages.rows.count, core.messages[self.slot].isUsed,
            core.messages[self.slot].order == self.last
        {
            return self.slot
        }
        // The search goes from both ends, since most mail is usually on one side of `last`.
        var (old, new) = (core.messages.oldest, core.messages.newest)
        while new != Slot.none, core.messages[new].order > self.last {
            if core.messages[old].order > self.last { return core.messages[old].older }
            (old, new) = (core.messages[old].newer, core.messages[new].older)
        }
        return new
    }
}
