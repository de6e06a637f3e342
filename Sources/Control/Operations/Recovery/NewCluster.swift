// NewCluster.swift - builds the data directory of a new cluster from backup records.
//
// Gives     one voter with a new incarnation and cluster id, whose mail is all held.
// Time      queue time goes on by the age of the source, so that rules and keys end when they
//           should. Only the messages do not age meanwhile, since nobody could deliver them.
// Durable   bodies, then the checkpoint, then the commit of the Replacement. Until that commit the
//           old contents are untouched, and afterwards they are kept beside the new ones.
// See       Docs/Guides/Backup.md; MailQueue's Restoring.

import Cluster
import MailQueue
import OpenSSL
package import Primitives
import QueueModel
import Raft
package import Settings
import Spool
import Storage
import Tables

package final class NewCluster {
    /// Stands in for a lost body, and is quoted in the report to the sender.
    private static let placeholder = Array("Subject: (the content was lost)\r\n\r\n".utf8)

    /// The body being stored. One of a single block needs no stream.
    private struct Body {
        var head: [UInt8] = []
        var firstBlock: [UInt8] = []
        var stream: BodyStream?
        var blocks = 0
        var bytes: UInt64 = 0
    }

    private let disk: OfflineStorage
    private let own: Holder
    private let now: WallTime
    private var queue = MailQueue()
    private var header: BackupHeader?
    private var message: SavedMessage?
    private var body = Body()
    private var lost: [QueueID] = []

    private var sourceAge: Duration { self.header?.wall.map { max(.zero, self.now - $0) } ?? .zero }

    private init(in directory: String, node: NodeName, cluster: ClusterID, now: WallTime) throws {
        self.now = now
        self.own = Holder(node: node, incarnation: Incarnation(raw: Secrets.randomWord() | 1))
        self.disk = try OfflineStorage(
            directory: directory, node: node, incarnation: self.own.incarnation, cluster: cluster)
    }

    /// Replaces the contents of the node's data directory.
    ///
    /// - Parameter approve: called before the commit, with the messages that have no body.
    /// - Returns: where the old contents are.
    package static func create(
        _ cluster: ClusterID, from source: BackupSource, replacing old: OfflineNode,
        _ settings: Settings, now: WallTime, approve: ([QueueID]) throws -> Void
    ) throws -> String {
        let replacement = Replacement(directory: settings.node.data)
        let archive = replacement.archive
        do {
            let new = try NewCluster(
                in: replacement.draft, node: settings.node.name, cluster: cluster, now: now)
            defer { new.disk.close() }
            try source(new.restore)
            try new.finish(after: old.header.position.index)
            try approve(new.lost)
        } catch {
            try replacement.discardDraft()
            throw error
        }
        try replacement.commit()
        // Its threads know files by names that the new files are about to take.
        old.close()
        try replacement.lockAndFinish()
        return archive
    }

    /// Queue ids contain log indexes, so the new log must avoid all that the old cluster used after
    /// `last`, and those of earlier restores. The gap grows by a million entries a second.
    private static func firstIndex(after last: UInt64, now: WallTime) -> UInt64 {
        let startOf2026: Int64 = 1_767_225_600_000
        let passed = now.milliseconds - startOf2026
        // A clock that was never set cannot separate two restores.
        return last + (1 << 40) + (passed > 0 ? UInt64(passed) * 1000 : Secrets.randomWord() >> 16)
    }

    private func restore(_ record: BackupRecord) throws {
        switch record {
        case .header(let header):
            self.header = header
            self.queue = MailQueue(
                adoptingOn: self.own, level: max(header.level, FeatureLevel.restoring),
                legacy: header.legacy, secret: .random())
        case .rows(let table, let rows):
            var batch = RowBatch()
            for (key, value) in rows {
                try self.queue.adopt(table: table, key: key, value: value, into: &batch)
            }
            try self.save(batch, last: nil)
        case .message(let message): self.message = message
        case .head(let head): self.body.head = head
        case .content(let content): self.append(content)
        case .end(.whole): self.store()
        case .end(.withdrawn): self.discardBody()
        case .end(.noBody):
            self.discardBody()
            if let message { self.lost.append(message.id) }
            self.append(Self.placeholder)
            self.message?.loseBody(
                placeholder: BodyReceipt(
                    originalBytes: self.body.bytes, storedBytes: self.body.bytes,
                    digest: BodyDigest(SHA256.digest(Self.placeholder)), holders: []))
            self.store()
        }
        try self.disk.waitForRoom()
    }

    private func append(_ content: [UInt8]) {
        let storage = self.disk.storage
        self.body.bytes += UInt64(content.count)
        BlockCodec.forEachBlock(of: content) { block in
            self.body.blocks += 1
            guard self.body.blocks > 1 else {
                self.body.firstBlock = block
                return
            }
            let stream = self.body.stream ?? storage.openStream()
            if self.body.stream == nil { storage.appendChunk(stream, blocks: self.body.firstBlock) }
            self.body.stream = stream
            storage.appendChunk(stream, blocks: block)
        }
    }

    private func discardBody() {
        if let stream = self.body.stream { self.disk.storage.abandon(stream) }
        self.body = Body()
    }

    private func store() {
        guard var saved = self.message.take() else { unreachable("a body follows its message") }
        saved.postdate(by: self.sourceAge)
        let (body, digest) = (self.body, saved.message.receipt.digest)
        if let stream = body.stream {
            self.disk.storage.endStream(
                stream, queueID: saved.id, head: body.head, blockCount: body.blocks,
                contentBytes: body.bytes, digest: digest)
        } else {
            self.disk.storage.appendBody(
                queueID: saved.id, head: body.head, blocks: body.firstBlock,
                blockCount: body.blocks, contentBytes: body.bytes, digest: digest)
        }
        self.body = Body()
        self.queue.adopt(saved)
    }

    /// Writes a part of the one checkpoint. Nothing is committed before its last part.
    private func save(_ rows: RowBatch, last: CheckpointMeta?) throws {
        switch self.disk.wait({ self.disk.storage.checkpoint(rows, last: last, answer: $0) }) {
        case .next, .saved: break
        case .again: unreachable("there is no reserve to release")
        case .failed(let error): throw error
        }
    }

    private func finish(after localIndex: UInt64) throws {
        guard let header else { unreachable("records begin with the header") }
        try self.disk.sync()
        let index = Self.firstIndex(after: max(header.position.index, localIndex), now: self.now)
        let time = header.time + self.sourceAge
        self.queue.finishAdopting(index: index, time: time)
        let node = NodeMeta(
            stamp: time, wall: self.now,
            configuration: Configuration(voters: [self.own.incarnation]))
        self.queue.beginCheckpoint()
        var last: CheckpointMeta?
        while last == nil {
            var rows = RowBatch()
            if self.queue.encodeCheckpoint(rows: .max, bytesMax: 1 << 20, into: &rows) {
                last = CheckpointMeta(
                    format: .init(level: self.queue.level), appliedIndex: index, appliedTerm: 1,
                    meta: node.encoded(queue: self.queue.sealCheckpoint().meta))
                last?.hasChecksum = self.queue.level >= FeatureLevel.metaChecksum
            }
            try self.save(rows, last: last)
        }
        // A later batch confirms the bodies, so that damage in them is not taken for a torn write.
        self.disk.storage.append([], HardState(term: 1, vote: .none, commit: index))
        try self.disk.sync()
    }
}
