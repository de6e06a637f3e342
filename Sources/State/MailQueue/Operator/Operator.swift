// Operator.swift - changes not caused by a delivery attempt: operator actions, lost bodies.
//
// An operator can retry, hold, release, bounce, drop, move or limit queued mail. `administer`
// applies such a log command to a list of deliveries. A waiting delivery changes at once. If the
// action selects only some of its recipients, they are split off into a delivery of their own.
//
// A leased delivery cannot simply be held or ended, because its node may be sending the message at
// this moment. The action is therefore stored with the delivery, and the lease is recalled. The
// action applies to the recipients that are still pending when the lease ends.
//
// For example, an operator bounces a message while a node sends it to two recipients. The host
// accepts the first recipient and defers the second. Only the second recipient bounces.
//
// When the last copy of a body is lost, `bodyLost` fails the message's deliveries in the same way.

import Primitives
import QueueModel
import SMTP

extension MailQueue {
    static let lostBody = Verdict(
        .failed, Reply(554, EnhancedCode(5, 3, 0), "All copies of the message were lost"))

    /// The verdict for a delivery whose `deferredVerb` is `.bounce`.
    func bounceReason(of slot: UInt32) -> Verdict {
        self.core.reasons[slot].flatMap { self.core.verdicts[$0] } ?? Self.bounced("")
    }

    static func bounced(_ reason: String) -> Verdict {
        let text = reason.isEmpty ? "Returned by the operator" : reason
        return Verdict(.failed, Reply(554, EnhancedCode(5, 7, 0), text))
    }

    mutating func administer(
        _ admin: QueueAction, from session: SessionID
    ) -> CommandResult {
        guard admin.isWellFormed else { return .refused(.malformed) }
        (self.events.by, self.events.reason) = (admin.by, admin.reason)
        var (changed, inFlight) = (UInt32(0), UInt32(0))
        var collector = ReportCollector()
        var parts = admin.parts[...]
        for (index, id) in admin.deliveries.enumerated() {
            var chosen: [UInt16]?
            if let part = parts.first, Int(part.index) == index {
                chosen = part.recipients
                parts = parts.dropFirst()
            }
            let slot = self.core.slot(of: id)
            guard slot != Slot.none, self.narrow(&chosen, to: slot) else { continue }
            if admin.verb.steers {
                guard self.steer(slot, chosen, by: admin.rule) else { continue }
                if self.core[slot].state == .leased { inFlight += 1 } else { changed += 1 }
                continue
            }
            if chosen == nil, self.givePausedMail(slot, to: admin) {
                changed += 1
                continue
            }
            guard Confinement.permits(admin, on: slot, in: &self.core) else { continue }
            let action = self.sparingReports(in: admin, on: slot)
            if self.core[slot].state == .leased {
                self.deferAction(slot, chosen, action)
                inFlight += 1
            } else if self.change(slot, chosen, action, &collector) {
                changed += 1
            }
        }
        self.settle(&collector, from: session)
        return .changed(deliveries: changed, inFlight: inFlight)
    }

    /// Restricts `chosen` to the delivery's pending recipients; nil means all of them.
    ///
    /// - Returns: whether there are any.
    func narrow(_ chosen: inout [UInt16]?, to slot: UInt32) -> Bool {
        guard let named = chosen else { return true }
        let row = self.core[slot]
        let message = self.core.messages[row.message]
        let found = named.filter {
            $0 < message.recipientCount && message.delivery(of: Int($0)) == row.index
                && message.status(Int($0)) == .pending
        }
        chosen = found.count == Int(row.pending) ? nil : found
        return !found.isEmpty
    }

    /// Collects report lines for one message at a time: one report per message and command.
    struct ReportCollector {
        var message = Slot.none
        var lines: [OwedReport.Line] = []
    }

    mutating func settle(
        _ collector: inout ReportCollector, from session: SessionID
    ) {
        guard collector.message != Slot.none else { return }
        self.owe(collector.message, collector.lines, from: session)
        self.finishIfDone(collector.message)
        collector = ReportCollector()
    }

    /// Ends a delivery that is in no list, and adds its report lines to `collector`.
    mutating func endOnAccount(
        _ slot: UInt32, _ end: End, _ collector: inout ReportCollector, from session: SessionID
    ) {
        let message = self.core[slot].message
        if collector.message != message {
            self.settle(&collector, from: session)
            collector.message = message
        }
        self.endPending(slot, end, &collector.lines)
    }

    /// - Parameter chosen: the selected recipients, or nil for all recipients.
    private mutating func deferAction(
        _ slot: UInt32, _ chosen: [UInt16]?, _ admin: QueueAction
    ) {
        guard admin.verb != .retry else { return }
        self.core.touch(self.core[slot].message)
        if self.entryLevel >= FeatureLevel.recipientVerbs || self.core.deferredActions[slot] != nil
        {
            self.deferPerRecipient(slot, chosen, admin)
        } else {
            self.deferForAll(slot, admin)
        }
        guard admin.verb != .release else { return }
        let session = SessionID(raw: self.core[slot].payload)
        self.effects.append(.recalled(self.core.id(of: slot), session))
    }

    private mutating func deferPerRecipient(
        _ slot: UInt32, _ chosen: [UInt16]?, _ admin: QueueAction
    ) {
        var action = DeferredAction(recipients: chosen ?? [], verb: .nothing, by: admin.by)
        switch admin.verb {
        case .retry, .move, .limit: return
        case .release:
            action.recipients = self.recipients(of: slot, among: chosen) { $0 == .hold }
            if action.recipients.isEmpty { return }
        case .hold
        where self.entryLevel >= FeatureLevel.holdCauses && HoldCause(agent: admin.by) != nil:
            // The first cause keeps the mail.
            action.verb = .hold
            action.recipients = self.recipients(of: slot, among: chosen) { $0 == .nothing }
            if action.recipients.isEmpty { return }
        case .hold: action.verb = .hold
        case .drop: action.verb = .drop
        case .bounce:
            action.verb = .bounce
            action.verdict = Self.bounced(admin.reason).asKept
        }
        self.note(action, of: slot)
    }

    /// - Parameter chosen: the recipients that get a delivery of their own, or nil for all.
    /// - Returns: whether anything changed.
    private mutating func change(
        _ whole: UInt32, _ chosen: [UInt16]?, _ admin: QueueAction,
        _ collector: inout ReportCollector
    ) -> Bool {
        let state = self.core[whole].state
        if admin.verb == .hold, state == .held {
            let recipients = chosen ?? self.core.pendingRecipients(of: whole)
            self.recordRepeatedHold(of: recipients, in: whole, by: admin.by)
        }
        guard admin.verb.changes(state) else { return false }
        // An attempt would send a client's retry beside its first copy.
        let message = self.core.id(of: whole).message
        if admin.verb == .retry, self.firstCopies.isClaimant(message) { return false }
        // An operator who retries or releases mail expects an attempt, so end the suspension.
        let letsGo =
            admin.verb == .retry
            || admin.verb == .release && self.entryLevel >= FeatureLevel.lastAttempts
        // A suspension protects all senders, so no account ends it.
        if letsGo, !admin.isBySender, !admin.keepsSuspensions {
            self.core.resume(
                self.core[whole].destination, time: self.time, entryLevel: self.entryLevel)
        }
        var slot = whole
        if let chosen { slot = self.core.split(whole, chosen) } else { self.leave(whole) }
        switch admin.verb {
        case .move, .limit: unreachable("these verbs change no state")
        case .retry: self.enter(slot, .queued)
        case .hold:
            if admin.isBySender { self.core[slot].flags.insert(.heldBySender) }
            self.recordHold(of: self.core.pendingRecipients(of: slot), in: slot, by: admin.by)
            self.enter(slot, .held)
        case .release
        where self.core[whole].deferredVerb == .bounce
            && self.entryLevel >= FeatureLevel.restoring:
            let end = End.failed(self.bounceReason(of: whole), by: admin.by)
            self.endOnAccount(slot, end, &collector, from: .none)
        case .release:
            self.record(.released, all: slot)
            self.recordRelease(of: slot)
            self.core[slot].suspect = 0
            self.enter(slot, .queued)
        case .bounce:
            let end = End.failed(Self.bounced(admin.reason), by: admin.by)
            self.endOnAccount(slot, end, &collector, from: .none)
        case .drop:
            self.endOnAccount(slot, .dropped(by: admin.by), &collector, from: .none)
        }
        return true
    }

    /// Fails the waiting deliveries, with one report. A delivery in flight may have read the body
    /// before the loss and sent its final dot. Its outcome counts, and only the remainder fails.
    ///
    /// - Parameter session: that of the node that had the last copy; `.none` if no copy is left.
    mutating func bodyLost(
        _ queueID: QueueID, from session: SessionID
    ) -> CommandResult {
        let message = self.core.find(queueID)
        guard message != Slot.none else { return .refused(.unknown) }
        // The body is not lost while another node holds a copy.
        let asker = self.roster.holder(of: session)
        guard self.core.holders(at: message).allSatisfy({ $0 == asker }) else {
            return .refused(.hasCopy)
        }
        var collector = ReportCollector()
        for slot in self.liveDeliveries(of: message) {
            guard self.core[slot].state != .leased else {
                self.deferBounce(slot, Self.lostBody)
                continue
            }
            self.leave(slot)
            self.endOnAccount(
                slot, .failed(Self.lostBody, by: ""), &collector, from: .none)
        }
        self.settle(&collector, from: .none)
        return .done
    }

    /// Makes a leased delivery fail with `verdict` after its attempt, unless an operator has asked
    /// to drop it.
    mutating func deferBounce(_ slot: UInt32, _ verdict: Verdict) {
        guard self.core.deferredActions[slot] == nil else {
            let others = self.recipients(of: slot, among: nil) { $0 != .drop }
            guard !others.isEmpty else { return }
            let action = DeferredAction(recipients: others, verb: .bounce, verdict: verdict, by: "")
            return self.note(action, of: slot)
        }
        guard self.core[slot].deferredVerb != .drop else { return }
        self.core[slot].deferredVerb = .bounce
        let number = self.core.verdicts.retain(verdict)
        self.core.setReason(number, of: slot)
    }

    mutating func endLeaseOfAnother(_ slot: UInt32) {
        guard self.core[slot].state == .leased else { return }
        let session = SessionID(raw: self.core[slot].payload)
        self.effects.append(.leaseEnded(self.core.id(of: slot), session))
    }
}

extension QueueAction {
    var isWellFormed: Bool {
        guard self.deliveries.count <= Self.itemsMax, self.parts.count <= self.deliveries.count
        else { return false }
        var count = 0
        for (index, part) in self.parts.enumerated() {
            let isNext = index == 0 || self.parts[index - 1].index < part.index
            guard isNext, Int(part.index) < self.deliveries.count else { return false }
            let recipients = part.recipients
            guard zip(recipients, recipients.dropFirst()).allSatisfy({ $0 < $1 }) else {
                return false
            }
            count += recipients.count
        }
        return count <= Self.partRecipientsMax
    }
}

extension QueueAction.Verb {
    /// Whether the verb affects a delivery that waits in this state.
    fileprivate func changes(_ state: DeliveryState) -> Bool {
        switch self {
        case .retry: state != .held && state != .scheduled
        case .hold: state != .held
        case .release: state == .held
        case .bounce, .drop: true
        case .move, .limit: false
        }
    }
}
