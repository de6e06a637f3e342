// NodeTables.swift - what a node does for its tables besides `apply`.
//
// Gives     checkpoints while many rows are unsaved; copies for readers on other threads; on the
//           leader, the removal of expired and evicted rows.
// See       TableService (for requests); Docs/Internals/Storage.md#tables.

import MailQueue
import NIOCore
import OpenSSL
import PeerProtocol
import Primitives
import QueueModel
import Raft
import Replication
import Storage
package import Tables

extension HashSecret {
    package static func random() -> HashSecret {
        HashSecret(Secrets.randomWord(), Secrets.randomWord())
    }
}

/// `@unchecked Sendable`: confined to the node's loop; storage callbacks hop back to it.
final class NodeTables: @unchecked Sendable {
    /// This many unsaved rows trigger a checkpoint, whichever command has changed them.
    private static let unsavedRowsMax = 1 << 16
    /// While memory is short, this many new rows that must go trigger a checkpoint.
    private static let surplusStep = 200

    private struct Watch {
        var table: Table
        /// The digest of the rows that were published last.
        var digest: UInt64
        var publish: (TableView) -> Void
    }

    private let context: NodeContext
    private let checkpoints: Checkpoints
    var recent = RecentChanges()
    var sweep = TableSweep()
    /// A scan or a batch of the sweep is under way.
    private var isSweeping = false
    /// The checkpoint that the sweep's cursors refer to.
    private var sweptCheckpoint: UInt64 = 0
    private var watches: [Watch] = []
    private var publishedChanges: UInt64 = 0
    var unapplied: [UnappliedRows] = []
    /// How many rows were above `TableSweep.rowsToKeep` when a checkpoint was last asked for.
    private var savedSurplus = 0

    init(_ context: NodeContext, _ checkpoints: Checkpoints) {
        self.context = context
        self.checkpoints = checkpoints
        self.sweep.outlastsShortage = { RowShares.outlastsShortage($0) }
    }

    /// Call for each applied command before its result is reported, so that whoever has made a
    /// change finds it in every watch.
    func applied(_ action: Command.Action) {
        if self.publishedChanges != self.context.machine.queue.records.tables.changeCount {
            self.publish()
        }
        guard case .change(let batch) = action else { return }
        let applied = self.context.machine.applied.index
        for index in self.unapplied.indices { self.unapplied[index].forget(upTo: applied) }
        for change in batch.changes
        where change.table == KeptMessage.table.id || change.table == KeptCopy.table.id {
            self.context.storage.hintEnded(KeptMessage.id(of: change.key))
        }
        self.recent.applied(batch, at: applied)
        self.keepUp()
    }

    /// Runs once a second, and after each batch.
    func keepUp() {
        let applied = self.context.machine.applied.index
        if !self.checkpoints.isRunning,
            self.recent.needsCheckpoint(saved: self.checkpoints.index, applied: applied)
                || self.context.machine.queue.records.tables.unsavedCount >= Self.unsavedRowsMax
        {
            self.checkpoints.wanted(upTo: applied)
        }
        self.sweepNext()
    }

    /// Whether this node or a connected one is short of disk space. Every node stores all rows.
    var isSpaceLow: Bool {
        self.context.storage.level != .normal
            || self.context.directory.peers.contains {
                $0.hasControl && $0.status?.refusesBodies == true
            }
    }

    /// A connected node that must save its rows before it gets many more.
    var overloadedNode: NodeName? {
        let applied = self.context.machine.applied.index
        if self.recent.isOverloaded(saved: self.checkpoints.index, applied: applied) {
            return self.context.identity.node
        }
        return self.context.directory.peers.first { peer in
            // A peer names no checkpoint until it has made one in this process.
            guard peer.hasControl, let status = peer.status, status.state != .none else {
                return false
            }
            return self.recent.isOverloaded(
                saved: status.state.index, applied: status.applied.index)
        }?.name
    }

    // MARK: Readers on other threads.

    /// Calls `publish` now, and after each entry or snapshot that changes the table.
    func watch(_ table: Table, _ publish: @escaping (TableView) -> Void) {
        let digest = self.context.machine.queue.records.tables.digest(of: table)
        self.watches.append(Watch(table: table, digest: digest, publish: publish))
        publish(self.view(of: table))
    }

    func publish() {
        self.publishedChanges = self.context.machine.queue.records.tables.changeCount
        // Most messages change a table, so only the watches that have news are copied.
        for index in self.watches.indices {
            let digest = self.context.machine.queue.records.tables.digest(
                of: self.watches[index].table)
            guard digest != self.watches[index].digest else { continue }
            let watch = self.watches[index]
            self.watches[index].digest = digest
            watch.publish(self.view(of: watch.table))
        }
    }

    /// Runs once a second, and when the leader changes.
    func scanUnapplied() {
        for index in self.unapplied.indices {
            self.unapplied[index].scan(
                self.context.machine.replica.raft.log, applied: self.context.machine.applied.index)
        }
    }

    private func view(of table: Table) -> TableView {
        self.context.machine.queue.records.view(of: table)
    }

    // MARK: The sweep.

    /// Only the leader sweeps, so the time is nil on other nodes.
    private var sweepTime: QueueTime? {
        guard self.context.phase == .ready, self.context.machine.isReadyLeader else { return nil }
        return self.context.node?.queueTime
    }

    /// Call once a second, with the result of `RowShares.rowsToKeep`.
    func keep(rows: [UInt8: Int]) {
        self.sweep.rowsToKeep = rows
        var surplus = 0
        for table in rows.isEmpty ? [] : self.context.machine.queue.records.tables.tables {
            guard let most = rows[table.id] else { continue }
            surplus += self.context.machine.queue.records.tables.count(of: table) - most
        }
        self.savedSurplus = min(self.savedSurplus, surplus)
        // The sweep sees only saved rows.
        guard surplus >= self.savedSurplus + Self.surplusStep else { return }
        self.savedSurplus = surplus
        self.checkpoints.wanted(upTo: self.context.machine.applied.index)
    }

    private func sweepNext() {
        guard !self.isSweeping, let now = self.sweepTime else { return }
        if self.sweptCheckpoint != self.checkpoints.index {
            self.sweptCheckpoint = self.checkpoints.index
            self.sweep.rewind()
        }
        guard let scan = self.sweep.nextScan(of: self.context.machine.queue.records.tables, at: now)
        else {
            return
        }
        self.isSweeping = true
        self.context.storage.scan(scan) { result in
            self.context.loop.execute { self.remove(result, of: scan) }
        }
    }

    private func remove(_ result: Result<ScannedRows, StorageError>, of scan: RowScan) {
        // The storage reports its own faults, and the next second brings another attempt.
        guard case .success(let found) = result, let now = self.sweepTime else {
            return self.swept(isDone: false)
        }
        let batch = self.sweep.removals(
            found, for: scan, of: self.context.machine.queue.records.tables, at: now)
        guard !batch.isEmpty else { return self.swept(isDone: true) }
        self.context.propose(.change(batch), .answer { self.swept(isDone: $0.isDone) })
    }

    private func swept(isDone: Bool) {
        self.isSweeping = false
        if isDone { self.sweepNext() } else { self.sweep.rewind() }
    }
}
