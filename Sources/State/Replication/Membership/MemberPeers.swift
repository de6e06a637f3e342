// MemberPeers.swift - the other nodes as this one knows them at one instant.
//
// Takes     link state from the driver, and each peer's latest status.
// Gives     which peers respond, which are draining, and which node owns a disk.
// Limits    one entry per name; the driver limits the number of names.
// See       MembershipController, NodeMachineMembers.

package import Primitives
import QueueModel
package import Spool

/// What is known of one peer.
package struct MemberPeer: Hashable, Sendable {
    package var name: NodeName
    /// The incarnation seen on the latest link.
    package var incarnation: Incarnation
    /// Where it can be dialed; "": nowhere.
    package var host = ""
    package var port: UInt16 = 0
    /// Its Hello named this node's cluster.
    package var isOfCluster: Bool
    package var hasControl: Bool
    package var hasBulk: Bool
    /// When the peer's last message arrived.
    package var heardAt: Instant
    /// When its control link came up.
    package var linkedAt = Instant.zero
    /// As last reported by the peer: an operator is draining it, or it is shutting down.
    package var isDraining = false
    /// It takes new clients, or still has sessions.
    package var hasClients = false
    /// As last reported by the peer: it is low on disk space.
    package var refusesBodies = false
    /// It has stalled, or lacks what it needs to handle mail.
    package var withholdsMail = false
    /// It has stalled, or its clock is wrong: it should lead only if no other voter can.
    package var isSick = false
    /// The highest feature level in the peer's last Hello, capped at this node's newest.
    package var level = FeatureLevel.newest
    /// The applied index in the peer's last status; nil before the first.
    package var applied: UInt64?

    package init(
        _ holder: Holder, isOfCluster: Bool, hasControl: Bool, hasBulk: Bool, heardAt: Instant
    ) {
        self.name = holder.node
        self.incarnation = holder.incarnation
        self.isOfCluster = isOfCluster
        self.hasControl = hasControl
        self.hasBulk = hasBulk
        self.heardAt = heardAt
    }

    package var holder: Holder { Holder(node: self.name, incarnation: self.incarnation) }
}

package struct MemberPeers: Sendable {
    /// Leaving members whose kept content others have copied. Nil: none waits for that.
    package var handedOverContent: [Holder]?
    /// A peer that is silent for this long counts as unresponsive.
    package static let silenceMax = Duration.seconds(3)
    /// No vote moves to or among nodes whose link is younger: they may be failing again and again.
    package static let steadyAfter = Duration.seconds(5)

    /// This node.
    package let own: Holder
    /// Sorted by name; excludes this node.
    package let lines: [MemberPeer]
    package let now: Instant
    /// When this process started.
    package let startedAt: Instant
    /// New nodes that must not be admitted, because the queue may not fit into their memory.
    package var unfit: [NodeName] = []

    package init(
        own: Holder, _ lines: [MemberPeer], startedAt: Instant = .zero, now: Instant
    ) {
        self.own = own
        self.lines = lines
        self.startedAt = startedAt
        self.now = now
    }

    package subscript(name: NodeName) -> MemberPeer? { self.lines.first { $0.name == name } }

    /// The peer with this disk, if known.
    package func peer(of disk: Incarnation) -> MemberPeer? {
        self.lines.first { $0.incarnation == disk }
    }

    /// Whether this disk may get more leases: it responds, and neither drains nor withholds mail.
    package func takesWork(_ name: NodeName, _ disk: Incarnation) -> Bool {
        self.answers(name, disk) && self[name].map { $0.isDraining || $0.withholdsMail } != true
    }

    /// Whether this disk has a control link and was heard recently.
    package func answers(_ name: NodeName, _ disk: Incarnation) -> Bool {
        if disk == self.own.incarnation { return true }
        guard let peer = self[name], peer.incarnation == disk, peer.hasControl else { return false }
        return self.now - peer.heardAt < Self.silenceMax
    }
}
