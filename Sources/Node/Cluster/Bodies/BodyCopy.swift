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
    private var trailer: BodyTrailer?
    private var stream: BodyStream?
    private var blockCount = 0
    /// Pieces to request once the journal has room.
    private var owed: UInt32 = 0

    init(_ owner: BodyRepairs, _ context: NodeContext, _ copy: Repairs.Copy) {
        self.owner = owner
        self.context = context
        self.copy = copy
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
        self.drop()
    }

    private func drop() {
        if let stream { self.context.storage.abandon(stream) }
        self.stream = nil
    }

    /// Requests more pieces if the journal has room.
    func resume() {
        guard self.owed > 0, self.context.storage.mayTakeBytes else { return }
        self.fetch?.more(self.owed)
        self.owed = 0
    }

    private func took(_ news: BodyFetch.News) {
        switch news {
        case .head(let trailer): self.trailer = trailer
        case .failed:
            self.fetch = nil
            self.drop()
            self.owner.copyFailed(self)
        case .piece(let piece): self.came(piece)
        }
    }

    private func came(_ piece: FetchedPiece) {
        guard let trailer else { unreachable("a piece comes behind its head") }
        self.blockCount += Int(piece.blockCount)
        guard !piece.isLast else { return self.cameWhole(piece, trailer) }
        self.append(piece)
        self.owed += 1
        self.resume()
    }

    private func append(_ piece: FetchedPiece) {
        let stream = self.stream ?? self.context.storage.openStream()
        self.stream = stream
        guard piece.blockCount > 0 else { return }
        self.context.storage.appendChunk(stream, blocks: Array(buffer: piece.blocks))
    }

    private func cameWhole(_ piece: FetchedPiece, _ trailer: BodyTrailer) {
        self.fetch = nil
        guard let queueID = self.owner.queueID(for: self) else { return self.drop() }
        self.queueID = queueID
        let position: UInt64
        if self.stream == nil {
            position = piece.blocks.withUnsafeReadableBytes { blocks in
                trailer.head.withUnsafeBytes { head in
                    self.context.storage.appendBody(
                        queueID: queueID, head: head, blocks: blocks, blockCount: self.blockCount,
                        contentBytes: trailer.contentBytes, digest: trailer.digest)
                }
            }
        } else {
            self.append(piece)
            position = self.end(as: queueID, trailer)
        }
        self.owner.copyAppended(self, at: position)
    }

    private func end(as queueID: QueueID, _ trailer: BodyTrailer) -> UInt64 {
        guard let stream = self.stream.take() else { unreachable("a stream ends once") }
        return self.context.storage.endStream(
            stream, queueID: queueID, head: trailer.head, blockCount: self.blockCount,
            contentBytes: trailer.contentBytes, digest: trailer.digest)
    }
}
