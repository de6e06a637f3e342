// SevenBitMessage.swift - re-encodes a message as 7-bit so that any host accepts it.
//
// Takes     a message with bytes above 127 or lines that are too long.
// Gives     the same texts and attachments, encoded where they must be; nil where the message's
//           structure cannot be read.
// Limits    `depth` levels of MIME nesting. Time and output grow with the message size.
// Standard  RFC 6522 §3 (a report may return the message re-encoded), RFC 2045 §6, RFC 2046 §5.1.

import Primitives

package import struct NIOCore.ByteBuffer

package struct SevenBitMessage {
    enum Limit {
        /// Maximum MIME nesting depth.
        static let depth = 20
        /// Input bytes per line of base64 (RFC 2045 §6.8).
        static let base64LineBytes = 57
    }

    private let bytes: [UInt8]
    private var out: MessageText
    private var isReadable = true

    private init(_ bytes: [UInt8]) {
        self.bytes = bytes
        self.out = MessageText(capacity: bytes.count + bytes.count / 8)
    }

    package static func message(_ bytes: [UInt8]) -> ByteBuffer? {
        var maker = Self(bytes)
        maker.entity(0..<bytes.count, depth: 0, isMessage: true)
        return maker.isReadable ? maker.out.buffer : nil
    }

    /// The fields of a header, without the empty line.
    static func header(_ bytes: [UInt8]) -> ByteBuffer {
        var maker = Self(bytes)
        maker.write(HeaderFields(bytes, 0..<bytes.count).fields[...])
        return maker.out.buffer
    }

    /// Whether a message needs re-encoding even with 8BITMIME: its header is not ASCII, its body is
    /// 8-bit without a Content-Type, or a line is too long or contains NUL.
    package static func isNeeded(by bytes: [UInt8]) -> Bool {
        let facts = LineFacts(bytes[...])
        if facts.fits() { return false }
        if facts.isBroken { return true }
        let header = HeaderFields(bytes, 0..<bytes.count)
        return header.value("content-type", in: bytes) == nil
            || bytes[..<header.bodyStart].contains { $0 >= 0x80 }
    }

    private mutating func entity(_ range: Range<Int>, depth: Int, isMessage: Bool) {
        guard depth <= Limit.depth else { return self.giveUp() }
        let header = HeaderFields(self.bytes, range)
        let body = header.bodyStart..<range.upperBound
        let type = ContentType(header.value("content-type", in: self.bytes) ?? [])
        switch type.kind {
        case .multipart(let boundary):
            self.write(header.fields.filter { $0.name != Self.encodingName }[...])
            self.out.line("")
            self.parts(body, boundary, depth)
        case .message:
            self.write(header.fields.filter { $0.name != Self.encodingName }[...])
            self.out.line("")
            self.entity(body, depth: depth + 1, isMessage: true)
        case .unreadable: self.giveUp()
        case .report where !LineFacts(self.bytes[body]).fits(): self.giveUp()
        case .text, .other, .report:
            self.leaf(header, body, isText: type.kind == .text, isMessage: isMessage)
        }
    }

    private mutating func giveUp() { self.isReadable = false }

    private static let encodingName = "content-transfer-encoding"

    /// Writes a leaf part, encoded if necessary.
    private mutating func leaf(
        _ header: HeaderFields, _ body: Range<Int>, isText: Bool, isMessage: Bool
    ) {
        let content = self.bytes[body]
        let facts = LineFacts(content)
        let encoding = header.value(Self.encodingName, in: self.bytes)
            .map { String(decoding: $0, as: UTF8.self).lowercased() }
        let isEncoded = encoding == "quoted-printable" || encoding == "base64"
        self.write(header.fields.filter { isEncoded || $0.name != Self.encodingName }[...])
        if facts.fits() {
            self.out.line("")
            self.out.bytes(content)
            return
        }
        if !isEncoded {
            let names = header.fields.map(\.name)
            if isMessage && !names.contains("mime-version") { self.out.line("MIME-Version: 1.0") }
            if !names.contains("content-type"), facts.hasEightBit,
                String(validating: content, as: UTF8.self) != nil
            {
                self.out.line("Content-Type: text/plain; charset=utf-8")
            }
            let name = isText ? "quoted-printable" : "base64"
            self.out.line("Content-Transfer-Encoding: \(name)")
        }
        self.out.line("")
        if encoding == "base64" || !isEncoded && !isText {
            let isForeign = { (byte: UInt8) in byte <= 0x20 || byte >= 0x7F }
            self.base64(
                isEncoded ? content.filter { !isForeign($0) } : Base64.encode(Array(content)))
        } else {
            self.out.bytes(QuotedPrintable.encode(content, isEncoded: isEncoded))
        }
    }

    private mutating func base64(_ characters: [UInt8]) {
        let lineBytes = Limit.base64LineBytes / 3 * 4
        for start in stride(from: 0, to: characters.count, by: lineBytes) {
            self.out.bytes(characters[start..<min(start + lineBytes, characters.count)])
            self.out.line("")
        }
    }

    /// Writes the parts of a multipart body (RFC 2046 §5.1.1). Drops preamble and epilogue.
    private mutating func parts(_ body: Range<Int>, _ boundary: [UInt8], _ depth: Int) {
        let delimiter = Array("--".utf8) + boundary
        var start: Int?
        var at = body.lowerBound
        while at < body.upperBound {
            let end =
                self.bytes[at..<body.upperBound].firstIndex(of: 0x0A).map { $0 + 1 }
                ?? body.upperBound
            if self.bytes[at..<end].starts(with: delimiter) {
                let rest = self.bytes[(at + delimiter.count)..<end].filter { $0 > 0x20 }
                if rest.isEmpty || rest == Array("--".utf8) {
                    if let start { self.part(start..<at, depth) }
                    self.out.bytes(delimiter + rest)
                    self.out.line("")
                    if !rest.isEmpty { return }
                    start = end
                }
            }
            at = end
        }
        guard let start else { return self.giveUp() }
        // The closing boundary is missing: keep the last part and add the boundary.
        self.part(start..<body.upperBound, depth)
        self.out.bytes(delimiter)
        self.out.line("--")
    }

    /// The line end before a boundary belongs to the boundary.
    private mutating func part(_ range: Range<Int>, _ depth: Int) {
        var end = range.upperBound
        if end > range.lowerBound, self.bytes[end - 1] == 0x0A { end -= 1 }
        if end > range.lowerBound, self.bytes[end - 1] == 0x0D { end -= 1 }
        self.entity(range.lowerBound..<end, depth: depth + 1, isMessage: false)
        self.out.line("")
    }

    private mutating func write(_ fields: ArraySlice<HeaderFields.Field>) {
        for field in fields {
            let lines = self.bytes[field.range]
            if LineFacts(lines).fits() {
                self.out.bytes(lines)
                if lines.last != 0x0A { self.out.line("") }
                continue
            }
            let name = self.bytes[field.range.lowerBound..<field.valueStart]
            let value = EncodedWords.encode(
                HeaderFields.value(field, in: self.bytes), EncodedWords.place(of: field.name))
            self.out.folded("\(String(decoding: name, as: UTF8.self)) \(value)")
        }
    }
}

/// As much of a Content-Type as tells how a part is built.
struct ContentType {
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

    /// - Parameter value: empty: there is none, which means text (RFC 2045 §5.2).
    init(_ value: [UInt8]) {
        let lower = value.map(Syntax.lower)
        let type = String(decoding: lower.prefix { $0 > 0x20 && $0 != 0x3B }, as: UTF8.self)
        if type.hasPrefix("multipart/") {
            self.kind =
                Self.boundary(value, lower).map { Kind.multipart(boundary: $0) } ?? .unreadable
        } else if type == "message/rfc822" || type == "message/global" {
            self.kind = .message
        } else if type.hasPrefix("message/") {
            self.kind = .report
        } else {
            self.kind = type.isEmpty || type.hasPrefix("text/") ? .text : .other
        }
    }

    private static func boundary(_ value: [UInt8], _ lower: [UInt8]) -> [UInt8]? {
        let name = Array("boundary=".utf8)
        guard
            let start = lower.indices.first(where: { at in
                lower[at...].starts(with: name)
                    && (at == 0 || lower[at - 1] <= 0x20 || lower[at - 1] == UInt8(ascii: ";"))
            })
        else { return nil }
        let rest = value[(start + name.count)...]
        let quote = UInt8(ascii: "\"")
        let boundary =
            rest.first == quote
            ? rest.dropFirst().prefix { $0 != quote }
            : rest.prefix { $0 > 0x20 && $0 != UInt8(ascii: ";") }
        let isFine = (1...70).contains(boundary.count) && boundary.allSatisfy { $0 < 0x7F }
        return isFine ? Array(boundary) : nil
    }
}
