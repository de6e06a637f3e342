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
        let options = self.accounts.options(of: account, declared: self.settings.accounts)
        guard options?.replacesSender ?? true else { return nil }
        let organization = PublicSuffixes.organization(of: author) ?? author
        let senders = AllowedSenders(options?.senders ?? [])
        // The author's domain, then its parents up to the organization's.
        var name = author[...]
        while name.utf8.count >= organization.utf8.count {
            var owners = account == .noAccount || account.isCustomer ? [] : [""]
            owners.append(account.name)
            if let options, senders.uses(String(name)) {
                owners.append(Platform.owner(options.platform))
            }
            for owner in owners
            where self.domains[SigningDomain.key(String(name), account: owner)]?.returnRecord
                == .fits
            {
                return FeedbackOptions.ownDomainPrefix + name
            }
            name = name.drop { $0 != "." }.dropFirst()
        }
        return self.settings.feedback.domain
    }
}
