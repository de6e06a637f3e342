// DomainService+Accounts.swift - only an account that the cluster keeps has domains, and room.
//
// See       DKIM/DomainAllowance.swift; Docs/Internals/Secrets.md#dkim.

import API
import Cluster
import DKIM
import MailQueue
import Tables

extension DomainService {
    func checkAccount(_ owner: DomainOwner) async throws {
        guard !owner.isOperator else { return }
        let row = try await self.node.readLastKnown { queue, now in
            queue.tables.rows(KeptAccount.self, at: now)[RowKey(owner.account)]
        }
        guard row?.life == .active else { throw Self.noSuchAccount(owner) }
    }

    /// A batch that holds only while the account is as it is now. Otherwise: 1 A key is being made.
    /// 2 The account is deleted with its rows. 3 The row is stored. 4 A new account inherits it.
    func batch(for owner: DomainOwner) async throws -> TableBatch {
        var batch = TableBatch()
        guard !owner.isOperator else { return batch }
        let found = try await self.node.tables.row(KeptAccount.self, RowKey(owner.account))
        guard let found, found.row.life == .active else { throw Self.noSuchAccount(owner) }
        batch.require(found)
        return batch
    }

    /// An account's requests at one node take turns, so only other nodes can add a row meanwhile.
    func checkRoom(for owner: DomainOwner) async throws {
        guard !owner.isOperator else { return }
        let (domains, count) = try await self.node.read { queue, _ in
            (StoredKeys(queue.tables).domains, queue.tables.count(of: SigningDomain.table))
        }
        let owned = domains.all(prefix: RowKey(owner.account)).count
        guard let obstacle = DomainAllowance.obstacle(owned: owned, rows: count) else { return }
        throw APIError(.tooManyDomains, obstacle)
    }

    private static func noSuchAccount(_ owner: DomainOwner) -> APIError {
        let shown = String(owner.account.prefix(100)).debugDescription
        return APIError(
            .noSuchAccount,
            "the cluster keeps no account \(shown); an [[account]] uses the operator's domains")
    }
}
