// NodeSymptom.swift - something that is wrong with a node, as the status of all nodes shows it.

package import Primitives

package struct NodeSymptom: Equatable, Sendable {
    /// Raw values are sent to peers.
    package enum Weight: UInt8, Sendable {
        /// It makes the cluster degraded, so upgrades wait for its end.
        case fault = 0
        case warning, note
    }

    package var label: String
    package var weight: Weight
    /// The node that has it; nil: the one that reports it.
    package var about: NodeName?
    /// It names the node, and has no final period.
    package var sentence: String
    package var remedy: String
    /// The next host that it concerns, if any.
    package var host: String?

    package init(
        _ label: String, _ weight: Weight, about: NodeName? = nil, _ sentence: String,
        remedy: String
    ) {
        (self.label, self.weight, self.about) = (label, weight, about)
        (self.sentence, self.remedy) = (sentence, remedy)
    }
}
