// Checkpoints.swift - when a checkpoint is made, and how it is led through storage by slices.
//
// Order     1 begin: the state at the applied index is marked. 2 A slice of rows is encoded on the
//           loop and given to storage; its answer, which comes when the part is written, brings the
//           next slice: entries, replies and heartbeats go on in between. 3 The last part has the
//           meta of that index. 4 Only what is committed and verified counts as saved; what is not
//           is given back to the queue, and goes into the next checkpoint.
// Never     a second checkpoint while one is made.
// See       MailQueue's CheckpointSlices, Docs/Design/Storage.md, "Checkpoints".

import MailQueue
import NIOCore
import Networking
import Primitives
import Raft
import Storage

/// What belongs to the index of a checkpoint that is being made.
private struct CheckpointHead: Sendable {
    var position: LogPosition
    var format: CheckpointMeta.Format
    var meta: NodeMeta
    /// On the node's loop; nil: it is saved.
    var completion: @Sendable (StorageError?) -> Void
}

/// `@unchecked Sendable`: confined to the node's loop; closures of the storage come back to it.
final class Checkpoints: @unchecked Sendable {
    /// Entries applied since the last one; a long tail makes a restart slow.
    private static let entriesMax: UInt64 = 100_000
    /// With anything applied at all, a checkpoint is made after this time.
    private static let interval = Duration.seconds(60)
    /// Rows that are looked at in one slice: about 0.6 ms of the loop.
    static let sliceRows = 1024
    /// A slice takes no further row behind so many bytes: rows may have a thousand recipients.
    private static let sliceBytes = 256 << 10
    /// Rows of a failed checkpoint that are given back at a time: well below 1 ms.
    private static let returnRows = 16 << 10

    private let context: NodeContext
    /// Rows in one slice of this node.
    var rowsPerSlice = Checkpoints.sliceRows
    /// Data of entries, in bytes, behind which the next one is made.
    var bytesMax = SnapshotLimits().checkpointBytes
    /// One is being made, or a snapshot put in its place.
    private(set) var isRunning = false
    /// Everything up to here is in the newest checkpoint.
    private(set) var index: UInt64 = 0
    /// The members that it knows; nil: not known, it was made before this start.
    private(set) var configuration: Configuration?
    /// Of the last ones.
    private(set) var hashes = StateHashes()
    private var madeAt = Instant.zero
    /// Data of the entries that were applied since it was begun.
    private var bytes: UInt64 = 0
    /// The journal waits for a checkpoint up to here; 0: it does not wait.
    private var wantedIndex: UInt64 = 0

    init(_ context: NodeContext) { self.context = context }

    /// The node begins with what the last process has left.
    func begin() {
        self.index = self.context.machine.applied.index
        self.madeAt = SystemClock.bootTime()
    }

    /// An entry is about to be applied.
    func applies(_ entry: Entry) { self.bytes += UInt64(entry.data.count) }

    // MARK: A snapshot in the place of a checkpoint.

    /// None is made until `isPlaced` or `isNotPlaced`.
    func replace() { self.isRunning = true }

    func isNotPlaced() { self.isRunning = false }

    func isPlaced(_ position: LogPosition, _ configuration: Configuration) {
        self.isRunning = false
        self.index = position.index
        self.configuration = configuration
        self.bytes = 0
        self.madeAt = SystemClock.bootTime()
    }

    // MARK: Making one.

    /// The journal asks for a checkpoint, to be able to drop a segment. From a storage thread.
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
                || now - self.madeAt >= Self.interval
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
                format: self.context.machine.queue.level == FeatureLevel.released
                    ? .released : .withLevel,
                meta: NodeMeta(
                    stamp: self.context.machine.queue.time,
                    wall: self.context.machine.believed(self.context.wallClock()),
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
            self.hashes.add(StateMark(index: seal.applied, hash: seal.stateHash))
            last = CheckpointMeta(
                format: head.format, appliedIndex: head.position.index,
                appliedTerm: head.position.term,
                meta: head.meta.encoded(queue: seal.meta))
        }
        self.context.storage.checkpoint(rows, last: last) { answer in
            self.context.loop.execute { self.goOn(head, answer) }
        }
    }

    private func goOn(_ head: CheckpointHead, _ answer: CheckpointAnswer) {
        switch answer {
        case .next:
            self.nextSlice(of: head)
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

    /// Gives the rows of a checkpoint that is not saved back to the queue, then goes on.
    private func giveBack(then next: @escaping @Sendable () -> Void) {
        if self.context.machine.giveBackCheckpoint(rows: Self.returnRows) {
            return next()
        }
        // By a timer, not by `execute`: what has come in meanwhile has its turn first.
        self.context.loop.scheduleTask(in: .milliseconds(1)) { self.giveBack(then: next) }
    }
}

/// What the node keeps beside the queue's own meta blob.
struct NodeMeta {
    /// Queue time and wall clock belong together: after a stop, time goes on by their difference.
    var stamp: QueueTime
    var wall: WallTime?
    /// The members in force at the checkpoint.
    var configuration: Configuration

    func encoded(queue: [UInt8]) -> [UInt8] {
        var writer = ByteWriter(capacity: queue.count + 32)
        writer.u8(2)
        writer.varint(self.stamp.milliseconds)
        writer.wall(self.wall)
        self.configuration.encode(into: &writer)
        writer.blob(queue)
        return writer.bytes
    }

    /// The node's part and the queue's.
    static func decode(_ bytes: [UInt8]) throws(CodecError) -> (NodeMeta, queue: [UInt8]) {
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
