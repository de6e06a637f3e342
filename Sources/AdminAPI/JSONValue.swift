// JSONValue.swift - the types of JSON members, and how they are read and written.

package import Primitives

/// Who has written a document.
package enum DocumentSource: Sendable {
    /// A node, perhaps of another release: what cannot be read keeps its default.
    case answer
    /// A client: what cannot be read is a fault.
    case request
    /// A client, in the query of a URL: as a request, and all values are texts.
    case query
}

/// Why a request is not taken.
package enum DocumentFault: Error, Equatable {
    case unknown(String)
    case repeated(String)
    /// The member's name; nil if the whole document has the wrong type.
    case wrongKind(String?)
}

package protocol JSONValue {
    init(json: JSON, from source: DocumentSource) throws(DocumentFault)
    var json: JSON { get }
}

extension Bool: JSONValue {
    package init(json: JSON, from source: DocumentSource) throws(DocumentFault) {
        let value = source == .query ? json.asText.flatMap { Bool($0) } : json.asFlag
        guard let value else { throw .wrongKind(nil) }
        self = value
    }
    package var json: JSON { .flag(self) }
}

extension String: JSONValue {
    package init(json: JSON, from source: DocumentSource) throws(DocumentFault) {
        guard let value = json.asText else { throw .wrongKind(nil) }
        self = value
    }
    package var json: JSON { .text(self) }
}

extension Double: JSONValue {
    package init(json: JSON, from source: DocumentSource) throws(DocumentFault) {
        let value = source == .query ? json.asText.flatMap { Double($0) } : json.asReal
        guard let value else { throw .wrongKind(nil) }
        self = value
    }
    package var json: JSON { .real(self) }
}

extension FixedWidthInteger where Self: JSONValue {
    package init(json: JSON, from source: DocumentSource) throws(DocumentFault) {
        let number = source == .query ? json.asText.flatMap { Int64($0) } : json.asInteger
        guard let number, let value = Self(exactly: number) else { throw .wrongKind(nil) }
        self = value
    }
    /// Values above `Int64.max` are clamped to it.
    package var json: JSON { JSON(self) }
}

extension Int: JSONValue {}
extension Int64: JSONValue {}
extension UInt64: JSONValue {}

/// Null is nil.
extension Optional: JSONValue where Wrapped: JSONValue {
    package init(json: JSON, from source: DocumentSource) throws(DocumentFault) {
        self = json.isNull ? nil : try Wrapped(json: json, from: source)
    }
    package var json: JSON { self.map(\.json) ?? .null }
}

/// One element of the wrong type makes the whole list invalid; none is skipped silently.
extension Array: JSONValue where Element: JSONValue {
    package init(json: JSON, from source: DocumentSource) throws(DocumentFault) {
        guard let list = json.asList else { throw .wrongKind(nil) }
        self = []
        self.reserveCapacity(list.count)
        for item in list { self.append(try Element(json: item, from: source)) }
    }
    package var json: JSON { .list(self.map(\.json)) }
}
