// StateComparison.swift - whether all nodes have the same state at the same index (invariant 7).
//
// Takes     the leader's comparison points (tick entries); the hashes of local and peer
//           checkpoints.
// Gives     a checkpoint at the same entry on every node, so that the hashes it computes anyway can
//           be compared; an alarm that names a node that differs.
// Limits    the last `remembered` hashes. A node that lags further, or is busy with another
//           checkpoint at a comparison point, is compared at the next comparison point.
// Never     stops a node: two nodes cannot tell which is right. The operator gets instructions.
// See       Checkpoints, Docs/Guides/HighAvailability.md.

import Logging
import Networking
import NodeAPI
import PeerProtocol
import Primitives
import QueueModel
import Raft
import Replication
import Storage

/// The hashes of this node's latest checkpoints.
struct StateHashes {
    /// How many hashes to keep for peers that reach the same index later.
    private static let remembered = 8
    /// Ascending.
    private(set) var digests: [StateDigest] = []

    var newest: StateDigest { self.digests.last ?? .none }

    mutating func add(_ digest: StateDigest) {
        self.digests.append(digest)
        if self.digests.count > Self.remembered { self.digests.removeFirst() }
    }

    /// Nil: this node has no hash of that index.
    func agrees(with digest: StateDigest) -> Bool? {
        self.digests.first { $0.index == digest.index }.map { $0.hash == digest.hash }
    }
}

/// Confined to the node's loop.
final class StateComparison {
    /// While the state changes, the leader proposes a comparison point this often.
    private static let interval = Duration.seconds(60)

    private let context: NodeContext
    private let checkpoints: Checkpoints
    /// The applied index and time when this node last proposed a comparison point as leader.
    private var proposed: (index: UInt64, at: Instant) = (0, .zero)
    /// Nodes whose state differs.
    private(set) var differing: Set<NodeName> = []

    init(_ context: NodeContext, _ checkpoints: Checkpoints) {
        self.context = context
        self.checkpoints = checkpoints
    }

    /// On the leader, proposes a comparison point if one is due. Runs once a second.
    func proposeIfDue(_ now: Instant) {
        guard self.context.mesh != nil, self.context.phase == .ready,
            self.context.machine.isReadyLeader,
            now - self.proposed.at >= Self.interval,
            // The comparison point itself is an entry.
            self.context.machine.applied.index > self.proposed.index + 1
        else { return }
        self.proposed = (self.context.machine.applied.index, now)
        self.context.proposeAsLeader(Command(.tick))
    }

    /// An entry was applied: at a comparison point all nodes begin a checkpoint.
    func ticked() {
        guard self.context.mesh != nil, self.context.phase == .ready,
            !self.checkpoints.isRunning, !FileQuota.isExhausted
        else { return }
        self.checkpoints.make { _ in }
    }

    /// Compares a peer's latest checkpoint hash with the local one.
    func compare(_ node: NodeName, _ digest: StateDigest) {
        guard digest != .none, let agrees = self.checkpoints.hashes.agrees(with: digest) else {
            return
        }
        if agrees {
            guard self.differing.remove(node) != nil else { return }
        } else {
            guard self.differing.insert(node).inserted else { return }
            self.context.metrics.stateDiffers()
            self.context.logger.critical(
                "another node has another state at the same entry",
                metadata: [
                    "peer": "\(node)", "index": "\(digest.index)",
                    "remedy": """
                    Find the node that differs from the majority (each names the others), stop \
                    it, and start it with an empty data directory. Keep the old one, and \
                    report this: it is a fault of this program, or of that machine's memory.
                    """,
                ])
        }
        guard !self.differing.isEmpty else { return self.context.end(.stateDiffers) }
        self.context.raise(
            .stateDiffers,
            "the state of \(self.differing.sorted().joined(separator: " and ")) differs from that "
                + "of \(self.context.identity.node) at the same log entry")
    }
}
