// NodeBodies.swift - combines a node's body handling: placement, peers' copies, fetches, repairs.
//
// Takes     messages of peers about bodies; links that come and go; the journal's progress; ticks.
// Gives     each event to the component that handles it.
// Durable   a peer's body is confirmed only after the local journal has synced it.
// See       BodyReplicator, BodyReceiver, BodyFetches, BodyRepairs;
//           Docs/Internals/Formats.md#peers.

import PeerProtocol
import Primitives
import Spool
import Synchronization

/// `@unchecked Sendable`: mutable state is touched on the node's loop only.
final class NodeBodies: @unchecked Sendable {
    let context: NodeContext
    let placements: BodyReplicator
    let receiver: BodyReceiver
    let fetches: BodyFetches
    let repairs: BodyRepairs
    let waits: BodyWaits
    /// Bodies recently accepted here, cached for immediate delivery.
    var recent = BodyCache()

    init(_ context: NodeContext) {
        self.context = context
        self.waits = BodyWaits(context)
        self.placements = BodyReplicator(context, self.waits)
        self.receiver = BodyReceiver(context, self.waits)
        self.fetches = BodyFetches(context)
        self.repairs = BodyRepairs(context, self.waits, self.fetches)
        self.fetches.copyFailed = { [unowned repairs] in repairs.ownCopyFailed($0, $1) }
    }

    /// The local journal is durable up to `position`.
    func durable(upTo position: UInt64) {
        while let whose = self.waits.next(upTo: position) {
            switch whose {
            case .own(let queueID): self.placements.stored(queueID)
            case .peer(let holder, let queueID):
                _ = self.context.mesh?.send(.bodyStored(queueID: queueID), to: holder.node)
            case .copy(let copy): self.repairs.stored(copy)
            }
        }
    }

    /// The journal was written and synced. From the writer's thread.
    func synced() {
        let shared = self.context.shared
        guard shared.streamsWait.exchange(false, ordering: .sequentiallyConsistent) else { return }
        self.context.onLoop { self.placements.wake() }
        BlockRead.wakeAll(shared)
    }

    func tick(_ now: Instant) {
        self.placements.tick(now)
        self.fetches.tick(now)
        self.repairs.resume()
    }

    /// This node's session has closed, so bodies can no longer be committed under its queue ids.
    func sessionClosed() {
        self.placements.end()
        self.repairs.end()
    }

    /// The link to a holder is down.
    func lost(_ holder: Holder) {
        self.placements.lost(holder)
        self.receiver.lost(holder)
        self.fetches.lost(holder)
    }

    /// Resumes sending bodies when a full bulk link becomes writable.
    func drained(_ node: NodeName) {
        self.fetches.resume(to: node)
        self.placements.resume(to: node)
    }

    func receive(_ message: PeerMessage, from holder: Holder) {
        switch message {
        case .bodyStored(let queueID): self.placements.confirmed(queueID, by: holder)
        case .bodyRefused(.queueID(let queueID), _): self.placements.refused(queueID, by: holder)
        case .bodyRefused(.stream(let number), _): self.placements.refused(number, by: holder)
        case .bodyWhole(let queueID, let trailer, let blocks):
            self.receiver.hold(queueID, trailer, blocks, holder)
        case .bodyOpen(let number): self.receiver.open(number, holder)
        case .bodyChunk(let number, let ordinal, let blocks):
            self.receiver.chunk(number, ordinal, blocks, holder)
        case .bodyEnd(let number, let queueID, let trailer):
            self.receiver.end(number, queueID, trailer, holder)
        case .bodyAbandoned(let number): self.receiver.abandon(number, holder)
        case .fetchBody, .fetchMore, .fetchEnded, .fetchedHead, .fetchedPiece, .fetchFailed:
            self.fetches.receive(message, from: holder)
        case .raft, .forward, .forwardRefused, .renew, .renewed, .bootstrap, .status,
            .referral, .signIn, .inventory, .providerUse,
            .snapshotOffer, .snapshotPiece, .snapshotDone, .snapshotAnswer, .fetchEvents,
            .fetchedEvents, .exchange:
            return
        }
    }
}
