// ContentType.swift - reads the type, the charset and the boundary of a MIME part.
//
// Standard  RFC 2045 §5, RFC 2046 §5.1.1.

/// As much of a Content-Type as tells how a part is built.
struct ContentType: Sendable {
    enum Kind: Equatable {
        case text
        case other
        case multipart(boundary: [UInt8])
        case message
        /// Any other message/… type. RFC 2045 §6.4 forbids encoding it.
        case report
        /// A multipart type without a valid boundary.
        case unreadable
    }
    let kind: Kind
    /// In lower case, without parameters.
    let name: String
    /// In lower case; empty if none is stated.
    let charset: String

    /// - Parameter value: empty: there is none, which means text (RFC 2045 §5.2).
    init(_ value: [UInt8]) {
        let lower = value.map(Syntax.lower)
        let type = String(decoding: lower.prefix { $0 > 0x20 && $0 != 0x3B }, as: UTF8.self)
        self.name = type
        self.charset = String(decoding: Self.parameter("charset", of: lower) ?? [], as: UTF8.self)
        if type.hasPrefix("multipart/") {
            self.kind =
                Self.boundary(value).map { Kind.multipart(boundary: $0) } ?? .unreadable
        } else if type == "message/rfc822" || type == "message/global" {
            self.kind = .message
        } else if type.hasPrefix("message/") {
            self.kind = .report
        } else {
            self.kind = type.isEmpty || type.hasPrefix("text/") ? .text : .other
        }
    }

    /// Bytes of a boundary. RFC 2046 allows 70, but mail programs read longer ones.
    private static let boundaryBytesMax = 900

    private static func boundary(_ value: [UInt8]) -> [UInt8]? {
        guard let boundary = Self.parameter("boundary", of: value),
            (1...Self.boundaryBytesMax).contains(boundary.count),
            boundary.allSatisfy({ $0 < 0x7F })
        else { return nil }
        return boundary
    }

    /// The first of that name.
    private static func parameter(_ name: String, of value: [UInt8]) -> [UInt8]? {
        for parameter in EncodedParameters.parts(value).dropFirst() {
            guard let sign = parameter.firstIndex(of: UInt8(ascii: "=")),
                parameter[..<sign].trimmed.map(Syntax.lower).elementsEqual(name.utf8)
            else { continue }
            let text = parameter[(sign + 1)...].trimmed
            let isQuoted = text.first == UInt8(ascii: "\"")
            return isQuoted ? EncodedParameters.plain(text) : Array(text.prefix { $0 > 0x20 })
        }
        return nil
    }
}
