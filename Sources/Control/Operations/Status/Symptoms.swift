// Symptoms.swift - turns the symptoms of all nodes into lines of the status, and back.

import API
import Cluster
import NodeAPI
import Primitives

extension StatusReason {
    init(_ symptom: NodeSymptom, of reporter: NodeName?) {
        self.init(
            Label(rawValue: symptom.label) ?? .nodeNotice, on: symptom.about ?? reporter,
            symptom.sentence, remedy: symptom.remedy)
        (self.name, self.isWarning) = (symptom.label, symptom.weight == .warning)
        self.subject = symptom.host.map { .init(.host, $0) }
    }

    var symptom: NodeSymptom {
        var symptom = NodeSymptom(
            self.name, self.isWarning ? .warning : .fault, self.sentence, remedy: self.remedy)
        if self.subject?.kind == "host" { symptom.host = self.subject?.name }
        return symptom
    }

    /// Several nodes may report the same, each in its own words.
    fileprivate func repeats(_ other: StatusReason) -> Bool {
        self.name == other.name
            && (self.subject == nil ? self.node == other.node : self.subject == other.subject)
    }
}

extension ClusterReport {
    /// `known`, and the symptoms that add to it. A node's own words come before those of others.
    func adding(_ weight: NodeSymptom.Weight, to known: [StatusReason]) -> [StatusReason] {
        var all = known
        for isOwn in [true, false] {
            for node in self.nodes {
                let told = (node.vitals?.symptoms ?? [])
                    .filter { $0.weight == weight && ($0.about == nil) == isOwn }
                    .map { StatusReason($0, of: node.name) }
                let fresh = told.filter { !$0.label.isOutage && !all.contains(where: $0.repeats) }
                all += fresh
            }
        }
        return all
    }
}
