// DraftAttachment.swift - a file or a picture in a message that we make, and its part's header.
//
// Gives     a part from which a reader gets the same bytes back.
// Standard  RFC 2183, RFC 2231 (names), RFC 2046 §5.2.1 (a message may not be encoded).

package import Primitives

package struct DraftAttachment: Sendable {
    package enum Limit {
        /// The size limit for each of `filename`, `contentType`, `contentID` and `description`.
        package static let textBytes = 900
        /// The size limit of one piece of an encoded name.
        fileprivate static let pieceBytes = 48
        /// The size limit of the text in one encoded word. The whole word may have 75 characters.
        fileprivate static let wordBytes = 39
    }

    package var content: Base64Text
    package var filename: String?
    /// Nil: guessed from the name. It may have parameters.
    package var contentType: String?
    /// With or without angle brackets.
    package var contentID: String?
    package var description: String?
    /// Shown in the text, not offered as a file.
    package var isInline = false

    package init(content: Base64Text) { self.content = content }

    struct Encoded {
        enum Content {
            case base64(Base64Text)
            case message([UInt8])
        }

        /// With the empty line.
        var header: [UInt8] = []
        var content: Content
        var hasEightBit = false

        var isMessage: Bool { if case .message = self.content { true } else { false } }

        var contentBytes: Int {
            switch self.content {
            case .base64(let text): text.wrappedCount
            case .message(let bytes): bytes.count
            }
        }
    }

    /// - Parameter member: this attachment, for a fault.
    func encoded(as member: String) throws(DraftFault) -> Encoded {
        for (name, text) in [
            ("filename", self.filename), ("content_type", self.contentType),
            ("content_id", self.contentID), ("description", self.description),
        ] where text?.utf8.count ?? 0 > Limit.textBytes {
            throw .invalid("\(member).\(name) has more than \(Limit.textBytes) bytes")
        }
        var part = Encoded(content: .base64(self.content))
        let name = Self.oneLine(self.filename ?? "")
        var type = try self.type(of: member)
        let kind = ContentType(type)
        if kind.name.hasPrefix("message/") || kind.name.hasPrefix("multipart/") {
            let bytes = self.content.bytes
            let facts = LineFacts(bytes[...])
            if kind.name.hasPrefix("message/"), !facts.isBroken, Self.hasOnlyCRLF(bytes) {
                (part.content, part.hasEightBit) = (.message(bytes), facts.hasEightBit)
            } else {
                // Transport would change it, and its own type may not be encoded.
                type = Array(MediaTypes.unknown.utf8)
            }
        } else if kind.kind == .text, !Self.has("charset", type),
            String(validating: self.content.bytes, as: UTF8.self) != nil
        {
            type += "; charset=utf-8".utf8
        }
        if !name.isEmpty, !Self.has("name", type) {
            type += "; name=\"".utf8 + (Self.isPlain(name) ? name : Self.words(name)) + "\"".utf8
        }
        part.header = FieldFolding.lines("Content-Type: ".utf8 + type, .parameters) ?? []
        let encoding = !part.isMessage ? "base64" : part.hasEightBit ? "8bit" : "7bit"
        part.header += "Content-Transfer-Encoding: \(encoding)\r\n".utf8
        if let id = try self.identifier(of: member) {
            part.header += "Content-ID: <\(id)>\r\n".utf8
        }
        if let description {
            let text = Self.oneLine(description)
            part.header += FieldWriter.field("Content-Description", text, inASCII: true) ?? []
        }
        part.header += "Content-Disposition: \(self.isInline ? "inline" : "attachment")".utf8
        part.header += Self.parameter(filename: name) + "\r\n\r\n".utf8
        return part
    }

    private func type(of member: String) throws(DraftFault) -> [UInt8] {
        guard let stated = self.contentType, !stated.isEmpty else {
            return Array(MediaTypes.guess(self.filename ?? "", self.content).utf8)
        }
        var bytes = Array(stated.utf8)[...].trimmed
        while bytes.last == UInt8(ascii: ";") { bytes = bytes.dropLast().trimmed }
        let halves = bytes.prefix { $0 != UInt8(ascii: ";") }.trimmed
            .split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false)
        let isToken = { (byte: UInt8) in
            Syntax.isAlphanumeric(byte) || "!#$&-^_.+".utf8.contains(byte)
        }
        guard halves.count == 2, halves.allSatisfy({ !$0.isEmpty && $0.allSatisfy(isToken) }),
            bytes.allSatisfy({ (0x20..<0x7F).contains($0) }),
            bytes.count(where: { $0 == UInt8(ascii: "\"") }) % 2 == 0
        else { throw .invalid("\(member).content_type is not a type such as application/pdf") }
        return Array(bytes)
    }

    var bareContentID: Substring? {
        guard var id = self.contentID?[...] else { return nil }
        if id.hasPrefix("<"), id.hasSuffix(">") { id = id.dropFirst().dropLast() }
        return id.hasPrefix("cid:") ? id.dropFirst(4) : id
    }

    private func identifier(of member: String) throws(DraftFault) -> Substring? {
        guard let id = self.bareContentID else { return nil }
        guard !id.isEmpty, id.utf8.allSatisfy({ Syntax.isGraphic($0) && !"<>".utf8.contains($0) })
        else { throw .invalid("\(member).content_id takes ASCII without blanks or brackets") }
        return id
    }

    private static func has(_ parameter: String, _ type: [UInt8]) -> Bool {
        EncodedParameters.parts(type).dropFirst().contains { part in
            part.prefix { !"=*".utf8.contains($0) }.trimmed.map(Syntax.lower)
                .elementsEqual(parameter.utf8)
        }
    }

    private static func hasOnlyCRLF(_ bytes: [UInt8]) -> Bool {
        var before: UInt8 = 0
        for byte in bytes {
            if (byte == 10) != (before == 13) { return false }
            before = byte
        }
        return before != 13
    }

    /// A blank stands for each run of control characters.
    private static func oneLine(_ text: String) -> [UInt8] {
        Array(Array(text.utf8).split { $0 < 0x20 || $0 == 0x7F }.joined(separator: [0x20]))
    }

    /// Many readers mishandle a backslash in quotes, and decode what looks like an encoded word.
    private static func isPlain(_ name: [UInt8]) -> Bool {
        name.count <= 255 && name.allSatisfy { $0 < 0x7F && !"\"\\?".utf8.contains($0) }
    }

    /// RFC 2047 §5 forbids encoded words in a parameter. But readers that lack RFC 2231 take the
    /// name only from those, and the others prefer `filename`.
    private static func words(_ name: [UInt8]) -> [UInt8] {
        var pieces: [[UInt8]] = [[]]
        for byte in name {
            if pieces[pieces.count - 1].count >= Limit.wordBytes, byte & 0xC0 != 0x80 {
                pieces.append([])
            }
            pieces[pieces.count - 1].append(byte)
        }
        return Array(pieces.map { "=?utf-8?B?\(Base64.text($0))?=" }.joined(separator: " ").utf8)
    }

    private static func parameter(filename name: [UInt8]) -> [UInt8] {
        guard !name.isEmpty else { return [] }
        if Self.isPlain(name) { return ";\r\n filename=\"".utf8 + name + "\"".utf8 }
        var pieces = [Array("utf-8''".utf8)]
        for byte in name {
            // Some readers decode each piece by itself, so no character is cut.
            if pieces[pieces.count - 1].count >= Limit.pieceBytes, byte & 0xC0 != 0x80 {
                pieces.append([])
            }
            let isKept = Syntax.isAlphanumeric(byte) || "-._".utf8.contains(byte)
            pieces[pieces.count - 1] += isKept ? [byte] : EncodedParameters.percent(byte)
        }
        if pieces.count == 1 { return ";\r\n filename*=".utf8 + pieces[0] }
        return pieces.enumerated().flatMap { ";\r\n filename*\($0)*=".utf8 + $1 }
    }
}
