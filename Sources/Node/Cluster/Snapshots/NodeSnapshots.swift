// NodeSnapshots.swift - routes snapshot events to the sender and the receiver.
//
// Takes     peers' snapshot messages, link events, ticks.
// Gives     each event to the side that handles it.
// See       SnapshotSender (the leader's half), SnapshotReceiver (the member's).

import NIOCore
import PeerProtocol
import Primitives
import Replication
import Spool

/// Confined to the node's loop.
final class NodeSnapshots {
    let sender: SnapshotSender
    let receiver: SnapshotReceiver
    private let checkpoints: Checkpoints

    init(_ context: NodeContext, _ checkpoints: Checkpoints, _ stores: PendingStores) {
        self.sender = SnapshotSender(context, checkpoints)
        self.receiver = SnapshotReceiver(context, checkpoints, stores)
        self.checkpoints = checkpoints
    }

    /// Shared by sender and receiver.
    var limits: SnapshotLimits {
        get { self.sender.source.limits }
        set {
            self.sender.source.limits = newValue
            self.receiver.sink.limits = newValue
            self.checkpoints.bytesMax = newValue.checkpointBytes
        }
    }

    func tick(_ now: Instant) {
        self.sender.tick(now)
        self.receiver.tick(now)
    }

    func receive(_ message: PeerMessage, from holder: Holder) {
        switch message {
        case .snapshotOffer(let offer): self.receiver.offered(offer, holder)
        case .snapshotPiece(let id, let offset, let bytes):
            self.receiver.took(id, offset, Array(buffer: bytes), holder)
        case .snapshotDone(let id, let digest): self.receiver.isWhole(id, digest, holder)
        case .snapshotAnswer(let id, let verdict, let taken):
            self.sender.answered(id, verdict, taken, holder)
        case .raft, .forward, .forwardRefused, .renew, .renewed, .bootstrap, .status,
            .referral, .signIn, .inventory, .providerUse,
            .bodyOpen,
            .bodyChunk, .bodyEnd, .bodyWhole, .bodyStored, .bodyRefused, .bodyAbandoned,
            .fetchBody, .fetchMore, .fetchEnded, .fetchedHead, .fetchedPiece, .fetchFailed,
            .fetchEvents, .fetchedEvents, .exchange:
            return
        }
    }
}
