// FeedbackRules.swift - all that decides feedback headers, as of one log entry and one reload.
//
// Gives     for an account and the domain of From: the domain of the return address.
// See       SenderChange; Docs/Guides/ReturnAddresses.md.

import DKIM
package import Primitives
package import QueueModel
import Settings
package import Tables

/// Immutable; each change makes another.
package final class FeedbackRules: Sendable {
    package let settings: FeedbackOptions
    package let key: FeedbackKey
    private let accounts: ResidentRows<AccountRow>
    private let domains: ResidentRows<SigningDomain>

    package init(
        _ settings: FeedbackOptions, key: FeedbackKey, accounts: ResidentRows<AccountRow>,
        domains: ResidentRows<SigningDomain>
    ) {
        (self.settings, self.key, self.accounts, self.domains) = (settings, key, accounts, domains)
    }

    /// Nil if the account has opted out.
    ///
    /// - Parameter author: the domain of From.
    package func returnDomain(of account: AccountID, author: String) -> String? {
        let row = account.isCustomer ? self.accounts[RowKey(account.name)] : nil
        let replaces =
            account.isCustomer
            ? row?.replacesSender
            : self.settings.accounts[account.name]?.replacesSender
        guard replaces ?? true else { return nil }
        let organization = PublicSuffixes.organization(of: author) ?? author
        let owner = account.customerName ?? ""
        // The author's domain, then its parents up to the organization's.
        var name = author[...]
        while name.utf8.count >= organization.utf8.count {
            if self.domains[SigningDomain.key(String(name), account: owner)]?.returnRecord == .fits
            {
                return FeedbackOptions.ownDomainPrefix + name
            }
            if let row, !row.senders.entries.isEmpty, row.senders.uses(String(name)) {
                let key = SigningDomain.key(String(name), account: Platform.owner(row.platform))
                if self.domains[key]?.returnRecord == .fits {
                    return FeedbackOptions.ownDomainPrefix + name
                }
            }
            name = name.drop { $0 != "." }.dropFirst()
        }
        return self.settings.feedback.domain
    }
}
