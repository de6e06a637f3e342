// AddressErasure.swift - erases one address, step by step.
//
// Order     the queue comes first, since its mail can still add to all the rest. The request's row
//           goes last.
// Rule      every step may be repeated, by any node. The leader does so after a kill.
// See       Docs/Internals/Storage.md#erasing-an-address.

import Cluster
import History
import Logging
import MailQueue
import Primitives
import SMTP
import Synchronization
import Tables

extension AddressService {
    /// The leader leaves a younger request to the node that has taken it.
    private static let takeoverTime = Duration.seconds(5)
    /// Bounds the memory for an address with very much mail.
    private static let keptRowsMax = 20_000

    /// Call on the leader every few seconds.
    package func finishErasures() {
        Task {
            let (rows, now) = await self.node.peek {
                ($0.tables.rows(ErasureRequest.self, at: $1), $1)
            }
            for request in rows.first(16) where now - request.madeAt >= Self.takeoverTime {
                self.begin(request)
            }
        }
    }

    func begin(_ request: ErasureRequest) {
        guard self.running.withLock({ $0.insert(request.index).inserted }) else { return }
        Task {
            defer { _ = self.running.withLock { $0.remove(request.index) } }
            do {
                try await self.erase(request)
            } catch {
                self.node.logger.notice(
                    "an erasure is interrupted; the leader goes on with it",
                    metadata: ["error": "\(error)"])
            }
        }
    }

    private func erase(_ request: ErasureRequest) async throws {
        let person = request.person
        let key = try await self.node.addressKey(of: AddressKeys.cluster)
        var queued = try await self.queued(for: person, before: request.index)
        try await self.eraseQueued(queued.own.map(\.id), of: person)
        // That may have taken minutes.
        if !queued.own.isEmpty { queued.resends = try await self.queued(for: person).resends }
        while true {
            let kept = try await self.kept(for: person, beside: queued, limit: Self.keptRowsMax)
            let resends = kept.queuedResends.map(\.id)
            try await self.eraseQueued(resends, of: person)
            // A resend may have left the queue just before that.
            try await self.change(resends + kept.ids) {
                $1.delete(KeptMessage.self, KeptMessage.key($0))
            }
            if kept.ids.count < Self.keptRowsMax { break }
        }
        try await self.forgetBounces(of: person)
        try await self.hashEntries(of: person)
        try await self.reports.drop(self.keptReports(about: person))
        // A hash loses nothing, so the rows of all accounts get it.
        let audit = try await self.auditRows(about: Person(person.address, account: nil))
        try await self.change(audit) { old, batch in
            let new = old.row.hashingAddresses(with: key)
            if new != old.row { batch.put(new, if: .version(old.version), else: .skip) }
        }
        // Another node may have finished, or a newer request may have replaced this one.
        guard let stored = try await self.node.tables.row(ErasureRequest.self, request.key),
            stored.row.index == request.index
        else { return }
        let history = HistoryErasure(person, key: key, searchKey: person.searchKey)
        try await self.commit(ErasureStep(person.address, history: history))
        let notes = try await self.rows(Annotation.self) {
            person.isMentioned(in: Array($0.sentence.utf8))
        }
        try await self.change(notes) { $1.delete(Annotation.self, $0.row.key) }
        try await self.change([stored]) {
            $1.delete(ErasureRequest.self, request.key, if: .version($0.version), else: .skip)
        }
    }

    /// Waits for attempts that are under way. Mail for others stays, but will not be kept.
    private func eraseQueued(_ messages: [QueueID], of person: Person) async throws {
        var ids = messages
        while !ids.isEmpty {
            var left: [QueueID] = []
            for start in stride(from: 0, to: ids.count, by: ErasureStep.messagesMax) {
                let some = Array(ids[start...].prefix(ErasureStep.messagesMax))
                try await self.commit(ErasureStep(person.address, messages: some))
                for id in some {
                    let envelope = try await self.node.read { queue, _ in queue.envelope(id) }
                    if let envelope, !person.recipients(in: envelope).isEmpty {
                        left.append(id)
                    }
                }
            }
            ids = left
            if !ids.isEmpty { try await Task.sleep(for: .milliseconds(500)) }
        }
    }

    /// One batch puts the hash and deletes the address, so mail is stopped at every moment.
    private func hashEntries(of person: Person) async throws {
        for old in try await self.operatorsEntries(for: person) where !old.row.isHashed {
            let entry = try await self.hashed(old.row, of: "")
            try await self.replace(old, by: entry, if: entry.replacement)
        }
        for old in try await self.accountsEntries(for: person) where !old.row.entry.isHashed {
            let account = try await self.node.tables.row(ManagedAccount.self, old.row.key.owner)
            guard account?.row.mayHaveRows(in: AccountSuppression.table) != false else {
                try await self.node.tables.delete(AccountSuppression.self, old.row.key)
                continue
            }
            var new = old.row
            new.entry = try await self.hashed(new.entry, of: new.account)
            if await self.node.peek({ queue, _ in queue.isLifted(old.version, by: nil) }) {
                try await self.replaceLifted(old, by: new)
            } else {
                try await self.replace(old, by: new, if: new.entry.replacement)
            }
        }
    }

    /// A lift names the entry's version, which is known only once the entry is stored. So the old
    /// entry stays until its lifts have moved, and a repeat finds it.
    private func replaceLifted(_ old: Versioned<AccountSuppression>, by new: AccountSuppression)
        async throws
    {
        let lifts = try await self.rows(LiftedEntry.self) { $0.version == old.version.raw }
        var first = TableBatch()
        first.require(old)
        first.put(new, if: new.entry.replacement, else: .skip)
        try await self.node.tables.commit(first)
        var second = TableBatch()
        second.delete(AccountSuppression.self, old.row.key, if: .version(old.version))
        for lift in lifts { second.delete(LiftedEntry.self, lift.row.key) }
        // An entry of an earlier erasure may have kept its place.
        if let stored = try await self.node.tables.row(AccountSuppression.self, new.key),
            stored.row.entry.batch == new.entry.batch, stored.row.entry.expiry == new.entry.expiry
        {
            second.require(stored)
            for lift in lifts { second.put(LiftedEntry(stored.version, by: lift.row.account)) }
        }
        try await self.node.tables.commit(second)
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
        batch.delete(Row.self, old.row.key, if: .version(old.version))
        batch.put(new, if: condition, else: .skip)
        try await self.node.tables.commit(batch)
    }

    /// First refusals have a hash without a key.
    private func forgetBounces(of person: Person) async throws {
        let pending = try await self.rows(PendingSuppression.self) {
            person.has($0.entry.address) && person.covers(account: $0.account ?? "")
        }
        try await self.change(pending) {
            $1.delete(PendingSuppression.self, $0.row.key, if: .version($0.version), else: .skip)
        }
        for table in [FirstBounce.table, AccountFirstBounce.table, ClearedBounce.table] {
            let keys = try await self.names(of: person, in: table).map {
                table.share == nil
                    ? FirstBounce.key($0.name) : AccountFirstBounce.key($0.owner, $0.name)
            }
            try await self.change(keys) { $1.add(table.id, $0, nil, if: .always, else: .skip) }
        }
    }

    private func change<Item>(_ items: [Item], _ add: (Item, inout TableBatch) -> Void) async throws
    {
        for start in stride(from: 0, to: items.count, by: 64) {
            var batch = TableBatch()
            for item in items[start...].prefix(64) { add(item, &batch) }
            if !batch.isEmpty { try await self.node.tables.commit(batch) }
        }
    }

    private func commit(_ step: ErasureStep) async throws {
        let result = try await self.node.propose(.erase(step))
        guard result == .done else { throw await self.node.error(for: result) }
    }
}

extension Suppression {
    var isHashed: Bool { AddressKey.isPseudonym(self.address) }

    /// An entry that can end must not replace a lasting one of the same address.
    var replacement: TableBatch.Condition {
        self.isAutomatic || self.expiry != nil || self.batch != 0 ? .absentOrEvictable : .always
    }
}
