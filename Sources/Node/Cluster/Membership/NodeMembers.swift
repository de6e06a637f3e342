// NodeMembers.swift - the driver of MembershipController.
//
// Takes     link state, peer status, the applied member rows, ticks.
// Gives     inputs to MembershipController; its results to the mesh, body placement and operators.
// See       MembershipController (what is done when), NodeMachineMembers, NodeChanges (operators'
//           commands), Docs/Internals/Architecture.md.

import Logging
import MailQueue
import Networking
import PeerProtocol
import Primitives
import QueueModel
import Raft
import Replication
import Settings
import Spool
import Storage
import Synchronization

/// Confined to the node's loop.
final class NodeMembers {
    let context: NodeContext
    var controller = MembershipController()
    var removals = RemovedNodes()
    var departures = DepartureNotes()
    /// The node was drained before this process took mail, so no balancer needs time to notice.
    private var beganDrained = false
    /// See `NodeMachine.awaitsRaise`.
    private(set) var awaitsRaise = false
    private var hasWarnedOfLevel = false
    private let placements: BodyReplicator
    private let stores: PendingStores

    init(_ context: NodeContext, _ placements: BodyReplicator, _ stores: PendingStores) {
        self.context = context
        self.placements = placements
        self.stores = stores
    }

    /// With each tick.
    func keep(_ now: Instant) {
        guard self.controller.looks(at: now) else { return }
        self.beganDrained = self.beganDrained && self.isToDrain
        // The rows seldom change, and `memberPeers` is not cheap.
        if self.context.machine.queue.roster.memberViews != self.controller.views {
            for news in self.controller.news(self.context.machine, self.context.memberPeers) {
                self.react(to: news, now)
            }
        }
        self.noteOwnDeparture()
        self.forgetRemoved(now)
        self.leaveEarlierReleases()
        var peers = self.context.memberPeers
        self.noteLevelWait(peers)
        peers.unfit = self.context.node?.newcomers.unfit ?? []
        var condition = MembershipController.Condition(
            isStopping: self.context.phase == .stopping,
            isLowOnDisk: self.context.storage.level != .normal,
            syncsSince: self.context.othersCanLead ? self.stores.first?.since : nil)
        condition.betterLeaders = self.context.sounderLeaders ?? self.context.betterLeaders
        let (founders, settings, clocks) = (
            self.context.founders, self.context.newSettings, self.context.clocks
        )
        let steps = self.controller.keep(
            &self.context.machine, peers, founders, condition, settings: settings, at: clocks)
        for step in steps { self.say(step) }
        if !steps.isEmpty { self.context.planTurn() }
    }

    /// Call in each turn while the level is too low, because a single node has no ticks then.
    func raiseLevel() {
        let (peers, clocks) = (self.context.memberPeers, self.context.clocks)
        guard let step = self.controller.raiseIfDue(&self.context.machine, peers, at: clocks) else {
            return
        }
        self.say(step)
    }

    // MARK: Every node.

    private func noteLevelWait(_ peers: MemberPeers) {
        self.awaitsRaise = self.context.read { $0.awaitsRaise(peers) }
        guard self.awaitsRaise, !self.hasWarnedOfLevel else { return }
        self.hasWarnedOfLevel = true
        self.context.logger.warning(
            "this node handles no mail until the previous upgrade is finalized",
            metadata: ["remedy": "\(LevelReadiness.waitRemedy)"])
    }

    private func react(to news: MembershipController.News, _ now: Instant) {
        switch news {
        case .address(let view):
            self.context.mesh?.learn(
                view.name, address: Endpoint(host: view.host, port: Int(view.port)))
        // Update pending placements: new members may take copies; removed members' copies are lost.
        case .joined(let holder): self.placements.joined(holder)
        case .gone(let holder): self.placements.removed(holder)
        case .drains(let isDraining):
            self.context.shared.isDraining.store(isDraining, ordering: .relaxed)
            self.context.logger.notice(
                isDraining ? "draining at an operator's request" : "no longer draining")
            self.context.updateObstacle()
            // Peers use this status to assign work and leadership.
            self.context.sendStatus()
        case .removed: self.context.noteRemoval("its removal is committed")
        }
    }

    private func noteOwnDeparture() {
        guard self.context.isElastic, self.context.phase == .ready,
            let own = self.controller.views.first(where: { $0.name == self.context.identity.node }),
            own.desired != .removed
        else { return }
        self.departures.wasAskedToLeave = own.desired.isLeaving && !self.beganDrained
    }

    /// Whether new sessions are refused because an operator is draining this node.
    var isDrained: Bool {
        self.beganDrained || self.controller.isDrained(at: SystemClock.bootTime())
    }

    private var isToDrain: Bool {
        self.context.machine.queue.roster.isDraining(self.context.identity.node)
    }

    /// Call when the node has caught up, before it takes mail.
    func beginServing() { self.beganDrained = self.isToDrain }

    // MARK: Leader.

    /// The voter that should lead instead of this leader; nil: there is none.
    var successor: MemberID? { self.context.machine.successor(self.context.memberPeers) }

    private func say(_ step: MembershipController.Step) {
        switch step {
        case .settings, .forget, .transferLeadership, .releaseVote: break
        case .raise(let level):
            // A new cluster has no earlier release to go back to.
            guard !self.controller.isNewCluster else { break }
            self.context.logger.notice(
                "the log goes to a new feature level: an earlier release cannot read it",
                metadata: ["feature_level": "\(level)"])
        case .admit(let admission):
            self.context.logger.notice(
                "a node is joining the cluster",
                metadata: [
                    "peer": "\(admission.node)",
                    "incarnation": "\(Base32.text(admission.incarnation.raw))",
                ])
        case .remove(let removal):
            self.context.logger.notice(
                "a node leaves the cluster", metadata: ["peer": "\(removal.node)"])
        case .finishRemoval(let node):
            self.context.logger.warning(
                "a removal was cancelled too late and is completed",
                metadata: [
                    "peer": "\(node)",
                    "remedy": "Stop that node. With an empty data directory it can join again.",
                ])
        case .change(let change):
            self.context.logger.notice(
                "cluster membership is changing",
                metadata: [
                    "change": "\(change.changes.map { "\($0.what) \(self.text(of: $0.member))" })"
                ])
        }
    }

    /// Disconnects members that were downgraded as the level was raised: they cannot read the log.
    private func leaveEarlierReleases() {
        for line in self.context.directory.peers
        where line.level < self.context.machine.queue.level && (line.hasControl || line.hasBulk) {
            self.context.mesh?.disconnect(line.name)
        }
    }

    private func text(of member: MemberID) -> String {
        let id = Base32.text(member.raw)
        return self.context.directory.name(of: member).map { "\($0) (\(id))" } ?? id
    }

    /// Records members' acknowledged indexes once a second, to detect rolled-back disks.
    func noteAcknowledged() {
        guard let mesh = self.context.mesh, self.context.machine.isReadyLeader else { return }
        for peer in self.context.machine.replica.raft.membership.peers
        where peer.id != self.context.machine.id {
            guard peer.progress.match > 0 else { continue }
            mesh.acknowledged(
                peer.id, index: peer.progress.match, term: self.context.machine.term,
                commit: self.context.machine.commit)
        }
    }
}

extension NodeContext {
    /// What is known of peers now. It must not read `machine`, which asks for it while it changes.
    var memberPeers: MemberPeers {
        let lines = self.directory.peers.map { line in
            var peer = MemberPeer(
                line.holder, isOfCluster: line.cluster == self.cluster,
                hasControl: line.hasControl, hasBulk: line.hasBulk, heardAt: line.heardAt)
            peer.host = line.host
            peer.port = line.port
            peer.linkedAt = line.linkedAt
            peer.isDraining = line.status?.isDraining ?? false
            peer.hasClients = line.hasClients
            peer.refusesBodies = line.status?.refusesBodies ?? false
            peer.withholdsMail = self.withholdsMail(line.name)
            peer.isSick = self.isSick(line.name)
            peer.level = line.level
            peer.applied = line.status?.applied.index
            return peer
        }
        var peers = MemberPeers(
            own: self.ownHolder, lines, startedAt: self.startedAt, now: SystemClock.bootTime())
        peers.handedOverContent = self.handedOverContent
        return peers
    }

    /// Nil on a single node, or before the bootstrap record is known.
    var founders: Founders? {
        guard self.mesh != nil, let record else { return nil }
        return self.founders(of: record)
    }

    func founders(of record: BootstrapRecord) -> Founders {
        var founders = Founders(
            members: record.members, seeds: self.options.seeds?.names ?? [],
            count: self.options.seeds?.names.count ?? 1)
        founders.isElastic = self.isElastic
        return founders
    }

    /// Peers that may take copies. Only members qualify: an Enqueue that names another holder is
    /// refused. Leaving members rank after all others except slow ones.
    func bodyHolders(_ now: Instant) -> [BodyPeer] {
        let members = self.machine.queue.roster.members
        let leaving = self.machine.queue.roster.leavingHolders
        var peers = self.directory.bodyPeers.filter { members.contains($0.holder) }
        for position in peers.indices where leaving.contains(peers[position].holder) {
            peers[position].isDraining = true
        }
        for position in peers.indices {
            peers[position].isSlow =
                self.directory.isSlow(peers[position].holder, at: now)
                || self.isStalled(peers[position].holder.node)
                // Such a peer keeps its last space for its own clients, unless a copy needs it.
                || self.shortDisks.contains(peers[position].holder.node)
        }
        return peers
    }
}
