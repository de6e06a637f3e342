// SalvagedQueue.swift - a queue from the sound rows of a checkpoint and the sound log entries.
//
// Gives     without damage, exactly the node's state. Otherwise also what is missing from it.
// See       Salvage; MailQueue's Salvaging; Docs/Internals/Storage.md, "Salvage".

import Cluster
import MailQueue
import Primitives
import QueueModel
import Raft
import Replication
import Storage
import Tables

final class SalvagedQueue {
    /// Bytes that the search for a flipped bit may hash: enough for some 100,000 messages.
    private static let searchBytesMax = 1 << 35
    /// Rows after which the spare queue is replaced, to bound its memory.
    private static let spareRowsMax = 1024

    private let disk: SalvagedDisk
    private(set) var queue = MailQueue(secret: .random())
    /// Where the replay begins.
    private(set) var base = LogPosition.zero
    private(set) var position = LogPosition.zero
    private(set) var wall: WallTime?
    private(set) var gaps: [ClosedRange<UInt64>] = []
    /// Bodies from after the checkpoint that no log entry names.
    private(set) var orphans: Set<QueueID> = []

    private(set) var lacksMeta = false
    /// The messages that the checkpoint has given.
    private(set) var restored: Set<QueueID> = []
    private(set) var damagedRows: [QueueID] = []
    /// Includes the damaged rows.
    private(set) var missingMessages = 0
    /// Whether the hashes prove that the restored messages are as they were written.
    private(set) var isVerified = true
    /// By table id, for each table whose rows are not as declared.
    private(set) var missingRows: [UInt8: Int] = [:]
    /// The unusable rows of tables, by their places in `SalvagedDisk.forEachRow`.
    private(set) var refusedRows: [Int: [UInt8]] = [:]

    var lacksMessages: Bool { self.lacksMeta || self.missingMessages > 0 || !self.isVerified }
    var isCheckpointDamaged: Bool { self.lacksMessages || !self.missingRows.isEmpty }

    init(_ disk: SalvagedDisk, usesCheckpoint: Bool) throws {
        self.disk = disk
        if usesCheckpoint { try self.restore() }
        try self.replay()
        self.queue.raiseToServedLevel()
    }

    // MARK: The checkpoint.

    private func restore() throws {
        let hasMeta = try self.restoreMeta()
        var hashes: UInt64 = 0
        var hasRows = false
        var hasTables = false
        try self.disk.forEachRow { key, row in
            hasRows = true
            if SavedRow.isOfTable(key) { hasTables = true }
            if let id = MailQueue.queueID(ofRow: key) { hashes &+= QueueCore.hash(id, row) }
        }
        guard hasMeta || hasRows || self.disk.logBase.index > 0 else { return }
        self.lacksMeta = !hasMeta
        if !hasMeta, hasTables {
            self.queue = MailQueue(level: FeatureLevel.tables, secret: .random())
        }
        let difference = self.queue.declaredRows.hashes &- hashes
        let flipped = hasMeta && difference != 0 ? try self.findFlippedRow(difference) : nil
        self.isVerified = hasMeta && (difference == 0 || flipped != nil)
        try self.restoreRows(without: flipped)
        self.missingMessages = max(0, self.queue.declaredRows.count - self.restored.count)
        if hasMeta { self.missingRows = try self.queue.records.tables.missingRows() }
        try self.queue.finishSalvaging(floor: hasMeta ? nil : self.disk.logBase.index)
        if !hasMeta {
            self.base = LogPosition(term: self.disk.logBase.term, index: self.queue.applied)
        }
    }

    /// - Returns: false if the meta is missing or damaged.
    private func restoreMeta() throws(StorageError) -> Bool {
        guard let checkpoint = self.disk.checkpoint else { return false }
        do {
            let (node, meta) = try NodeMeta.decode(checkpoint.meta)
            let queue = try MailQueue(restoring: meta, secret: .random())
            guard queue.applied == checkpoint.appliedIndex else { return false }
            self.queue = queue
            self.wall = node.wall
        } catch {
            // With a valid checksum, these bytes are what another version wrote.
            if checkpoint.hasChecksum { throw .unknownFormat(file: self.disk.checkpointPath) }
            return false
        }
        self.base = LogPosition(term: checkpoint.appliedTerm, index: checkpoint.appliedIndex)
        return true
    }

    /// Messages' rows have only a common checksum. This finds the place of the row in which one
    /// bit explains the difference. The hash is too weak to tell for sure which bit that is.
    private func findFlippedRow(_ difference: UInt64) throws -> Int? {
        var found: Int?
        var place = 0
        var budget = Self.searchBytesMax
        try self.disk.forEachRow { key, row in
            place += 1
            let cost = 8 * (key.count + row.count) * row.count
            guard found == nil, cost <= budget, let id = MailQueue.queueID(ofRow: key) else {
                return
            }
            budget -= cost
            let wanted = QueueCore.hash(id, row) &+ difference
            let isInRow = Self.anyFlip(of: row) { QueueCore.hash(id, $0) == wanted }
            let isInKey = Self.anyFlip(of: key) { other in
                QueueCore.hash(MailQueue.queueID(ofRow: other) ?? id, row) == wanted
            }
            if isInRow || isInKey { found = place }
        }
        return found
    }

    private static func anyFlip(of bytes: [UInt8], fits: ([UInt8]) -> Bool) -> Bool {
        var changed = bytes
        for bit in 0..<8 * bytes.count {
            changed[bit / 8] ^= 1 << (bit % 8)
            if fits(changed) { return true }
            changed[bit / 8] = bytes[bit / 8]
        }
        return false
    }

    private func restoreRows(without flipped: Int?) throws {
        self.queue.beginSalvaging()
        var spare = MailQueue()
        var spareRows = Self.spareRowsMax
        var place = 0
        try self.disk.forEachRow { key, row in
            place += 1
            let id = MailQueue.queueID(ofRow: key)
            do throws(CodecError) {
                guard place != flipped else { throw .outOfRange("hash of a row") }
                if let id, !self.isVerified {
                    if spareRows >= Self.spareRowsMax {
                        spare = MailQueue()
                        spare.beginSalvaging()
                        spareRows = 0
                    }
                    spareRows += 1
                    try spare.examine(id, row: row)
                }
                try self.queue.restore(key: key, row: row)
                if let id { self.restored.insert(id) }
            } catch {
                spareRows = Self.spareRowsMax
                if let id { self.damagedRows.append(id) } else { self.refusedRows[place] = key }
            }
        }
    }

    // MARK: The log.

    /// Entries that are not known to be committed count too, as in `OfflineNode`.
    private func replay() throws {
        self.position = self.base
        self.wall = self.queue.wallTimeByNewestMessage ?? self.wall
        self.orphans = Set(self.disk.bodyIDs.filter { !self.queue.isResolved($0) })
        var named: Set<QueueID> = []
        for stored in self.disk.entries where stored.index > self.base.index {
            if stored.index > self.position.index + 1 {
                self.gaps.append(self.position.index + 1...stored.index - 1)
            }
            self.position = LogPosition(term: stored.term, index: stored.index)
            guard stored.kind == .normal, !stored.data.isEmpty else { continue }
            let entry: LogEntry
            do {
                entry = try LogEntry(index: stored.index, term: stored.term, bytes: stored.data)
            } catch {
                // The checksum is valid, so a later version wrote this entry.
                throw StorageError.unknownFormat(file: "Entry \(stored.index) of the log")
            }
            self.wall = entry.wall ?? self.wall
            if let id = entry.command.queueID { named.insert(id) }
            if !entry.isVoid { self.apply(entry) }
        }
        self.orphans.subtract(named)
        let notes = try OutcomeNotes(
            self.disk.notes.filter { !named.contains($0.queueID) }, queue: self.queue, known: [],
            commit: 0)
        var effects: [Effect] = []
        for late in notes.lateCommands {
            let index = self.queue.applied + 1
            _ = self.queue.apply(late, index: index, stamp: .zero, effects: &effects)
        }
    }

    private func apply(_ entry: LogEntry) {
        guard self.isCheckpointDamaged || !self.gaps.isEmpty else {
            var effects: [Effect] = []
            _ = self.queue.apply(
                entry.command, index: entry.index, stamp: entry.stamp, wall: entry.wall,
                effects: &effects)
            return
        }
        // A session's id is the index of the entry that opened it.
        if let session = entry.command.origin?.session,
            self.gaps.contains(where: { $0.contains(session.raw) })
                || self.lacksMeta && session.raw <= self.base.index
        {
            self.queue.assumeSession(session)
        }
        self.queue.applyAfterLoss(
            entry.command, index: entry.index, stamp: entry.stamp, wall: entry.wall)
    }

    // MARK: Reading.

    func forEachMessage(_ body: (SavedMessage) throws -> Void) rethrows {
        var cursor = QueueCursor()
        while let slice = self.queue.save(upTo: .max, cursor: &cursor, steps: 1024) {
            try slice.forEach(body)
        }
    }

    /// The rows of resident tables, and those of large tables that the log has changed.
    func forEachRowInMemory(_ body: (Table, SavedRow) throws -> Void) rethrows {
        for view in self.queue.backupViews {
            var after: RowKey?
            repeat {
                let page = view.page(prefix: RowKey(), after: after, limit: .max)
                for row in page.rows { try body(view.table, row) }
                after = page.next
            } while after != nil
        }
    }
}
