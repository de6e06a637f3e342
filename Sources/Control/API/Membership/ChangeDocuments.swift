// ChangeDocuments.swift - `POST /v1/cluster/VERB`: what an operator does to nodes.

/// The body of the request.
package struct ChangeRequest: Document {
    package var node: String?
    package var timeoutMilliseconds: Int64?
    package var forceDead = false
    package var isDryRun = false
    /// `drain`: allow draining the last active node. `remove`: give up keys and addresses that only
    /// this node has.
    package var force = false

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visit(
            "node", &self.node,
            "The node's name; optional for `transfer-leader`, and not used by `finalize`.")
        visitor.visitIfPresent(
            "timeout_ms", &self.timeoutMilliseconds, in: 0...3_600_000,
            "Wait this long for the end, and then answer 409 `not_done`. Left out: do not wait.")
        visitor.visit("force_dead", &self.forceDead, "For `remove`: the node is gone for good.")
        visitor.visit("dry_run", &self.isDryRun, "Change nothing, and say what it would cost.")
        visitor.visit("force", &self.force, "For `drain` and `remove`, like the option `--force`.")
    }
}

/// `posthouse.change/1`: how far the change has come.
package struct ChangeDocument: Document {
    package var verb = ""
    package var node: String?
    package var isDone = false
    package var isLeader = false
    package var sessionsIn = 0
    package var leases = 0
    package var below = 0
    package var lost = 0
    package var lostMessages: [String] = []
    package var canLose = 0
    package var featureLevel: Int?
    /// Nodes that run an earlier release, or were not heard from yet.
    package var lacking: [String]?
    package var takesClients: Bool?
    package var stop: StopDocument?
    package var soleAssets: [String]?
    package var staying: Int?
    package var isLeaving: Bool?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitSchema("posthouse.change/1")
        visitor.visit("verb", &self.verb)
        visitor.visit("node", &self.node)
        visitor.visit("done", &self.isDone)
        visitor.visit("leader", &self.isLeader)
        visitor.visit("sessions_in", &self.sessionsIn)
        visitor.visit("leases", &self.leases)
        visitor.visit("below", &self.below, "Messages that would have too few copies elsewhere.")
        visitor.visit("lost", &self.lost, "Messages that have no copy elsewhere.")
        visitor.visit("lost_messages", &self.lostMessages, "The ids of the first of those.")
        visitor.visit("can_lose", &self.canLose, "How many lost nodes the cluster tolerates now.")
        visitor.visitIfPresent("feature_level", &self.featureLevel, "For `finalize`.")
        visitor.visitIfPresent(
            "lacking", &self.lacking,
            "For `finalize`: nodes that run an earlier release, or were not heard from yet.")
        visitor.visitIfPresent(
            "takes_clients", &self.takesClients,
            "For `drain`, while the node still accepts clients.")
        visitor.visitIfPresent("stop", &self.stop, "For `drain`: whether the node may be stopped.")
        visitor.visitIfPresent(
            "sole_assets", &self.soleAssets,
            "For `remove`: keys and addresses that only this node has.")
        visitor.visitIfPresent(
            "staying", &self.staying, "For `remove`: the other members that are not leaving.")
        visitor.visitIfPresent("leaving", &self.isLeaving, "For `remove`, once it has begun.")
    }
}
