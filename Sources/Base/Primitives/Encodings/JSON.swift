// JSON.swift - JSON values, for the admin interface and its client.
//
// Members keep their order, so that the same value is always the same text. Numbers that
// were read keep their text, so that none is rounded on its way through.
// Standard  RFC 8259.

/// One JSON value.
package indirect enum JSON: Equatable, Sendable {
    case null
    case flag(Bool)
    case integer(Int64)
    case real(Double)
    /// A number that was read, if neither of the above would be written with the same text.
    case number(String)
    case text(String)
    case list([JSON])
    case object([Member])

    package struct Member: Equatable, Sendable {
        package var name: String
        package var value: JSON
        package init(name: String, value: JSON) {
            self.name = name
            self.value = value
        }
    }

    /// The first member of that name; nil also where this is not an object.
    package subscript(name: String) -> JSON? {
        guard case .object(let members) = self else { return nil }
        return members.first { $0.name == name }?.value
    }

    package var asText: String? {
        if case .text(let value) = self { return value }
        return nil
    }
    package var asInteger: Int64? {
        if case .integer(let value) = self { return value }
        return nil
    }
    /// The value of an integer or a real number.
    package var asReal: Double? {
        switch self {
        case .real(let value): value
        case .integer(let value): Double(value)
        case .number(let text): Double(text)
        case .null, .flag, .text, .list, .object: nil
        }
    }
    package var asFlag: Bool? {
        if case .flag(let value) = self { return value }
        return nil
    }
    package var asList: [JSON]? {
        if case .list(let value) = self { return value }
        return nil
    }
    package var isNull: Bool { self == .null }
}

extension JSON: ExpressibleByDictionaryLiteral, ExpressibleByStringLiteral,
    ExpressibleByBooleanLiteral, ExpressibleByIntegerLiteral
{
    package init(dictionaryLiteral elements: (String, JSON)...) {
        self = .object(elements.map { Member(name: $0.0, value: $0.1) })
    }
    package init(stringLiteral value: String) { self = .text(value) }
    package init(booleanLiteral value: Bool) { self = .flag(value) }
    package init(integerLiteral value: Int64) { self = .integer(value) }
    package init(_ value: some BinaryInteger) { self = .integer(Int64(clamping: value)) }
    package init(_ value: String) { self = .text(value) }
    /// Null where there is no text.
    package init(_ value: String?) { self = value.map { .text($0) } ?? .null }
}

extension JSON {
    /// Without spaces; numbers that JSON cannot write (infinite) are null.
    package var bytes: [UInt8] {
        var output: [UInt8] = []
        self.write(to: &output)
        return output
    }

    package func write(to output: inout [UInt8]) {
        switch self {
        case .null: output += "null".utf8
        case .flag(let value): output += (value ? "true" : "false").utf8
        case .integer(let value): output += String(value).utf8
        case .real(let value): output += (value.isFinite ? "\(value)" : "null").utf8
        case .number(let text): output += text.utf8
        case .text(let value): JSONText.append(value, to: &output)
        case .list(let values):
            output.append(UInt8(ascii: "["))
            for (index, value) in values.enumerated() {
                if index > 0 { output.append(UInt8(ascii: ",")) }
                value.write(to: &output)
            }
            output.append(UInt8(ascii: "]"))
        case .object(let members):
            output.append(UInt8(ascii: "{"))
            for (index, member) in members.enumerated() {
                if index > 0 { output.append(UInt8(ascii: ",")) }
                JSONText.append(member.name, to: &output)
                output.append(UInt8(ascii: ":"))
                member.value.write(to: &output)
            }
            output.append(UInt8(ascii: "}"))
        }
    }
}
