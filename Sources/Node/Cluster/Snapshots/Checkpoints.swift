// Checkpoints.swift - schedules checkpoints and passes them to storage in slices.
//
// Order     1 The state at the applied index is marked. 2 A slice of rows is encoded on the loop
//           and passed to storage. Its completion triggers the next slice; entries, replies and
//           heartbeats continue in between. 3 The last slice carries that index's metadata. 4 A
//           checkpoint is saved only once committed and verified. Otherwise its rows return to the
//           queue for the next checkpoint.
// Never     two checkpoints at a time.
// See       MailQueue's CheckpointSlices, Docs/Internals/Storage.md, "Checkpoints".

import Logging
import MailQueue
import NIOCore
import Networking
import PeerProtocol
package import Primitives
import QueueModel
package import Raft
import Replication
package import Storage

/// Metadata of the checkpoint in progress, captured at its index.
private struct CheckpointHead: Sendable {
    var position: LogPosition
    var level: UInt8
    var meta: NodeMeta
    /// Called on the node's loop; nil means saved.
    var completion: @Sendable (StorageError?) -> Void
}

/// `@unchecked Sendable`: confined to the node's loop; storage callbacks hop back to it.
final class Checkpoints: @unchecked Sendable {
    /// This many applied entries trigger a checkpoint; a long log tail slows restarts.
    private static let entriesMax: UInt64 = 100_000
    /// With anything applied at all, a checkpoint is made after this time.
    private static let interval = Duration.seconds(60)
    /// Rows that are looked at in one slice: about 0.6 ms of the loop.
    static let sliceRows = 1024
    /// A slice ends after this many bytes, because a row may have a thousand recipients.
    private static let sliceBytes = 256 << 10
    /// Rows of a failed checkpoint that are given back at a time: well below 1 ms.
    private static let returnRows = 16 << 10

    private let context: NodeContext
    /// Rows in one slice of this node.
    var rowsPerSlice = Checkpoints.sliceRows
    /// This many bytes of applied entries trigger a checkpoint.
    var bytesMax = SnapshotLimits().checkpointBytes
    /// A checkpoint is being written, or a snapshot is being installed.
    private(set) var isRunning = false
    /// Everything up to here is in the newest checkpoint.
    private(set) var index: UInt64 = 0
    /// The newest checkpoint's configuration; nil if an earlier process wrote it.
    private(set) var configuration: Configuration?
    /// State hashes of recent checkpoints.
    private(set) var hashes = StateHashes()
    /// When the slice that storage has not answered yet was encoded.
    private(set) var sliceAwaitedSince: Instant?
    private var madeAt = Instant.zero
    /// Bytes of entries applied since the last checkpoint began.
    private var bytes: UInt64 = 0
    /// Somebody waits for a checkpoint up to here; 0: nobody does.
    private var wantedIndex: UInt64 = 0

    init(_ context: NodeContext) { self.context = context }

    /// Starts from the recovered state.
    func begin() {
        self.index = self.context.machine.applied.index
        self.madeAt = SystemClock.bootTime()
    }

    /// An entry is about to be applied.
    func applies(_ entry: Entry) {
        let wasDue = self.bytes >= self.bytesMax
        self.bytes += UInt64(entry.data.count)
        // The log stays in memory until then, so this cannot wait for the next second.
        if !wasDue, self.bytes >= self.bytesMax, self.context.phase == .ready {
            self.wanted(upTo: entry.index)
        }
    }

    // MARK: Replacing the checkpoint with a snapshot.

    /// Suspends checkpoints until `installed` or `installFailed`.
    func beginInstall() { self.isRunning = true }

    func installFailed() { self.isRunning = false }

    func installed(at position: LogPosition, _ configuration: Configuration) {
        self.isRunning = false
        self.index = position.index
        self.configuration = configuration
        // Peers would take the last of them for all that this node has saved.
        self.hashes = StateHashes()
        self.bytes = 0
        self.madeAt = SystemClock.bootTime()
    }

    // MARK: Writing a checkpoint.

    /// Asks for a checkpoint: the journal, to drop a segment, or the tables. From any thread.
    func wanted(upTo index: UInt64) {
        self.context.loop.execute {
            self.wantedIndex = max(self.wantedIndex, index)
            self.makeIfWanted(SystemClock.bootTime())
        }
    }

    func makeIfWanted(_ now: Instant) {
        let applied = self.context.machine.applied.index
        let behind = applied - self.index
        let wanted = self.wantedIndex > self.index
        guard !self.isRunning, behind > 0,
            wanted || behind >= Self.entriesMax
                || self.bytes >= self.bytesMax
                // Without descriptors, a checkpoint ends the process.
                || now - self.madeAt >= Self.interval && !FileQuota.isExhausted
        else { return }
        self.make { _ in }
    }

    /// Saves the rows changed since the last checkpoint, as they are now.
    ///
    /// - Parameter completion: on the node's loop.
    func make(_ completion: @escaping @Sendable (StorageError?) -> Void) {
        invariant(!self.isRunning, "one checkpoint at a time")
        self.isRunning = true
        self.bytes = 0
        self.context.machine.beginCheckpoint()
        self.nextSlice(
            of: CheckpointHead(
                position: self.context.machine.applied,
                level: self.context.machine.queue.level,
                meta: NodeMeta(
                    stamp: self.context.machine.queue.time,
                    wall: self.context.machine.trustedWallTime(self.context.wallClock()),
                    configuration: self.context.machine.replica.raft.configuration),
                completion: completion))
    }

    private func nextSlice(of head: CheckpointHead) {
        var rows = RowBatch()
        var last: CheckpointMeta?
        if self.context.machine.encodeCheckpoint(
            rows: self.rowsPerSlice, bytesMax: Self.sliceBytes, into: &rows)
        {
            let seal = self.context.machine.sealCheckpoint()
            invariant(seal.applied == head.position.index, "rows and log are of one index")
            self.hashes.add(StateDigest(index: seal.applied, hash: seal.stateHash))
            last = CheckpointMeta(
                format: .init(level: head.level), appliedIndex: head.position.index,
                appliedTerm: head.position.term,
                meta: head.meta.encoded(queue: seal.meta))
            last?.hasChecksum = head.level >= FeatureLevel.metaChecksum
        }
        self.sliceAwaitedSince = SystemClock.bootTime()
        let write: @Sendable () -> Void = { [rows, last] in
            self.context.storage.checkpoint(rows, last: last) { answer in
                self.context.loop.execute { self.sliceWritten(head, answer) }
            }
        }
        // No restart replays the entries of a saved checkpoint, so their events are synced first.
        guard last != nil, let history = self.context.node?.history else { return write() }
        history.whenSynced(write)
    }

    private func sliceWritten(_ head: CheckpointHead, _ answer: CheckpointAnswer) {
        self.sliceAwaitedSince = nil
        switch answer {
        case .next:
            self.context.slices.add { self.nextSlice(of: head) }
        case .saved:
            self.context.machine.endCheckpoint()
            self.index = head.position.index
            self.configuration = head.meta.configuration
            self.end(nil, head.completion)
        case .again:
            self.giveBack {
                self.isRunning = false
                self.make(head.completion)
            }
        case .failed(let error):
            if case .busy = error {
                self.context.logger.warning(
                    "a checkpoint is postponed", metadata: ["reason": "\(error.remedy)"])
            }
            self.giveBack { self.end(error, head.completion) }
        }
    }

    private func end(
        _ error: StorageError?, _ completion: @Sendable (StorageError?) -> Void
    ) {
        self.isRunning = false
        self.madeAt = SystemClock.bootTime()
        completion(error)
    }

    /// Returns a failed checkpoint's rows to the queue, then calls `next`.
    private func giveBack(then next: @escaping @Sendable () -> Void) {
        if self.context.machine.abortCheckpoint(rows: Self.returnRows) {
            return next()
        }
        self.context.slices.add { self.giveBack(then: next) }
    }
}

/// What the node keeps beside the queue's own meta blob.
package struct NodeMeta {
    /// Queue time paired with the wall clock, so that a restart can add the downtime.
    var stamp: QueueTime
    package var wall: WallTime?
    /// The members in force at the checkpoint.
    var configuration: Configuration

    package init(stamp: QueueTime, wall: WallTime?, configuration: Configuration) {
        self.stamp = stamp
        self.wall = wall
        self.configuration = configuration
    }

    package func encoded(queue: [UInt8]) -> [UInt8] {
        var writer = ByteWriter(capacity: queue.count + 32)
        writer.u8(2)
        writer.varint(self.stamp.milliseconds)
        writer.wall(self.wall)
        self.configuration.encode(into: &writer)
        writer.blob(queue)
        return writer.bytes
    }

    /// The node's part and the queue's.
    package static func decode(_ bytes: [UInt8]) throws(CodecError) -> (NodeMeta, queue: [UInt8]) {
        var reader = ByteReader(bytes)
        guard try reader.u8() == 2 else { throw .unknown("meta") }
        let stamp = QueueTime(milliseconds: try reader.varint())
        let wall = try reader.wall()
        let configuration = try Configuration(from: &reader)
        let queue = try reader.blob(atMost: 1 << 30)
        try reader.finish()
        return (NodeMeta(stamp: stamp, wall: wall, configuration: configuration), queue)
    }
}

extension CheckpointMeta.Format {
    /// The oldest format whose readers all know this feature level.
    package init(level: UInt8) {
        switch level {
        case ..<FeatureLevel.raising: self = .released
        case ..<FeatureLevel.laterCheckpoints: self = .withLevel
        case _: self = .withLaterLevel
        }
    }
}
