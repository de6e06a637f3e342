// CallScope.swift - finds the accounts whose data a request may see or erase.

package import API
package import Directories
import HTTPServer
package import QueueModel

extension Call {
    /// A platform that has named one of its accounts gets the scope of that account.
    package func scope(in accounts: ClusterAccounts) throws(APIError) -> AccountScope {
        guard let owner = self.account else { return accounts.scope(of: .operators) }
        guard var scope = accounts.scope(ofOwner: owner) else {
            throw APIError(.unauthorized, "the key's account is deleted")
        }
        scope.isTestOnly = self.hasTestKey
        return scope
    }
}

extension Person {
    package func scoped(in accounts: ClusterAccounts) -> Person {
        var person = self
        let customer = ErasingCustomer(text: self.account ?? "")
        person.scope = customer.map { accounts.scope(of: $0.holder) }
        return person
    }
}
