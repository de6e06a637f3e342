// TagValues.swift - a message's tags in an answer: an object with a string for each name.

package import Primitives

package struct TagValues: JSONValue, Equatable, Sendable {
    private let members: [JSON.Member]

    /// Nil if there are none.
    package init?(_ tags: [(name: String, value: String)]) {
        guard !tags.isEmpty else { return nil }
        self.members = tags.map { JSON.Member(name: $0.name, value: .text($0.value)) }
    }

    package init(json: JSON, from source: DocumentSource) throws(DocumentFault) {
        guard case .object(let members) = json else { throw .wrongKind(nil) }
        self.members = members
    }

    /// As filters name them.
    package var lines: [String] {
        self.members.map { tag in
            let value = tag.value.asText ?? ""
            return value.isEmpty ? tag.name : "\(tag.name)=\(value)"
        }
    }

    package var json: JSON { .object(self.members) }
    package static var schema: Schema { Schema(.texts) }
}
