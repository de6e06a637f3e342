// Leases.swift - begins and ends leases, and chooses a delivery's next state.
//
// A transition calls `leave`, and then `enter`, `lease` or `endPending`. For example, a lease that
// ends with a deferral leaves its session's list, and `conclude` enters the delivery as deferred,
// unless an operator has held it meanwhile. The core changes the rows and lists. This file adds the
// events and effects.

import Primitives
import QueueModel

extension MailQueue {
    /// Takes the delivery out of the lists of its state.
    mutating func leave(_ slot: UInt32) {
        self.countHold(slot, -1)
        self.core.unlist(slot, in: &self.roster)
    }

    /// Gives a delivery that is in no list its next state.
    mutating func enter(
        _ slot: UInt32, _ state: DeliveryState, payload: UInt64 = 0, isEvent: Bool = true
    ) {
        self.core.list(slot, as: state, payload: payload, in: &self.roster)
        self.countHold(slot, 1)
        if isEvent { self.recordEntry(slot, state) }
    }

    /// Leases a delivery, which is in no list, to the session at `index`, which `canLease`.
    mutating func lease(_ slot: UInt32, to index: Int) {
        let session = self.roster.sessions[index].id
        let mayRepeat = self.core[slot].flags.contains(.mayRepeat)
        if !mayRepeat {
            self.core[slot].lastNode = self.roster.sessions[index].node
        } else if !self.holdsBack(self.core.id(of: slot).message) {
            self.countTakeover(of: slot, by: index)
        }
        self.core[slot].flags.subtract([.attempted, .deferredNow])
        self.countRecentLease(slot, of: index)
        self.enter(slot, .leased, payload: session.raw)
        self.effects.append(.leased(self.core.id(of: slot), session))
    }

    /// Ends a lease without a final outcome. The delivery is due again, unless an operator action
    /// or its own state prevents that. A deferred recipient makes the lease count as an attempt.
    ///
    /// - Parameter byHolder: the holder released the lease, so all results are known. Those of a
    ///   dead holder are not.
    mutating func returnLease(_ slot: UInt32, byHolder: Bool = false) {
        let message = self.core[slot].message
        var lines: [OwedReport.Line] = []
        self.leave(slot)
        var until: QueueTime?
        let isDeferred = self.core[slot].flags.contains(.deferredNow)
        if isDeferred {
            self.core[slot].attempts += 1
            until = self.retryTime(slot, attempt: self.core[slot].attempts)
        }
        if isDeferred, byHolder, self.entryLevel >= FeatureLevel.lastAttempts {
            self.putOff(slot, &lines)
        } else {
            self.conclude(slot, deferredUntil: until, &lines)
        }
        self.owe(message, lines, from: .none)
        self.finishIfDone(message)
    }

    /// Chooses the next state of a delivery that is in no list and has pending recipients. The
    /// caller must handle `lines` and finish the message.
    mutating func conclude(
        _ slot: UInt32, deferredUntil until: QueueTime?, _ lines: inout [OwedReport.Line]
    ) {
        let steering = self.takeDeferredSteering(of: slot)
        defer { if let steering { self.applySteering(steering) } }
        guard self.applyDeferredActions(slot, &lines) else { return }
        let row = self.core[slot]
        self.core[slot].deferredVerb = .nothing
        if row.deferredVerb != .nothing {
            self.effects.append(.deferredActionApplied(self.core.id(of: slot)))
        }
        switch row.deferredVerb {
        case .hold:
            self.enter(slot, .held)
        case .bounce, .drop:
            let reason = self.bounceReason(of: slot)
            let end = row.deferredVerb == .bounce ? End.failed(reason, by: "") : .dropped(by: "")
            self.endPending(slot, end, &lines)
            return
        case .nothing:
            if UInt32(row.suspect) >= self.settings.suspectMax {
                self.enter(slot, .held)
            } else if let until {
                self.enter(slot, .deferred, payload: until.milliseconds)
            } else {
                self.enter(slot, .queued)
            }
        }
        self.core.setReason(0, of: slot)
    }

    /// Removes the message if it has no pending recipients or reports.
    mutating func finishIfDone(_ slot: UInt32) {
        guard self.core.messages[slot].liveDeliveries == 0 else { return }
        if !self.core.messages[slot].reports.isEmpty { self.dropNotices(of: slot) }
        guard self.core.messages[slot].reports.isEmpty else {
            return self.hasten(slot, from: .none)
        }
        let queueID = self.core.messages[slot].queueID
        if self.core.messages[slot].factTags.has(.keepsContent) { self.keepContent(of: slot) }
        self.forgetUnconfirmed(queueID)
        self.firstCopies.finish(queueID, isDelivered: !self.core.messages[slot].hasLostRecipient)
        self.core.removeMessage(slot)
        self.effects.append(.messageFinished(queueID))
    }

    mutating func countRecentLease(_ slot: UInt32, of index: Int) {
        guard self.roster.sessions.count > 1 else { return }
        let row = self.core[slot]
        let key = StableHash.of(self.core.destinations[row.destination].name)
        self.outbox.add(
            .leased(
                recipients: row.pending, destination: key, node: self.roster.sessions[index].node))
    }
}
