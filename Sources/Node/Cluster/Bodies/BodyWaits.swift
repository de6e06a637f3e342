// BodyWaits.swift - bodies waiting for a sync of the local journal.

import DequeModule
import MailQueue
import Primitives
import QueueModel
import Replication
import Spool
import Storage

/// One body waiting for a sync.
struct BodyWait {
    enum Whose {
        case own(QueueID)
        case peer(Holder, QueueID)
        /// A repair copy.
        case copy(BodyCopy)
    }
    var position: UInt64
    var whose: Whose
}

/// Confined to the node's loop.
final class BodyWaits {
    private let context: NodeContext
    /// Ascending by position.
    private var waits = Deque<BodyWait>()

    init(_ context: NodeContext) { self.context = context }

    /// Registers a body that ends at `position` and schedules a journal flush.
    func add(_ whose: BodyWait.Whose, at position: UInt64) {
        self.waits.append(BodyWait(position: position, whose: whose))
        if self.waitsForEnqueue(whose) {
            self.context.planTurn()
        } else {
            self.context.flushSoon()
        }
    }

    private func waitsForEnqueue(_ whose: BodyWait.Whose) -> Bool {
        if case .copy = whose { return false }
        return self.context.storage.flushWithEnqueue()
    }

    /// Whether a new message's body is in the journal, but not synced yet.
    func contains(_ message: QueueID) -> Bool {
        self.waits.contains { wait in
            switch wait.whose {
            case .own(let queueID), .peer(_, let queueID): queueID == message
            case .copy: false
            }
        }
    }

    /// Removes and returns the oldest wait if the journal has synced its body.
    func next(upTo position: UInt64) -> BodyWait.Whose? {
        guard !self.waits.isEmpty, self.waits[0].position <= position else { return nil }
        return self.waits.popFirst()?.whose
    }
}
