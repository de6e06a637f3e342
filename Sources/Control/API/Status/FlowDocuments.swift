// FlowDocuments.swift - whether mail flows, and the figures of a node.

package import Primitives

package enum FlowState: String, Sendable, CaseIterable {
    case flowing, idle, impaired, stopped

    package var isOutage: Bool { self == .impaired || self == .stopped }
}

extension ProblemsDocument.Answer {
    package var isOutage: Bool { FlowState(rawValue: self.state)?.isOutage == true }
}

/// An object with a number for each name.
package struct NodeFigures: JSONValue, Equatable, Sendable {
    package let json: JSON

    package init(_ figures: [String: UInt64]) {
        let sorted = figures.sorted { $0.key < $1.key }
        self.json = .object(sorted.map { JSON.Member(name: $0.key, value: $0.value.json) })
    }

    package init(json: JSON, from source: DocumentSource) throws(DocumentFault) {
        guard case .object = json else { throw .wrongKind(nil) }
        self.json = json
    }

    package static var schema: Schema { Schema(.map) }
}
