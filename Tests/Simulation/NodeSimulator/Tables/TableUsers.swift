// TableUsers.swift - people who change and read every registered table, and who raise the level.
//
// Takes     each table's `sample`, so a new table needs nothing here.
// See       TruthTables, which judges what they get.

import Cluster
import MailQueue
import Primitives
import QueueModel
import Raft
import Replication
import Spool
import TableSamples
import Tables

/// `@unchecked Sendable`: touched by whoever has the timeline's turn.
final class TableUsers: @unchecked Sendable {
    /// Few, so that writers meet, and no table fills up.
    private static let keysPerTable = 12

    private let world: World
    private let truth: Truth
    private var isOver = false
    /// Tables that `readAll` has not read to their end.
    private(set) var unread = 0

    init(_ truth: Truth) {
        self.world = truth.world
        self.truth = truth
    }

    func begin() {
        self.repeatedly(.milliseconds(100), .seconds(3)) { self.write(on: $0) }
        self.repeatedly(.milliseconds(100), .seconds(2)) { node in
            let type = self.world.pick(ClusterRecords.allTables)
            let prefix = self.world.chance(200) ? self.sample(type).key : RowKey()
            self.read(type.table, prefix: prefix, on: node) {}
        }
        self.repeatedly(.seconds(10), .seconds(40)) { node in
            guard node.look({ $0.queue.level }) < FeatureLevel.newest else { return }
            node.carryOut(ClusterChange(.finalize, node: nil))
        }
    }

    func heal() { self.isOver = true }

    private func repeatedly(_ least: Duration, _ most: Duration, _ body: @escaping (Node) -> Void) {
        self.world.timeline.plan(in: self.world.magnitude(least, most)) {
            guard !self.isOver else { return }
            self.world.pick(self.truth.nodes).onLoop { if !self.isOver { body($0) } }
            self.repeatedly(least, most, body)
        }
    }

    // MARK: Writing.

    private func sample(_ type: any TableRow.Type) -> any TableRow {
        type.sample(self.world.generator.below(Self.keysPerTable), &self.world.generator)
    }

    private func write(on node: Node) {
        let level = node.look { $0.queue.level }
        guard level >= FeatureLevel.oldestServed else { return }
        var batch = TableBatch()
        let types = ClusterRecords.allTables.filter { $0.table.level <= level }
        for _ in 0...self.world.generator.below(self.world.pick([2, 12])) {
            let type = self.world.pick(types)
            let row = self.sample(type)
            // The model knows a version only once its batch is applied.
            guard !batch.changes.contains(where: { $0.key == row.key }) else { continue }
            let seen = node.look {
                $0.queue.records.tables.info(in: type.table, row.key, at: .zero)
            }
            let conditions: [TableBatch.Condition] = [
                .always, .always, .always, .absentOrEvictable,
                seen.map { .version($0.version) } ?? .absent,
            ]
            let value = self.world.chance(250) ? nil : row.value + (self.world.chance(5) ? [0] : [])
            batch.add(
                type.table.id, row.key, value, if: self.world.pick(conditions),
                else: self.world.chance(800) ? .skip : .refuseBatch)
        }
        self.truth.tables.proposed.insert(batch)
        node.propose(.change(batch))
    }

    // MARK: Reading.

    /// Reads every table on every node.
    func readAll() {
        for node in self.truth.nodes {
            for type in ClusterRecords.allTables {
                self.unread += 1
                node.onLoop { self.read(type.table, prefix: RowKey(), on: $0) { self.unread -= 1 } }
            }
        }
    }

    /// Reads all pages of one view, as a backup does.
    private func read(
        _ table: Table, prefix: RowKey, on node: Node, then done: @escaping @Sendable () -> Void
    ) {
        let (view, index, time) = node.look {
            (
                $0.queue.records.tables.view(of: table, at: $0.queue.time), $0.applied.index,
                $0.queue.time
            )
        }
        let reading = Truth.Reading(
            table: table, prefix: prefix, node: node.disk.node, index: index, time: time)
        self.readPages(
            of: view, reading, limit: self.world.pick([2, 5, 100]), on: node, then: done)
    }

    private func readPages(
        of view: TableView, _ reading: Truth.Reading, limit: Int, on node: Node,
        then done: @escaping @Sendable () -> Void
    ) {
        let finish: @Sendable (ScannedRows) -> Void = { file in
            let page = view.page(
                prefix: reading.prefix, after: reading.after, limit: limit, file: file)
            var reading = reading
            reading.upTo = page.next
            self.truth.check(page.rows.map { ($0.key, $0.value) }, of: reading)
            guard page.next != nil else { return done() }
            reading.after = page.next
            self.readPages(of: view, reading, limit: limit, on: node, then: done)
        }
        guard let scan = view.scan(prefix: reading.prefix, after: reading.after, limit: limit)
        else {
            return finish(ScannedRows())
        }
        node.scan(scan) { if case .success(let file) = $0 { finish(file) } }
    }
}
