// NodeDepartures.swift - forgets workers that have vanished, and tells when this node was removed.
//
// Takes     a tick each second.
// Gives     the mark `leaving` for a vanished worker; the leader then removes it like any other.
// See       Departures (the rules); Docs/Internals/Membership.md#autoscaling.

import Logging
import NodeAPI
import PeerProtocol
import Primitives
import QueueModel
import Raft
import Replication
import Settings
import Storage

/// What a node remembers about departures.
struct DepartureNotes {
    /// The term in which this node leads, and when it noticed that.
    var leading: (term: UInt64, since: Instant)?
    /// A peer has said that this disk is removed and out of the configuration.
    var isToldRemoved = false
    /// It was asked to leave while it worked, so its removal is meant.
    var wasAskedToLeave = false
}

extension NodeContext {
    /// Whether machines come and go without an operator.
    var isElastic: Bool { self.mesh?.settings.joinSecretFile.isEmpty == false }
}

extension NodeMembers {
    func forgetVanished(after time: Duration?) {
        let (context, peers) = (self.context, self.context.memberPeers)
        guard let time, context.machine.isReadyLeader, context.phase == .ready,
            context.machine.session != .none
        else { return }
        guard let leading = self.departures.leading, leading.term == context.machine.term else {
            self.departures.leading = (context.machine.term, peers.now)
            return
        }
        let vanished = context.machine.vanishedWorkers(
            for: time, leadingSince: leading.since, peers)
        // Queued mail may need a key or an address that only that worker has.
        guard
            let name = vanished.first(where: { context.node?.soleAssets(of: $0).refusal == nil })
        else { return }
        context.logger.notice(
            "a worker has vanished and is forgotten", metadata: ["peer": "\(name)"])
        context.propose(.setDesired(node: name, .leaving), .answer { _ in })
    }
}

extension PeerEntry {
    var hasClients: Bool { self.takesClients || self.status?.sessionsIn != 0 }

    /// See `Node.takesClients`.
    var takesClients: Bool {
        guard let reports = self.drainReports else { return true }
        return reports.latest - reports.first < MembershipController.balancerTime + .seconds(1.5)
    }
}

extension Node {
    /// Whether this disk's removal is committed, and no quorum needs its vote any more.
    var hasDeparted: Bool {
        let votes = self.context.machine.configuration.isVoter(self.identity.incarnation)
        return self.context.isElastic && self.context.has(.removed)
            && (self.members.departures.isToldRemoved || !votes)
    }

    /// The end of this node's own removal. It can ask nobody, since its links close.
    func ownDeparture(_ change: ClusterChange) -> ClusterProgress? {
        guard change.verb == .remove, change.node == self.identity.node, self.hasDeparted else {
            return nil
        }
        var progress = self.progress(of: change, self.identity.node)
        progress.isDone = true
        return progress
    }
}

extension NodeAccess {
    /// Whether the cluster has removed this disk, and not at a request that this process has seen.
    package func wasRemovedUnexpectedly() async -> Bool {
        await self.onLoop { $0.hasDeparted && !$0.members.departures.wasAskedToLeave }
    }
}
