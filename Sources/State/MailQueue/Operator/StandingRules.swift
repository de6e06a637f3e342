// StandingRules.swift - applies the standing rules to new mail, in the entry that enqueues it.
//
// An operator's action, such as a hold, affects only mail that is already queued. A standing rule
// repeats the action for matching mail that arrives later. `catches` finds the recipients that each
// rule matches, and `enforce` acts on them. Both run while the message's Enqueue is applied, so no
// node can get a lease in between.
//
// For example, a rule holds mail to example.org. A new message has one recipient there and one at
// example.net. The first recipient is held, with "Held by rule" and the rule's id as its last
// reply. The second recipient is delivered as usual.
//
// Rules act in the order in which they were first set. Moves are the exception: they act after the
// other rules, and the move that was set or renewed last wins. No rule matches a report that
// Posthouse has written, so a rule that bounces mail cannot swallow its own bounce messages.
//
// See       Tables/StandingRule; Operator (the verbs); StandingRuleTests.

import Charges
import Primitives
import QueueModel
import SMTP
import Spool

extension MailQueue {
    /// The recipients of a new message that one rule names.
    struct RuleMatch {
        var row: RuleRow
        /// The recipients' indexes in the envelope are in ascending order.
        var indexes: [UInt16]
    }

    /// Returns the rules that match the message. If there are any, the message must be queued
    /// without a lease and given to `enforce`.
    mutating func catches(of message: Enqueue, in slot: UInt32) -> [RuleMatch] {
        guard !self.core.messages[slot].flags.contains(.isReport) else { return [] }
        if !self.records.usesTables { self.records.legacy.rules.removeEnded(at: self.time) }
        var book = self.records.ruleBook
        if self.entryLevel < FeatureLevel.tables {
            let rows = self.records.standingRules(at: self.time)
            book = rows.isEmpty ? .empty : RuleBook(rows, level: self.entryLevel)
        }
        return book.catching.isEmpty ? [] : self.catches(of: message, in: slot, by: book)
    }

    private func catches(of message: Enqueue, in slot: UInt32, by book: RuleBook) -> [RuleMatch] {
        var mail = MailTraits(
            message.envelope, receivedFrom: message.receivedFrom,
            bytes: message.receipt.originalBytes)
        let ofMessage = book.index.matches(mail, filedUnder: .ofMessage, ignoring: .ofRecipient)
        if ofMessage.isEmpty, book.index.conditions.isDisjoint(with: .ofRecipient) { return [] }
        var caught: [Int: [UInt16]] = [:]
        for (index, recipient) in message.envelope.recipients.enumerated() {
            let delivery = self.core.messages[slot].deliverySlot(of: index)
            self.describe(recipient: index, of: delivery, for: book.index.conditions, in: &mail)
            mail.recipient = recipient.address
            mail.group = message.destinations[index]
            var found = book.index.matches(mail, filedUnder: .ofRecipient)
            for number in ofMessage
            where book.index.selectors[number].matches(mail, ignoring: .ofMessage) {
                found.append(number)
            }
            for number in found where book.permits(number, mail, at: self.time) {
                caught[number, default: []].append(UInt16(index))
            }
        }
        return caught.sorted { $0.key < $1.key }
            .map { RuleMatch(row: book.catching[$0.key], indexes: $0.value) }
    }

    mutating func enforce(_ catches: [RuleMatch], on queueID: QueueID) {
        guard !catches.isEmpty else { return }
        // The move that was set or renewed last wins, as it does for queued mail.
        let moves = catches.filter { $0.row.rule.verb == .move }.sorted {
            $0.row.setAt < $1.row.setAt
        }
        self.carryOut(catches.filter { $0.row.rule.verb != .move } + moves, on: queueID)
        let slot = self.core.find(queueID)
        guard !moves.isEmpty, slot != Slot.none else { return }
        self.carryOut(self.catches(after: catches, of: slot), on: queueID)
    }

    private mutating func carryOut(
        _ catches: [RuleMatch], on queueID: QueueID
    ) {
        for one in catches {
            // An earlier rule may have ended the message, or some of its recipients.
            let slot = self.core.find(queueID)
            guard slot != Slot.none else { return }
            let indexes = one.indexes.filter {
                self.core.messages[slot].status(Int($0)) == .pending
            }
            guard !indexes.isEmpty else { continue }
            let row = one.row
            self.records.countCatch(of: row, recipients: indexes.count)
            if row.rule.verb == .hold { self.explainHold(of: indexes, in: slot, by: row) }
            for action in self.actions(of: row, on: indexes, in: slot) {
                _ = self.administer(action, from: .none)
            }
        }
    }

    /// Returns one action for each delivery that has a matched recipient.
    private func actions(of row: RuleRow, on indexes: [UInt16], in slot: UInt32) -> [QueueAction] {
        guard let verb = row.rule.verb else { return [] }
        var chosen = [[UInt16]](repeating: [], count: self.core.messages[slot].deliveryCount)
        for position in indexes {
            chosen[Int(self.core.messages[slot].delivery(of: Int(position)))].append(position)
        }
        return chosen.indices.filter { !chosen[$0].isEmpty }.map { index in
            QueueAction(
                verb: verb,
                deliveries: [
                    DeliveryID(message: self.core.messages[slot].queueID, index: UInt16(index))
                ],
                reason: row.rule.reason, by: row.agent,
                parts: [QueueAction.Part(index: 0, recipients: chosen[index])],
                rule: verb.steers ? row.id : 0)
        }
    }

    /// Operators see the rule as each recipient's last reply, unless a quarantine gave one.
    private mutating func explainHold(of indexes: [UInt16], in slot: UInt32, by row: RuleRow) {
        let held = Verdict(.deferred, HoldCause.rule(row.id).reply(reason: row.rule.reason)).asKept
        let provider = row.rule.filter.provider
        self.core.touch(slot)
        for index in indexes.map(Int.init) {
            let old = self.core.messages[slot].verdict(index)
            guard old == 0 || provider != nil else { continue }
            var verdict = self.core.verdicts[old].flatMap { $0.isUntried ? nil : $0 } ?? held
            verdict.facts[text: .provider] = provider
            // The lease may still be open, and must not cost its other recipients an attempt.
            verdict.facts[number: .waitsUntil] = self.core.verdicts[old]?.facts[number: .waitsUntil]
            let number = self.core.verdicts.retain(verdict)
            self.core.setVerdict(number, for: index, of: slot)
        }
    }
}
