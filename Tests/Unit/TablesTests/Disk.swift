// Disk.swift - tables with the real checkpoint file, driven as a node drives them.

import Foundation
import Primitives
import Storage
import Tables
import Testing

final class Disk {
    var tables = TableSet()
    private let directory: String
    private var storage: Storage
    /// The sums of the checkpoint that is being written.
    private var sums: [UInt8]?

    init() throws {
        var template = Array("/tmp/posthouse-tables-XXXXXX".utf8CString)
        self.directory = String(cString: mkdtemp(&template))
        self.storage = try Self.open(self.directory).0
    }

    deinit {
        self.storage.close()
        try? FileManager.default.removeItem(atPath: self.directory)  // only a leftover
    }

    private static func open(_ directory: String) throws -> (Storage, Recovery) {
        var options = StorageOptions()
        (options.segmentBytes, options.batchBytesMax) = (64 << 10, 16 << 10)
        (options.reserveBytes, options.spareSegments, options.lowWaterBytes) = (0, 0, 0)
        let (storage, recovery) = try Storage.open(
            directory: directory, node: "a", incarnation: Incarnation(raw: 1),
            cluster: ClusterID(raw: 1), options: options)
        storage.start(
            StorageEvents(
                progress: { _ in }, fault: { Issue.record("\($0)") }, relieved: {}, level: { _ in },
                checkpointWanted: { _ in }, alarm: { _ in }, prove: { _, _ in }))
        return (storage, recovery)
    }

    private func wait<Answer: Sendable>(
        _ call: (@escaping @Sendable (Answer) -> Void) -> Void
    ) throws -> Answer {
        let box = Monitor<Answer?>(nil)
        call { answer in
            box.withLock { $0 = answer }
            box.signal()
        }
        return try #require(box.wait(timeout: .seconds(120)) { $0 })
    }

    var isWriting: Bool { self.sums != nil }

    /// Writes the next slice of a checkpoint, and begins one if need be.
    func writeSlice(rows: Int) throws {
        if self.sums == nil {
            self.sums = self.tables.sums
            self.tables.beginCheckpoint()
        }
        var batch = RowBatch()
        let isLast = self.tables.encodeCheckpoint(rows: rows, bytesMax: 1 << 20, into: &batch)
        let meta =
            isLast ? CheckpointMeta(appliedIndex: 0, appliedTerm: 0, meta: self.sums ?? []) : nil
        let answer = try self.wait { self.storage.checkpoint(batch, last: meta, answer: $0) }
        #expect(answer == (isLast ? .saved : .next))
        guard isLast else { return }
        self.tables.endCheckpoint()
        self.sums = nil
    }

    /// Ends the checkpoint that is being written, and saves what has changed since.
    func save() throws {
        while self.isWriting { try self.writeSlice(rows: 100) }
        repeat { try self.writeSlice(rows: 100) } while self.isWriting
    }

    /// Rolls back the checkpoint that is being written, as a full disk does.
    ///
    /// - Returns: the tables of the last saved checkpoint.
    func reopen(secret: UInt64) throws -> TableSet {
        self.storage.close()
        let recovery: Recovery
        (self.storage, recovery) = try Self.open(self.directory)
        self.sums = nil
        var (restored, reader) = (
            TableSet(secret: secret), ByteReader(recovery.checkpoint?.meta ?? [])
        )
        try restored.restoreSums(from: &reader)
        var rows: [([UInt8], [UInt8])] = []
        try recovery.forEachRow { rows.append((Array($0), Array($1))) }
        for (key, row) in rows { try restored.restore(fileKey: key, bytes: row) }
        try restored.finishRestoring()
        return restored
    }

    func scan(_ scan: RowScan) throws -> ScannedRows {
        try self.wait { self.storage.scan(scan, answer: $0) }.get()
    }

    func read<Row: TableRow>(
        _: Row.Type, prefix: RowKey = RowKey(), limit: Int = 100, at now: QueueTime = .zero
    ) throws -> [Row] {
        let view = self.tables.view(of: Row.table, at: now)
        var (rows, after) = ([Row](), RowKey?.none)
        repeat {
            let file = try view.scan(prefix: prefix, after: after, limit: limit).map(self.scan)
            let page = view.page(
                prefix: prefix, after: after, limit: limit, file: file ?? ScannedRows())
            #expect(page.rows.count <= limit)
            rows += try page.rows.map { try $0.decoded(as: Row.self).row }
            after = page.next
        } while after != nil
        return rows
    }

    /// Does what the leader does, until nothing is left to remove.
    ///
    /// - Returns: the number of scans.
    @discardableResult
    func sweep(_ sweep: inout TableSweep, at seconds: Int) throws -> Int {
        let now = QueueTime.zero + .seconds(seconds)
        var scans = 0
        while let scan = sweep.nextScan(of: self.tables, at: now) {
            scans += 1
            try #require(scans < 1000)
            let removals = sweep.removals(try self.scan(scan), for: scan, of: self.tables, at: now)
            self.tables.apply(at: seconds) { $0 = removals }
        }
        return scans
    }
}
