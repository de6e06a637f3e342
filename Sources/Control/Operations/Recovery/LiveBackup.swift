// LiveBackup.swift - a running node writes the queue as a backup, with bodies from all holders.
//
// Gives     every message that was accepted before the request and is still queued at its turn.
//           Resident tables as they were at the request; rows of large ones as then, or newer.
// Never     stops the queue, or fails a message whose body cannot be read.

import Cluster
import MailQueue
import NIOCore
import NodeAPI
import Primitives
import QueueModel
import Raft
import Spool
import Tables

package struct LiveBackup: Sendable {
    private struct Slice: Sendable {
        var messages: [SavedMessage]
        /// These bodies have been read ahead.
        var bodies: [QueueID: MessageBody]
        var next: QueueCursor
    }

    /// Two slices are in memory at a time, each with at most 16 MiB of bodies.
    private static let sliceMessages = 128
    private static let readAheadBytesMax: UInt64 = 128 << 10

    let node: NodeAccess
    let header: BackupHeader
    let tables: [TableView]

    /// - Parameter write: takes the next bytes of the file.
    package func write(to write: ([UInt8]) async throws -> Void) async throws {
        var encoder = BackupEncoder()
        func add(_ record: BackupRecord) async throws {
            if let bytes = encoder.add(record) { try await write(bytes) }
        }
        try await add(.header(self.header))
        for view in self.tables {
            var after: RowKey?
            repeat {
                let page = try await self.node.tables.page(of: view, after: after)
                try await add(BackupRecord(page, of: view))
                after = page.next
            } while after != nil
        }
        var failed: [SavedMessage] = []
        var current = try await self.slice(at: QueueCursor())
        while let slice = current {
            async let following = self.slice(at: slice.next)
            for message in slice.messages {
                let end = try await self.copy(message, slice.bodies[message.id], to: add)
                if end == .noBody { failed.append(message) }
                try await add(.end(end == .whole ? .whole : .withdrawn))
            }
            current = try await following
        }
        // A holder may be back by now.
        for message in failed { try await add(.end(try await self.copy(message, nil, to: add))) }
        try await write(encoder.finish())
    }

    /// Returns nil after the last message.
    private func slice(at start: QueueCursor) async throws -> Slice? {
        let last = self.header.position.index
        var cursor = start
        let found = try await self.node.read(advancing: &cursor) { queue, _, cursor in
            queue.save(upTo: last, cursor: &cursor, steps: Self.sliceMessages)
        }
        guard let found else { return nil }
        let small = found.filter { $0.message.receipt.originalBytes <= Self.readAheadBytesMax }
        let bodies = await self.node.readBodies(of: small.map(\.id))
        return Slice(messages: found, bodies: bodies, next: cursor)
    }

    /// - Parameter body: nil if the body must be read now, piece by piece.
    private func copy(
        _ message: SavedMessage, _ body: MessageBody?, to add: (BackupRecord) async throws -> Void
    ) async throws -> BackupRecord.End {
        let id = message.id
        try await add(.message(message))
        if let parts = body?.parts, let head = parts.first {
            try await add(.head(Array(buffer: head)))
            for part in parts.dropFirst() { try await add(.content(Array(buffer: part))) }
            return .whole
        }
        do {
            let source = try await self.node.openBody(of: id)
            try await add(.head(Array(buffer: source.head)))
            while true {
                let piece = try await self.node.nextPiece(of: source)
                try await add(.content(Array(buffer: piece.bytes)))
                if piece.isLast { return .whole }
            }
        } catch is BodyReadError {
            let isQueued = try await self.node.read { queue, _ in queue.core.contains(id) }
            return isQueued ? .noBody : .withdrawn
        }
    }
}
