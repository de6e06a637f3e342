// OfflineNode.swift - the queue and the members, read from the data directory of a stopped node.
//
// Takes     the checkpoint, the whole log and the outcome notes. Entries that are not known to be
//           committed count too: the other nodes may have committed them and answered 250.
// Durable   it changes no more than a start does, so the node can still return to its cluster.

import Cluster
package import MailQueue
import OpenSSL
package import Primitives
import QueueModel
import Raft
import Replication
package import Settings
import Spool
import Storage
import Tables

/// Holds the directory's lock until it is closed or released.
package final class OfflineNode {
    private static let sliceMessages = 1024

    package let header: BackupHeader
    private let disk: OfflineStorage
    private let queue: MailQueue
    /// The one in force, and the one that uncommitted entries would make.
    private let configurations: [Configuration]

    /// Creates the data directory if there is none, as a start would.
    ///
    /// - Throws: `StorageError` or `CodecError`.
    package init(_ settings: Settings) throws {
        let disk = try OfflineStorage(
            directory: settings.node.data, node: settings.node.name,
            incarnation: Incarnation(raw: Secrets.randomWord() | 1),
            cluster: ClusterID(new: settings, random: Secrets.randomWord()))
        var state = try Restored(disk.recovery)
        let last = state.log.entries.last.map { LogPosition(term: $0.term, index: $0.index) }
        let position = last ?? state.log.base
        var effects: [Effect] = []
        for entry in state.known where !entry.isVoid {
            _ = state.queue.apply(
                entry.command, index: entry.index, stamp: entry.stamp, wall: entry.wall,
                effects: &effects)
            effects.removeAll(keepingCapacity: true)
        }
        for late in state.lateCommands {
            _ = state.queue.apply(
                late, index: state.queue.applied + 1, stamp: .zero, effects: &effects)
        }
        state.queue.raiseToServedLevel()
        self.header = BackupHeader(
            origin: settings.backupOrigin, node: settings.node.name,
            cluster: disk.recovery.identity.cluster, position: position,
            wall: Self.wall(of: state), time: state.queue.time,
            legacy: state.queue.records.legacy.inBackup,
            level: state.queue.level)
        let log = state.log
        self.configurations = try [log.hardState.commit, .max].map {
            try Self.configuration(log, at: $0)
        }
        self.disk = disk
        self.queue = state.queue
    }

    /// When the state was current. A checkpoint may be written much later, so it comes last.
    private static func wall(of state: Restored) -> WallTime? {
        state.known.last?.wall ?? state.queue.wallTimeByNewestMessage ?? state.newest?.wall
    }

    private static func configuration(_ log: Start, at index: UInt64) throws -> Configuration {
        var membership = Membership(
            log.configuration, lastIndex: log.base.index,
            window: InFlight(messagesMax: 1, bytesMax: 0))
        for entry in log.entries where entry.kind != .normal && entry.index <= index {
            try membership.apply(try ConfigurationChange(entry))
        }
        return membership.configuration
    }

    /// What a start would say of this error.
    package static func remedy(for error: CodecError) -> String {
        NodeStartError.state(error).remedy
    }

    func close() { self.disk.close() }

    package var hasLog: Bool { self.header.position.index > 0 }

    package var messageCount: Int { self.queue.core.counts.messages }

    package var members: [MemberView] { self.queue.roster.memberViews }

    /// Whether this disk and the given ones could elect a leader.
    package func hasMajority(with others: [Incarnation]) -> Bool {
        let present = others + [self.disk.recovery.identity.incarnation]
        let groups = self.configurations.flatMap { [$0.voters, $0.outgoing] }.filter { !$0.isEmpty }
        return !groups.isEmpty
            && groups.allSatisfy {
                $0.count(where: present.contains) >= Quorum.majority(of: $0.count)
            }
    }

    /// Passes the queue to `take`.
    ///
    /// - Parameter backups: searched for the bodies that this disk lacks.
    package func read(
        bodiesFrom backups: [BackupSource], _ emit: (BackupRecord) throws -> Void
    ) throws {
        try emit(.header(self.header))
        for view in self.queue.backupViews { try self.copyRows(of: view, to: emit) }
        var missing: [QueueID: SavedMessage] = [:]
        var cursor = QueueCursor()
        while let slice = self.queue.save(upTo: .max, cursor: &cursor, steps: Self.sliceMessages) {
            for message in slice {
                var isWhole = false
                // One failed read is no proof of a loss.
                for _ in 0..<2 where !isWhole {
                    try emit(.message(message))
                    isWhole = try self.copyBody(of: message, to: emit)
                    try emit(.end(isWhole ? .whole : .withdrawn))
                }
                if !isWhole { missing[message.id] = message }
            }
        }
        for backup in backups { try Self.copyBodies(of: &missing, from: backup, to: emit) }
        for message in missing.values.sorted(by: { $0.id < $1.id }) {
            try emit(.message(message))
            try emit(.end(.noBody))
        }
    }

    private func copyRows(of view: TableView, to emit: (BackupRecord) throws -> Void) throws {
        var after: RowKey?
        repeat {
            var file = ScannedRows()
            if let scan = view.scan(prefix: RowKey(), after: after, limit: .max) {
                file = try self.disk.wait { self.disk.storage.scan(scan, answer: $0) }.get()
            }
            let page = view.page(prefix: RowKey(), after: after, limit: .max, file: file)
            try emit(BackupRecord(page, of: view))
            after = page.next
        } while after != nil
    }

    /// - Returns: false if this disk has no intact copy.
    private func copyBody(
        of saved: SavedMessage, to emit: (BackupRecord) throws -> Void
    ) throws -> Bool {
        let (disk, identity) = (self.disk, self.disk.recovery.identity)
        let own = Holder(node: identity.node, incarnation: identity.incarnation)
        // A copy that arrived too late to be counted serves as well.
        let id = self.queue.core.bodyID(of: saved.id, on: own) ?? saved.id
        do {
            let (body, cursor) = try disk.wait { disk.storage.openBody(id, answer: $0) }.get()
            let content = StoredContent(disk.storage, cursor, digest: saved.message.receipt.digest)
            try emit(.head(body.head))
            while true {
                let piece = try disk.wait { content.next($0) }.get()
                try emit(.content(piece.bytes))
                if piece.isLast { return true }
            }
        } catch is BodyError {
            return false
        }
    }

    private static func copyBodies(
        of missing: inout [QueueID: SavedMessage], from backup: @escaping BackupSource,
        to emit: (BackupRecord) throws -> Void
    ) throws {
        var wanted: SavedMessage?
        try backup { record in
            if case .message(let other) = record {
                wanted = missing[other.id]
                if wanted?.message.receipt.digest != other.message.receipt.digest { wanted = nil }
            }
            guard let wanted else { return }
            switch record {
            case .header, .rows: break
            case .message: try emit(.message(wanted))
            case .head, .content: try emit(record)
            case .end(let end):
                try emit(.end(end == .whole ? .whole : .withdrawn))
                if end == .whole { missing[wanted.id] = nil }
            }
        }
    }
}
