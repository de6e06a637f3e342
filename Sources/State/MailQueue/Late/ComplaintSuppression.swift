// ComplaintSuppression.swift - a complaint or an unsubscribe suppresses the reader's address.
//
// Gives     an entry in the suppression list of the account that sent the message.
// See       LateEvents.swift (the caller), BounceSuppression.swift; Docs/Guides/Suppression.md.

import Primitives
import SMTP
import Tables

extension MailQueue {
    /// Applies a complaint or an unsubscribe, unless it is about a copy that the operator added.
    mutating func suppressReader(of event: LateEvent) {
        let copy = event.copy
        guard copy.message.roles[copy.recipient] != .copy else { return }
        self.recordOptOut(
            event.kind == .complained ? .complaint : .unsubscribe, of: copy.address,
            account: copy.account.name,
            list: copy.message.list.isEmpty ? nil : copy.message.list,
            reason: "Message \(copy.id.text)")
    }

    /// Records that a reader has complained or unsubscribed. That stops the message's list, or all
    /// lists if it named none. No limit refuses it, since each needs a message to that reader.
    mutating func recordOptOut(
        _ cause: SuppressionCause, of address: String, account: String, list: String?,
        reason: String = ""
    ) {
        invariant(cause == .complaint || cause == .unsubscribe, "only a reader's wish has no limit")
        let entry = self.entry(for: address, isAutomatic: false, reason: reason)
        let scope = list.map(SuppressionScope.list) ?? .allLists
        self.tables.put(
            AccountSuppression(entry, account: account, scope: scope, cause: cause),
            ignoringLimit: true)
    }

    /// Whether the reader has already stopped the list of this message.
    package func hasOptedOut(_ copy: SentCopy) -> Bool {
        let scope: SuppressionScope =
            copy.message.list.isEmpty ? .allLists : .list(copy.message.list)
        let key = AccountSuppression.key(copy.account.name, copy.address, scope)
        let cause = self.tables.info(in: AccountSuppression.table, key, at: self.time)
            .flatMap { SuppressionCause(rawValue: UInt8(clamping: $0.summary[0])) }
        return cause == .complaint || cause == .unsubscribe
    }
}
