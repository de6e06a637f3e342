// DomainService+Plan.swift - what the DNS plan needs to know about domains and their owners.

package import API
import Cluster
import DKIM
import MailQueue
package import QueueModel
import Tables

/// The domains that a DNS plan is for.
package struct PlannedDomains: Sendable {
    /// Those of the owner that the request is about.
    package var names: [String] = []
    /// What that owner has of them and of their parents.
    package var known: [DomainDocument] = []
    /// The domains of the operator's own accounts, whose records the operator publishes.
    package var ofOwnAccounts: [DomainDocument] = []
    package var ofCustomers: [DomainDocument] = []
    package var isComplete = true

    package var isEmpty: Bool {
        self.names.isEmpty && self.ofOwnAccounts.isEmpty && self.ofCustomers.isEmpty
    }
}

extension DomainService {
    /// The accounts that are named for one domain, at most.
    private static let namedAccountsMax = 5

    /// The owner's domain of this name with its parents, or else the owner's first domains.
    ///
    /// - Parameter scope: adds its accounts' first domains, or those of a name the owner lacks.
    /// - Throws: if an account has not added the domain, or has used up its allowance of lookups.
    package func domainsToPlan(
        _ text: String?, for account: String?, and scope: AccountScope?, isConfined: Bool
    ) async throws -> PlannedDomains {
        var query = DomainQuery()
        query.limit = DNSPlanQuery.domainsMax
        var planned = PlannedDomains()
        if let text {
            let name = try Self.name(text)
            _ = await self.node.tryReadBarrier()
            var known: [DomainDocument] = []
            for parent in DKIMKeyChooser.domainAndParents(of: name) where parent.contains(".") {
                query.domain = String(parent)
                known += try await self.list(query, for: account).domains
            }
            if known.isEmpty, let scope {
                planned = try await self.accountDomainsToPlan(isConfined: isConfined) {
                    $0.name == name && scope.lists($0.account)
                }
            }
            planned.known = known
            guard account == nil || !known.isEmpty || !planned.isEmpty else {
                throw APIError.noSuchDomain(name, of: account)
            }
            // Any customer can add the operator's domain, so an unverified claim replaces nothing.
            let isTaken =
                !planned.ofOwnAccounts.isEmpty
                || planned.ofCustomers.contains { $0.isVerified || account != nil }
            if !isTaken { planned.names = [name] }
        } else {
            if let scope {
                planned = try await self.accountDomainsToPlan(isConfined: isConfined) {
                    scope.lists($0.account)
                }
            }
            let page = try await self.list(query, for: account)
            planned.known = page.domains
            planned.names = page.domains.map(\.domain)
            if page.next != nil { planned.isComplete = false }
        }
        for _ in planned.names {
            guard let delay = await self.gate.delayOfCheck(by: account, isConfined: isConfined)
            else { continue }
            throw APIError.tooManyChecks(retryAfter: delay)
        }
        return planned
    }

    /// The first chosen domains of the own accounts, and of the customers. Unverified ones come
    /// first, since they need records.
    ///
    /// - Parameter isConfined: each domain counts against its account's allowance of lookups.
    package func accountDomainsToPlan(isConfined: Bool, _ isChosen: (SigningDomain) -> Bool)
        async throws -> PlannedDomains
    {
        let accounts = try await self.node.lastKnownRows(AccountRow.self)
        let rows = try await self.rowsOfAccounts().filter { !$0.isDisabled && isChosen($0) }
        var planned = PlannedDomains()
        for row in rows.filter({ !$0.isVerified }) + rows.filter(\.isVerified) {
            let isOwn = accounts[RowKey(row.account)]?.isOwn == true
            let part: WritableKeyPath<PlannedDomains, [DomainDocument]> =
                isOwn ? \.ofOwnAccounts : \.ofCustomers
            if planned[keyPath: part].count < DNSPlanQuery.domainsMax,
                await self.gate.delayOfCheck(by: row.account, isConfined: isConfined) == nil
            {
                planned[keyPath: part].append(self.document(row, files: []))
            } else {
                planned.isComplete = false
            }
        }
        return planned
    }

    /// The domains of all accounts and platforms, sorted by owner and name.
    package func rowsOfAccounts() async throws -> [SigningDomain] {
        try await self.node.lastKnownRows(SigningDomain.self).all().filter { !$0.account.isEmpty }
    }

    /// The accounts whose keys can sign for the domain. Those that have verified it come first.
    package func accounts(with text: String) async throws -> [String] {
        let name = try Self.name(text)
        let stored = try await self.node.readLastKnown { queue, _ in
            StoredKeys(queue.records.tables).domains
        }
        let rows = stored.all().filter {
            !$0.account.isEmpty && (name == $0.name || name.hasSuffix(".\($0.name)"))
        }
        return (rows.filter(\.isVerified) + rows.filter { !$0.isVerified })
            .prefix(Self.namedAccountsMax).map(\.account)
    }
}
