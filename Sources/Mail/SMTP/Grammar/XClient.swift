// XClient.swift - the XCLIENT command, by which a trusted front names its own client.
//
// Standard  Postfix's XCLIENT_README. Values are xtext; old fronts send them unencoded.

package import Primitives

/// The attributes of one command.
package struct XClient: Hashable, Sendable {
    package enum Attribute<Value: Hashable & Sendable>: Hashable, Sendable {
        /// Not in this command: the earlier value stays.
        case unchanged
        case unavailable
        /// The name is unknown for now, because the DNS did not answer.
        case unavailableNow
        case given(Value)

        package func replacing(_ old: Value?) -> Value? {
            switch self {
            case .unchanged: old
            case .unavailable, .unavailableNow: nil
            case .given(let value): value
            }
        }
    }

    static let keyword = "XCLIENT NAME ADDR PORT PROTO HELO REVERSE_NAME LOGIN DESTADDR DESTPORT"
    /// Bytes of a name.
    private static let nameBytes = 255

    package var name = Attribute<String>.unchanged
    package var reverseName = Attribute<String>.unchanged
    package var address = Attribute<IPAddress>.unchanged
    package var port = Attribute<UInt16>.unchanged
    package var serverAddress = Attribute<IPAddress>.unchanged
    package var serverPort = Attribute<UInt16>.unchanged
    package var helo = Attribute<String>.unchanged
    package var isExtended = Attribute<Bool>.unchanged
    package var login = Attribute<String>.unchanged

    package init() {}

    /// Nil unless there is an attribute, and all are known and well-formed.
    init?(_ cursor: inout Cursor) {
        guard !cursor.isAtEnd else { return nil }
        while !cursor.isAtEnd {
            guard cursor.skipSpaces() else { return nil }
            let word = String(decoding: cursor.word(), as: UTF8.self)
            let parts = word.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
            guard parts.count == 2,
                let text = String(
                    validating: Xtext.decode(parts[1]) ?? Array(parts[1].utf8), as: UTF8.self),
                self.take(parts[0].uppercased(), text)
            else { return nil }
        }
    }

    private mutating func take(_ attribute: String, _ text: String) -> Bool {
        func read<Value>(_ place: inout Attribute<Value>, _ parse: (String) -> Value?) -> Bool {
            switch text.uppercased() {
            case "[UNAVAILABLE]": place = .unavailable
            case "[TEMPUNAVAIL]": place = .unavailableNow
            case _:
                guard let value = parse(text) else { return false }
                place = .given(value)
            }
            return true
        }
        return switch attribute {
        case "NAME": read(&self.name, Self.word)
        case "REVERSE_NAME": read(&self.reverseName, Self.word)
        case "ADDR": read(&self.address, Self.address)
        case "PORT": read(&self.port) { UInt16($0) }
        case "DESTADDR": read(&self.serverAddress, Self.address)
        case "DESTPORT": read(&self.serverPort) { UInt16($0) }
        case "HELO": read(&self.helo, Self.word)
        case "PROTO": read(&self.isExtended) { ["SMTP": false, "ESMTP": true][$0.uppercased()] }
        case "LOGIN": read(&self.login, Self.text)
        case _: false
        }
    }

    private static func address(_ text: String) -> IPAddress? {
        IPAddress(text.uppercased().hasPrefix("IPV6:") ? text.dropFirst(5) : text[...])
    }

    private static func text(_ text: String) -> String? {
        let bytes = text.utf8
        let isPlain = bytes.allSatisfy { $0 >= 0x20 && $0 != 0x7F }
        return isPlain && (1...Self.nameBytes).contains(bytes.count) ? text : nil
    }

    private static func word(_ text: String) -> String? {
        text.utf8.contains(0x20) ? nil : Self.text(text)
    }
}
