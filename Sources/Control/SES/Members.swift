// Members.swift - reads the members of a request, whether it was JSON, a form or a query.
//
// Gives     values, or an error that names the member. A member that nobody has read is refused.

package import Primitives

package struct Members {
    /// `Content.Simple.`; empty at the top.
    private let prefix: String
    private var rest: [JSON.Member]

    /// Calls `read` with the members of an object.
    package static func reading<Value>(
        _ json: JSON, at place: String = "", _ read: (inout Members) throws(SESError) -> Value
    ) throws(SESError) -> Value {
        var members = Members(prefix: place.isEmpty ? "" : place + ".", rest: [])
        if case .object(let all) = json {
            members.rest = all.filter { !$0.value.isNull }
        } else if json != .list([]) {  // PHP writes an empty object so
            throw .invalid("\(place.isEmpty ? "the request" : place) takes named members")
        }
        let value = try read(&members)
        guard let other = members.rest.first else { return value }
        throw .invalid("\((members.prefix + other.name).shown) is not supported, or appears twice")
    }

    package func fault(_ name: String, _ complaint: String) -> SESError {
        .invalid("\(self.prefix)\(name) \(complaint)")
    }

    private mutating func take(_ name: String) -> JSON? {
        self.rest.firstIndex { $0.name == name }.map { self.rest.remove(at: $0).value }
    }

    /// For members that only have a meaning at Amazon.
    package mutating func skip(_ names: [String]) {
        self.rest.removeAll { names.contains($0.name) }
    }

    package func has(_ name: String) -> Bool { self.rest.contains { $0.name == name } }

    package mutating func text(_ name: String) throws(SESError) -> String? {
        guard let value = self.take(name) else { return nil }
        guard let text = value.asText else { throw self.fault(name, "takes a text") }
        return text
    }

    package mutating func requiredText(_ name: String) throws(SESError) -> String {
        guard let text = try self.text(name) else { throw self.fault(name, "is missing") }
        return text
    }

    package mutating func choice(_ name: String, of words: String...) throws(SESError) -> String? {
        guard let text = try self.text(name) else { return nil }
        guard words.contains(text) else {
            throw self.fault(name, "takes \(words.joined(separator: " or "))")
        }
        return text
    }

    package mutating func number(_ name: String, in range: ClosedRange<Int>) throws(SESError)
        -> Int?
    {
        guard let value = self.take(name) else { return nil }
        guard let number = value.asInteger ?? value.asText.flatMap({ Int64($0) }),
            range.contains(Int(number))
        else { throw self.fault(name, "takes \(range.lowerBound) … \(range.upperBound)") }
        return Int(number)
    }

    package mutating func time(_ name: String) throws(SESError) -> WallTime? {
        guard let text = try self.text(name) else { return nil }
        guard let time = WallTime(rfc3339: text) else {
            throw self.fault(name, "takes a time such as 2026-03-02T22:00:00Z")
        }
        return time
    }

    private mutating func items(_ name: String) throws(SESError) -> [JSON] {
        // A form writes an empty list as an empty text.
        guard let value = self.take(name), value != .text("") else { return [] }
        guard let items = value.asList else { throw self.fault(name, "takes a list") }
        return items
    }

    package mutating func texts(_ name: String) throws(SESError) -> [String] {
        let items = try self.items(name)
        let texts = items.compactMap(\.asText)
        guard texts.count == items.count else { throw self.fault(name, "takes a list of texts") }
        return texts
    }

    @discardableResult
    package mutating func object<Value>(
        _ name: String, _ read: (inout Members) throws(SESError) -> Value
    ) throws(SESError) -> Value? {
        guard let value = self.take(name) else { return nil }
        return try Self.reading(value, at: self.prefix + name, read)
    }

    package mutating func objects<Value>(
        _ name: String, _ read: (inout Members) throws(SESError) -> Value
    ) throws(SESError) -> [Value] {
        var values: [Value] = []
        for item in try self.items(name) {
            let place = "\(self.prefix)\(name)[\(values.count)]"
            values.append(try Self.reading(item, at: place, read))
        }
        return values
    }
}
