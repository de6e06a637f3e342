// ComplaintSuppression.swift - a complaint or an unsubscribe suppresses the reader's address.
//
// Why       a reader who reports the newsletter of news@example.com must get no further issue, but
//           still needs the password reset of wiki@example.com, which may look like bulk mail too.
// Gives     an entry in the suppression list of the account that sent the message. Its scope is the
//           list that the message names, or else its discussion list, or else `mailings`.
// Never     narrows an earlier entry: each scope has a row of its own, so the wider one stays.
// See       LateEvents.swift (the caller), BounceSuppression.swift; Docs/Guides/Suppression.md.

import Primitives
import SMTP
import Settings
import Tables

package enum ComplaintSuppression {
    /// Applies a complaint or an unsubscribe, unless it is about a copy that the operator added.
    package static func suppressReader(of event: LateEvent, in records: inout ClusterRecords) {
        let copy = event.copy
        guard copy.message.roles[copy.recipient] != .copy else { return }
        let owner = Self.listOwner(of: copy, in: records)
        let scope = Self.scope(of: event, owner: owner, in: records)
        if scope == .mailings {
            Self.stopMailings(after: event, account: owner.name, in: &records)
        } else {
            Self.recordOptOut(
                event.kind == .complained ? .complaint : .unsubscribe, of: copy.address,
                account: owner.name, scope: scope, reason: "Message \(copy.id.text)", in: &records)
        }
        records.noteBulkSender(copy.sender, of: owner, hasWishes: true)
    }

    private static func scope(of event: LateEvent, owner: AccountID, in records: ClusterRecords)
        -> SuppressionScope
    {
        let message = event.copy.message
        guard message.list.isEmpty else { return .list(message.list) }
        let narrows =
            event.kind == .complained && records.entryLevel >= FeatureLevel.narrowComplaints
        if narrows, let id = message.discussionList ?? event.returned?.discussionList {
            return .discussion(id)
        }
        if records.usesWishRules, !message.isBulk, event.returned?.looksLikeBulk != true {
            let options = records.activeAccount(named: owner.name)?.options
            if options?.complaintsStopAll ?? message.carriedOptions.contains(.complaintsStopAll) {
                return .unmarked
            }
        }
        // Without the From address, a narrow entry could not recognize the newsletter's next issue.
        let knowsAuthor = message.author != nil || event.returned?.author != nil
        return narrows && knowsAuthor ? .mailings : .allLists
    }

    /// The entry for `mailings` has one author, so a complaint about another one needs its own row.
    private static func stopMailings(
        after event: LateEvent, account: String, in records: inout ClusterRecords
    ) {
        let address = event.copy.address
        let stated = event.copy.message.author ?? ""
        let author =
            event.returned?.author
            ?? AuthorHash(address: stated.isEmpty ? event.copy.sender : stated)
        var scope = SuppressionScope.mailings
        for first in records.entries(of: address, account: account, scopes: [.mailings]) {
            guard let other = first.author, other != author else { continue }
            if Self.isLasting(first, in: records) {
                scope = .furtherAuthor(author)
            } else {
                // This complaint must stop mailings whatever becomes of that entry, so it takes
                // the entry's place.
                Self.recordOptOut(
                    .complaint, of: address, account: account, scope: .furtherAuthor(other),
                    author: other, reason: "An earlier complaint", in: &records)
            }
        }
        Self.recordOptOut(
            .complaint, of: address, account: account, scope: scope, author: author,
            reason: "Message \(event.copy.id.text)", in: &records)
    }

    /// An import can be undone, and the reader's own wish must outlast that.
    private static func isLasting(_ entry: RowInfo, in records: ClusterRecords) -> Bool {
        !entry.isOfImport && !records.isLifted(entry.version, by: nil)
    }

    /// A stranger must not learn the reader's address, and the wish must not be lost. The sender's
    /// next account inherits the list of mail without an account.
    private static func listOwner(of copy: SentCopy, in records: ClusterRecords) -> AccountID {
        records.hasLostName(copy.account) ? .noAccount : copy.account
    }

    private static func scope(of copy: SentCopy) -> SuppressionScope {
        copy.message.list.isEmpty ? .allLists : .list(copy.message.list)
    }

    /// Records that a reader has complained or unsubscribed. No limit refuses it, since each needs
    /// a message to that reader.
    static func recordOptOut(
        _ cause: SuppressionCause, of address: String, account: String, scope: SuppressionScope,
        author: AuthorHash? = nil, reason: String = "", in records: inout ClusterRecords
    ) {
        invariant(cause == .complaint || cause == .unsubscribe, "only a reader's wish has no limit")
        let entry = records.entry(for: address, isAutomatic: false, reason: reason)
        records.tables.put(
            AccountSuppression(entry, account: account, scope: scope, cause: cause, author: author),
            ignoringLimit: true)
    }

    /// Whether the reader has already stopped the list of this message.
    package static func hasOptedOut(_ copy: SentCopy, in records: ClusterRecords) -> Bool {
        let scopes = [Self.scope(of: copy)]
        let owner = Self.listOwner(of: copy, in: records)
        for entry in records.entries(of: copy.address, account: owner.name, scopes: scopes)
        where entry.suppressionCause == .complaint || entry.suppressionCause == .unsubscribe {
            if Self.isLasting(entry, in: records) { return true }
        }
        return false
    }
}
