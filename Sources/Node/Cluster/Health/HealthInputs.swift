// HealthInputs.swift - what the cluster's health depends on, as one node sees it.
//
// See       NodeReasons (gathers them), Operations' HealthReasons (judges them).

package import Primitives
package import QueueModel
package import Replication

package struct HealthInputs: Sendable {
    /// A voter of the configuration, or of the one that it replaces.
    package struct Voter: Sendable {
        package enum Presence: Sendable {
            case reached, absent
            /// A node with this name is connected, but with a different disk.
            case replaced
            /// It runs, on a disk that was rolled back or copied.
            case refused
        }
        /// Nil if no node name is known for this disk.
        package var name: NodeName?
        package var presence: Presence
        package var desired = DesiredState.none
        package var lastError: String?
    }
    /// Any cluster member, voting or not.
    package struct Member: Sendable {
        package var name: NodeName
        package var isVoter: Bool
        package var isReached = true
        package var lastError: String?
        package var desired = DesiredState.none
        /// An operator is draining the member.
        package var isDraining = false
        /// The member has announced a shutdown and was not drained by an operator.
        package var isStopping = false
        /// Low on space.
        package var refusesBodies = false
        /// Entries behind the newest that is known.
        package var lag: UInt64 = 0
    }
    /// Copy counts for unfinished messages. Present only if there is at least one.
    package struct Copies: Sendable {
        /// The fewest copies that any message has: reachable, and in total.
        package var reached: Int
        package var placed: Int
        /// The current replication factor R.
        package var wanted: Int
        /// Copies needed to tolerate as many node failures as the quorum does.
        package var needed: Int
        /// Unreachable holders.
        package var absent: [NodeName]
        /// Reachable nodes that accept copies.
        package var takers: Int
    }

    /// The answering node.
    package var node: NodeName
    /// The node is configured as a single node.
    package var isAlone = false
    package var hasQuorum = true
    /// What the node is waiting for, if it is not yet part of a working cluster.
    package var waitsFor: String?
    /// Set while the first node of a cluster waits to rejoin it with an empty disk.
    package var rejoining: (sentence: String, remedy: String)?
    /// Empty before bootstrap.
    package var voters: [Voter] = []
    package var copies: Copies?
    /// Nil: no node has a zone.
    package var zones: ZoneTolerance?
    /// This node has loaded the queue, but has not opened its listeners yet.
    package var awaitsListeners = false
    /// This node's alarms.
    package var alarms: [Alarm] = []
    /// The alarms among `alarms` under which only the largest owners are refused.
    package var partialAlarms: [Alarm] = []
    /// Alarms in the conditions of peers, which a peer sends even while it starts or stops.
    package var peerAlarms: [(node: NodeName, alarm: Alarm)] = []
    /// A leader that a peer follows, and to which this node has no link.
    package var unreachedLeader: NodeName?
    /// The pairs of other voters that this node reaches, and that do not reach each other.
    package var cutVoters: [(NodeName, NodeName)] = []
    /// Nodes whose state differs from this node's.
    package var stateDiffers: [NodeName] = []
    package var members: [Member] = []
    /// The times that apply to kept content although the settings no longer state them.
    package var unstatedRetention: [String] = []
    /// Nil: the log is at the newest feature level.
    package var levelReadiness: LevelReadiness?
    /// This node handles no mail, because the cluster's feature level is too low for it.
    package var awaitsRaise = false
}
