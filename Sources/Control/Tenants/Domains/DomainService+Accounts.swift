// DomainService+Accounts.swift - only a managed account has domains, and room.
//
// See       DKIM/DomainQuota.swift; Docs/Internals/Secrets.md#dkim.

import API
import Cluster
import DKIM
import MailQueue
import Tables

extension DomainService {
    func checkAccount(_ account: String?) async throws {
        guard let account else { return }
        let row = try await self.node.readLastKnown { queue, now in
            queue.tables.rows(ManagedAccount.self, at: now)[RowKey(account)]
        }
        guard row?.life == .active else { throw Self.noSuchAccount(account) }
    }

    /// A batch that holds only while the account is as it is now. Otherwise: 1 A key is being made.
    /// 2 The account is deleted with its rows. 3 The row is stored. 4 A new account inherits it.
    func batch(for account: String?) async throws -> TableBatch {
        var batch = TableBatch()
        guard let account else { return batch }
        let found = try await self.node.tables.row(ManagedAccount.self, RowKey(account))
        guard let found, found.row.life == .active else { throw Self.noSuchAccount(account) }
        batch.require(found)
        return batch
    }

    /// An account's requests at one node take turns, so only other nodes can add a row meanwhile.
    func checkRoom(for account: String?) async throws {
        guard let account else { return }
        let (domains, count) = try await self.node.read { queue, _ in
            (StoredKeys(queue.tables).domains, queue.tables.count(of: SigningDomain.table))
        }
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
