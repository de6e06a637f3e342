// MessageParts.swift - a message in memory as its header and its decoded parts.
//
// Takes     any bytes. The caller limits their number.
// Never     enters an attached message: that is one part, which the caller may read in turn.
// Limits    `partsMax`, and those of `MIMEReader`.
// Standard  RFC 2045 §6.7, §6.8 (decoders are tolerant); RFC 2047 §6.

import Primitives

import struct NIOCore.ByteBuffer

package struct MessageParts: Sendable {
    /// Later parts are left out.
    package static let partsMax = 100

    /// The name is in lower case, and the value on one line.
    package typealias Field = (name: String, value: [UInt8])

    package struct Part: Sendable {
        /// Empty if the part is the message itself.
        package var fields: [Field]
        /// In lower case, without parameters.
        package var type: String
        /// In lower case; empty if none is stated.
        package var charset: String
        /// Without its transfer encoding.
        package var content: [UInt8]

        /// The content in UTF-8, without a byte-order mark.
        package var text: [UInt8] {
            let text = Charset.text(self.content, from: self.charset)
            return Array(text.utf8.trimmingPrefix("\u{FEFF}".utf8))
        }
    }

    package private(set) var fields: [Field] = []
    package private(set) var type = ""
    /// Those that are not empty. Text around the parts of a multipart has the multipart's type.
    package private(set) var parts: [Part] = []

    package init(_ message: [UInt8]) {
        var reader = MIMEReader(entersSigned: true, entersMessages: false)
        var (fields, content) = ([Field](), [UInt8]())
        func take(_ event: MIMEReader.Event, of part: MIMEReader.Part) {
            switch event {
            case .field(let name, let bytes):
                let value = bytes.drop { $0 != UInt8(ascii: ":") }.dropFirst()
                fields.append((name, value.unfolded))
            case .headerEnd where part.number == 0:
                (self.fields, self.type, fields) = (fields, Self.type(of: part), [])
            case .text(let segment): content += segment.bytes
            case .textEnd:
                self.add(fields, content, of: part)
                (fields, content) = ([], [])
            case .headerEnd where part.type?.hasPrefix("multipart/") == true:
                fields = []
            case .headerBytes, .headerEnd, .unclosed, .boundary: break
            }
        }
        reader.take(ByteBuffer(bytes: message), take)
        reader.finish(take)
    }

    /// The first field of that name in UTF-8, with its encoded words decoded.
    package func text(of name: String) -> [UInt8]? {
        self.fields.first { $0.name == name }.map { EncodedWords.decode($0.value) }
    }

    private static func type(of part: MIMEReader.Part) -> String {
        part.type.flatMap { $0.isEmpty ? nil : $0 }
            ?? (part.kind == .text ? "text/plain" : "message/rfc822")
    }

    private mutating func add(_ fields: [Field], _ content: [UInt8], of part: MIMEReader.Part) {
        guard self.parts.count < Self.partsMax, !fields.isEmpty || !content[...].trimmed.isEmpty
        else { return }
        let decoded =
            switch part.encoding {
            case .base64: Base64.decodeLeniently(content)
            case .quotedPrintable: QuotedPrintable.decode(content[...])
            case .plain, .unknown: content
            }
        self.parts.append(
            Part(fields: fields, type: Self.type(of: part), charset: part.charset, content: decoded)
        )
    }
}
