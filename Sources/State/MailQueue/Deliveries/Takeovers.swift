// Takeovers.swift - counts a possible duplicate when a failed node's delivery may start again.
//
// Usually that is when the delivery gets its next lease. But the lease of a message that is held
// back cannot start, and the message may still be cancelled:
// 1 A accepts a message with a lease for itself, and dies before B has the body.
// 2 C gets the lease, and waits.
// 3 B reports that it has no body. So A has neither answered 250 nor sent anything.
// Such a lease therefore counts only when its message is no longer held back.
//
// See       Unconfirmed.swift.

import Primitives
package import QueueModel

extension MailQueue {
    /// - Parameter index: the session that takes the delivery over.
    mutating func countTakeover(of slot: UInt32, by index: Int) {
        let count = UInt32(self.core[slot].pending)
        self.recordTakeover(slot)
        self.totals.takeoverDuplicates += UInt64(count)
        self.effects.append(.possibleDuplicates(.takeover, count: count))
        self.core[slot].flags.remove(.mayRepeat)
        self.core[slot].lastNode = self.roster.sessions[index].node
    }

    /// The leases that are not counted yet, and whose messages such a command could release.
    package func uncountedTakeovers(before kind: Command.Kind) -> [DeliveryID] {
        guard kind.mayRelease else { return [] }
        var found: [DeliveryID] = []
        for entry in self.unconfirmed where !self.roster.isOpen(entry.queueID.session) {
            let message = self.core.find(entry.queueID)
            guard message != Slot.none else { continue }
            for slot in self.liveDeliveries(of: message) where self.uncountedTaker(of: slot) != nil
            {
                found.append(self.core.id(of: slot))
            }
        }
        return found
    }

    mutating func countReleased(_ takeovers: [DeliveryID]) {
        for id in takeovers where !self.holdsBack(id.message) {
            let slot = self.core.slot(of: id)
            guard let index = self.uncountedTaker(of: slot) else { continue }
            self.countTakeover(of: slot, by: index)
        }
    }

    private func uncountedTaker(of slot: UInt32) -> Int? {
        guard slot != Slot.none, self.core[slot].state == .leased,
            self.core[slot].flags.contains(.mayRepeat)
        else { return nil }
        return self.roster.openSessionIndex(of: SessionID(raw: self.core[slot].payload))
    }
}

extension Command.Kind {
    /// Whether such a command can release a message that is held back.
    var mayRelease: Bool { self != .enqueue && self != .outcome && self != .grant }
}
