// StatusDocuments.swift - the cluster's status as a document of the HTTP interface.

import API
import Cluster
import NodeAPI

extension ClusterDocument {
    init(_ status: ClusterStatus) {
        self = status.report.document
        self.status = status.health.rawValue
        self.flow = .init(status.flow.state.rawValue, status.flow.sentence)
        self.term = "\(status.term)"
        self.alarms = status.alarms.map(\.rawValue)
        self.reasons = status.reasons.map { ReasonDocument($0) }
        self.notes = status.notes.map { ReasonDocument($0) }
        self.rules = status.rules
        self.bottleneck = status.bottleneck
        (self.zones, self.canLoseZone) = (status.zones, status.canLoseZone)
        self.nodes = status.nodes.map { Node($0, in: status) }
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
    fileprivate init(_ node: ClusterReport.Node, in status: ClusterStatus) {
        self = node.document
        self.state = node.state.rawValue
        self.zone = status.zones?.first { $0.nodes.contains(node.name) }?.name
        let own = (status.reasons + status.warnings).filter { $0.node == node.name }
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
