// Leases.swift - state transitions of a delivery, and the lists kept for each state.
//
// Every transition calls `leave` (the old state's lists), then `enter` (the new state's lists).
// Both `touch` the row first. Code that changes anything else in a row must call `touch` itself.
// Never     more leases than a node session's credit, or two for one delivery (invariant 6).

import Primitives
import SMTP

/// Sums over all rows, updated on each change.
struct Sums: Equatable {
    var queued = 0
    var leased = 0
    var deferred = 0
    var held = 0
    var scheduled = 0
    /// In a list of ready deliveries; those of suspended destinations too.
    var ready = 0
    var readySuspended = 0
    /// Pending recipients.
    var recipients = 0
    var reports = 0
    var storedBytes: UInt64 = 0
    var originalBytes: UInt64 = 0
}

extension MailQueue {
    /// The slot of a delivery that has not ended; `Slot.none` otherwise.
    func slot(of id: DeliveryID) -> UInt32 {
        let message = self.queueIDs.find(id.message, in: self.messages)
        return message == Slot.none ? Slot.none : self.messages[message].deliverySlot(id.index)
    }

    func id(of slot: UInt32) -> DeliveryID {
        let row = self.deliveries[slot]
        return DeliveryID(message: self.messages[row.message].queueID, index: row.index)
    }

    /// Takes the delivery out of the lists of its state.
    mutating func leave(_ slot: UInt32) {
        let row = self.deliveries[slot]
        self.touch(row.message)
        switch row.state {
        case .queued, .deferred:
            if row.heap != Slot.none { self.due.remove(slot, &self.deliveries) }
            if row.flags.contains(.ready) { self.unlinkReady(slot) }
            self.timetable.ends.remove(slot)
            if row.state == .queued {
                self.destinations[row.destination].queued -= 1
                self.turns.lanes[row.lane].queued -= 1
                self.sums.queued -= 1
            } else {
                self.destinations[row.destination].deferred -= 1
                self.sums.deferred -= 1
            }
        case .leased:
            self.unlinkLease(slot)
            self.countLease(of: row.lane, -1)
            self.sums.leased -= 1
        case .held:
            self.destinations[row.destination].held -= 1
            self.sums.held -= 1
            self.countHold(of: row.message, -1)
        case .scheduled:
            self.timetable.starts.remove(slot)
            self.destinations[row.destination].scheduled -= 1
            self.sums.scheduled -= 1
        case .ended:
            break
        }
    }

    /// Puts the delivery, which is in no list, into those of `state`. Before its sender's time, it
    /// is scheduled instead of queued, whoever asks.
    mutating func enter(
        _ slot: UInt32, _ state: DeliveryState, payload: UInt64 = 0, isEvent: Bool = true
    ) {
        let message = self.deliveries[slot].message
        let flags = self.messages[message].flags
        if flags.contains(.awaitsTime), state != .scheduled, state != .held {
            invariant(state == .queued, "no attempt before the sender's time (15)")
            let start = self.messages[message].head.timing.start
            return self.enter(slot, .scheduled, payload: start.heapKey)
        }
        self.touch(message)
        if flags.contains(.hasLimit), state == .queued || state == .deferred {
            self.watchLimit(of: slot)
        }
        self.deliveries[slot].state = state
        if state != .held, state != .leased { self.deliveries[slot].flags.remove(.heldBySender) }
        self.deliveries[slot].payload = payload
        if isEvent { self.recordEntry(slot, state) }
        let row = self.deliveries[slot]
        switch state {
        case .queued:
            self.destinations[row.destination].queued += 1
            self.turns.lanes[row.lane].queued += 1
            self.sums.queued += 1
            self.due.insert(slot, key: self.wake(of: slot), &self.deliveries)
            self.linkReady(slot)
        case .deferred:
            self.destinations[row.destination].deferred += 1
            self.sums.deferred += 1
            self.due.insert(slot, key: self.wake(of: slot), &self.deliveries)
        case .leased:
            self.countLease(of: row.lane, 1)
            self.sums.leased += 1
            self.linkLease(slot)
        case .held:
            self.destinations[row.destination].held += 1
            self.sums.held += 1
            self.countHold(of: message, 1)
        case .scheduled:
            self.timetable.starts.insert(slot, key: payload)
            self.destinations[row.destination].scheduled += 1
            self.sums.scheduled += 1
        case .ended:
            unreachable("a delivery ends by removeDelivery")
        }
        self.updateRings(row.lane)
    }

    /// Leases a delivery, which is in no list, to the session at `index`, which `canLease`.
    mutating func lease(_ slot: UInt32, to index: Int, _ effects: inout [Effect]) {
        let session = self.sessions[index].id
        let mayRepeat = self.deliveries[slot].flags.contains(.mayRepeat)
        if !mayRepeat {
            self.deliveries[slot].lastNode = self.sessions[index].node
        } else if !self.holdsBack(self.id(of: slot).message) {
            self.countTakeover(of: slot, by: index, &effects)
        }
        self.deliveries[slot].flags.subtract([.attempted, .deferredNow])
        self.countRecentLease(slot, of: index)
        self.enter(slot, .leased, payload: session.raw)
        effects.append(.leased(self.id(of: slot), session))
    }

    /// Ends a lease without a final outcome. The delivery is due again, unless an operator action
    /// or its own state prevents that. A deferred recipient makes the lease count as an attempt.
    ///
    /// - Parameter byHolder: the holder released the lease, so all results are known. Those of a
    ///   dead holder are not.
    mutating func returnLease(_ slot: UInt32, byHolder: Bool = false, _ effects: inout [Effect]) {
        let message = self.deliveries[slot].message
        var lines: [OwedReport.Line] = []
        self.leave(slot)
        var until: QueueTime?
        let isDeferred = self.deliveries[slot].flags.contains(.deferredNow)
        if isDeferred {
            self.deliveries[slot].attempts += 1
            until = self.retryTime(slot, attempt: self.deliveries[slot].attempts)
        }
        if isDeferred, byHolder, self.entryLevel >= FeatureLevel.lastAttempts {
            self.putOff(slot, &lines, &effects)
        } else {
            self.conclude(slot, deferredUntil: until, &lines, &effects)
        }
        self.owe(message, lines, from: .none, &effects)
        self.finishIfDone(message, &effects)
    }

    /// Chooses the next state of a delivery that is in no list and has pending recipients. The
    /// caller must handle `lines` and finish the message.
    mutating func conclude(
        _ slot: UInt32, deferredUntil until: QueueTime?, _ lines: inout [OwedReport.Line],
        _ effects: inout [Effect]
    ) {
        let steering = self.takeDeferredSteering(of: slot)
        defer { if let steering { self.applySteering(steering, &effects) } }
        guard self.applyDeferredActions(slot, &lines, &effects) else { return }
        let row = self.deliveries[slot]
        self.deliveries[slot].deferredVerb = .nothing
        if row.deferredVerb != .nothing {
            effects.append(.deferredActionApplied(self.id(of: slot)))
        }
        switch row.deferredVerb {
        case .hold:
            self.enter(slot, .held)
        case .bounce, .drop:
            let reason = self.bounceReason(of: slot)
            let end = row.deferredVerb == .bounce ? End.failed(reason, by: "") : .dropped(by: "")
            self.endPending(slot, end, &lines, &effects)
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
        self.dropReason(slot)
    }

    mutating func dropReason(_ slot: UInt32) {
        if let reason = self.reasons.removeValue(forKey: slot) { self.verdicts.release(reason) }
    }

    /// Removes a delivery whose recipients have all ended; it is in no list.
    mutating func removeDelivery(_ slot: UInt32) {
        let row = self.deliveries[slot]
        invariant(row.pending == 0, "a delivery ends with its last recipient (5)")
        self.touch(row.message)
        self.dropReason(slot)
        if !self.deferredActions.isEmpty { self.deferredActions[slot] = nil }
        if !self.deferredSteering.isEmpty { self.deferredSteering[slot] = nil }
        self.messages[row.message].setDeliverySlot(row.index, Slot.none)
        self.messages[row.message].liveDeliveries -= 1
        if self.messages[row.message].liveDeliveries == 0 {
            self.uncount(row.message, in: row.lane)
        }
        self.deliveries.remove(slot)
        self.part(from: row.lane)
    }

    /// Removes the message if it has no pending recipients or reports.
    mutating func finishIfDone(_ slot: UInt32, _ effects: inout [Effect]) {
        guard self.messages[slot].liveDeliveries == 0 else { return }
        if !self.messages[slot].reports.isEmpty { self.dropNotices(of: slot) }
        guard self.messages[slot].reports.isEmpty else {
            return self.hasten(slot, from: .none, &effects)
        }
        invariant(self.messages[slot].listing == self.listing, "what ends was changed before")
        let queueID = self.messages[slot].queueID
        let sizes = self.messages[slot].sizes
        self.sums.storedBytes -= sizes.stored
        self.sums.originalBytes -= sizes.original
        if self.messages[slot].flags.contains(.counted) {
            self.rowHashes &-= self.messages[slot].hash
        }
        if self.messages[slot].flags.contains(.stored) { self.deleted.append(queueID) }
        if self.messages[slot].factTags.has(.keepsContent) { self.keepContent(of: slot) }
        self.forgetTimes(of: slot)
        self.forgetUnconfirmed(queueID)
        self.holderSets.unlink(slot, &self.messages)
        if !self.copyRows.isEmpty, let rows = self.copyRows.removeValue(forKey: slot) {
            for copy in rows { self.copies[copy.queueID] = nil }
        }
        self.queueIDs.remove(queueID, in: self.messages)
        self.messages.remove(slot)
        effects.append(.messageFinished(queueID))
    }

    // Lists.

    /// - Parameter previous: nil for the end of the list.
    mutating func linkReady(_ slot: UInt32, after previous: UInt32? = nil) {
        let destination = self.deliveries[slot].destination
        let lane = self.deliveries[slot].lane
        let last = previous ?? self.turns.lanes[lane].readyLast
        let next = last == Slot.none ? Slot.none : self.deliveries[last].next
        self.deliveries[slot].flags.insert(.ready)
        self.deliveries[slot].previous = last
        self.deliveries[slot].next = next
        if last == Slot.none {
            self.turns.lanes[lane].readyFirst = slot
        } else {
            self.deliveries[last].next = slot
        }
        if next == Slot.none {
            self.turns.lanes[lane].readyLast = slot
        } else {
            self.deliveries[next].previous = slot
        }
        self.turns.lanes[lane].isParked = false
        self.turns.lanes[lane].ready += 1
        self.destinations[destination].ready += 1
        self.sums.ready += 1
        if self.destinations[destination].isSuspended { self.sums.readySuspended += 1 }
    }

    mutating func unlinkReady(_ slot: UInt32) {
        let row = self.deliveries[slot]
        if row.flags.contains(.inRun) { self.leaveRun(slot) }
        if row.previous == Slot.none {
            self.turns.lanes[row.lane].readyFirst = row.next
        } else {
            self.deliveries[row.previous].next = row.next
        }
        if row.next == Slot.none {
            self.turns.lanes[row.lane].readyLast = row.previous
        } else {
            self.deliveries[row.next].previous = row.previous
        }
        self.deliveries[slot].flags.remove(.ready)
        self.turns.lanes[row.lane].ready -= 1
        self.destinations[row.destination].ready -= 1
        self.sums.ready -= 1
        if self.destinations[row.destination].isSuspended { self.sums.readySuspended -= 1 }
    }

    private mutating func linkLease(_ slot: UInt32) {
        guard let index = self.sessionIndex(of: SessionID(raw: self.deliveries[slot].payload))
        else {
            unreachable("a lease of no session")
        }
        let first = self.sessions[index].leaseFirst
        self.deliveries[slot].previous = Slot.none
        self.deliveries[slot].next = first
        if first != Slot.none { self.deliveries[first].previous = slot }
        self.sessions[index].leaseFirst = slot
        self.countProviderLease(slot, of: index, 1)
        self.sessions[index].leases += 1
        if self.isBulk(slot) { self.sessions[index].bulkLeases += 1 }
        invariant(
            self.sessions[index].leases <= self.sessions[index].credit, "credit of a session")
    }

    private mutating func unlinkLease(_ slot: UInt32) {
        let row = self.deliveries[slot]
        guard let index = self.sessionIndex(of: SessionID(raw: row.payload)) else {
            unreachable("a lease of no session")
        }
        if row.previous == Slot.none {
            self.sessions[index].leaseFirst = row.next
        } else {
            self.deliveries[row.previous].next = row.next
        }
        if row.next != Slot.none { self.deliveries[row.next].previous = row.previous }
        self.sessions[index].leases -= 1
        if self.isBulk(slot) { self.sessions[index].bulkLeases -= 1 }
        self.countProviderLease(slot, of: index, -1)
    }
}
