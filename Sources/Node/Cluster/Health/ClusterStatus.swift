// ClusterStatus.swift - what one node knows of the cluster: a report for each node, and problems.
//
// The node fills in the facts, without waiting for any peer (NodeStatus.swift). Operations'
// `judge` then derives the problems from the reports and the queue, and completes the document.

package import API
package import NodeAPI
package import Primitives
package import QueueModel
package import Replication

/// What the answering node knows of one node. The report has its document's members too.
@dynamicMemberLookup
package struct NodeReport: Sendable {
    package enum State: String, Sendable {
        case starting, ready, draining, stopping, unreachable
    }

    /// What has become of the disk with which the node votes.
    package enum Vote: Sendable {
        case reached, absent
        /// The node is connected, but with a different disk.
        case replaced
        /// The node runs on a disk that was rolled back or copied.
        case refused
    }

    package var document: ClusterDocument.Node
    package var state: State
    /// What the node says about itself. It is nil if the node has sent nothing lately.
    package var vitals: NodeVitals?
    /// It is nil for a worker. Both halves of a joint configuration count.
    package var vote: Vote?
    package var desired = DesiredState.none
    /// An operator has drained the node.
    package var isDrained = false
    /// The node has announced a stop, and is not ready again.
    package var hasStoppedInOrder = false
    /// The peer is low on disk space.
    package var refusesBodies = false

    package subscript<Value>(dynamicMember path: Swift.KeyPath<ClusterDocument.Node, Value>)
        -> Value
    { self.document[keyPath: path] }
}

/// Counts are of the answering node's applied state. The status has its document's members too.
@dynamicMemberLookup
package struct ClusterStatus: Sendable {
    /// The copies of the queued messages.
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

    /// The answer to `GET /v1/cluster`.
    package var document: ClusterDocument
    package var term: UInt64 = 0
    package var nodes: [NodeReport] = []
    /// The node is configured as a single node.
    package var isAlone = false
    package var hasQuorum = true
    /// This node handles no mail, because the cluster's feature level is too low for it.
    package var awaitsRaise = false
    /// It is nil if no mail is queued.
    package var copies: Copies?
    /// It is nil if no node has a zone.
    package var tolerance: ZoneTolerance?
    /// It is nil if the log is at the newest feature level.
    package var levelReadiness: LevelReadiness?
    /// Mail waits, but none has come or left since this node started.
    package var isBlindToMail = false
    /// The node adds the problems that its peers need not know, and `judge` adds all others.
    package var problems: [StatusReason] = []

    package subscript<Value>(dynamicMember path: Swift.KeyPath<ClusterDocument, Value>) -> Value {
        self.document[keyPath: path]
    }

    package var health: ClusterHealth {
        !self.hasQuorum ? .noQuorum : self.reasons.isEmpty ? .healthy : .degraded
    }

    package var reasons: [StatusReason] {
        StatusReason.limited(self.problems.filter { $0.weight == .reason })
    }

    /// The problems that do not affect the health, warnings first.
    package var notes: [StatusReason] {
        StatusReason.limited(self.problems.filter { $0.weight != .reason })
    }

    /// All warnings, also those that the limit leaves out of `notes`.
    package var warnings: [StatusReason] { self.problems.filter(\.isWarning) }

    /// The report of the answering node.
    package var own: NodeReport? { self.nodes.first { $0.name == self.node } }

    /// Returns whether the answering node has reported this problem.
    package func hasOwn(_ kind: ProblemKind) -> Bool {
        self.own?.vitals?.has(kind) == true
    }
}

/// Whether mail may be sent here, for balancers (`/readyz`).
package enum Readiness: Equatable, Sendable {
    case ready
    case notReady(Reason)
    package enum Reason: String, Sendable {
        case catchingUp = "catching_up"
        case draining
        case noQuorum = "no_quorum"
        case disk
        case storage
        case withheld
        case stalled
        case refusing
        case crashLoop = "crash_loop"
    }
}
