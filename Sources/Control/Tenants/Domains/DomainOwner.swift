// DomainOwner.swift - whose domains a request is about.

import MailQueue
import Tables

package struct DomainOwner: Sendable {
    /// An account that the cluster keeps; "" for the operator.
    package let account: String
    /// The account itself asks, so its allowance counts.
    let isConfined: Bool

    package init(account: String?, isConfined: Bool) {
        (self.account, self.isConfined) = (account ?? "", isConfined)
    }

    package var isOperator: Bool { self.account.isEmpty }

    func key(_ domain: String) -> RowKey { SigningDomain.key(domain, account: self.account) }
}
