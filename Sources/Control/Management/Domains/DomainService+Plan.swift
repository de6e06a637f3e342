// DomainService+Plan.swift - what the DNS plan needs to know about domains and their owners.

package import API
import Cluster
import DKIM
import MailQueue
import QueueModel
import Tables

extension DomainService {
    /// The accounts that are named for one domain, at most.
    private static let namedAccountsMax = 5

    /// The owner's domain of this name with its parents, or else the owner's first domains.
    ///
    /// - Throws: if an account has not added the domain, or has used up its allowance of lookups.
    package func domainsToPlan(_ text: String?, for account: String?, isConfined: Bool)
        async throws -> (names: [String], known: DomainsDocument)
    {
        var query = DomainQuery()
        query.limit = DNSPlanQuery.domainsMax
        var known = DomainsDocument()
        let names: [String]
        if let text {
            let name = try Self.name(text)
            _ = await self.node.tryReadBarrier()
            for parent in DKIMKeyChooser.domainAndParents(of: name) where parent.contains(".") {
                query.domain = String(parent)
                known.domains += try await self.list(query, for: account).domains
            }
            guard account == nil || !known.domains.isEmpty else {
                throw APIError.noSuchDomain(name, of: account)
            }
            names = [name]
        } else {
            known = try await self.list(query, for: account)
            names = known.domains.map(\.domain)
        }
        for _ in names {
            guard let delay = await self.gate.delayOfCheck(by: account, isConfined: isConfined)
            else { continue }
            throw APIError.tooManyChecks(retryAfter: delay)
        }
        return (names, known)
    }

    package func hasDomainsOfAccounts() async throws -> Bool {
        try await self.node.lastKnownRows(SigningDomain.self).all().contains { !$0.account.isEmpty }
    }

    /// The domains of all accounts and platforms that may send.
    package func verifiedDomainsOfAccounts() async throws -> [(domain: String, account: String)] {
        try await self.node.lastKnownRows(SigningDomain.self).all()
            .filter { !$0.account.isEmpty && $0.isVerified }.map { ($0.name, $0.account) }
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
