// ClusterDocument.swift - `GET /v1/cluster`: the cluster's status, as the answering node sees it.
//
// Units     bytes, milliseconds where the name says `ms`, messages or recipients per second.

import Primitives

package enum ClusterHealth: String, Sendable {
    case healthy, degraded
    case noQuorum = "no_quorum"
}

/// `posthouse.cluster/1`.
package struct ClusterDocument: Document {
    package var status = "unknown"
    package var flow = ProblemsDocument.Answer()
    package var canLose = 0
    package var leader: String?
    package var term = "-"
    package var name = ""
    package var clusterID = ""
    package var nodes: [Node] = []
    package var queue: Queue?
    package var rates = Rates()
    package var clusterRates = Rates()
    /// Nil until the node has caught up.
    package var totals: Totals?
    package var possibleDuplicates: UInt64 = 0
    package var alarms: [String] = []
    package var reasons: [ReasonDocument] = []
    package var notes: [ReasonDocument] = []
    package var rules: [RuleDocument] = []
    package var node = ""
    package var featureLevel: Int?
    package var featureLevelNewest: Int?
    package var filesSource: String?
    package var filesNode: String?
    package var local = Local()
    /// Both nil if no node has a zone.
    package var canLoseZone: Bool?
    package var zones: [Zone]?
    package var bottleneck: BottleneckDocument?

    package init() {}

    /// Nil if the status is a value that only a later release knows.
    package var health: ClusterHealth? { ClusterHealth(rawValue: self.status) }

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitSchema("posthouse.cluster/1")
        visitor.visit("status", &self.status, "`healthy`, `degraded` or `no_quorum`.")
        visitor.visit("flow", &self.flow, "[Whether mail flows](MailFlow.md).")
        visitor.visit("can_lose", &self.canLose, "How many lost nodes the cluster tolerates now.")
        visitor.visitIfPresent(
            "can_lose_zone", &self.canLoseZone,
            "Whether the cluster now tolerates the loss of any one zone; if "
                + "not, `reasons` or `notes` say why.")
        visitor.visitIfPresent("zones", &self.zones, "Absent if no node has a zone.")
        visitor.visit("leader", &self.leader)
        visitor.visit("term", &self.term)
        visitor.visit("name", &self.name)
        visitor.visit("cluster_id", &self.clusterID)
        visitor.visit("nodes", &self.nodes)
        visitor.visit("queue", &self.queue, "Null until the node has caught up.")
        visitor.visit("rates", &self.rates, "Of the answering node, per second.")
        visitor.visit("cluster_rates", &self.clusterRates, "Of all reachable nodes, per second.")
        visitor.visitIfPresent("totals", &self.totals, "Of the whole cluster.")
        visitor.visitIfPresent("bottleneck", &self.bottleneck, "What limits the rate.")
        visitor.visit("possible_duplicates", &self.possibleDuplicates)
        visitor.visit(
            "alarms", &self.alarms,
            "The answering node's reasons whose labels begin with `alarm_`, without that prefix.")
        visitor.visit("reasons", &self.reasons, "Why the cluster is not healthy.")
        visitor.visit("notes", &self.notes, "[Warnings](Status.md#warnings) come first.")
        visitor.visit("rules", &self.rules, "The standing rules.")
        visitor.visit("node", &self.node, "The answering node.")
        visitor.visit("feature_level", &self.featureLevel)
        visitor.visit("feature_level_newest", &self.featureLevelNewest)
        visitor.visitIfPresent(
            "files_source", &self.filesSource,
            "Whose [files](../Guides/Files.md) apply: `node` or `majority`. Absent if no files "
                + "apply by themselves.")
        visitor.visitIfPresent("files_node", &self.filesNode, "The node, if the source is `node`.")
        visitor.visit("local", &self.local, "What the answering node knows without a quorum.")
    }
}

extension ClusterDocument {
    package struct Node: Document {
        package var name = "-"
        package var zone: String?
        package var role = "-"
        package var state = "-"
        package var isLeader = false
        package var lag: UInt64 = 0
        package var applied: UInt64 = 0
        package var leases = 0
        package var sessions = Sessions()
        package var diskFreeRatio = 0.0
        package var seenMilliseconds: Int64 = 0
        package var address = ""
        package var lastError: String?
        package var sending: Sending?
        package var symptoms: [String] = []
        package var figures: NodeFigures?
        package var adminURL: String?
        package var copies: Int?
        package var stop: StopDocument?
        package var version: String?
        package var featureLevel: Int?

        package init() {}

        /// What a lost node has last reported is not the present.
        package func figure(_ name: String) -> Int64? {
            self.state == "unreachable" ? nil : self.figures?.json[name]?.asInteger
        }

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visit("name", &self.name)
            visitor.visitIfPresent("zone", &self.zone)
            visitor.visit("role", &self.role)
            visitor.visit("state", &self.state)
            visitor.visit("leader", &self.isLeader)
            visitor.visit("lag", &self.lag)
            visitor.visit("applied", &self.applied)
            visitor.visit("leases", &self.leases)
            visitor.visit("sessions", &self.sessions)
            visitor.visit("disk_free_ratio", &self.diskFreeRatio)
            visitor.visit("seen_ms", &self.seenMilliseconds)
            visitor.visit("address", &self.address)
            visitor.visit("last_error", &self.lastError)
            visitor.visitIfPresent(
                "sending", &self.sending,
                "How it appears to next hops, if the answering node knows.")
            visitor.visit(
                "symptoms", &self.symptoms,
                "The labels of the node's reasons and warnings, except problems of next hops.")
            visitor.visitIfPresent("figures", &self.figures, "What it has last reported, by name.")
            visitor.visitIfPresent("admin_url", &self.adminURL)
            visitor.visitIfPresent("copies", &self.copies, "Queued messages that it has a copy of.")
            visitor.visitIfPresent("stop", &self.stop, "Whether the node may be stopped now.")
            visitor.visitIfPresent("version", &self.version, "Of its program, if known.")
            visitor.visitIfPresent(
                "feature_level", &self.featureLevel,
                "The highest that both it and the answering node can read, if known.")
        }
    }

    package struct Zone: Document {
        package var name = "-"
        package var nodes: [String] = []
        package var voters = 0
        package var canLose = false

        package init() {}

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visit("name", &self.name)
            visitor.visit("nodes", &self.nodes)
            visitor.visit("voters", &self.voters)
            visitor.visit(
                "can_lose", &self.canLose,
                "Whether the cluster now tolerates the loss of this zone.")
        }
    }

    /// How a node appears to next hosts.
    package struct Sending: Document {
        package var delivers = true
        package var helo = ""
        /// Its own addresses in pools; without pools, `delivery.source`.
        package var sources: [String] = []
        package var publicAddress: String?

        package init() {}

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visit("delivers", &self.delivers)
            visitor.visit("helo", &self.helo)
            visitor.visit("sources", &self.sources)
            visitor.visitIfPresent(
                "public_address", &self.publicAddress, "Of a node without pools.")
        }
    }

    package struct Sessions: Document {
        package var incoming = 0
        package var outgoing = 0

        package init() {}

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visit("in", &self.incoming)
            visitor.visit("out", &self.outgoing)
        }
    }

    package struct Queue: Document {
        package var messages = 0
        package var recipients = 0
        package var due = 0
        package var leased = 0
        package var sending = 0
        package var deferred = 0
        package var held = 0
        package var scheduled = 0
        package var storedBytes: UInt64 = 0
        package var originalBytes: UInt64 = 0
        package var oldestSeconds: Int64?

        package init() {}

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visit("messages", &self.messages)
            visitor.visit("recipients", &self.recipients)
            visitor.visit("due", &self.due)
            visitor.visit("leased", &self.leased, "Assigned to a node.")
            visitor.visit("sending", &self.sending, "The part of `leased` that has a connection.")
            visitor.visit("deferred", &self.deferred)
            visitor.visit("held", &self.held)
            visitor.visit("scheduled", &self.scheduled)
            visitor.visit("stored_bytes", &self.storedBytes)
            visitor.visit("original_bytes", &self.originalBytes)
            visitor.visit("oldest_seconds", &self.oldestSeconds)
        }
    }

    package struct Rates: Document {
        package var accepted = 0.0
        package var delivered = 0.0
        package var deferred = 0.0
        package var bounced = 0.0

        package init() {}

        /// Sums the rates that the reachable nodes report.
        package init(of nodes: [Node]) {
            func sum(_ name: String) -> Double {
                nodes.reduce(0) { $0 + Double($1.figure("\(name)_per_minute") ?? 0) / 60 }
            }
            self.accepted = sum("queued")
            self.delivered = sum("delivered")
            self.deferred = sum("deferred")
            self.bounced = sum("failed")
        }

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visit("accepted", &self.accepted)
            visitor.visit("delivered", &self.delivered)
            visitor.visit("deferred", &self.deferred)
            visitor.visit("bounced", &self.bounced, "Failed recipients.")
        }
    }

    /// Counters of the whole cluster. `accepted` counts messages, the others recipients.
    package struct Totals: Document {
        package var accepted: UInt64 = 0
        package var delivered: UInt64 = 0
        package var deferred: UInt64 = 0
        package var failed: UInt64 = 0

        package init() {}

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visit(
                "accepted", &self.accepted, "Counts messages; the others count recipients.")
            visitor.visit("delivered", &self.delivered)
            visitor.visit("deferred", &self.deferred)
            visitor.visit("failed", &self.failed)
        }
    }

    /// What the answering node knows without a quorum.
    package struct Local: Document {
        package var applied: UInt64 = 0
        package var committed: UInt64 = 0
        package var voters = 0
        package var votersReachable = 0
        package var waitsFor: String?
        package var leaderlessMilliseconds: Int64?

        package init() {}

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visit("applied", &self.applied)
            visitor.visit("committed", &self.committed)
            visitor.visit("voters", &self.voters)
            visitor.visit("voters_reachable", &self.votersReachable)
            visitor.visit("waits_for", &self.waitsFor)
            visitor.visit("leaderless_ms", &self.leaderlessMilliseconds)
        }
    }
}

/// A reason why the cluster is not healthy, or a note.
package struct ReasonDocument: Document {
    package var label = ""
    package var node: String?
    package var sentence = "unknown"
    package var remedy = "-"
    package var reply: String?
    package var isWarning: Bool?
    package var isCritical: Bool?
    package var causedBy: String?
    package var effects: [String]?

    static let causeHelp =
        "The label of [the problem that causes this one](Status.md#problems-with-one-cause)."
    static let replyHelp = "The reply or the error that the sentence quotes."
    static let effectsHelp = "The sentences of the problems that this one causes."

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visit("label", &self.label)
        visitor.visit("node", &self.node)
        visitor.visit("sentence", &self.sentence)
        visitor.visit("remedy", &self.remedy)
        visitor.visitIfPresent(
            "warning", &self.isWarning,
            "True in a note that says that mail, clients or events wait.")
        visitor.visitIfPresent(
            "critical", &self.isCritical, "True in a warning whose severity is critical.")
        visitor.visitIfPresent("reply", &self.reply, Self.replyHelp)
        visitor.visitIfPresent("caused_by", &self.causedBy, Self.causeHelp)
        visitor.visitIfPresent("effects", &self.effects, Self.effectsHelp)
    }

    /// Returns the list as people see it: the sentence of a cause includes those of its effects,
    /// and a reply is not quoted twice in a row.
    package static func folded(_ reasons: [ReasonDocument]) -> [ReasonDocument] {
        var above: ReasonDocument?
        return reasons.filter { $0.causedBy == nil }.map { reason in
            var folded = reason
            if let reply = reason.reply, reply != above?.reply {
                above = reason
            } else if let reply = reason.reply, reason.sentence != above?.sentence {
                folded.sentence.replace(": \(reply)", with: ", with the reply above")
            }
            folded.sentence = ([folded.sentence] + (reason.effects ?? [])).joined(separator: "; ")
            folded.effects = nil
            return folded
        }
    }
}

/// `posthouse.health/1`, which `posthouse cluster health -o json` prints.
package struct HealthDocument: Document {
    package var status = "unknown"
    package var flow = ProblemsDocument.Answer()
    package var canLose = 0
    package var canLoseZone: Bool?
    package var hasQuorum = false
    /// With `--without`: the name of that node, and whether it may be stopped.
    package var without: String?
    package var stop: StopDocument?
    package var leader: String?
    package var reasons: [ReasonDocument] = []
    package var notes: [ReasonDocument] = []

    package init() {}

    package init(_ cluster: ClusterDocument) {
        self.status = cluster.status
        self.flow = cluster.flow
        self.canLose = cluster.canLose
        self.canLoseZone = cluster.canLoseZone
        self.hasQuorum = cluster.health != .noQuorum
        self.leader = cluster.leader
        self.reasons = cluster.reasons
        self.notes = cluster.notes
    }

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitSchema("posthouse.health/1")
        visitor.visit("status", &self.status)
        visitor.visit("flow", &self.flow)
        visitor.visit("can_lose", &self.canLose)
        visitor.visitIfPresent("can_lose_zone", &self.canLoseZone)
        visitor.visitIfPresent("without", &self.without)
        visitor.visitIfPresent("stop", &self.stop)
        visitor.visit("quorum", &self.hasQuorum)
        visitor.visit("leader", &self.leader)
        visitor.visit("reasons", &self.reasons)
        visitor.visit("notes", &self.notes)
    }
}
