// TruthTables.swift - every table against its model: results, pages, watches, sweeps.
//
// See       invariant 13; TableModel, TableUsers.

import Cluster
import MailQueue
import Primitives
import QueueModel
import Raft
import Replication
import Spool
import Tables

struct TableTruth {
    /// The model has no rows that `apply` counts: statistics, providers' results and outages, and
    /// the throttle of bounces. Comparing the nodes' states covers those.
    var counted: Set<UInt8> = [59, 60, 61, 62, 120, 121, 130]

    var model = TableModel()
    /// Any other batch is the product's own. Never iterated.
    var proposed: Set<TableBatch> = []
    /// The rows of `MemberRetention` that were stored while their node was no member. Never
    /// iterated.
    var formerRetentions: Set<RowVersion> = []
}

extension Truth {
    /// For the first result of each command.
    func checkTables(_ action: Command.Action, _ result: CommandResult) {
        let entry = EntryStamp(index: self.queue.applied, time: self.queue.time)
        if case .refused = result { return }
        if case .change(let batch) = action, !self.erasures.removals.contains(batch) {
            self.check(batch, result, in: entry)
        }
        let members = self.queue.roster.members.map(\.node)
        for row in self.retentions.all() where !members.contains(row.node) {
            guard let found = self.retentions.versioned(row.key) else { continue }
            self.tables.formerRetentions.insert(found.version)
        }
    }

    private var retentions: ResidentRows<MemberRetention> {
        self.queue.records.tables.rows(MemberRetention.self, at: .zero)
    }

    /// A single node needs no row.
    var hasAllRetentions: Bool {
        let members = self.queue.roster.members.map(\.node)
        return members.count < 2 || self.retentions.all().map(\.node).sorted() == members.sorted()
    }

    private func check(_ batch: TableBatch, _ result: CommandResult, in entry: EntryStamp) {
        let isOwn = !self.tables.proposed.contains(batch)
        if isOwn { self.checkSweep(batch, at: entry.time) }
        let known = batch.changes.filter {
            !isOwn || !self.tables.counted.contains($0.table)
                || self.tables.model.row($0.table, $0.key) != nil
        }
        let expected = self.tables.model.apply(batch, in: entry)
        self.check(
            13, result == .tables(expected) || known.count < batch.changes.count,
            "a batch gives \(result), not \(expected)")
        self.count(.batches)
        for change in known { self.compare(change.table, change.key, in: entry) }
    }

    /// The leader removes only what has expired or may be evicted, and the retention settings of
    /// former members. ZoneDrill checks the zones.
    private func checkSweep(_ batch: TableBatch, at now: QueueTime) {
        for change in batch.changes where change.value == nil && change.table != MemberZone.table.id
        {
            guard let row = self.tables.model.row(change.table, change.key) else { continue }
            let hits =
                change.condition == .always || change.condition == row.version.map { .version($0) }
            guard row.isLive(at: now), hits else {
                if change.condition == .expired, !row.isLive(at: now) { self.count(.rowsExpired) }
                continue
            }
            if let retention = row.row as? MemberRetention {
                let isFormer = row.version.map(self.tables.formerRetentions.contains) == true
                self.check(13, isFormer, "a member loses \(retention)")
                continue
            }
            self.count(.rowsEvicted)
            self.check(13, row.row.evictionOrder != nil, "the leader removes \(row.row)")
        }
    }

    /// Compares what `apply` can see of a row, and learns its version.
    private func compare(_ id: UInt8, _ key: RowKey, in entry: EntryStamp) {
        guard let table = self.queue.records.tables.tables.first(where: { $0.id == id }) else {
            return
        }
        let info = self.queue.records.tables.info(in: table, key, at: entry.time)
        var row = self.tables.model.row(id, key).flatMap { $0.isLive(at: entry.time) ? $0 : nil }
        self.check(
            13,
            info?.expiry == row?.row.expiry && info?.summary == row?.row.summary
                && info?.isEvictable == row.map { $0.row.evictionOrder != nil },
            "\(table.name): \(String(describing: info)) for \(String(describing: row))")
        guard row != nil, row?.version == nil else { return }
        row?.version = info?.version
        self.tables.model.set(id, key, row, at: entry.index)
    }

    // MARK: Readers.

    /// What a reader has found between two keys.
    struct Reading {
        var table: Table
        var prefix = RowKey()
        var after: RowKey?
        var upTo: RowKey?
        /// The reader's node, its applied index and its time when it took the view.
        var node: String
        var index: UInt64
        var time: QueueTime
    }

    func check(_ found: [(key: RowKey, value: [UInt8])], of reading: Reading) {
        self.count(.pages)
        let entries = reading.index...(reading.table.isResident ? reading.index : self.applied)
        let keys = self.tables.model.keys(in: reading.table.id).filter { key in
            key.hasPrefix(reading.prefix) && reading.after.map { $0 < key } != false
                && reading.upTo.map { key <= $0 } != false
        }
        let isCounted = self.tables.counted.contains(reading.table.id)
        var rest = found.filter { !isCounted || keys.contains($0.key) }[...]
        for key in keys {
            let value = rest.first?.key == key ? rest.removeFirst().value : nil
            let allowed = self.tables.model.rows(reading.table.id, key, during: entries)
                .map { $0.flatMap { $0.isLive(at: reading.time) ? $0.row.value : nil } }
            self.check(
                13, allowed.contains(value),
                "\(reading.node) reads \(value ?? []) for \(key) of \(reading.table.name), not \(allowed)"
            )
        }
        self.check(13, rest.isEmpty, "\(reading.node) reads other \(reading.table.name): \(rest)")
    }

    /// Watches each resident table of a node that has just started.
    func watchTables(of product: Node) {
        for type in ClusterRecords.allTables where type.table.isResident {
            self.watch(type, of: product)
        }
    }

    private func watch<Row: TableRow>(_ type: Row.Type, of product: Node) {
        _ = product.tableService.watch(type) { [unowned self, unowned product] rows, _ in
            let (index, time) = product.look { ($0.applied.index, $0.queue.time) }
            self.check(
                rows.all().map { ($0.key, $0.value) },
                of: Reading(table: Row.table, node: product.disk.node, index: index, time: time))
        }
    }

    func hasRows(expiredBy time: QueueTime) -> Bool {
        self.queue.records.tables.tables.contains { table in
            self.tables.model.keys(in: table.id).contains {
                self.tables.model.row(table.id, $0)?.isLive(at: time) == false
            }
        }
    }
}

extension Command.Action {
    fileprivate var batch: TableBatch {
        if case .change(let batch) = self { batch } else { TableBatch() }
    }
}
