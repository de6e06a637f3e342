// DomainService+Accounts.swift - only an account or a platform has domains, and room.
//
// See       DKIM/DomainQuota.swift; Docs/Internals/Secrets.md#dkim.

import API
import Cluster
import DKIM
import MailQueue
import QueueModel
import Tables
import Tenants

extension DomainService {
    /// Each subdomain costs the DNS plan a lookup.
    private static let plannedSubdomainsMax = 10

    func checkAccount(_ account: String?) async throws {
        guard let account else { return }
        if try await self.node.platform(owning: account) != nil { return }
        let row = try await self.node.readLastKnown { queue, now in
            queue.records.tables.rows(AccountRow.self, at: now)[RowKey(account)]
        }
        guard row?.life == .active else { throw Self.noSuchAccount(account) }
    }

    /// A batch that holds only while the account is as it is now. Otherwise: 1 A key is being made.
    /// 2 The account is deleted with its rows. 3 The row is stored. 4 A new account inherits it.
    func batch(for account: String?) async throws -> TableBatch {
        guard let account else { return TableBatch() }
        guard let batch = try await self.node.batch(forRowsOf: account) else {
            throw Self.noSuchAccount(account)
        }
        return batch
    }

    /// Returns the pools that a platform's accounts may use, or nil if the owner is an account.
    package func pools(ofPlatform owner: String) async throws -> [String]? {
        try await self.node.platform(owning: owner)?.pools
    }

    /// The pools that accounts use, or that platforms may give to theirs.
    package func poolsOfAccounts() async throws -> Set<String> {
        let accounts = try await self.node.lastKnownRows(AccountRow.self).all()
        let platforms = try await self.node.lastKnownRows(Platform.self).all()
        return Set(accounts.filter { $0.life == .active }.map(\.pool) + platforms.flatMap(\.pools))
    }

    /// Returns the first subdomains in `senders` for which each of a platform's domains signs.
    package func sharedSubdomains(of owner: String?) async throws -> [String: [String]] {
        guard let owner, let platform = Platform.name(ofOwner: owner) else { return [:] }
        let rows = try await self.node.lastKnownRows(AccountRow.self)
        let keys = try await self.node.lastKnownRows(SigningDomain.self)
        let known = VerifiedDomains(keys)
        var found: [String: Set<String>] = [:]
        for account in rows.all() where account.platform == platform && account.life == .active {
            for entry in account.senders.entries {
                let domain: Substring = entry.drop(while: { $0 != "@" }).dropFirst()
                if case .verified = known.standing(of: domain, for: account.name) { continue }
                guard case .verified(let signer) = known.standing(of: domain, for: owner),
                    signer.name != String(domain)
                else { continue }
                found[signer.name, default: []].insert(String(domain))
            }
        }
        return found.mapValues { Array($0.sorted().prefix(Self.plannedSubdomainsMax)) }
    }

    /// An account's requests at one node take turns, so only other nodes can add a row meanwhile.
    func checkRoom(for account: String?) async throws {
        guard let account else { return }
        let (domains, count) = try await self.node.read { queue, _ in
            (
                StoredKeys(queue.records.tables).domains,
                queue.records.tables.count(of: SigningDomain.table)
            )
        }
        let row = try await self.node.tables.row(AccountRow.self, RowKey(account))?.row
        if let objection = row.flatMap(AccountKind.objection) { throw APIError.invalid(objection) }
        let owned = domains.all(prefix: RowKey(account)).count
        guard let obstacle = DomainQuota.obstacle(owned: owned, rows: count) else { return }
        throw APIError(.tooManyDomains, obstacle)
    }

    private static func noSuchAccount(_ account: String) -> APIError {
        let shown = String(account.prefix(100)).debugDescription
        return APIError(
            .noSuchAccount,
            "the cluster keeps no account \(shown); an [[account]] uses the operator's domains")
    }
}
