// PeerDirectory.swift - the other nodes as this one knows them now.
//
// Takes     link events, peer status reports.
// Gives     members' names, reachable holders, peer status.
// Limits    one entry per name; the mesh limits the number of names.

import NodeAPI
import PeerProtocol
import Primitives
import QueueModel
import Spool

/// What is known of one peer.
struct PeerEntry {
    var name: NodeName
    /// The incarnation seen on the latest link.
    var incarnation: Incarnation
    /// 0 if the peer had no cluster when it connected.
    var cluster: ClusterID
    /// Where it can be dialed; "": nowhere.
    var host: String
    var port: UInt16
    var hasControl = false
    var hasBulk = false
    /// When the control link came up.
    var linkedAt = Instant.zero
    var status: PeerStatus?
    /// It is nil until the peer's vitals have arrived on the current control link.
    var phase: NodeVitals.Phase?
    /// The peer's last vitals said so. The flag outlives the link.
    var isRolledBack = false
    /// Nil until the peer has told it. It outlives the link.
    var inventory: NodeInventory?
    /// When the first and the latest report arrived of those in a row that say that it drains.
    var drainReports: (first: Instant, latest: Instant)?
    /// The peer's wall clock, as in `MajorityClock`; nil: no report on this link.
    var clockEpoch: WallTime?
    /// Until this time the peer is the last choice for copies; nil if it was never slow.
    var slowUntil: Instant?
    /// When the peer's last message arrived.
    var heardAt: Instant
    /// See `MemberPeer.level`. It outlives the link.
    var level: UInt8

    var holder: Holder { Holder(node: self.name, incarnation: self.incarnation) }
}

struct PeerDirectory {
    /// By name, ascending.
    private(set) var peers: [PeerEntry] = []

    private func index(of name: NodeName) -> Int? { self.peers.firstIndex { $0.name == name } }

    subscript(name: NodeName) -> PeerEntry? { self.index(of: name).map { self.peers[$0] } }

    /// The member's name; nil if it has never connected.
    func name(of member: Incarnation) -> NodeName? {
        self.peers.first { $0.incarnation == member }?.name
    }

    mutating func up(_ peer: Hello, _ link: PeerLinkKind, at now: Instant) {
        let level = min(UInt8(clamping: peer.featureLevel), FeatureLevel.newest)
        let fresh = PeerEntry(
            name: peer.node, incarnation: peer.incarnation, cluster: peer.cluster,
            host: peer.host, port: peer.port, heardAt: now, level: level)
        let index: Int
        if let known = self.index(of: peer.node) {
            index = known
        } else {
            index = self.peers.firstIndex { $0.name > peer.node } ?? self.peers.count
            self.peers.insert(fresh, at: index)
        }
        if self.peers[index].incarnation != peer.incarnation { self.peers[index] = fresh }
        self.peers[index].heardAt = now
        self.peers[index].level = level
        self.peers[index].cluster = peer.cluster
        self.peers[index].host = peer.host
        self.peers[index].port = peer.port
        switch link {
        case .control:
            self.peers[index].hasControl = true
            self.peers[index].linkedAt = now
            self.peers[index].phase = nil
        case .bulk: self.peers[index].hasBulk = true
        }
    }

    mutating func down(_ name: NodeName, _ incarnation: Incarnation, _ link: PeerLinkKind) {
        guard let index = self.index(of: name), self.peers[index].incarnation == incarnation else {
            return
        }
        switch link {
        case .control:
            self.peers[index].hasControl = false
            self.peers[index].clockEpoch = nil
            self.peers[index].phase = nil
            self.peers[index].drainReports = nil
        case .bulk: self.peers[index].hasBulk = false
        }
    }

    mutating func heard(_ name: NodeName, at now: Instant) {
        if let index = self.index(of: name) { self.peers[index].heardAt = now }
    }

    mutating func note(_ inventory: NodeInventory, of name: NodeName) {
        if let index = self.index(of: name) { self.peers[index].inventory = inventory }
    }

    mutating func note(_ vitals: NodeVitals, of name: NodeName) {
        guard let index = self.index(of: name) else { return }
        self.peers[index].phase = vitals.phase
        self.peers[index].isRolledBack = vitals.has(.sessionRefused)
    }

    /// The report's transit time is negligible compared with the allowed clock skew.
    mutating func recordStatus(_ name: NodeName, _ status: PeerStatus) {
        guard let index = self.index(of: name) else { return }
        self.peers[index].status = status
        let now = self.peers[index].heardAt
        let first = self.peers[index].drainReports?.first ?? now
        self.peers[index].drainReports = status.isDraining ? (first, now) : nil
        if self.peers[index].hasControl {
            self.peers[index].clockEpoch = status.wall + (Instant.zero - now)
        }
    }

    /// Connected peers whose reported clock satisfies the predicate.
    func clocks(where isIt: (WallTime) -> Bool) -> [Incarnation] {
        self.peers.filter { $0.clockEpoch.map(isIt) ?? false }.map(\.incarnation)
    }

    /// Marks a peer as slow because a body placement waited too long for it.
    mutating func markSlow(_ holder: Holder, until: Instant) {
        guard let index = self.index(of: holder.node), self.peers[index].holder == holder else {
            return
        }
        self.peers[index].slowUntil = until
    }

    func isSlow(_ holder: Holder, at now: Instant) -> Bool {
        self[holder.node].map { $0.holder == holder && $0.slowUntil ?? now > now } ?? false
    }

    /// For `BodyCandidates`.
    var bodyPeers: [BodyPeer] {
        self.peers.map {
            BodyPeer(
                holder: $0.holder, isUp: $0.hasBulk,
                // A rolled-back disk gets no new copies, but may still serve its old copies.
                isLowOnDisk: $0.isRolledBack || $0.status?.refusesBodies == true,
                isDraining: $0.status?.isDraining ?? false)
        }
    }
}
