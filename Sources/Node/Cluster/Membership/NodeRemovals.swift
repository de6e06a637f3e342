// NodeRemovals.swift - disconnects removed nodes and tells them why.
//
// Takes     the member rows, the configuration, each connecting peer's Hello, ticks.
// Gives     names for the mesh to forget; `removed` refusals.
// Order     1 The row says removed, and none of the node's disks is in the configuration. 2 Its
//           links stay up for `farewellTime`, so it can apply its own removal. 3 The links close,
//           and the name is forgotten until it is a member again. A removed disk that connects
//           later is told in the goodbye frame, because it no longer receives the log.
// Never     refuses an unknown disk as removed: a node may rejoin with an empty disk.
// See       PeerMesh.forget, NodeMembers; Docs/Internals/Formats.md, "Who dials" and
//           "Refusals".

import Logging
import MailQueue
import NodeAPI
package import PeerProtocol
import Primitives
import QueueModel
import Raft
import Replication
import Storage

/// Tracks when nodes were removed.
struct RemovedNodes {
    /// How long links stay up after a removal.
    static let farewellTime = Duration.seconds(5)

    private struct Line {
        var name: NodeName
        var since: Instant
    }
    /// In the order in which they were seen to be removed.
    private var lines: [Line] = []

    /// Returns those of the removed `names` whose `farewellTime` has passed.
    mutating func due(_ names: [NodeName], _ now: Instant) -> [NodeName] {
        // Machines of an auto-scaling group leave thousands of names.
        let (removed, known) = (Set(names), Set(self.lines.map(\.name)))
        self.lines.removeAll { !removed.contains($0.name) }
        for name in names where !known.contains(name) {
            self.lines.append(Line(name: name, since: now))
        }
        return self.lines.filter { now - $0.since >= Self.farewellTime }.map(\.name)
    }
}

extension NodeMembers {
    /// Called with each membership check.
    func forgetRemoved(_ now: Instant) {
        guard let mesh = self.context.mesh else { return }
        let gone = self.controller.views.filter {
            $0.desired == .removed && $0.name != self.context.identity.node && !self.hasMember($0)
        }
        for view in self.controller.views where view.desired != .removed {
            mesh.remember(view.name)
        }
        for name in self.removals.due(gone.map(\.name), now) {
            // Another disk of that name, about to be admitted.
            if let line = self.context.directory[name], line.hasControl || line.hasBulk,
                !self.context.machine.queue.roster.isRetired(name, line.incarnation)
            {
                continue
            }
            mesh.forget(name)
        }
    }

    func isConfigured(_ name: NodeName) -> Bool {
        self.context.machine.queue.roster.memberViews.contains {
            $0.name == name && self.hasMember($0)
        }
    }

    /// Whether any disk of this node is in the Raft configuration.
    private func hasMember(_ view: MemberView) -> Bool {
        let founders =
            self.context.record?.members.filter { $0.name == view.name }.map(\.incarnation) ?? []
        return (founders + view.disks.map(\.incarnation) + view.retired).contains {
            self.context.machine.configuration.contains($0)
        }
    }
}

extension Node {
    package func refusal(of peer: Hello) -> LinkRefusal? {
        if self.context.machine.queue.roster.isRetired(peer.node, peer.incarnation),
            !self.context.machine.configuration.contains(peer.incarnation)
        {
            return LinkRefusal(.removed, LinkRefusal.removedSentence)
        }
        // Entries above the peer's level would end its process on every start.
        let level = UInt32(self.context.machine.queue.level)
        return peer.featureLevel < level
            ? LinkRefusal(.featureLevel(peer.featureLevel, least: level)) : nil
    }

    /// A peer's claim about this node only raises a problem for the operator.
    package func peerRefused(_ who: String, _ refusal: LinkRefusal) {
        switch refusal.cause {
        case .successor: self.storage.fence()
        case .toldRemoved:
            self.members.departures.isToldRemoved = true
            self.context.noteRemoval("\(who) says so")
        case .toldRolledBack: self.context.noteRolledBackDisk("\(who) says so")
        case _: return
        }
    }
}

extension NodeContext {
    /// An operator has usually asked for the removal, so it is no error.
    func noteRemoval(_ evidence: String) {
        guard !self.has(.removed) else { return }
        self.raise(.removed, "\(self.identity.node) was removed from the cluster")
        self.logger.notice(
            "this node was removed from the cluster",
            metadata: ["evidence": "\(evidence)", "remedy": "\(ProblemKind.removed.remedy)"])
    }

    func noteRolledBackDisk(_ evidence: String) {
        guard !self.has(.sessionRefused) else { return }
        self.raise(
            .sessionRefused, "the data directory of \(self.identity.node) was rolled back or copied"
        )
        self.logger.error(
            "this node's data directory was rolled back or copied",
            metadata: ["evidence": "\(evidence)", "remedy": "\(ProblemKind.sessionRefused.remedy)"])
    }
}
