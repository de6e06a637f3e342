// BodySender.swift - one stored body for a peer that asked for it, piece by piece.
//
// Takes     blocks as stored on disk, without decompressing or recompressing them.
// Gives     head, pieces and end, as fast as the requester and the link allow.
// Limits    one piece of read-ahead. Pieces are sent only while the bulk link is writable, and no
//           more than the requester has allowed.
// Fails     an unreadable copy is read once more, then reported as lost (LostBodies).

import NIOCore
import PeerProtocol
import Primitives
import Spool
import Storage

/// Confined to the node's loop.
final class BodySender {
    /// What comes next.
    private enum Step {
        /// The end record is being read.
        case opening
        case head(BodyTrailer, BodyCursor)
        case reading(BodyTrailer, BodyCursor)
        /// A piece has been read and waits for the link or the requester.
        case piece([UInt8], BodyTrailer, BodyCursor)
        case closing
        case failing(PeerFetchFailure)
        case over
    }
    private unowned let owner: BodyFetches
    /// The id under which the body is stored locally.
    let queueID: QueueID
    let holder: Holder
    /// The request number chosen by the peer.
    private let request: UInt64
    private var step = Step.opening
    /// Pieces that may be sent now.
    private var allowed: UInt64
    private var isReading = false

    init(
        _ owner: BodyFetches, queueID: QueueID, to holder: Holder, request: UInt64, allowed: UInt32
    ) {
        self.owner = owner
        self.queueID = queueID
        self.holder = holder
        self.request = request
        self.allowed = UInt64(allowed)
    }

    func isAnswer(_ request: UInt64) -> Bool { self.request == request }

    private var isOver: Bool { if case .over = self.step { true } else { false } }

    func begin() {
        let bound = NIOLoopBound(self, eventLoop: self.owner.context.loop)
        let loop = self.owner.context.loop
        self.owner.context.storage.openBody(self.queueID, raw: true) { result in
            loop.execute { bound.value.opened(result) }
        }
    }

    /// The requester allows this many more pieces.
    func allow(_ pieces: UInt32) {
        self.allowed = min(self.allowed + UInt64(pieces), UInt64(UInt32.max))
        self.resume()
    }

    /// Nothing more is sent.
    func end() {
        guard !self.isOver else { return }
        self.step = .over
        self.owner.ended(self)
    }

    private func opened(_ result: Result<(StoredBody, BodyCursor), BodyError>) {
        guard !self.isOver else { return }
        switch result {
        case .failure(let error): self.fail(error)
        case .success((let body, let cursor)):
            let trailer = BodyTrailer(
                head: body.head, blockCount: UInt32(cursor.blockCount),
                contentBytes: cursor.contentBytes, digest: body.digest)
            self.step = .head(trailer, cursor)
            self.resume()
        }
    }

    /// Sends as much as the link and the requester allow.
    func resume() {
        while !self.isReading, self.owner.context.mesh?.isWritable(self.holder.node) == true {
            switch self.step {
            case .opening, .over: return
            case .head(let trailer, let cursor):
                self.step = .reading(trailer, cursor)
                self.send(.fetchedHead(request: self.request, trailer))
            case .reading(_, let cursor): self.read(cursor)
            case .piece(let blocks, let trailer, let cursor):
                guard self.allowed > 0 else { return }
                self.allowed -= 1
                self.step = .reading(trailer, cursor)
                self.send(
                    .fetchedPiece(
                        request: self.request, blocks: ByteBuffer(bytes: blocks), isLast: false))
            case .closing:
                self.send(.fetchedPiece(request: self.request, blocks: ByteBuffer(), isLast: true))
                self.end()
            case .failing(let failure):
                self.send(.fetchFailed(request: self.request, failure))
                self.end()
            }
        }
    }

    private func read(_ cursor: BodyCursor) {
        self.isReading = true
        let bound = NIOLoopBound(self, eventLoop: self.owner.context.loop)
        let loop = self.owner.context.loop
        self.owner.context.storage.readMore(cursor) { result in
            loop.execute { bound.value.read(result) }
        }
    }

    private func read(_ result: Result<[UInt8], BodyError>) {
        self.isReading = false
        guard case .reading(let trailer, let cursor) = self.step else { return }
        switch result {
        case .failure(let error): self.fail(error)
        case .success(let blocks):
            self.step = blocks.isEmpty ? .closing : .piece(blocks, trailer, cursor)
            self.resume()
        }
    }

    private func fail(_ error: BodyError) {
        self.step = .failing(PeerFetchFailure(error))
        self.owner.failed(self, error)
        self.resume()
    }

    private func send(_ message: PeerMessage) {
        guard self.owner.context.mesh?.send(message, to: self.holder.node) != true else { return }
        self.end()
    }
}

extension PeerFetchFailure {
    init(_ error: BodyError) {
        switch error {
        case .absent: self = .absent
        case .damaged: self = .damaged
        case .io: self = .storage
        case .closed: self = .stopping
        }
    }
}
