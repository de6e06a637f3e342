// Repeats.swift - drops a client's retry if the first copy is safe, and its reply may be lost.
//
// For example, node A commits a message, and dies before the client has its 250.
// 1. The client sends the same bytes to B. This repeat is queued and answered like any message, but
//    it waits, because A has not reported the reply to the first copy.
// 2. A's session expires, so the first copy is in doubt.
// 3. Once the first copy is delivered or confirmed on its disks, it absorbs the repeat, which ends
//    as dropped. From then on, no late Cancel of A can withdraw the first copy.
//
// Had A reported the reply, the repeat would be deliberate, and would have left at once. It also
// leaves if the first copy fails, or if nothing is decided in time.
//
// Since     `FeatureLevel.repeats`. Earlier entries have no fingerprint.
// See       FirstCopies, Cluster's NodeReplies, Docs/Internals/Reception.md#a-clients-retry.

package import Primitives
import QueueModel
import SMTP
import Spool

extension MailQueue {
    /// This is longer than the wait for the repair of a dead node's copies.
    static let repeatWait = Duration.seconds(600)

    /// Whether the accepting node must report the reply to this message.
    package func awaitsReplyReport(_ message: QueueID) -> Bool { self.firstCopies[message] != nil }

    mutating func take(_ replies: ReplyReport) -> CommandResult {
        for id in replies.answered { self.firstCopies.forget(id) }
        for id in replies.unanswered { self.firstCopies.doubt(id, at: self.time) }
        return .done
    }

    /// Call at the end of each entry. No other step then refers to the deliveries that it changes.
    ///
    /// - Parameter mayConfirm: the entry may have confirmed or repaired copies of bodies.
    mutating func settleRepeats(mayConfirm: Bool) {
        if self.firstCopies.takeNews() || mayConfirm {
            for first in self.firstCopies.undecided { self.decide(first) }
        }
        while let id = self.firstCopies.takeReleased() {
            let message = self.core.find(id)
            guard message != Slot.none else { continue }
            for slot in self.liveDeliveries(of: message)
            where self.core[slot].state == .deferred && self.core[slot].attempts == 0 {
                self.leave(slot)
                self.enter(slot, .queued)
            }
        }
    }

    private mutating func decide(_ first: QueueID) {
        guard let entry = self.firstCopies[first], let claimant = entry.claimant else { return }
        if !entry.isDelivered {
            let slot = self.core.find(first)
            guard slot != Slot.none, !self.hasLosses(slot), self.firstCopies.mayAbsorb else {
                return self.firstCopies.forget(first)
            }
            guard self.isSafe(first, in: slot) else { return }
        }
        self.absorb(claimant, by: first)
        self.firstCopies.forget(first)
    }

    /// Whether the body is proven to be on R disks, and a working node has one of them.
    private mutating func isSafe(_ id: QueueID, in slot: UInt32) -> Bool {
        let checked = self.core.holders(at: slot).filter { !self.isUnchecked(id, on: $0) }
        return checked.count >= Int(self.settings.copies)
            && self.roster.sessions.contains { session in
                session.isOpen && checked.contains { $0 == self.roster.holder(of: session.id) }
            }
    }

    /// Whether a recipient has ended without the message, or will end so after its attempt.
    private mutating func hasLosses(_ message: UInt32) -> Bool {
        self.core.messages[message].hasLostRecipient
            || self.liveDeliveries(of: message).contains { slot in
                self.core.deferredActions[slot]?.contains { [.drop, .bounce].contains($0.verb) }
                    == true
            }
    }

    private mutating func absorb(_ id: QueueID, by first: QueueID) {
        let message = self.core.find(id)
        guard message != Slot.none else { return }
        let waiting = self.liveDeliveries(of: message).filter { self.core[$0].state != .leased }
        guard !waiting.isEmpty else { return }
        self.firstCopies.noteAbsorption(by: first)
        for slot in waiting {
            self.recordRepeat(slot, of: first)
            self.leave(slot)
            var none: [OwedReport.Line] = []
            self.endPending(slot, .absorbed(by: first), &none)
        }
        self.finishIfDone(message)
        // The content of the first copy is kept instead.
        self.records.dropKept(id)
    }
}

extension MessageRow {
    /// Whether a recipient has failed, or was dropped.
    var hasLostRecipient: Bool {
        for recipient in 0..<self.recipientCount {
            switch self.status(recipient) {
            case .pending, .delivered, .relayed: continue
            case .failed, .dropped, .droppedByOperator, .bouncedByOperator: return true
            }
        }
        return false
    }
}
