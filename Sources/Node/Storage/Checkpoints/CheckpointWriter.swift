// CheckpointWriter.swift - the thread that writes checkpoints, exports and installs snapshots.
//
// Takes     a checkpoint in parts: changed rows, with the metadata in the last part. Each part is
//           answered once, and only then may the next be sent (backpressure). Between checkpoints:
//           requests to export or install a snapshot. At any time: scans of tables, which are
//           answered between two parts, and during an export.
// Gives     a verified checkpoint; then the journal's base and the compactor's bound move up.
// Durable   on a full disk the reserve is released in steps and the checkpoint restarts, before
//           `.full` is reported. Written parts are not kept in memory for that. A snapshot is
//           renamed, and the directory synced, before the journal names it; until then it is not
//           written to.
// Limits    memory: one part, and SQLite's cache.
// See       Snapshots (what becomes of copies), Docs/Internals/Formats.md (generations).

import Primitives
import Synchronization
import Tables

/// `@unchecked Sendable`: once the thread runs, only it uses the mutable properties.
final class CheckpointWriter: @unchecked Sendable {
    private enum Job {
        case part(RowBatch, last: CheckpointMeta?, @Sendable (CheckpointAnswer) -> Void)
        case copy(to: String, @Sendable (Result<CheckpointMeta, SnapshotError>) -> Void)
        case install(IncomingSnapshot, @Sendable (Result<UInt64, SnapshotError>) -> Void)
        case rebuild(@Sendable (Result<Void, SnapshotError>) -> Void)
        case scan(RowScan, @Sendable (Result<ScannedRows, StorageError>) -> Void)

        var isPart: Bool { if case .part = self { true } else { false } }
        var isScan: Bool { if case .scan = self { true } else { false } }

        func refuse() {
            switch self {
            case .part(_, _, let answer): answer(.failed(.closed))
            case .copy(_, let answer): answer(.failure(.closed))
            case .install(_, let answer): answer(.failure(.closed))
            case .rebuild(let answer): answer(.failure(.closed))
            case .scan(_, let answer): answer(.failure(.closed))
            }
        }
    }
    private struct State {
        var jobs: [Job] = []
        var closing = false
        var failed = false
        /// What the export's thread has to say, once it is done.
        var copied: Result<Void, SQLiteFault>?
    }

    private var file: CheckpointFile
    private var connection: SQLiteConnection
    /// A scan has failed with this during a checkpoint, and SQLite may have rolled that back.
    private var interruption: SQLiteFault?
    private let pool: SegmentPool
    private let monitor = Monitor(State())
    /// This number grows at the beginning and at the end of each part.
    private let partSteps = Atomic<UInt64>(0)

    /// A number that identifies the part that is being written, if any. Any thread may read it.
    var runningPart: UInt64? {
        let steps = self.partSteps.load(ordering: .relaxed)
        return steps.isMultiple(of: 2) ? nil : steps
    }

    init(file: CheckpointFile, connection: SQLiteConnection, pool: SegmentPool) {
        self.file = file
        self.connection = connection
        self.pool = pool
    }

    func checkpoint(
        _ rows: RowBatch, _ last: CheckpointMeta?,
        _ answer: @escaping @Sendable (CheckpointAnswer) -> Void
    ) {
        self.submit(.part(rows, last: last, answer))
    }

    /// Copies the newest checkpoint into a new file, which is not synced.
    func copy(
        to path: String,
        _ answer: @escaping @Sendable (Result<CheckpointMeta, SnapshotError>) -> Void
    ) {
        self.submit(.copy(to: path, answer))
    }

    /// Installs a verified snapshot as the next checkpoint generation. Answers with the journal
    /// position that must be durable before anything relies on the snapshot.
    func install(
        _ snapshot: IncomingSnapshot,
        _ answer: @escaping @Sendable (Result<UInt64, SnapshotError>) -> Void
    ) {
        self.submit(.install(snapshot, answer))
    }

    func scan(
        _ scan: RowScan, _ answer: @escaping @Sendable (Result<ScannedRows, StorageError>) -> Void
    ) {
        self.submit(.scan(scan, answer))
    }

    /// Replaces the file by a copy of its rows. SQLite leaves deleted rows in the unused parts of
    /// pages, even with `secure_delete`.
    func rebuild(_ answer: @escaping @Sendable (Result<Void, SnapshotError>) -> Void) {
        self.submit(.rebuild(answer))
    }

    private func submit(_ job: Job) {
        let isRefused = self.monitor.withLock { s -> Bool in
            if s.failed || s.closing { return true }
            s.jobs.append(job)
            return false
        }
        if isRefused { job.refuse() } else { self.monitor.signal() }
    }

    func close() {
        self.monitor.withLock { $0.closing = true }
        self.monitor.signal()
    }

    func fail() {
        self.monitor.withLock { $0.failed = true }
        self.monitor.signal()
    }

    /// The thread's main loop. Parts submitted before `close` are written. A checkpoint without its
    /// last part is rolled back.
    func run(_ core: StorageCore) {
        defer { self.refuseAll() }
        while let job = self.next() {
            switch job {
            case .part(let rows, let last, let answer):
                self.partSteps.add(1, ordering: .relaxed)
                let result = self.take(rows, last)
                self.partSteps.add(1, ordering: .relaxed)
                if case .saved = result, let last {
                    core.checkpointed(last, self.file.generation)
                }
                if case .failed(let fault) = result, !fault.mayPass {
                    core.fault(fault)
                    answer(result)
                    return
                }
                answer(result)
            case .copy(let path, let answer):
                answer(self.copy(to: path, leaving: self.pool.options.lowWaterBytes, core))
            case .rebuild(let answer): answer(self.replaceByCopy(core))
            case .scan(let scan, let answer): answer(self.scan(scan, core))
            case .install(let snapshot, let answer):
                let result = self.install(snapshot, core)
                if case .failure(.failed(let fault)) = result { core.fault(fault) }
                answer(result)
            }
        }
        do {
            try self.file.rollback(self.connection)
        } catch {
            core.fault(error.storageError(path: self.file.path))
        }
    }

    /// Fails all queued jobs with `.closed`.
    private func refuseAll() {
        let jobs = self.monitor.withLock { s -> [Job] in
            defer { s.jobs = [] }
            s.failed = true
            return s.jobs
        }
        for job in jobs { job.refuse() }
    }

    private func next() -> Job? {
        let isWriting = self.connection.isInTransaction || self.interruption != nil
        return self.monitor.wait { s -> Job?? in
            if s.failed { return .some(nil) }
            if let place = s.jobs.firstIndex(where: { $0.isPart || $0.isScan || !isWriting }) {
                return .some(s.jobs.remove(at: place))
            }
            return s.closing ? .some(nil) : .none
        } ?? nil
    }

    /// Sees the rows of an open transaction too. They are committed in the log, and the node keeps
    /// them in memory until the checkpoint is saved, so no reader can tell.
    private func scan(_ scan: RowScan, _ core: StorageCore) -> Result<ScannedRows, StorageError> {
        let isWriting = self.connection.isInTransaction
        let failure: StorageError
        do {
            return .success(try self.connection.scan(scan))
        } catch let fault as SQLiteFault {
            // To make room in its cache, a read may have to write the transaction's pages.
            if isWriting { self.interruption = fault }
            failure = fault.storageError(path: self.file.path)
        } catch {
            failure = .checkpointDamaged(reason: "a row of table \(scan.table): \(error)")
        }
        if !failure.mayPass { core.fault(failure) }
        return .failure(failure)
    }

    // MARK: Snapshots. On the checkpoint thread, between checkpoints.

    /// The copy may take a minute. Another thread makes it, while this one answers scans only.
    private func copyWhileScanning(to path: String, _ core: StorageCore) throws(SQLiteFault) {
        let (file, monitor) = (self.file, self.monitor)
        let thread = StorageThread("export") {
            let result = Result { () throws(SQLiteFault) in try file.copy(to: path) }
            monitor.withLock { $0.copied = result }
            monitor.signal()
        }
        while case .scan(let scan, let answer)?? = monitor.wait({ s -> Job?? in
            if s.copied != nil { return .some(nil) }
            return s.jobs.firstIndex(where: \.isScan).map { s.jobs.remove(at: $0) }
        }) {
            answer(self.scan(scan, core))
        }
        thread.join()
        try monitor.withLock { $0.copied.take() }?.get()
    }

    private func copy(to path: String, leaving room: Int, _ core: StorageCore) -> Result<
        CheckpointMeta, SnapshotError
    > {
        do {
            guard let meta = try self.file.meta(self.connection) else {
                return .failure(.absent)
            }
            let bytes = try self.file.byteCount(self.connection)
            let (free, _) = try self.pool.files.space(self.pool.directory)
            guard free >= bytes + room else { return .failure(.full) }
            try self.copyWhileScanning(to: path, core)
            return .success(meta)
        } catch {
            return .failure(SnapshotError(error, path: path))
        }
    }

    /// A failure up to the rename leaves the old state current. A later failure is always a storage
    /// fault; a restart then finds either the old or the new state.
    private func install(
        _ snapshot: IncomingSnapshot, _ core: StorageCore
    ) -> Result<UInt64, SnapshotError> {
        let files = self.pool.files
        let next = CheckpointFile(
            directory: self.pool.directory, generation: self.file.generation + 1)
        do {
            try next.remove(files)
            try files.rename(snapshot.path, to: next.path)
        } catch {
            return .failure(SnapshotError(error, path: next.path))
        }
        do {
            try files.syncDirectory(self.pool.directory)
            let connection = try next.open(files)
            guard let meta = try next.meta(connection), meta == snapshot.meta else {
                throw StorageError.checkpointDamaged(reason: "not the snapshot that was checked")
            }
            let old = self.file
            self.file = next
            self.connection = connection
            return .success(
                core.installed(
                    LogBase(position: meta.applied, generation: next.generation), replacing: old))
        } catch {
            return .failure(.failed(SnapshotError(error, path: next.path).asFault(next.path)))
        }
    }

    /// Both files have the same state, so a crash may leave either under the name. No checkpoint
    /// is written until the rename is durable: a failure from there on is a storage fault.
    private func replaceByCopy(_ core: StorageCore) -> Result<Void, SnapshotError> {
        let files = self.pool.files
        let copy = CheckpointFile(
            path: core.snapshots.path("scrub"), generation: self.file.generation)
        var failure: SnapshotError?
        defer { self.pool.scrubCopyBytes.store(0, ordering: .relaxed) }
        do {
            // The copy must not be the reason that mail is refused.
            let free = try files.space(self.pool.directory).free
            let mark = self.pool.lowWaterBytes
            let room = free >= mark ? mark : self.pool.scrubMarginBytes
            let bytes = try self.file.byteCount(self.connection)
            guard free >= bytes + room, !self.pool.reserve.isInUse else { return .failure(.full) }
            self.pool.scrubCopyBytes.store(bytes, ordering: .relaxed)
            let meta = try self.copy(to: copy.path, leaving: room, core).get()
            let descriptor = try files.open(copy.path, .readWrite)
            defer { files.close(descriptor) }
            try files.sync(descriptor)
            try copy.verify(meta)
        } catch {
            failure = SnapshotError(error, path: copy.path)
        }
        do {
            if let failure {
                try copy.remove(files)
                return .failure(failure)
            }
            try self.pool.retryingWhileFull { () throws(FileFault) in
                try files.rename(copy.path, to: self.file.path)
            }
            try files.syncDirectory(self.pool.directory)
            self.connection = try self.file.open(files)
            return .success(())
        } catch {
            let fault = SnapshotError(error, path: self.file.path).asFault(self.file.path)
            core.fault(fault)
            return .failure(.failed(fault))
        }
    }

    // MARK: Checkpoints.

    /// Writes one part. On the checkpoint thread only.
    func take(_ rows: RowBatch, _ last: CheckpointMeta?) -> CheckpointAnswer {
        let answer = self.write(rows, last)
        guard answer != .next, answer != .again else { return answer }
        do {
            try self.pool.reserve.takeBack(from: .checkpoint)
        } catch {
            if answer == .saved { return .failed(error.storageError) }
        }
        return answer
    }

    private func write(_ rows: RowBatch, _ last: CheckpointMeta?) -> CheckpointAnswer {
        if let fault = self.interruption.take() { return self.undo(fault) }
        do {
            if !self.connection.isInTransaction { try self.file.begin(self.connection) }
            try self.file.write(self.connection, rows)
            guard let last else { return .next }
            try self.file.commit(self.connection, last)
            try self.file.verify(last)
            try self.file.shrink(self.connection)
            self.pool.noteCheckpoint(bytes: try self.file.byteCount(self.connection))
            return .saved
        } catch let fault as SQLiteFault {
            return self.undo(fault)
        } catch let error as StorageError {
            return .failed(error)
        } catch {
            unreachable("an error of another type")
        }
    }

    private func undo(_ fault: SQLiteFault) -> CheckpointAnswer {
        do {
            try self.file.rollback(self.connection)
        } catch {
            return .failed(error.storageError(path: self.file.path))
        }
        guard fault.isFull else { return .failed(fault.storageError(path: self.file.path)) }
        do {
            return try self.pool.reserve.release(to: .checkpoint)
                ? .again : .failed(.full(path: self.file.path))
        } catch {
            return .failed(error.storageError)
        }
    }
}
