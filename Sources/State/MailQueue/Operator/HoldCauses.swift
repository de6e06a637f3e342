// HoldCauses.swift - records why mail is held, and finds the mail that one cause holds.
//
// The first cause keeps the mail, so a pause takes over neither a quarantine nor an earlier hold.
// An operator's own hold removes the cause. For example:
// 1. An operator pauses the queue, because spam is leaving. Rule 32 holds all mail.
// 2. The operator finds the stolen key, and holds its mail. That mail loses its cause.
// 3. `queue release --held-by 32` releases all other mail.
//
// A rule takes mail from a pause, since a pause says nothing about that mail. A rule also takes the
// mail that it selects when another cause is released; see QueueService's HoldVerbs.swift.
//
// Since     `FeatureLevel.holdCauses`. Below it, a hold of queued mail records no cause.
// See       QueueModel's HoldCause.swift; HoldCauseTests.

import Primitives
import QueueModel
import SMTP

extension MailQueue {
    /// Records a hold of recipients that were not held. Call before the delivery enters `held`.
    mutating func recordHold(of recipients: [UInt16], in slot: UInt32, by agent: String) {
        guard self.entryLevel >= FeatureLevel.holdCauses else { return }
        self.setHoldCause(HoldCause(agent: agent), of: recipients, in: slot)
    }

    /// Records a further hold of recipients that are held already.
    mutating func recordRepeatedHold(of recipients: [UInt16], in slot: UInt32, by agent: String) {
        guard self.entryLevel >= FeatureLevel.holdCauses else { return }
        let cause = HoldCause(agent: agent)
        let taken = recipients.filter { recipient in
            switch self.holdCause(of: recipient, in: slot) {
            case nil, .archive: false
            case .recovery: true
            case .rule(let id): cause == nil || !self.holdsSelectedMail(rule: id)
            }
        }
        self.setHoldCause(cause, of: taken, in: slot)
        self.countHeldCopy(slot, 1)
    }

    /// Makes a delivery that the pause in force holds its account's own, if the account holds it.
    ///
    /// - Returns: whether the action has done that.
    mutating func givePausedMail(_ slot: UInt32, to action: QueueAction) -> Bool {
        guard action.isBySender, action.verb == .hold, self.core[slot].state == .held,
            self.entryLevel >= FeatureLevel.holdCauses,
            let pause = self.records.holdRules(at: self.time).first(where: \.rule.isPause)
        else { return false }
        let recipients = self.core.pendingRecipients(of: slot)
        guard recipients.allSatisfy({ self.holdCause(of: $0, in: slot) == .rule(pause.id) }) else {
            return false
        }
        self.setHoldCause(nil, of: recipients, in: slot)
        self.core[slot].flags.insert(.heldBySender)
        return true
    }

    /// Whether the rule is in force, and is not a pause of all mail.
    private func holdsSelectedMail(rule id: UInt64) -> Bool {
        self.records.holdRules(at: self.time).contains { $0.id == id && !$0.rule.isPause }
    }

    /// Removes verdicts that only state a hold, so that no bounce quotes them later.
    mutating func recordRelease(of slot: UInt32) {
        guard self.entryLevel >= FeatureLevel.holdCauses else { return }
        let message = self.core[slot].message
        for recipient in self.core.pendingRecipients(of: slot).map(Int.init) {
            // A rule for a provider recognizes the mail that it has seen by that fact.
            guard let verdict = self.core.verdict(recipient, of: message),
                verdict.statedHoldCause != nil, !verdict.facts.has(.provider)
            else { continue }
            self.core.setVerdict(0, for: recipient, of: message)
        }
    }

    private mutating func setHoldCause(
        _ cause: HoldCause?, of recipients: [UInt16], in slot: UInt32
    ) {
        let message = self.core[slot].message
        for recipient in recipients.map(Int.init) {
            let last = self.core.verdict(recipient, of: message)
            guard last?.holdCause != cause,
                var verdict = last ?? cause.map({ Verdict(.deferred, $0.reply()) })
            else { continue }
            verdict.holdCause = cause
            if verdict.statedHoldCause == nil {
                self.core.keep(
                    verdict, for: recipient, of: message, time: self.time,
                    entryLevel: self.entryLevel)
            } else {
                // `keep` may shorten the text, which states the cause.
                let number = self.core.verdicts.retain(verdict)
                self.core.setVerdict(number, for: recipient, of: message)
            }
        }
    }

    /// The cause of a recipient that is held, or that will be held when its lease ends.
    func holdCause(of recipient: UInt16, in slot: UInt32) -> HoldCause? {
        let row = self.core[slot]
        if row.state == .held {
            return self.core.verdict(Int(recipient), of: row.message)?.holdCause
        }
        guard row.state == .leased, let action = self.deferredAction(for: recipient, of: slot),
            action.verb == .hold
        else { return nil }
        return HoldCause(agent: action.by)
    }

    /// The rules in force that hold mail, except for the rule of `cause`.
    func holdingRules(besides cause: HoldCause?) -> [Selection] {
        self.records.holdRules(at: self.time).filter { HoldCause.rule($0.id) != cause }
            .map { Selection($0.rule.filter) }
    }
}
