// StatusDocuments.swift - the cluster's status as a document of the HTTP interface.

import API
import Cluster
import NodeAPI
import Primitives
import Replication

extension ClusterStatus {
    /// Call once `problems` is complete.
    mutating func completeDocument() {
        self.document.status = self.health.rawValue
        self.document.term = "\(self.term)"
        self.document.alarms =
            (self.own?.vitals?.symptoms ?? []).compactMap(\.label.alarmName).withoutDuplicates
        self.document.reasons = self.reasons.map { ReasonDocument($0) }
        self.document.notes = self.notes.map { ReasonDocument($0) }
        if let tolerance {
            self.document.canLoseZone = self.hasQuorum && tolerance.canLoseZone
            self.document.zones = tolerance.zones.map { zone in
                var shown = ClusterDocument.Zone()
                (shown.name, shown.nodes, shown.voters) = (zone.name, zone.nodes, zone.voters)
                shown.canLose = self.hasQuorum && tolerance.canLose(zone)
                return shown
            }
        }
        self.document.nodes = self.nodes.map { ClusterDocument.Node($0, in: self) }
        self.document.clusterRates = ClusterDocument.Rates(of: self.document.nodes)
        // A lease is being sent only if it has a busy connection. The others wait on their node.
        let sending = self.nodes.filter { $0.state != .unreachable }.reduce(0) {
            let idle = Int(clamping: $1.vitals?.figures[NodeVitals.idleConnections] ?? 0)
            return $0 + min($1.document.leases, max(0, $1.document.sessions.outgoing - idle))
        }
        let leased = self.queue?.leased ?? 0
        self.document.queue?.sending = min(leased, sending)
    }
}

extension ReasonDocument {
    init(_ reason: StatusReason) {
        self.init()
        self.label = reason.name
        self.node = reason.node
        self.sentence = reason.sentence
        self.remedy = reason.remedy
        self.reply = reason.reply
        if reason.isWarning { self.isWarning = true }
        if reason.isWarning, reason.severity == .critical { self.isCritical = true }
        self.causedBy = reason.cause?.label
        self.effects = reason.effects.nilIfEmpty
    }
}

extension ClusterDocument.Node {
    fileprivate init(_ node: NodeReport, in status: ClusterStatus) {
        self = node.document
        self.state = node.state.rawValue
        self.zone = status.zones?.first { $0.nodes.contains(node.name) }?.name
        let own = status.problems.filter { $0.node == node.name && $0.weight != .note }
        // A host's failure is no symptom of the node that has happened to see it.
        self.symptoms = Set(own.filter { $0.label.subject != .host }.map(\.name)).sorted()
        self.adminURL = node.vitals?.adminURL
        self.figures = node.vitals.map { vitals in
            var figures = vitals.figures
            let windows = 60 / IntakeTotals.windowSeconds
            figures["accepted_per_minute"] = UInt64(vitals.intake.accepted * windows)
            figures["refused_per_minute"] = UInt64(vitals.intake.refused * windows)
            return NodeFigures(figures)
        }
    }
}
