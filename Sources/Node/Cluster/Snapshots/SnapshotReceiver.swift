// SnapshotReceiver.swift - receives the leader's snapshot and installs it.
//
// Order     1 The leader offers a snapshot; space is reserved. 2 Each piece is written, then
//           acknowledged. 3 The file is verified and loaded into a second queue. 4 The leader's
//           Raft snapshot message arrives; the local Raft core asks to store it. 5 A journal record
//           makes the file current; later Raft writes wait for that. 6 Once the record is durable,
//           the queue is replaced, Raft is notified, and mail processing continues.
// Never     rolls the state back: Raft accepts only snapshots ahead of the local commit index.
//           Entries covered by the snapshot are never applied again.
// Decides   nothing: SnapshotSink does.
// See       Storage's Snapshots (crashes), NodeInstall (sessions, leases).

import Logging
import NIOCore
import Networking
import PeerProtocol
import Primitives
import Raft
import Replication
import Spool
import Storage

/// A snapshot that is complete, verified and loaded.
struct PreparedSnapshot: Sendable {
    var id: UInt64
    var holder: Holder
    var file: IncomingSnapshot
    var position: LogPosition
    var configuration: Configuration
    var queue: RestoredQueue
}

/// `@unchecked Sendable`: confined to the node's loop; storage callbacks hop back to it.
final class SnapshotReceiver: @unchecked Sendable {
    private let context: NodeContext
    private let checkpoints: Checkpoints
    private let stores: PendingStores
    var sink = SnapshotSink()
    /// The file being written; nil until space is reserved.
    private var incoming: IncomingSnapshot?
    /// The snapshot that Raft may accept.
    private var prepared: PreparedSnapshot?
    /// The snapshot that Raft has accepted.
    private var installing: PreparedSnapshot?

    init(_ context: NodeContext, _ checkpoints: Checkpoints, _ stores: PendingStores) {
        self.context = context
        self.checkpoints = checkpoints
        self.stores = stores
    }

    // MARK: Receiving.

    private func answer(
        _ id: UInt64, _ verdict: SnapshotVerdict, _ taken: UInt64, to holder: Holder
    ) {
        _ = self.context.mesh?.send(
            .snapshotAnswer(id: id, verdict, takenBytes: taken), to: holder.node)
    }

    func offered(_ offer: SnapshotOffer, _ holder: Holder) {
        let offered = self.sink.offered(
            offer, by: holder, &self.context.machine,
            isStopping: self.context.phase == .stopping || self.context.phase == .stopped,
            now: SystemClock.bootTime())
        switch offered {
        case .wait: return
        case .answer(let verdict, let taken): self.answer(offer.id, verdict, taken, to: holder)
        case .begin:
            self.abandonIncoming()
            let loop = self.context.loop
            self.context.storage.beginSnapshot(byteCount: offer.totalBytes) { result in
                loop.execute { self.begun(result, offer, holder) }
            }
        }
    }

    private func begun(
        _ result: Result<IncomingSnapshot, SnapshotError>, _ offer: SnapshotOffer, _ holder: Holder
    ) {
        var file: IncomingSnapshot?
        switch result {
        case .success(let space): file = space
        case .failure(let error):
            self.context.logger.warning(
                "a snapshot of the leader is refused", metadata: ["why": "\(error.label)"])
        }
        switch self.sink.begun(offer, by: holder, hasSpace: file != nil) {
        case .abandon:
            if let file { self.context.storage.abandonSnapshot(file) }
        case .answer(let verdict, let taken):
            if let file { self.incoming = file }
            self.answer(offer.id, verdict, taken, to: holder)
        }
    }

    func took(_ id: UInt64, _ offset: UInt64, _ bytes: [UInt8], _ holder: Holder) {
        let took = self.sink.took(
            id, offset: offset, bytes: UInt64(bytes.count), from: holder, &self.context.machine,
            now: SystemClock.bootTime())
        switch took {
        case .ignored: return
        case .outOfOrder: self.receivingFailed(id, "out of order", holder)
        case .write:
            guard let file = self.incoming else {
                unreachable("space was taken for what is written")
            }
            let loop = self.context.loop
            self.context.storage.writeSnapshot(file, bytes) { result in
                loop.execute { self.wrote(result, id, holder) }
            }
        }
    }

    private func wrote(
        _ result: Result<UInt64, SnapshotError>, _ id: UInt64, _ holder: Holder
    ) {
        switch result {
        case .success(let written):
            guard let taken = self.sink.wrote(id, from: holder, upTo: written) else { return }
            self.answer(id, .taking, taken, to: holder)
        case .failure(let error):
            guard self.sink.writeFailed(id, from: holder, &self.context.machine) else { return }
            self.receivingFailed(id, "\(error.label)", holder)
        }
    }

    private func receivingFailed(_ id: UInt64, _ why: String, _ holder: Holder) {
        self.abandonIncoming()
        self.context.logger.warning("cannot receive a snapshot", metadata: ["why": "\(why)"])
        self.answer(id, .failed, 0, to: holder)
    }

    /// Deletes the files of a transfer that the sink has dropped.
    private func abandonIncoming() {
        if let file = self.incoming.take() { self.context.storage.abandonSnapshot(file) }
        if let prepared = self.prepared.take() {
            self.context.storage.abandonSnapshot(prepared.file)
        }
    }

    // MARK: Verifying.

    func isWhole(_ id: UInt64, _ digest: BodyDigest, _ holder: Holder) {
        guard let offer = self.sink.isWhole(id, from: holder, now: SystemClock.bootTime()) else {
            return
        }
        guard let file = self.incoming else {
            unreachable("space was taken for what is checked")
        }
        let loop = self.context.loop
        self.context.storage.checkSnapshot(
            file, digest, digest: SnapshotLimits.digest,
            load: { rows in try Self.load(rows, file, offer, holder) },
            answer: { result in loop.execute { self.checked(result, id, holder) } })
    }

    /// On a thread of the storage.
    private static func load(
        _ rows: SnapshotRows, _ file: IncomingSnapshot, _ offer: SnapshotOffer, _ holder: Holder
    ) throws -> PreparedSnapshot {
        let (meta, queueMeta) = try NodeMeta.decode(rows.meta.meta)
        let position = LogPosition(term: rows.meta.appliedTerm, index: rows.meta.appliedIndex)
        guard try offer.isOf(position, meta.configuration) else {
            throw CodecError.outOfRange("position")
        }
        let restored = try RestoredQueue(meta: queueMeta) { try rows.forEach($0) }
        return PreparedSnapshot(
            id: offer.id, holder: holder, file: file, position: position,
            configuration: meta.configuration, queue: restored)
    }

    private func checked(
        _ result: Result<PreparedSnapshot, SnapshotError>, _ id: UInt64, _ holder: Holder
    ) {
        var snapshot: Snapshot?
        if case .success(let prepared) = result {
            snapshot = Snapshot(
                position: prepared.position, configuration: prepared.configuration, data: [])
        }
        let checked = self.sink.checked(
            id, from: holder, snapshot, &self.context.machine, now: SystemClock.bootTime())
        switch (checked, result) {
        case (.abandon, .success(let prepared)): self.context.storage.abandonSnapshot(prepared.file)
        case (.abandon, .failure): return
        case (.ready(let taken), .success(let prepared)):
            self.incoming = nil
            self.prepared = prepared
            self.answer(id, .ready, taken, to: holder)
        case (.failed, .failure(let error)): self.receivingFailed(id, "\(error.label)", holder)
        case (.ready, .failure), (.failed, .success):
            unreachable("what was read is ready, and nothing else")
        }
    }

    // MARK: Installing it.

    /// Call after each Raft message; see `SnapshotSink.isTaken`.
    func takeIfReady() {
        // The call below copies the whole machine.
        guard self.sink.prepared != nil else { return }
        if self.sink.isTaken(by: self.context.machine) { self.context.turn() }
    }

    /// Handles a storage request from Raft.
    func store(_ request: StoreRequest) {
        switch self.sink.store(request, &self.context.machine) {
        case .behind: return
        case .entries: self.stores.add(request)
        case .snapshot:
            self.installing = self.prepared.take()
            self.install()
        }
    }

    private func install() {
        guard
            self.sink.place(
                isCheckpointing: self.checkpoints.isRunning, now: SystemClock.bootTime())
        else { return }
        guard let snapshot = self.installing else {
            unreachable("what is put in place was prepared")
        }
        self.checkpoints.beginInstall()
        let loop = self.context.loop
        self.context.storage.installSnapshot(snapshot.file) { result in
            loop.execute { self.placed(result) }
        }
    }

    private func placed(_ result: Result<UInt64, SnapshotError>) {
        switch result {
        case .success(let position):
            let (request, behind) = self.sink.placed()
            self.stores.add(request, behind: position, installing: self.installing.take())
            for request in behind { self.store(request) }
            self.context.drain()
        case .failure(let error):
            // Any error but a full disk was already reported as a storage fault, which is fatal.
            self.sink.notPlaced(now: SystemClock.bootTime())
            self.checkpoints.installFailed()
            self.context.logger.error(
                "cannot install a snapshot", metadata: ["why": "\(error.label)"])
        }
    }

    /// With each tick.
    func tick(_ now: Instant) {
        self.install()
        if self.sink.tick(&self.context.machine, now: now) { self.abandonIncoming() }
    }

    /// The snapshot is durable and has replaced this node's queue.
    func isInstalled(_ snapshot: PreparedSnapshot) {
        self.sink.installed()
        self.checkpoints.installed(at: snapshot.position, snapshot.configuration)
        self.context.logger.notice(
            "a snapshot of the leader is installed",
            metadata: ["index": "\(snapshot.position.index)"])
    }

    func answerInstalled(_ snapshot: PreparedSnapshot) {
        self.answer(snapshot.id, .installed, 0, to: snapshot.holder)
    }
}
