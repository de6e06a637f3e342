// ComplaintEntries.swift - imports and removes the entries for `*` that have an author.
//
// Rule      an address's first such entry has the scope `mailings`, and each later one has the
//           scope `furtherAuthor`. Users see all of them as entries for `*`.
// See       MailQueue/Late/ComplaintSuppression, where complaints add them by the same rule.

import Cluster
import MailQueue
import NodeAPI
import QueueModel
import Tables

extension SuppressionService {
    /// Gives each entry that has an author its scope.
    func placingComplaints(
        _ entries: [SuppressionEntry], in list: SuppressionList
    ) async throws(NodeError) -> [SuppressionEntry] {
        guard entries.contains(where: { $0.author != nil }) else { return entries }
        let names = try Self.canonical(entries.map(\.address)).map(Suppression.folded)
        let account = list.accountName
        try await self.node.readBarrier()
        var firstAuthors: [String: AuthorHash] = await self.node.peek { queue, _ in
            var found: [String: AuthorHash] = [:]
            for name in names {
                found[name] =
                    queue.records.entries(of: name, account: account, scopes: [.mailings]).first?
                    .author
            }
            return found
        }
        var placed = entries
        var needed: [SuppressionEntry] = []
        for (index, name) in names.enumerated() {
            guard let author = entries[index].author else { continue }
            let first = firstAuthors[name] ?? author
            firstAuthors[name] = first
            placed[index].scope = .mailings
            guard first != author else { continue }
            needed.append(placed[index])
            placed[index].scope = .furtherAuthor(author)
        }
        // A later entry relies on the first, which the undoing of another import must then leave.
        if !needed.isEmpty { _ = try await self.protectingFromUndo(needed, in: list) }
        return placed
    }

    /// - Returns: how many entries were removed.
    func removeComplaints(_ addresses: [String], from list: SuppressionList) async throws(NodeError)
        -> Int
    {
        // An address's first entry goes last, since the later ones rely on it.
        let keys = try await self.complaints(of: addresses, account: list.accountName).reversed()
            .map(\.row.key)
        var removed = 0
        for slice in keys.slices(of: TableBatch.changesMax / 2) {
            var batch = TableBatch()
            for key in slice {
                batch.delete(AccountSuppression.self, key)
            }
            removed += try await self.commit(batch, to: list)
        }
        return removed
    }

    /// The addresses' entries that have an author, under all their names.
    func complaints(of addresses: [String], account: String) async throws(NodeError)
        -> [Versioned<AccountSuppression>]
    {
        var found: [Versioned<AccountSuppression>] = []
        for name in await self.storedNames(of: addresses, account: account) {
            found += try await self.node.tables.rows(
                AccountSuppression.self, prefix: AccountSuppression.key(account, name)
            ) { $0.author != nil }
        }
        return found
    }
}
