// TableService.swift - reads and changes any replicated table, from any thread.
//
// Gives     this node's applied state. For what another node has just changed, call
//           `NodeAccess.readBarrier` first. A change is applied here when its call returns.
// Cost      the node's loop only hands out a view; pages are made on the caller's thread.
// See       NodeTables; Docs/Internals/Storage.md#tables.

import MailPolicy
import MailQueue
import Networking
package import Primitives
import QueueModel
import Raft
import Storage
import Synchronization
package import Tables

extension NodeAccess {
    package var tables: TableService { TableService(access: self) }

    /// Returns a resident table, under the conditions of `read`.
    package func readRows<Row: TableRow>(_ type: Row.Type) async throws(NodeError) -> ResidentRows<
        Row
    > {
        try await self.read { $0.records.tables.rows(type, at: $1) }
    }

    /// Returns a resident table, under the conditions of `readLastKnown`.
    package func lastKnownRows<Row: TableRow>(_ type: Row.Type) async throws(NodeError)
        -> ResidentRows<Row>
    {
        try await self.readLastKnown { $0.records.tables.rows(type, at: $1) }
    }

    /// Returns the rows of a resident table, under the conditions of `peek`.
    package func peekRows<Row: TableRow>(_ type: Row.Type) async -> [Row] {
        await self.peek { $0.records.tables.rows(type, at: $1) }.all()
    }
}

package struct TableService: Sendable {
    /// A smaller batch never waits for a checkpoint, so an import cannot delay it.
    private static let bulk = (changes: 64, bytes: 64 << 10)
    /// The tables into which any number of rows can be loaded.
    private static let lists: [UInt8] = [
        LookupPage.table, Suppression.table, AccountSuppression.table, KnownRecipient.table,
    ].map(\.id)

    let access: NodeAccess
    private var chargesOwners = true

    init(access: NodeAccess) { self.access = access }

    /// The service for changes that only store existing rows under other keys, as an erasure does.
    /// No shortage refuses such a change.
    package var rewriting: TableService {
        var service = self
        service.chargesOwners = false
        return service
    }

    // MARK: Changes.

    /// - Throws: after `.timedOut` and `.noQuorum`, the batch may still be applied.
    package func change(_ batch: TableBatch) async throws(NodeError) -> TableResult {
        // The log would take no such entry.
        guard batch.isWithinLimits else { return .invalid(index: UInt32(batch.changes.count - 1)) }
        try await self.access.awaitQuorum()
        let (level, tables) = try await self.access.read { queue, _ in
            (queue.level, queue.records.tables.tables)
        }
        let later = tables.filter { $0.level > level }.map(\.id)
        guard !batch.changes.contains(where: { later.contains($0.table) }) else {
            throw .notFinalized
        }
        if batch.changes.count > Self.bulk.changes || batch.byteCount > Self.bulk.bytes {
            try await self.wait { $0.tables.overloadedNode == nil }
            // The rows would use up the reserve in which a node records its deliveries.
            if self.chargesOwners,
                batch.changes.contains(where: { $0.value != nil && Self.lists.contains($0.table) }),
                try await self.access.whenReady({ $0.tables.isSpaceLow })
            {
                throw .refused(.full)
            }
        }
        if self.chargesOwners, RowShares.mayRefuse(batch),
            let refusal = try await self.access.whenReady({ $0.rows.refusal(of: batch) })
        {
            throw .conflict(refusal)
        }
        let result = try await self.access.propose(.change(batch))
        guard case .tables(let result) = result else { throw await self.access.error(for: result) }
        return result
    }

    /// `change(_:by:)`, with each refusal as an error for the operator.
    ///
    /// - Returns: how many rows were put or deleted.
    @discardableResult
    package func commit(_ batch: TableBatch, by keyID: String = "") async throws(NodeError) -> Int {
        let result = try await self.change(batch, by: keyID)
        guard case .applied(let changed) = result else { throw NodeError(result) }
        return Int(changed)
    }

    /// Puts any number of rows, in as many batches as they need. A failure may leave some.
    package func putInSlices(_ rows: [some TableRow]) async throws(NodeError) {
        var batch = TableBatch()
        for row in rows {
            batch.put(row)
            // Small batches, since applying one blocks the loops of all nodes.
            guard batch.changes.count >= 1000 || batch.byteCount >= 512 << 10 else { continue }
            try await self.commit(batch)
            batch = TableBatch()
        }
        if !batch.isEmpty { try await self.commit(batch) }
    }

    package func put(
        _ row: some TableRow, if condition: TableBatch.Condition = .always
    ) async throws(NodeError) {
        var batch = TableBatch()
        batch.put(row, if: condition)
        try await self.commit(batch)
    }

    /// - Returns: false if there was no such row.
    @discardableResult
    package func delete(_ type: (some TableRow).Type, _ key: RowKey) async throws(NodeError) -> Bool
    {
        var batch = TableBatch()
        batch.delete(type, key)
        return try await self.commit(batch) > 0
    }

    /// Lets `change` add changes for each row, and commits one batch for each page of rows.
    ///
    /// - Returns: how many rows were put or deleted.
    @discardableResult
    package func update<Row: TableRow>(
        _ type: Row.Type, prefix: RowKey = RowKey(), pageRows: Int, by keyID: String = "",
        _ change: (Versioned<Row>, inout TableBatch) -> Void
    ) async throws(NodeError) -> Int {
        var count = 0
        var after: RowKey?
        repeat {
            let page = try await self.page(type, prefix: prefix, after: after, limit: pageRows)
            var batch = TableBatch()
            for found in page.rows { change(found, &batch) }
            if !batch.isEmpty { count += try await self.commit(batch, by: keyID) }
            after = page.next
        } while after != nil
        return count
    }

    /// Deletes the evictable rows whose `evictionOrder` is `time` or later.
    ///
    /// - Returns: their number.
    package func deleteEvictable(from table: Table, since time: QueueTime) async throws(NodeError)
        -> Int
    {
        // Only the file has the rows in that order.
        try await self.access.readBarrier()
        let applied = await self.access.state().applied.index
        self.access.node.checkpoints.wanted(upTo: applied)
        try await self.wait { $0.checkpoints.index >= applied }
        var (position, count) = (RowScan.Position(time), 0)
        while case let found = try await self.scan(RowScan(table, .eviction(after: position))),
            let last = found.rows.last
        {
            var batch = TableBatch()
            for row in found.rows {
                batch.add(table.id, row.key, nil, if: .version(row.info.version), else: .skip)
            }
            count += try await self.commit(batch)
            position = RowScan.Position(last.evictionOrder ?? time, fileKey: last.fileKey)
        }
        return count
    }

    private func wait(until holds: @escaping @Sendable (Node) -> Bool) async throws(NodeError) {
        let end = SystemClock.bootTime() + self.access.node.options.commitTimeout
        while try await !self.access.whenReady(holds) {
            guard SystemClock.bootTime() < end else { throw .timedOut }
            try await self.access.pause()
        }
    }

    // MARK: Reading.

    package func row<Row: TableRow>(
        _ type: Row.Type, _ key: RowKey
    ) async throws(NodeError) -> Versioned<Row>? {
        let view = try await self.access.read { $0.records.tables.view(of: Row.table, at: $1) }
        return try await self.page(type, view, prefix: key, after: nil, limit: 1).rows
            .first { $0.row.key == key }
    }

    /// Returns the row of each key. The reads are submitted together, so that none waits for the
    /// answer to another.
    package func rows<Row: TableRow>(
        _ type: Row.Type, keys: [RowKey]
    ) async throws(NodeError) -> [Versioned<Row>?] {
        let view = try await self.access.read { $0.records.tables.view(of: Row.table, at: $1) }
        let reads = keys.map { key in
            Task { () -> Result<Versioned<Row>?, NodeError> in
                do throws(NodeError) {
                    let page = try await self.page(type, view, prefix: key, after: nil, limit: 1)
                    return .success(page.rows.first { $0.row.key == key })
                } catch {
                    return .failure(error)
                }
            }
        }
        var rows: [Versioned<Row>?] = []
        for read in reads { rows.append(try await read.value.get()) }
        return rows
    }

    /// Returns the first `limit` wanted rows, in the order of their keys.
    package func rows<Row: TableRow>(
        _ type: Row.Type, prefix: RowKey = RowKey(), limit: Int = .max,
        where isWanted: (Row) -> Bool = { _ in true }
    ) async throws(NodeError) -> [Versioned<Row>] {
        var found: [Versioned<Row>] = []
        var after: RowKey?
        repeat {
            let page = try await self.page(type, prefix: prefix, after: after, limit: 1000)
            found += page.rows.filter { isWanted($0.row) }
            after = page.next
        } while after != nil && found.count < limit
        return Array(found.prefix(limit))
    }

    /// Up to `limit` rows in the order of their keys. Pass `next` as `after` for the following
    /// page; only a nil `next` means the end. See `NodeAccess.readLastKnown`.
    package func page<Row: TableRow>(
        _ type: Row.Type, prefix: RowKey = RowKey(), after: RowKey? = nil, limit: Int
    ) async throws(NodeError) -> (rows: [Versioned<Row>], next: RowKey?) {
        let view = try await self.access.readLastKnown {
            $0.records.tables.view(of: Row.table, at: $1)
        }
        return try await self.page(type, view, prefix: prefix, after: after, limit: limit)
    }

    private func page<Row: TableRow>(
        _ type: Row.Type, _ view: TableView, prefix: RowKey, after: RowKey?, limit: Int
    ) async throws(NodeError) -> (rows: [Versioned<Row>], next: RowKey?) {
        let page = try await self.page(of: view, prefix: prefix, after: after, limit: limit)
        do {
            return (
                try page.rows.map { row throws(CodecError) in try row.decoded(as: type) }, page.next
            )
        } catch {
            throw .conflict("a row in the table of \(Row.table.name) cannot be read: \(error)")
        }
    }

    package func page(
        of view: TableView, prefix: RowKey = RowKey(), after: RowKey?, limit: Int = RowScan.rowsMax
    ) async throws(NodeError) -> RowPage {
        var file = ScannedRows()
        if let scan = view.scan(prefix: prefix, after: after, limit: limit) {
            file = try await self.scan(scan)
        }
        return view.page(prefix: prefix, after: after, limit: limit, file: file)
    }

    /// How long it takes at least until an expired row is removed; nil if no saved row expires.
    package func timeToFirstExpiry(in table: Table) async throws(NodeError) -> Duration? {
        let now = try await self.access.read { _, now in now }
        let found = try await self.scan(
            RowScan(table, .expiry(after: RowScan.Position()), limit: 1))
        return found.rows.first?.info.expiry.map { max($0 - now, .seconds(1)) }
    }

    func scan(_ scan: RowScan) async throws(NodeError) -> ScannedRows {
        let result = await withCheckedContinuation { continuation in
            self.access.node.storage.scan(scan) { continuation.resume(returning: $0) }
        }
        switch result {
        case .success(let found): return found
        case .failure(.full): throw .conflict("the disk of this node is full; ask another node")
        // Any other failure ends the process.
        case .failure: throw .stopping
        }
    }

    /// Keeps a copy of a resident table for lookups that cannot wait for the node's loop. Call it
    /// once, at the start: a watch never ends.
    ///
    /// - Parameter onChange: called on the node's loop, so it must be short. It gets the rows, and
    ///   the keys that differ from the call before; at first, all keys.
    package func watch<Row: TableRow>(
        _: Row.Type,
        onChange: @escaping @Sendable (ResidentRows<Row>, [RowKey]) -> Void = { _, _ in }
    ) -> TableWatch<Row> {
        let watch = TableWatch<Row>()
        self.access.node.onLoop { node in
            node.tables.watch(Row.table) { view in
                let (old, new) = (watch.rows, ResidentRows<Row>(view))
                watch.latest.withLock { $0 = new }
                onChange(new, old.map(new.changedKeys) ?? new.all().map(\.key))
            }
        }
        return watch
    }
}

package final class TableWatch<Row: TableRow>: Sendable {
    fileprivate let latest = Mutex<ResidentRows<Row>?>(nil)

    /// The table as this node has applied it; nil until the node's loop has run. A row that has
    /// expired may be there until the leader removes it.
    package var rows: ResidentRows<Row>? { self.latest.withLock { $0 } }
}

extension TableBatch {
    /// Replaces a row, provided that it has not changed since it was read.
    package init<Row>(
        replacing found: Versioned<Row>, with row: Row, else otherwise: Otherwise = .refuseBatch
    ) {
        self.init()
        self.put(row, if: .version(found.version), else: otherwise)
    }

    /// Deletes a row, provided that it has not changed since it was read.
    package mutating func delete<Row>(
        _ found: Versioned<Row>, else otherwise: Otherwise = .refuseBatch
    ) {
        self.delete(Row.self, found.row.key, if: .version(found.version), else: otherwise)
    }
}

extension NodeError {
    package init(_ result: TableResult) {
        switch result {
        case .applied: unreachable("a batch that was applied is no error")
        case .conflict:
            self = .conflict("it exists already, or has changed meanwhile; nothing changed")
        case .invalid(let index):
            self = .conflict("change \(index + 1) is not valid; nothing changed")
        case .full(let id):
            let table = ClusterRecords.allTables.map { $0.table }.first { $0.id == id }
            self = .conflict("the table of \(table?.limitText ?? "\(id)") is full; remove some")
        }
    }
}

extension Table {
    fileprivate var limitText: String {
        guard case .resident(let bytes) = self.kind else { return "\(self.name) (\(self.rowsMax))" }
        return "\(self.name) (\(self.rowsMax), or \(bytes) bytes)"
    }
}
