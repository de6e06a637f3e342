// WaitCause.swift - why a delivery is still in the queue, as far as the replicated state knows.
//
// Many mechanisms can delay a delivery: holds, schedules, pauses, retries and rates. Users need one
// answer, so this file checks the mechanisms in a fixed order and reports the first that applies.
// In general, a cause that needs a person comes before a cause that time ends. The cause is
// computed for each request, and is never stored.
//
// For example, a message is deferred until 10:05, so its cause is `retry`. If its sender's domain
// is paused at the provider until 10:30, the cause is `domain_limited`, and the next attempt is
// shown as 10:30. If its account is paused too, the cause is `account_paused`.
//
// All leased mail has the cause `sending` here. `WaitForecast` asks the nodes which of that mail
// still waits. A cause never names a host, a node or other mail, so an account may see it.
//
// See       WaitPlace.swift; Docs/Reference/Search.md#why-mail-waits.

import Charges
import Primitives
import QueueModel
import SMTP

extension Charge {
    fileprivate var waitCause: WaitCause {
        if self.rule == .dkimRecordLost { return .dkimRecordLost }
        if self.rule == .domainLimited { return .domainLimited }
        return self.rule.isPause || self.rule == .warmUpReserve ? .providerPaused : .sourcePaused
    }
}

extension WaitCause {
    /// Sets the cause, and corrects the time of mail that waits for a charge.
    static func explain(_ view: inout DeliveryView, of slot: UInt32, in queue: MailQueue) {
        let cause = Self.cause(of: slot, stop: view.stop, in: queue)
        view.cause = cause
        view.rules = queue.core.steering(of: slot).rules.compactMap { id in
            queue.records.steeringOrder(id, at: queue.time).map {
                DeliveryView.Rule(id: id, order: $0)
            }
        }
        // The moves come first, and only the last of them applies.
        let moves = view.rules.count { $0.order.target != nil }
        view.rules.removeFirst(max(0, moves - 1))
        guard [.retry, .sourcePaused, .accountRate, .limited, .throttled, .turn].contains(cause),
            let charge = queue.obstacle(to: slot, at: queue.time)
        else { return }
        view.cause = charge.waitCause
        // Time does not end an operator's pause.
        let isOpenEnded = charge.rule == .pausedByOperator
        view.nextAttempt = isOpenEnded ? nil : max(charge.until, view.nextAttempt ?? queue.time)
    }

    /// If several causes apply, a cause that needs a person comes before a cause that time ends.
    private static func cause(of slot: UInt32, stop: DeliveryStop?, in queue: MailQueue)
        -> WaitCause
    {
        let row = queue.core[slot]
        let now = queue.time.milliseconds
        if row.state == .leased { return .sending }
        if row.state == .held { return .held }
        if row.state == .scheduled { return .scheduled }
        if queue.core.isPaused(slot) { return .accountPaused }
        if case .noAddress = stop { return .noSource }
        if !queue.roster.sessions.contains(where: { queue.roster.delivers($0) }) {
            return .noSource
        }
        if queue.core.destinations[row.destination].suspendedUntil > now { return .unreachable }
        if case .throttle = stop { return .providerPaused }
        if row.state == .deferred, row.payload > now {
            return Self.causeOfDeferral(slot, in: queue)
        }
        let lane = queue.core.turns.lanes[row.lane]
        if lane.flow != Slot.none, !queue.core.hasRoom(flow: lane.flow, at: queue.level) {
            return .throttled
        }
        if queue.isLimited(slot) { return .limited }
        return Self.waitsForRate(lane: row.lane, in: queue) ? .accountRate : .turn
    }

    /// Returns whether the due mail of a lane waits for the rate of its account. Only the leader
    /// knows the use of that rate, so this rules out the other limits instead.
    static func waitsForRate(lane slot: UInt32, in queue: MailQueue) -> Bool {
        let lane = queue.core.turns.lanes[slot]
        guard queue.core.turns.senders[lane.sender].sender.hasRate else { return false }
        guard lane.flow != Slot.none else { return true }
        // Crowded nodes take no further leases for a provider that is slow; see LeaseTurnover.
        let hasRoom = queue.roster.sessions.contains {
            queue.roster.delivers($0) && 2 * $0.leases <= $0.credit
        }
        return queue.core.hasRoom(flow: lane.flow, at: queue.level)
            && (hasRoom || queue.core.turns.flows[lane.flow].leased == 0)
    }

    private static func causeOfDeferral(_ slot: UInt32, in queue: MailQueue) -> WaitCause {
        let message = queue.core.message(of: slot)
        guard queue.endOfWait(slot) != nil,
            let recipient = queue.core.pendingRecipients(of: slot).first,
            let verdict = queue.core.verdicts[message.verdict(Int(recipient))],
            let key = verdict.waitsFor
        else { return .retry }
        if key == .refusingHost { return .unreachable }
        if key.senderDomain != nil { return .domainLimited }
        guard key.provider == Charge.provider else {
            // The fact may also be left over from an earlier move.
            return verdict.facts[text: .leaves] == key.source ? .sourcePaused : .providerPaused
        }
        guard let charge = queue.throttle.charges[key], charge.isInForce(at: queue.time) else {
            return .retry
        }
        return charge.waitCause
    }
}
