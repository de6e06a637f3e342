// SuppressionImports.swift - lists the entries for mail without an account, and undoes an import.
//
// Rule      an entry has an import's mark only while that import is its one reason to exist. So
//           undoing an import never lets mail go that something else has asked to stop.
// Parts     without an account there are two: the operator's list, then the entries for lists.

import API
import Cluster
import MailQueue
import NodeAPI
import Primitives
import QueueModel
import Tables

private protocol ImportedRow: TableRow {
    var batch: UInt64 { get set }
}

extension Suppression: ImportedRow {}

extension AccountSuppression: ImportedRow {
    fileprivate var batch: UInt64 {
        get { self.entry.batch }
        set { self.entry.batch = newValue }
    }
}

extension SuppressionService {
    private static let withoutAccount = SuppressionList.account("", keyID: "")
    /// Begins a position in the second part. Neither an address nor base64 begins so.
    private static let secondPart = ","
    /// One request undoes no more pages, so that it ends within seconds.
    private static let undonePagesMax = 25

    /// A page goes on into the second part, so that one request finds all entries of an address.
    func pageWithoutAccount(
        _ filter: SuppressionFilter, limit: Int
    ) async throws(NodeError) -> SuppressionPage {
        var (page, hasSecondPart) = try await self.node.read { queue, _ in
            let second = queue.records.tables.count(of: AccountSuppression.table, owner: "")
            let page = SuppressionPage(
                total: queue.records.suppressionCount + second,
                isEnabled: queue.records.suppressionPolicy.isOn)
            // Mail without an account may also inherit an account's entries.
            return (page, queue.records.tables.count(of: AccountSuppression.table) > 0)
        }
        var rest = filter
        if let after = filter.after, after.hasPrefix(Self.secondPart) {
            rest.after = after == Self.secondPart ? nil : String(after.dropFirst())
        } else {
            let first = try await self.page(of: .global, filter, limit: limit)
            page.entries = first.entries
            page.next = first.next
            guard first.next == nil, hasSecondPart else { return page }
            rest.after = nil
        }
        let room = limit - page.entries.count
        let second = try await self.page(of: Self.withoutAccount, rest, limit: max(1, room))
        if room > 0 {
            page.entries += second.entries
            page.next = second.next.map { Self.secondPart + $0 }
        } else if !second.entries.isEmpty || second.next != nil {
            page.next = Self.secondPart
        }
        return page
    }

    func addWithoutAccount(_ entries: [SuppressionEntry]) async throws(NodeError) -> Int {
        _ = try Self.canonical(entries.map(\.address))
        let forAllMail = entries.filter { $0.scope == .allMail }
        let forLists = entries.filter { $0.scope != .allMail }
        let count = forAllMail.isEmpty ? 0 : try await self.edit(.global, .addImported(forAllMail))
        return try await count + self.edit(Self.withoutAccount, .addImported(forLists))
    }

    /// Call before adding. Where an entry exists for another reason, both lose their marks.
    func protectingFromUndo(
        _ entries: [SuppressionEntry], in list: SuppressionList
    ) async throws(NodeError) -> [SuppressionEntry] {
        let names = try Self.canonical(entries.map(\.address)).map(Suppression.folded)
        guard case .account(let account, _) = list else {
            let keys = names.map { Suppression.key($0) }
            return try await self.unmark(Suppression.self, keys, of: entries, in: list)
        }
        let keys = zip(names, entries).map { AccountSuppression.key(account, $0, $1.scope) }
        return try await self.unmark(AccountSuppression.self, keys, of: entries, in: list)
    }

    private func unmark<Row: ImportedRow>(
        _ type: Row.Type, _ keys: [RowKey], of entries: [SuppressionEntry], in list: SuppressionList
    ) async throws(NodeError) -> [SuppressionEntry] {
        let table = Row.table
        try await self.node.readBarrier()
        let existing: [Int] = await self.node.peek { queue, now in
            guard queue.records.usesWishRules else { return [] }
            return keys.indices.filter {
                queue.records.tables.info(in: table, keys[$0], at: now) != nil
            }
        }
        var entries = entries
        var changes = TableBatch()
        let rows = try await self.node.tables.rows(type, keys: existing.map { keys[$0] })
        for (index, found) in zip(existing, rows) {
            guard let found, found.row.batch != entries[index].batch else { continue }
            entries[index].batch = 0
            guard found.row.batch != 0 else { continue }
            var row = found.row
            row.batch = 0
            changes.put(row, if: .version(found.version), else: .skip)
        }
        if !changes.isEmpty { _ = try await self.commit(changes, to: list) }
        return entries
    }

    /// - Parameter after: empty, or the `next` of the call before.
    func undoImport(
        _ batch: UInt64, in list: SuppressionList, after: String
    ) async throws -> (Int, next: String?) {
        try await self.node.readBarrier()
        if list == .global, !after.hasPrefix(Self.secondPart) {
            let (count, next) = try await self.delete(Suppression.self, batch, list, after[...])
            return (count, next ?? Self.secondPart)
        }
        let (count, next) = try await self.delete(
            AccountSuppression.self, batch, list == .global ? Self.withoutAccount : list,
            after.dropFirst())
        return (count, next.map { Self.secondPart + $0 })
    }

    private func delete<Row: ImportedRow>(
        _ type: Row.Type, _ batch: UInt64, _ list: SuppressionList, _ position: Substring
    ) async throws -> (Int, next: String?) {
        let prefix = list == .global ? RowKey(bytes: []) : RowKey(list.accountName)
        guard let start = Base64.decode(position.utf8).map(RowKey.init(bytes:)),
            position.isEmpty || start.hasPrefix(prefix)
        else { throw APIError.invalid("after takes the next of the answer before") }
        var after = position.isEmpty ? nil : start
        var count = 0
        for _ in 0..<Self.undonePagesMax {
            let found = try await self.node.tables.page(
                type, prefix: prefix, after: after, limit: TableBatch.changesMax / 2)
            var changes = TableBatch()
            for one in found.rows where one.row.batch == batch {
                changes.delete(one, else: .skip)
            }
            if !changes.isEmpty { count += try await self.commit(changes, to: list) }
            after = found.next
            if after == nil { break }
        }
        return (count, after.map { Base64.encode($0.bytes).utf8Text })
    }
}
