// LeasePlacement.swift - a node's part in spreading leases: it plans new mail, and sheds leases.
//
// Takes     what this node knows of its peers; a call each second.
// Gives     the rules for MailQueue's NodeChoice; to Delivery, the leases that should move.
// See       Docs/Internals/Delivery.md#placement.

import MailQueue
import NodeAPI
import PeerProtocol
import Primitives
import QueueModel
import Raft
import Replication
import Storage
import Throttle

struct LeasePlacement {
    /// The name of `delivery.connections` in `NodeVitals.figures`.
    static let figure = "max_connections"
    /// Present while less than half of those are open.
    static let underusedFigure = "underused"
    /// How long the view of the peers is used, unless one is lost, slow or withholds mail.
    fileprivate static let viewAge = Duration.milliseconds(100)

    fileprivate var view: (spreading: Spreading, until: Instant)?
    /// This node's leases of a second ago.
    fileprivate var earlierLeases: Set<DeliveryID> = []
    /// Those that Delivery was asked to give back. If they stay, it has begun them.
    fileprivate var shedLeases: Set<DeliveryID> = []
    /// See BusyDelivery.swift.
    var shortSince: Instant?
    /// See LateArrivals.swift.
    var lateArrivals: Set<QueueID> = []

    mutating func peersChanged() { self.view = nil }
}

extension NodeContext {
    /// Nil on a single node.
    func spreading(at now: Instant) -> Spreading? {
        guard self.mesh != nil else { return nil }
        if let view = self.placement.view, now < view.until { return view.spreading }
        var spreading = Spreading()
        spreading.connections = self.clusterSettings.providerConnections
        spreading.publicAddresses = self.machine.queue.publicAddresses
        spreading.isShared = { [providers = self.clusterSettings.providers] in
            providers.provider(named: $0).isShared
        }
        let (own, leader) = (self.identity.node, self.machine.replica.raft.leader)
        spreading.leader = leader == self.machine.id ? own : self.directory.name(of: leader)
        if !self.withholdsMail(own) { spreading.versions[own] = self.kept.basis }
        let peers = self.memberPeers
        for peer in self.directory.peers
        where peer.hasBulk && peers.takesWork(peer.name, peer.incarnation)
            && !self.withholdsMail(peer.name) && !self.directory.isSlow(peer.holder, at: now)
        {
            spreading.versions[peer.name] = peer.inventory?.basis
        }
        for name in spreading.versions.keys {
            // Delivery keeps up to a tenth of its connections for small senders.
            spreading.nodeConnections[name] = self.vitals.figure(LeasePlacement.figure, of: name)
                .map { $0 - $0 / 10 }
            if self.vitals.figure(LeasePlacement.underusedFigure, of: name) != nil {
                spreading.underused.insert(name)
            }
        }
        self.placement.view = (spreading, now + LeasePlacement.viewAge)
        return spreading
    }

    /// Whether the cluster has so much mail that new mail may well leave from another node.
    func isSpreading(at now: Instant) -> Bool {
        self.read { $0.scheduler.isBusy(at: $0.queueTime(at: now)) }
    }

    func planLeases(for message: Enqueue, at now: Instant) -> LeasePlan? {
        var rules = DispatchRules()
        rules.spreading = self.spreading(at: now)
        return self.read {
            $0.scheduler.planLeases(
                for: message, by: $0.session,
                partRecipients: self.clusterSettings.partRecipients, rules: rules,
                now: $0.queueTime(at: now), in: $0.queue)
        }
    }

    /// Call each second.
    func moveWaitingLeases(at now: Instant) {
        guard self.phase == .ready else { return }
        let (session, earlier) = (self.machine.session, self.placement.earlierLeases)
        self.placement.earlierLeases = Set(self.machine.queue.leases(of: session))
        let shed = self.placement.shedLeases.intersection(self.placement.earlierLeases)
        self.placement.shedLeases = []
        guard !earlier.isEmpty else { return }
        var rules = DispatchRules()
        rules.spreading = self.spreading(at: now)
        let time = self.machine.queueTime(at: now)
        let hasWaited = { earlier.contains($0) && !shed.contains($0) }
        var moves = self.machine.scheduler.surplusLeases(
            of: session, now: time, in: self.machine.queue, hasWaited: hasWaited)
        if moves.isEmpty, self.mesh != nil {
            moves = self.machine.scheduler.leasesToMove(
                from: session, rules: rules, now: time, in: self.machine.queue, hasWaited: hasWaited
            )
        }
        guard !moves.isEmpty else { return }
        self.placement.shedLeases = shed.union(moves)
        self.consumer?.shed(moves)
    }
}
