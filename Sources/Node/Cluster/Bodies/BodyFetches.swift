// BodyFetches.swift - tracks body fetches from other holders and serves those of peers.
//
// Takes     requests from BodySupply and BodyRepairs; peers' fetch messages; lost links; ticks.
// Gives     a BodyFetch for each incoming body, a BodySender for each outgoing one.
// Limits    `fetchesMax` concurrent fetches; `answersMax` concurrent senders per peer.

import MailQueue
import PeerProtocol
import Primitives
import Replication
import Spool
import Storage

/// Confined to the node's loop.
final class BodyFetches {
    /// Maximum concurrent fetches.
    private static let fetchesMax = 1024
    /// Maximum bodies served to one peer at a time.
    private static let answersMax = 1024

    let context: NodeContext
    /// Called when a local copy requested by a peer cannot be read.
    var copyFailed: (QueueID, BodyError) -> Void = { _, _ in }
    private var fetches: [UInt64: BodyFetch] = [:]
    private var nextFetch: UInt64 = 0
    private var senders: [BodySender] = []

    init(_ context: NodeContext) { self.context = context }

    /// No body is being fetched or served.
    var isIdle: Bool { self.fetches.isEmpty && self.senders.isEmpty }

    /// Asks a holder for the body of a message. `report` is never called synchronously.
    ///
    /// - Parameters:
    ///   - keptAs: the id under which the holder has the body of a kept message.
    ///   - pieces: how many pieces the holder may send right away.
    /// - Returns: nil if the request cannot be sent; a metric counts the failure.
    func fetch(
        _ message: QueueID, of holder: Holder, keptAs: QueueID? = nil, pieces: UInt32,
        report: @escaping (BodyFetch.News) -> Void
    ) -> BodyFetch? {
        guard self.fetches.count < Self.fetchesMax else {
            self.context.metrics.fetchFailed(FetchFailure.tooMany.label)
            return nil
        }
        self.nextFetch += 1
        guard
            let queueID = keptAs ?? self.context.machine.queue.core.bodyID(of: message, on: holder),
            let mesh = self.context.mesh,
            self.context.directory[holder.node]?.holder == holder,
            mesh.send(
                .fetchBody(request: self.nextFetch, queueID: queueID, pieces: pieces),
                to: holder.node)
        else {
            self.context.metrics.fetchFailed(FetchFailure.link.label)
            return nil
        }
        let fetch = BodyFetch(
            self.nextFetch, for: message, of: holder, asked: pieces, owner: self, report: report)
        self.fetches[fetch.request] = fetch
        return fetch
    }

    /// Removes the fetch. Returns false if it had already ended.
    func forget(_ fetch: BodyFetch) -> Bool {
        self.fetches.removeValue(forKey: fetch.request) != nil
    }

    /// Whether the trailer matches the accepted message.
    func isAccepted(_ trailer: BodyTrailer, of message: QueueID) -> Bool {
        self.context.machine.accepts(
            message, digest: trailer.digest,
            originalBytes: trailer.contentBytes + UInt64(trailer.head.count))
    }

    /// The link to a holder is down.
    func lost(_ holder: Holder) {
        for sender in self.senders where sender.holder == holder { sender.end() }
        for fetch in self.orderedFetches where fetch.holder == holder { fetch.fail(.link) }
    }

    func tick(_ now: Instant) {
        for fetch in self.orderedFetches { fetch.tick(now) }
    }

    private var orderedFetches: [BodyFetch] {
        self.fetches.values.sorted { $0.request < $1.request }
    }

    // MARK: Fetch messages from peers.

    func receive(_ message: PeerMessage, from holder: Holder) {
        switch message {
        case .fetchBody(let request, let queueID, let pieces):
            self.serve(request, queueID, pieces, to: holder)
        case .fetchMore(let request, let pieces):
            self.answer(request, to: holder)?.allow(pieces)
        case .fetchEnded(let request): self.answer(request, to: holder)?.end()
        case .fetchedHead(let request, let trailer): self.fetch(request, of: holder)?.head(trailer)
        case .fetchedPiece(let request, let blocks, let isLast):
            self.fetch(request, of: holder)?.piece(blocks, isLast: isLast)
        case .fetchFailed(let request, let why):
            self.fetch(request, of: holder)?.fail(.told(why))
        case .raft, .forward, .forwardRefused, .renew, .renewed, .bootstrap, .status,
            .referral, .signIn, .inventory, .providerUse,
            .bodyOpen, .bodyChunk, .bodyEnd, .bodyWhole, .bodyStored, .bodyRefused,
            .bodyAbandoned, .snapshotOffer, .snapshotPiece, .snapshotDone, .snapshotAnswer,
            .fetchEvents, .fetchedEvents, .exchange:
            return
        }
    }

    /// Nil if the fetch has ended or uses another holder; the peer's message is then stale.
    private func fetch(_ request: UInt64, of holder: Holder) -> BodyFetch? {
        self.fetches[request].flatMap { $0.holder == holder ? $0 : nil }
    }

    private func answer(_ request: UInt64, to holder: Holder) -> BodySender? {
        self.senders.first { $0.holder == holder && $0.isAnswer(request) }
    }

    private func serve(_ request: UInt64, _ queueID: QueueID, _ pieces: UInt32, to holder: Holder) {
        guard self.senders.count(where: { $0.holder == holder }) < Self.answersMax else {
            _ = self.context.mesh?.send(
                .fetchFailed(request: request, .tooManyRequests), to: holder.node)
            return
        }
        let sender = BodySender(
            self, queueID: queueID, to: holder, request: request, allowed: pieces)
        self.senders.append(sender)
        sender.begin()
    }

    // MARK: Answers.

    func ended(_ sender: BodySender) { self.senders.removeAll { $0 === sender } }

    func failed(_ sender: BodySender, _ error: BodyError) {
        self.copyFailed(sender.queueID, error)
    }

    /// Resumes senders when the bulk link becomes writable.
    func resume(to node: NodeName) {
        for sender in self.senders where sender.holder.node == node { sender.resume() }
    }
}
