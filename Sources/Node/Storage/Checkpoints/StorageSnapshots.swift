// StorageSnapshots.swift - the storage's snapshot API.
//
// Takes     calls from any thread; none blocks. Each answer comes once, on a thread of the storage.
// See       Snapshots (the files), CheckpointWriter (the checkpoint's own thread).

import Primitives
package import Spool

extension Storage {
    // MARK: Export.

    /// Copies the newest checkpoint into a file of its own. Keep it until nobody reads it; then
    /// `releaseSnapshot`.
    ///
    /// - Parameter digest: creates a new digest context.
    package func exportSnapshot(
        digest: @escaping @Sendable () -> any ContentDigest,
        answer: @escaping @Sendable (Result<SnapshotExport, SnapshotError>) -> Void
    ) {
        let files = self.core.snapshots
        let path = files.path("new")
        self.core.checkpointWriter.copy(to: path) { result in
            files.submit(answer, path: path) { files in
                do {
                    return try files.seal(path, try result.get(), digest())
                } catch {
                    // Remove the failed copy.
                    files.drop(path)
                    throw error
                }
            }
        }
    }

    /// Reads a piece of at most `bytes`.
    package func readSnapshot(
        _ export: SnapshotExport, at offset: UInt64, bytes: Int,
        answer: @escaping @Sendable (Result<[UInt8], SnapshotError>) -> Void
    ) {
        self.core.snapshots.submit(answer, path: export.path) {
            try $0.read(export, at: offset, bytes: bytes)
        }
    }

    /// Deletes an export that has no more readers.
    package func releaseSnapshot(_ export: SnapshotExport) {
        self.core.snapshots.submit({ (_: Result<Void, SnapshotError>) in }, path: export.path) {
            $0.release(export)
        }
    }

    // MARK: Import.

    /// Reserves space for an incoming snapshot.
    package func beginSnapshot(
        byteCount: UInt64,
        answer: @escaping @Sendable (Result<IncomingSnapshot, SnapshotError>) -> Void
    ) {
        self.core.snapshots.submit(answer, path: self.core.pool.directory) {
            try $0.begin(byteCount: byteCount)
        }
    }

    /// Writes the next piece. Answers with the total bytes written.
    package func writeSnapshot(
        _ snapshot: IncomingSnapshot, _ bytes: [UInt8],
        answer: @escaping @Sendable (Result<UInt64, SnapshotError>) -> Void
    ) {
        self.core.snapshots.submit(answer, path: snapshot.path) { try $0.write(snapshot, bytes) }
    }

    /// Syncs the complete file, reads it back, and verifies digest and format. Then `load` gets the
    /// rows on a storage thread; a decoding error from it marks the snapshot as damaged.
    package func checkSnapshot<R: Sendable>(
        _ snapshot: IncomingSnapshot, _ expected: BodyDigest,
        digest: @escaping @Sendable () -> any ContentDigest,
        load: @escaping @Sendable (SnapshotRows) throws -> R,
        answer: @escaping @Sendable (Result<R, SnapshotError>) -> Void
    ) {
        self.core.snapshots.submit(answer, path: snapshot.path) { files in
            _ = try files.check(snapshot, expected, digest())
            do {
                return try load(files.rows(snapshot))
            } catch is CodecError {
                throw SnapshotError.damaged
            } catch let error as StorageError {
                guard case .checkpointDamaged = error else { throw error }
                throw SnapshotError.damaged
            }
        }
    }

    /// Replaces the checkpoint with a verified snapshot. Answers with a journal position; once that
    /// is durable, a restart recovers this state. Append no later entries before the answer. A
    /// failure other than `.full` is also a storage fault.
    package func installSnapshot(
        _ snapshot: IncomingSnapshot,
        answer: @escaping @Sendable (Result<UInt64, SnapshotError>) -> Void
    ) {
        let core = self.core
        core.snapshots.submit(
            { (ended: Result<Void, SnapshotError>) in
                switch ended {
                case .success: core.checkpointWriter.install(snapshot, answer)
                case .failure(let error): answer(.failure(error))
                }
            }, path: snapshot.path
        ) { $0.end(snapshot, removes: false) }
    }

    /// Deletes an incoming snapshot.
    package func abandonSnapshot(_ snapshot: IncomingSnapshot) {
        self.core.snapshots.submit({ (_: Result<Void, SnapshotError>) in }, path: snapshot.path) {
            $0.end(snapshot, removes: true)
        }
    }
}
