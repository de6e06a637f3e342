// ErasedSuppressions.swift - replaces the suppression entries of erased addresses by hashes.
//
// See       AddressErasure; Docs/Internals/Storage.md#erasing-an-address.

import Cluster
import MailQueue
import QueueModel
import Tables
import Tenants

extension AddressService {
    /// One batch puts the hash and deletes the address, so mail is stopped at every moment.
    ///
    /// - Returns: whether the person has any entry.
    func hashEntries(of person: Person) async throws -> Bool {
        let operators = try await self.operatorsEntries(for: person)
        for old in operators where !old.row.isHashed {
            let entry = try await self.hashed(old.row, of: "")
            try await self.replace(old, by: entry, if: entry.replacement)
        }
        let accounts = try await self.accountsEntries(for: person)
        for old in accounts where !old.row.entry.isHashed {
            let account = try await self.node.tables.row(AccountRow.self, old.row.key.owner)
            guard account?.row.mayHaveRows(in: AccountSuppression.table) != false else {
                try await self.node.tables.delete(AccountSuppression.self, old.row.key)
                continue
            }
            var new = old.row
            new.entry = try await self.hashed(new.entry, of: new.account)
            if await self.node.peek({ queue, _ in queue.records.isLifted(old.version, by: nil) }) {
                try await self.replaceLifted(old, by: new)
            } else {
                try await self.replace(old, by: new, if: new.entry.replacement)
            }
        }
        return !operators.isEmpty || !accounts.isEmpty
    }

    /// A lift names the entry's version, which is known only once the entry is stored. So the old
    /// entry stays until its lifts have moved, and a repeat finds it.
    private func replaceLifted(_ old: Versioned<AccountSuppression>, by new: AccountSuppression)
        async throws
    {
        let lifts = try await self.node.tables.rows(LiftedEntry.self) {
            $0.version == old.version.raw
        }
        var first = TableBatch()
        first.require(old)
        first.put(new, if: new.entry.replacement, else: .skip)
        try await self.node.tables.rewriting.commit(first)
        var second = TableBatch()
        second.delete(old)
        for lift in lifts { second.delete(LiftedEntry.self, lift.row.key) }
        // An entry of an earlier erasure may have kept its place.
        if let stored = try await self.node.tables.row(AccountSuppression.self, new.key),
            stored.row.entry.batch == new.entry.batch, stored.row.entry.expiry == new.entry.expiry
        {
            second.require(stored)
            for lift in lifts { second.put(LiftedEntry(stored.version, by: lift.row.account)) }
        }
        try await self.node.tables.rewriting.commit(second)
    }

    private func hashed(_ old: Suppression, of owner: String) async throws -> Suppression {
        var new = old.renamed(try await self.node.addressKey(of: owner).pseudonym(of: old.address))
        new.reason = ""
        if new.listedAt == nil { new.listedAt = await self.node.wallTime(of: old.since) }
        return new
    }

    private func replace<Row: TableRow>(
        _ old: Versioned<Row>, by new: Row, if condition: TableBatch.Condition
    ) async throws {
        var batch = TableBatch()
        batch.delete(old)
        batch.put(new, if: condition, else: .skip)
        try await self.node.tables.rewriting.commit(batch)
    }

    /// First refusals have a hash without a key.
    func forgetBounces(of people: People) async throws {
        let pending = try await self.node.tables.rows(PendingSuppression.self) {
            people.index(of: $0.entry.address) != nil && people.covers(account: $0.account ?? "")
        }
        try await self.change(pending) {
            $1.delete($0, else: .skip)
        }
        for table in [FirstBounce.table, AccountFirstBounce.table, ClearedBounce.table] {
            var keys: [RowKey] = []
            for person in people.all {
                keys += try await self.names(of: person, in: table).map {
                    table.share == nil
                        ? FirstBounce.key($0.name) : AccountFirstBounce.key($0.owner, $0.name)
                }
            }
            try await self.change(keys) { $1.add(table.id, $0, nil, if: .always, else: .skip) }
        }
    }
}

extension Suppression {
    var isHashed: Bool { AddressKey.isPseudonym(self.address) }
}
