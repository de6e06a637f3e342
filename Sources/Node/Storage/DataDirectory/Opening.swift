// Opening.swift - storage startup: lock, identity, checkpoint, old bodies, journal, first segment.
//
// Durable   before it returns, the boot number is incremented, and records after the last known
//           sync are rewritten and synced.

import Primitives
package import Raft
import Spool

/// The state recovered at startup.
package struct Recovery: Sendable {
    /// With the cluster of `bootstrap`, if there is one.
    package var identity: NodeIdentity
    /// Nil: a cluster of one, or none yet (`identity.cluster` is 0).
    package var bootstrap: BootstrapRecord?
    /// Nil if no checkpoint was ever written.
    package var checkpoint: CheckpointMeta?
    /// The durable log after the checkpoint. The configuration is in the checkpoint, not here.
    package var log: Start
    package var notes: [OutcomeNote]
    package var damage: [Damage]
    /// Bodies in the index.
    package var bodies: Int
    /// The directory was made by this start.
    package var isNew: Bool
    private let rows: CheckpointFile

    init(
        identity: NodeIdentity, bootstrap: BootstrapRecord?, checkpoint: CheckpointMeta?,
        replay: JournalReplay, log: Start, damage: [Damage], bodies: Int, isNew: Bool,
        rows: CheckpointFile
    ) {
        self.identity = identity
        self.bootstrap = bootstrap
        self.checkpoint = checkpoint
        self.log = log
        self.notes = replay.notes
        self.damage = damage + replay.damage
        self.bodies = bodies
        self.isNew = isNew
        self.rows = rows
    }

    /// Every row of the checkpoint in ascending order of the keys. The bytes are valid during the
    /// call only.
    package func forEachRow(
        _ body: (_ key: UnsafeRawBufferPointer, _ row: UnsafeRawBufferPointer) -> Void
    ) throws(StorageError) {
        try self.rows.forEachRow(self.rows.openForReading(), body)
    }
}

struct Opening {
    let directory: String
    let options: StorageOptions
    let files: any FileSystem

    func run(
        node: NodeName, incarnation: Incarnation, cluster: ClusterID
    ) throws(StorageError) -> (Storage, Recovery) {
        do {
            return try self.open(node, incarnation, cluster)
        } catch let fault as FileFault {
            if fault.isFull { throw .full(path: fault.path) }
            throw fault.storageError
        } catch let fault as SQLiteFault {
            throw fault.storageError(path: self.directory)
        } catch let error as StorageError {
            throw error
        } catch {
            unreachable("an error of another type")
        }
    }

    private func open(
        _ node: NodeName, _ incarnation: Incarnation, _ cluster: ClusterID
    ) throws -> (Storage, Recovery) {
        invariant(
            self.options.batchBytesMax + 8192 <= self.options.segmentBytes / 2,
            "a segment holds at least two batches")
        try self.files.makeDirectory(self.directory)
        let lock = try self.files.open(self.directory + "/lock", .createIfMissing)
        do {
            guard try self.files.lock(lock) else {
                throw StorageError.locked(directory: self.directory)
            }
            let replacement = Replacement(directory: self.directory, files: self.files)
            try replacement.discardDraft()
            try replacement.finish()
            return try self.open(node, incarnation, cluster, lock: lock)
        } catch {
            self.files.close(lock)
            throw error
        }
    }

    private func open(
        _ node: NodeName, _ incarnation: Incarnation, _ cluster: ClusterID, lock: Int32
    ) throws -> (Storage, Recovery) {
        let options = self.options.fitted(toVolume: try self.files.space(self.directory).total)
        let pool = SegmentPool(directory: self.directory, options: options, files: self.files)
        try self.files.makeDirectory(pool.journal)
        try self.files.makeDirectory(self.directory + "/bodies")
        try self.files.syncDirectory(self.directory)
        let file = BootstrapFile(directory: self.directory, files: self.files)
        var (identity, isNew) = try IdentityFile(directory: self.directory, files: self.files)
            .countUp(
                node: node, incarnation: incarnation, cluster: cluster,
                hasData: file.exists || !self.generations().isEmpty
                    || self.files.list(pool.journal).contains { $0.hasSuffix(".seg") })
        try pool.reserve.open(atLeast: pool.fullReserveBytes)

        let bodies = Bodies()
        let old = OldFiles(
            directory: self.directory, options: options, files: self.files, bodies: bodies)
        var damage: [Damage] = []
        try old.load(&damage)
        var replay = JournalReplay(files: self.files, options: self.options, bodies: bodies)
        let found = try self.scan(pool, bodies, of: identity.incarnation, &replay)
        let rows = CheckpointFile(directory: self.directory, generation: replay.generation)
        let connection = try self.openCheckpoint(rows, pool)
        let checkpoint = try rows.meta(connection)
        if checkpoint != nil, replay.isEmpty {
            throw StorageError.journalShort(folder: pool.journal)
        }
        try replay.run(applied: checkpoint?.applied ?? .zero)
        if let last = replay.lastIdentity, last != (identity.node, identity.incarnation) {
            throw StorageError.otherNode(found: last.node, expected: identity.node)
        }
        let log = try self.start(replay, pool)
        let bootstrap = try identity.join(
            file, hasLog: log.hardState != .empty || log.base != .zero || !log.entries.isEmpty)
        try self.seal(found, replay, pool)
        pool.noteCheckpoint(bytes: try rows.byteCount(connection))
        try pool.resize()
        let writer = JournalWriter(
            pool: pool, bodies: bodies,
            preamble: Preamble(
                identity: identity, hardState: log.hardState,
                logBase: LogBase(
                    position: checkpoint?.applied ?? .zero, generation: rows.generation)),
            segment: (found.map(\.id.number).max() ?? 0) + 1, batch: replay.lastBatch + 1,
            previousCRC: replay.lastCRC)
        writer.end = try .open(in: self.directory, of: identity.incarnation, files: self.files)
        try writer.write(PendingBatch(bulk: nil, control: replay.carried))
        try self.dropOthers(than: rows)
        self.dropDeadStreams(bodies)
        try self.recycleEmpty(pool, bodies, appliedIndex: checkpoint?.appliedIndex ?? 0)
        try pool.reserve.open(atLeast: pool.fullReserveBytes)
        let storage = Storage(
            core: StorageCore(
                pool: pool, bodies: bodies,
                appendBuffer: AppendBuffer(options: self.options, boot: identity.boot),
                checkpointWriter: CheckpointWriter(file: rows, connection: connection, pool: pool),
                old: old,
                writer: writer, identity: identity, bootstrap: bootstrap, lockFile: lock,
                checkpointed: checkpoint?.appliedIndex ?? 0))
        return (
            storage,
            Recovery(
                identity: identity, bootstrap: bootstrap, checkpoint: checkpoint, replay: replay,
                log: log,
                damage: damage, bodies: bodies.count, isNew: isNew, rows: rows)
        )
    }

    /// Raft's initial state.
    private func start(_ replay: JournalReplay, _ pool: SegmentPool) throws(StorageError) -> Start {
        do {
            return try replay.log.start(configuration: Configuration())
        } catch {
            throw .quarantined(
                file: pool.journal, offset: 0, what: "log entries behind the checkpoint")
        }
    }

    /// On a full disk SQLite gets a part of the reserve for its own journal.
    private func openCheckpoint(_ rows: CheckpointFile, _ pool: SegmentPool) throws
        -> SQLiteConnection
    {
        // Never replace a lost checkpoint with an empty one.
        let others = try self.generations().filter { $0 != rows.generation }
        guard others.isEmpty || self.files.exists(rows.path) else {
            throw StorageError.checkpointDamaged(reason: "\(rows.path) is missing")
        }
        while true {
            do {
                let connection = try rows.open(self.files)
                try self.files.syncDirectory(self.directory)
                return connection
            } catch let fault as SQLiteFault {
                guard fault.isFull, try pool.reserve.release() else {
                    throw fault.storageError(path: rows.path)
                }
            } catch let fault as FileFault {
                guard fault.isFull, try pool.reserve.release() else { throw fault }
            }
        }
    }

    /// The generations of the checkpoint files on disk, ascending.
    private func generations() throws(FileFault) -> [UInt64] {
        try self.files.list(self.directory).compactMap(CheckpointFile.generation(of:)).sorted()
    }

    /// Deletes other generations and leftover snapshots, once the journal durably names `current`.
    private func dropOthers(than current: CheckpointFile) throws(FileFault) {
        for generation in try self.generations() where generation != current.generation {
            try CheckpointFile(directory: self.directory, generation: generation)
                .remove(self.files)
        }
        for name in try self.files.list(self.directory) where SnapshotFiles.isTemporary(name) {
            try self.files.remove(self.directory + "/" + name)
        }
        try self.files.syncDirectory(self.directory)
    }

    /// Opens and scans the existing segments, and adds spare files to the pool.
    private func scan(
        _ pool: SegmentPool, _ bodies: Bodies, of disk: Incarnation, _ replay: inout JournalReplay
    ) throws -> [DataFile] {
        for name in try self.files.list(pool.journal) where name.hasPrefix("spare.") {
            try pool.adopt(spare: name)
        }
        let found = try DataFile.segments(in: pool.journal, files: self.files)
        for file in found { bodies.add(file) }
        let end = try JournalEnd.read(in: self.directory, of: disk, files: self.files)
        try replay.scan(found, in: pool.journal, end: end)
        return found
    }

    /// Every segment that was found is sealed; the compactor empties them in their order.
    private func seal(_ found: [DataFile], _ replay: JournalReplay, _ pool: SegmentPool) throws {
        for file in found {
            let contents = replay.contents[file.id.number]
            pool.seal(
                SealedSegment(
                    contents: contents ?? SegmentContents(number: file.id.number), file: file,
                    bytes: try self.files.size(file.descriptor)))
        }
    }

    /// Recycles the oldest segments if they hold nothing needed, so that a restart loop does not
    /// fill the disk.
    private func recycleEmpty(
        _ pool: SegmentPool, _ bodies: Bodies, appliedIndex: UInt64
    ) throws(FileFault) {
        while let oldest = pool.oldest, oldest.contents.queueIDs.isEmpty,
            oldest.contents.streams.isEmpty, !oldest.contents.hasNotes,
            oldest.contents.lastEntryIndex <= appliedIndex
        {
            pool.removeOldest(oldest.contents.number)
            bodies.forget(oldest.file.id)
            try pool.recycle(oldest.file)
        }
    }

    /// Drops streams left open by an earlier process; they can never finish.
    private func dropDeadStreams(_ bodies: Bodies) {
        bodies.withState { s in
            for (stream, state) in s.streams {
                if case .arriving = state { s.abandoned(stream) }
            }
        }
    }
}
