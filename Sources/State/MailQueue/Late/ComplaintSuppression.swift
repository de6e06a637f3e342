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
        let owner = self.listOwner(of: copy)
        var scope = Self.scope(of: copy)
        if self.usesWishRules, scope == .allLists, !copy.message.isBulk {
            let options = self.managedAccount(named: owner.name)?.options
            if (options ?? copy.message.carriedOptions).complaintsStopAll { scope = .unmarked }
        }
        self.recordOptOut(
            event.kind == .complained ? .complaint : .unsubscribe, of: copy.address,
            account: owner.name, scope: scope, reason: "Message \(copy.id.text)")
        self.noteBulkSender(copy.sender, of: owner, hasWishes: true)
    }

    /// A stranger must not learn the reader's address, and the wish must not be lost. The sender's
    /// next account inherits the list of mail without an account.
    private func listOwner(of copy: SentCopy) -> AccountID {
        self.hasLostName(copy.account) ? .noAccount : copy.account
    }

    private static func scope(of copy: SentCopy) -> SuppressionScope {
        copy.message.list.isEmpty ? .allLists : .list(copy.message.list)
    }

    /// Records that a reader has complained or unsubscribed. No limit refuses it, since each needs
    /// a message to that reader.
    mutating func recordOptOut(
        _ cause: SuppressionCause, of address: String, account: String, scope: SuppressionScope,
        reason: String = ""
    ) {
        invariant(cause == .complaint || cause == .unsubscribe, "only a reader's wish has no limit")
        let entry = self.entry(for: address, isAutomatic: false, reason: reason)
        self.tables.put(
            AccountSuppression(entry, account: account, scope: scope, cause: cause),
            ignoringLimit: true)
    }

    /// Whether the reader has already stopped the list of this message.
    package func hasOptedOut(_ copy: SentCopy) -> Bool {
        let scopes = [Self.scope(of: copy)]
        let owner = self.listOwner(of: copy)
        for entry in self.entries(of: copy.address, account: owner.name, scopes: scopes)
        where entry.suppressionCause == .complaint || entry.suppressionCause == .unsubscribe {
            // An import can be undone, and the reader's own wish must outlast that.
            if !entry.isOfImport, !self.isLifted(entry.version, by: nil) { return true }
        }
        return false
    }
}
