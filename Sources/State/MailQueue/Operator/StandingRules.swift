// StandingRules.swift - holds, bounces or drops new mail in the entry that enqueues it.
//
// Order     rules act in the order in which they were first set, as if an operator gave their
//           verbs one after the other. No delivery of a caught message is leased before that.
// Never     catches a report of ours, so a rule that bounces cannot swallow its own bounces.
// See       Tables/StandingRule; Operator (the verbs); StandingRuleTests.

import Primitives
import SMTP
import Tables

extension MailQueue {
    /// The recipients of a new message that one rule names.
    struct RuleMatch {
        var row: RuleRow
        /// Envelope indexes, ascending.
        var indexes: [UInt16]
    }

    /// Unless this is empty, the message must be queued without a lease and given to `enforce`.
    mutating func catches(of message: Enqueue, flags: MessageFlags) -> [RuleMatch] {
        guard !flags.contains(.isReport) else { return [] }
        if !self.usesTables { self.legacy.rules.removeEnded(at: self.time) }
        let level = self.entryLevel
        return self.standingRules(at: self.time).compactMap { row in
            let indexes = row.rule.filter.recipients(of: message, level: level)
            return indexes.isEmpty ? nil : RuleMatch(row: row, indexes: indexes)
        }
    }

    mutating func enforce(_ catches: [RuleMatch], on queueID: QueueID, _ effects: inout [Effect]) {
        for one in catches {
            // An earlier rule may have ended the message, or some of its recipients.
            let slot = self.queueIDs.find(queueID, in: self.messages)
            guard slot != Slot.none else { return }
            let indexes = one.indexes.filter { self.messages[slot].status(Int($0)) == .pending }
            guard !indexes.isEmpty else { continue }
            var row = one.row
            row.messages += 1
            row.recipients += UInt64(indexes.count)
            if self.usesTables {
                self.tables.put(row, ignoringLimit: true)
            } else {
                self.legacy.rules.replace(row)
            }
            if row.rule.verb == .hold { self.explainHold(of: indexes, in: slot, by: row) }
            for action in self.actions(of: row, on: indexes, in: slot) {
                _ = self.administer(action, from: .none, &effects)
            }
        }
    }

    /// One action for each delivery.
    private func actions(of row: RuleRow, on indexes: [UInt16], in slot: UInt32) -> [QueueAction] {
        var chosen = [[UInt16]](repeating: [], count: self.messages[slot].deliveryCount)
        for position in indexes {
            chosen[Int(self.messages[slot].delivery(of: Int(position)))].append(position)
        }
        let by = "rule \(row.id)" + (row.rule.by.isEmpty ? "" : " of \(row.rule.by)")
        return chosen.indices.filter { !chosen[$0].isEmpty }.map { index in
            QueueAction(
                verb: row.rule.verb,
                deliveries: [
                    DeliveryID(message: self.messages[slot].queueID, index: UInt16(index))
                ],
                reason: row.rule.reason, by: by,
                parts: [QueueAction.Part(index: 0, recipients: chosen[index])])
        }
    }

    /// Operators see the rule as each recipient's last reply, unless a quarantine gave one.
    private mutating func explainHold(of indexes: [UInt16], in slot: UInt32, by row: RuleRow) {
        let text =
            "Held by rule \(row.id)" + (row.rule.reason.isEmpty ? "" : ": \(row.rule.reason)")
        let verdict = Verdict(.deferred, Reply(451, EnhancedCode(4, 7, 1), text)).asKept
        for index in indexes where self.messages[slot].verdict(Int(index)) == 0 {
            let number = self.verdicts.retain(verdict)
            self.messages[slot].setVerdict(Int(index), number)
        }
    }
}

extension QueueFilter {
    /// The envelope indexes of a new message's recipients that the filter names.
    fileprivate func recipients(of message: Enqueue, level: UInt8) -> [UInt16] {
        let folding = CaseFolding(level: level)
        guard self.namesOrigin(of: message.envelope, folding) else { return [] }
        let (wanted, hop) = (RecipientFilter(self, folding), self.hop(folding))
        var indexes: [UInt16] = []
        for (index, recipient) in message.envelope.recipients.enumerated()
        where wanted.names(recipient) {
            if let hop, !Self.names(message.destinations[index], hop, folding, level: level) {
                continue
            }
            indexes.append(UInt16(index))
        }
        return indexes
    }
}
