// NodeConditions.swift - tells the peers this node's condition, and gathers StopCheck's inputs.
//
// Takes     the peers' conditions, which arrive in their vitals; the applied state.
// Gives     this node's condition, at once when it changes; whether each node may be stopped.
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

extension NodeCondition {
    /// The node's data directory may lack bodies that the queue attributes to it.
    var isRolledBack: Bool { self.alarms.contains(Alarm.sessionRefused.rawValue) }

    fileprivate var trouble: String? {
        if self.isRolledBack { return "has a data directory that was rolled back or copied" }
        if self.alarms.contains(Alarm.removed.rawValue) { return "was removed" }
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

    /// Sends the vitals at once if the condition has changed, or if a peer has just connected.
    func tellCondition(toNewPeer: Bool = false) {
        guard self.mesh != nil else { return }
        let vitals = self.context.vitals
        let own = self.ownCondition
        let missed = Set(self.directory.peers.flatMap { $0.condition?.unreached ?? [] })
        var relayed: [NodeName: NodeCondition] = [:]
        for peer in self.directory.peers
        where missed.contains(peer.name) && relayed.count < Self.relayedMax {
            relayed[peer.name] = self.heardCondition(of: peer)
        }
        let isNews = own != vitals.condition || relayed != vitals.relayed
        vitals.condition = own
        vitals.relayed = relayed
        if isNews || toNewPeer { vitals.sendNow() }
    }

    func controlLinkChanged(isUp: Bool) {
        if self.directory.peers.count <= Self.promptPeersMax { self.tellCondition(toNewPeer: isUp) }
    }

    private var ownCondition: NodeCondition {
        let name = self.identity.node
        let isLeaving = self.shared.isLeaving.load(ordering: .relaxed)
        let phase: NodeCondition.Phase =
            switch self.phase {
            case .starting, .opening: .starting
            case .ready where self.awaitsListeners: .starting
            case .ready: isLeaving ? .stopping : .ready
            case .stopping, .stopped: .stopping
            }
        var own = NodeCondition(phase)
        own.isStalled = self.context.isStalled(name)
        own.refusesMail = self.context.withholdsMail || self.context.isRefusing(name)
        own.leader = self.leaderName
        own.alarms = self.alarms.map(\.rawValue)
        let configuration = self.context.machine.configuration
        let unreached = self.context.machine.queue.roster.members.filter { member in
            member.node != name && self.directory[member.node].map(self.hears) != true
        }
        let voters = unreached.filter { configuration.isVoter($0.incarnation) }
        own.unreached = (voters + unreached.filter { !voters.contains($0) }).map(\.node)
        return own
    }

    private func hears(_ peer: PeerEntry) -> Bool {
        peer.hasControl && SystemClock.bootTime() - peer.heardAt < MemberPeers.silenceMax
    }

    /// Returns nil unless this node has a working link to the peer.
    private func heardCondition(of peer: PeerEntry) -> NodeCondition? {
        guard self.hears(peer) else { return nil }
        var condition = peer.condition ?? NodeCondition(.starting)
        condition.isStalled = self.context.isStalled(peer.name)
        condition.refusesMail =
            self.context.withholdsMail(peer.name) || self.context.isRefusing(peer.name)
        return condition
    }

    /// Returns nil if neither this node nor one of its peers reaches the member.
    private func condition(of member: Holder) -> NodeCondition? {
        if member == self.ownHolder { return self.ownCondition }
        if let peer = self.directory[member.node], let heard = self.heardCondition(of: peer) {
            return peer.holder == member ? heard : nil
        }
        guard member.node != self.identity.node else { return nil }
        for peer in self.directory.peers where peer.condition != nil && self.hears(peer) {
            if let relayed = self.context.vitals[peer.name]?.relayed[member.node] { return relayed }
        }
        return nil
    }

    func hasRolledBackDisk(_ member: Holder) -> Bool {
        if member == self.ownHolder { return self.alarms.contains(.sessionRefused) }
        return self.directory[member.node].map { $0.holder == member && $0.isRolledBack } ?? false
    }

    // MARK: Findings for the status.

    /// Adds what only the peers' conditions show.
    func addConditions(to inputs: inout HealthInputs) {
        let own = self.identity.node
        let heard = self.directory.peers.filter(self.hears).compactMap { peer in
            peer.condition.map { (name: peer.name, condition: $0) }
        }
        for (name, condition) in heard {
            // A ready node reports its alarms as symptoms, in its own words.
            let alarms = condition.alarms.compactMap { Alarm(rawValue: $0) }.filter {
                $0 == .sessionRefused
                    || (condition.phase != .ready && ![.quota, .removed].contains($0))
            }
            inputs.peerAlarms += alarms.map { (name, $0) }
            if let leader = condition.leader, leader != own, !condition.unreached.contains(leader),
                self.directory[leader]?.hasControl != true
            {
                inputs.unreachedLeader = leader
            }
        }
        // A node that was paused misses all its peers for a moment, which shows no broken link.
        let voters = heard.filter { peer in
            !peer.condition.unreached.contains(own)
                && inputs.voters.contains { $0.name == peer.name }
        }
        for one in voters {
            for other in voters
            where one.name < other.name && one.condition.unreached.contains(other.name)
                && other.condition.unreached.contains(one.name)
            {
                inputs.cutVoters.append((one.name, other.name))
            }
        }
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
            guard let condition = self.condition(of: holder) else {
                member.trouble = "is unreachable"
                return member
            }
            member.trouble = condition.trouble
            member.unreached = condition.unreached
            member.handlesMail =
                !condition.refusesMail && !self.context.machine.isDraining(name, peers)
            member.isSetAside = self.context.machine.scheduler
                .setAside(name, at: now, in: self.context.machine.queue)
                .contains(where: \.isNodeFault)
            member.isSick = !condition.alarms.isEmpty || self.reportsOwnFault(name)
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

    private func reportsOwnFault(_ name: NodeName) -> Bool {
        self.context.isSick(name)
            || (self.context.vitals[name]?.symptoms ?? []).contains {
                $0.node == name && $0.label.subject == .node && $0.label.severity != .note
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
