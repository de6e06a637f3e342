// BodyCopy.swift - copies one body from a holder into the local journal, as a repair.
//
// Limits    `window` pieces in flight. No more are requested under journal back-pressure.
// See       BodyRepairs (starts copies and commits them).

import NIOCore
import PeerProtocol
import Primitives
import Replication
import Spool
import Storage

/// One repair copy in progress. Confined to the node's loop.
final class BodyCopy {
    /// Maximum pieces in flight.
    static let window: UInt32 = 8

    private unowned let owner: BodyRepairs
    private let context: NodeContext
    let copy: Repairs.Copy
    /// The queue id for the `replicaAdded` command; nil until the whole body has arrived.
    private(set) var queueID: QueueID?
    private var fetch: BodyFetch?
    private var writer: FetchedBodyWriter
    /// Pieces to request once the journal has room.
    private var owed: UInt32 = 0

    init(_ owner: BodyRepairs, _ context: NodeContext, _ copy: Repairs.Copy) {
        self.owner = owner
        self.context = context
        self.copy = copy
        self.writer = FetchedBodyWriter(context.storage)
    }

    /// Starts the fetch. Returns false if the request cannot be sent.
    func begin(from holder: Holder) -> Bool {
        self.fetch = self.owner.fetches.fetch(
            self.copy.message, of: holder, pieces: Self.window
        ) {
            self.took($0)
        }
        return self.fetch != nil
    }

    /// Aborts the copy when the node session closes, since that session can no longer commit it.
    func end() {
        self.fetch?.end()
        self.fetch = nil
        self.writer.drop()
    }

    /// Requests more pieces if the journal has room.
    func resume() {
        guard self.owed > 0, self.context.storage.mayTakeBytes else { return }
        self.fetch?.more(self.owed)
        self.owed = 0
    }

    private func took(_ news: BodyFetch.News) {
        switch news {
        case .head(let trailer): self.writer.trailer = trailer
        case .failed:
            self.fetch = nil
            self.writer.drop()
            self.owner.copyFailed(self)
        case .piece(let piece): self.came(piece)
        }
    }

    private func came(_ piece: FetchedPiece) {
        guard piece.isLast else {
            self.writer.append(piece)
            self.owed += 1
            return self.resume()
        }
        self.fetch = nil
        guard let queueID = self.owner.queueID(for: self) else { return self.writer.drop() }
        self.queueID = queueID
        self.owner.copyAppended(self, at: self.writer.finish(piece, as: queueID))
    }
}

/// Appends the pieces of a fetched body to the journal, as they are.
struct FetchedBodyWriter {
    private let storage: Storage
    var trailer: BodyTrailer?
    private var stream: BodyStream?
    private var blockCount = 0

    init(_ storage: Storage) { self.storage = storage }

    mutating func append(_ piece: FetchedPiece) {
        let stream = self.stream ?? self.storage.openStream()
        self.stream = stream
        self.blockCount += Int(piece.blockCount)
        guard piece.blockCount > 0 else { return }
        self.storage.appendChunk(stream, blocks: Array(buffer: piece.blocks))
    }

    /// Returns the position in the journal at which the body is complete.
    mutating func finish(_ last: FetchedPiece, as queueID: QueueID) -> UInt64 {
        guard let trailer else { unreachable("a piece comes behind its head") }
        guard let stream else {
            return last.blocks.withUnsafeReadableBytes { blocks in
                trailer.head.withUnsafeBytes { head in
                    self.storage.appendBody(
                        queueID: queueID, head: head, blocks: blocks,
                        blockCount: Int(last.blockCount), contentBytes: trailer.contentBytes,
                        digest: trailer.digest)
                }
            }
        }
        self.append(last)
        self.stream = nil
        return self.storage.endStream(
            stream, queueID: queueID, head: trailer.head, blockCount: self.blockCount,
            contentBytes: trailer.contentBytes, digest: trailer.digest)
    }

    mutating func drop() {
        if let stream = self.stream.take() { self.storage.abandon(stream) }
    }
}
