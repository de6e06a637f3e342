// NodeConditions.swift - describes this node's condition, and gathers StopCheck's inputs.
//
// Takes     the peers' vitals; the applied state.
// Gives     this node's phase and links for its vitals; whether each node may be stopped.
// Why       a node also relays the condition of a peer that a third node does not reach. All nodes
//           then have the same facts, and give the same answer.
// See       StopCheck (the rule), VitalsExchange (the transport).

import API
import MailQueue
import Networking
import NodeAPI
import PeerProtocol
package import Primitives
import QueueModel
import Raft
import Replication
import Spool
import Storage
import Synchronization

extension StopDocument {
    fileprivate init(refusal: String?, isAlwaysNeeded: Bool = false) {
        self.init()
        self.isAllowed = refusal == nil
        self.reason = refusal
        self.isAlwaysNeeded = isAlwaysNeeded
    }
}

extension NodeVitals {
    fileprivate var trouble: String? {
        if self.has(.sessionRefused) {
            return "has a data directory that was rolled back or copied"
        }
        if self.has(.removed) { return "was removed" }
        switch self.phase {
        case .starting: return "is starting"
        case .stopping: return "is stopping"
        case .ready: return self.isStalled ? "has stalled" : nil
        }
    }
}

extension Node {
    private static let relayedMax = 4
    /// With more peers, changes of links wait for the next second. Otherwise the start of a large
    /// cluster would send each node's vitals to all peers once for every link.
    private static let promptPeersMax = 8

    // MARK: Conditions.

    func controlLinkChanged(isUp: Bool) {
        guard self.directory.peers.count <= Self.promptPeersMax else { return }
        self.context.vitals.tellCondition(toNewPeer: isUp)
    }

    func addCondition(to own: inout NodeVitals) {
        let name = self.identity.node
        let isLeaving = self.shared.isLeaving.load(ordering: .relaxed)
        own.phase =
            switch self.phase {
            case .starting, .opening: .starting
            case .ready where self.awaitsListeners: .starting
            case .ready: isLeaving ? .stopping : .ready
            case .stopping, .stopped: .stopping
            }
        own.isStalled = self.context.isStalled(name)
        own.refusesMail = self.context.withholdsMail || self.context.isRefusing(name)
        own.leader = self.leaderName
        let configuration = self.context.machine.configuration
        let unreached = self.context.machine.queue.roster.members.filter { member in
            member.node != name && self.directory[member.node].map(self.hears) != true
        }
        let voters = unreached.filter { configuration.isVoter($0.incarnation) }
        own.unreached = (voters + unreached.filter { !voters.contains($0) }).map(\.node)
        let missed = Set(self.directory.peers.flatMap { self.heardVitals(of: $0)?.unreached ?? [] })
        for peer in self.directory.peers
        where missed.contains(peer.name) && own.relayed.count < Self.relayedMax {
            own.relayed[peer.name] = self.heardVitals(of: peer)?.condition
        }
    }

    private func hears(_ peer: PeerEntry) -> Bool {
        peer.hasControl && SystemClock.bootTime() - peer.heardAt < MemberPeers.silenceMax
    }

    /// Returns nil unless this node has a working link to the peer.
    private func heardVitals(of peer: PeerEntry) -> NodeVitals? {
        guard self.hears(peer) else { return nil }
        // Vitals from an earlier link may describe an earlier process.
        var vitals = (peer.phase == nil ? nil : self.context.vitals[peer.name]) ?? NodeVitals()
        vitals.isStalled = self.context.isStalled(peer.name)
        vitals.refusesMail =
            self.context.withholdsMail(peer.name) || self.context.isRefusing(peer.name)
        return vitals
    }

    /// Returns nil if neither this node nor one of its peers reaches the member.
    private func vitals(of member: Holder) -> NodeVitals? {
        if member.node == self.identity.node {
            return member == self.ownHolder ? self.context.vitals[member.node] : nil
        }
        if let peer = self.directory[member.node], let heard = self.heardVitals(of: peer) {
            return peer.holder == member ? heard : nil
        }
        return self.directory.peers.compactMap { self.heardVitals(of: $0)?.relayed[member.node] }
            .first
    }

    func hasRolledBackDisk(_ member: Holder) -> Bool {
        if member == self.ownHolder { return self.context.has(.sessionRefused) }
        return self.directory[member.node].map { $0.holder == member && $0.isRolledBack } ?? false
    }

    // MARK: The check.

    var stopCheck: StopCheck {
        let holders = self.context.machine.queue.roster.members
        let disks = Set(holders)
        let peers = self.memberPeers
        let now = self.queueTime
        let members = holders.map { holder -> StopCheck.Member in
            let name = holder.node
            var member = StopCheck.Member(name)
            member.isSender = self.inventories[name]?.delivers ?? true
            guard let vitals = self.vitals(of: holder) else {
                member.trouble = "is unreachable"
                return member
            }
            member.trouble = vitals.trouble
            member.unreached = vitals.unreached
            member.handlesMail =
                !vitals.refusesMail && !self.context.machine.isDraining(name, peers)
            member.isSetAside = self.context.machine.scheduler
                .setAside(name, at: now, in: self.context.machine.queue)
                .contains(where: \.isNodeFault)
            member.isSick =
                self.context.isSick(name)
                || vitals.symptoms.contains {
                    ($0.node == name || vitals.has($0.label)) && $0.label.subject == .node
                        && $0.label.severity != .note
                }
            return member
        }
        // The queue of a node that has not caught up may list messages that are long gone. The
        // holders of an unconfirmed message count, since they all have its body before the 250.
        let placements = self.isCaughtUp ? self.context.machine.queue.core.placements : []
        return StopCheck(
            members: members,
            voterSets: self.voterSets.map { voters in
                voters.map { disk in holders.first { $0.incarnation == disk }?.node }
            },
            placements: placements.map {
                ($0.holders.filter(disks.contains).map(\.node), $0.messages)
            },
            copies: Int(self.context.machine.queue.settings.copies),
            assets: placements.isEmpty ? [] : self.assets)
    }

    private var assets: [StopCheck.Asset] {
        self.context.machine.queue.unevenPools.map { pool, nodes in
            let name = pool.isEmpty ? "the default pool" : "pool \(pool)"
            return StopCheck.Asset("an address of \(name)", holders: nodes)
        }
    }

    private var isCaughtUp: Bool { self.phase != .starting && self.phase != .opening }

    /// Whether this node's copy of the queue is current enough to speak for other nodes.
    private var knowsQueue: Bool { self.isCaughtUp && self.hasQuorum }

    /// How many more nodes may fail; see `StopCheck.canLose`.
    func canLose(_ check: StopCheck) -> Int {
        self.mesh != nil && self.knowsQueue ? check.canLose : 0
    }

    func stopVerdict(on name: NodeName, _ check: StopCheck) -> StopDocument {
        guard self.mesh != nil else {
            return StopDocument(refusal: "\(name) is the only node", isAlwaysNeeded: true)
        }
        if let obstacle = check.obstacle(toStopping: name) {
            return StopDocument(
                refusal: check.sentence(about: obstacle, without: name),
                isAlwaysNeeded: check.alwaysNeeds(name))
        }
        let own = self.identity.node
        guard self.knowsQueue || name == own else {
            return StopDocument(
                refusal: "\(own) is starting or has no leader, and cannot answer; ask another node")
        }
        return StopDocument(refusal: nil)
    }

    package func mayStop(_ name: NodeName) -> Bool {
        self.stopVerdict(on: name, self.stopCheck).isAllowed
    }
}
