// CallScope.swift - finds the accounts whose data a request may see.

import API
import Directories
import HTTPServer
import MailQueue

extension Call {
    /// A platform that has named one of its accounts gets the scope of that account.
    func scope(in accounts: ManagedAccounts) throws(APIError) -> AccountScope {
        guard let owner = self.account else { return accounts.scope(of: .operators) }
        guard let scope = accounts.scope(ofOwner: owner) else {
            throw APIError(.unauthorized, "the key's account is deleted")
        }
        return scope
    }
}
