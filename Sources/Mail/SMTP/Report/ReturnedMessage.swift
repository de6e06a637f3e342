// ReturnedMessage.swift - the third part of a report: the original, or its header.
//
// Takes     head and content of the original, or as much as could be read.
// Gives     a part that hosts on the return path accept, even if they refused the original.
// Standard  RFC 3461 §4.3 (RET; reports other than of failure carry the header only),
//           RFC 6522 §3 (the message re-encoded, or text/rfc822-headers), RFC 6533 §4.

import struct NIOCore.ByteBuffer

/// As much of the original as the report gives back.
struct ReturnedContent {
    /// Header fields of the original that tell its sender which message is meant.
    struct Reference {
        /// The value of Subject in ASCII; "" without one.
        var subject = ""
        /// With its angle brackets; nil without one, or if it is not well-formed.
        var messageID: String?
    }

    private(set) var parts: [ByteBuffer]
    private(set) var reference = Reference()
    private var type: StaticString
    private var isWhole: Bool
    private(set) var hasEightBit = false

    var byteCount: Int { self.parts.reduce(0) { $0 + $1.readableBytes } }

    /// - Parameter utf8: the return path supports SMTPUTF8, and therefore 8BITMIME.
    init(_ report: DeliveryReport, _ original: [ByteBuffer], maxBytes: Int, utf8: Bool) {
        let bytes = original.reduce(0) { $0 + $1.readableBytes }
        let header = Self.header(original)
        self.reference = Self.reference(header)
        self.isWhole = report.theme == .failed && report.ret != .headers && bytes <= maxBytes
        self.parts = original
        self.type = "message/rfc822"
        if self.isWhole {
            let facts = Self.facts(original)
            if facts.fits(allowingEightBit: utf8) {
                self.hasEightBit = facts.hasEightBit
                if facts.hasEightBit { self.type = "message/global" }
                return
            }
            let (message, repairs) = MessageRepair.whole(original, for: .sevenBit)
            if repairs.left.isEmpty {
                self.parts = [message]
                return
            }
            self.isWhole = false
        }
        let facts = Self.facts([header])
        self.type = "text/rfc822-headers"
        if facts.fits(allowingEightBit: utf8) {
            self.parts = header.readableBytes > 0 ? [header] : []
            self.hasEightBit = facts.hasEightBit
            if facts.hasEightBit { self.type = "message/global-headers" }
        } else {
            self.parts = [Self.sevenBit(header: Array(header.readableBytesView))]
        }
    }

    private static func sevenBit(header bytes: [UInt8]) -> ByteBuffer {
        var out = ByteBuffer()
        for field in HeaderFields(bytes, 0..<bytes.count).fields {
            let lines = bytes[field.range]
            if lines.last == 0x0A, LineFacts(lines).fits() {
                out.writeBytes(lines)
            } else {
                out.writeBytes(FieldWriter.rewritten(Array(lines), for: .sevenBit) ?? [])
            }
        }
        return out
    }

    private static func facts(_ parts: [ByteBuffer]) -> LineFacts {
        var facts = LineFacts()
        for part in parts { part.withUnsafeReadableBytes { facts.scan($0) } }
        return facts
    }

    private static func reference(_ header: ByteBuffer) -> Reference {
        let bytes = Array(header.readableBytesView)
        let fields = HeaderFields(bytes, 0..<bytes.count)
        var reference = Reference()
        if let subject = fields.value("subject", in: bytes) {
            reference.subject = String(
                decoding: EncodedWords.encode(subject, .text, inASCII: true), as: UTF8.self)
        }
        if let id = fields.value("message-id", in: bytes),
            id.count <= ReportComposer.Limit.messageIDBytes, id.first == UInt8(ascii: "<"),
            id.last == UInt8(ascii: ">"), id.allSatisfy(Syntax.isGraphic)
        {
            reference.messageID = String(decoding: id, as: UTF8.self)
        }
        return reference
    }

    /// Everything before the first empty line, cut after a whole line at the limit.
    private static func header(_ original: [ByteBuffer]) -> ByteBuffer {
        var header = ByteBuffer()
        var newlines = 0
        for part in original {
            let room = ReportComposer.Limit.headerBytes - header.readableBytes
            for byte in part.readableBytesView.prefix(room) {
                if byte == 0x0A {
                    newlines += 1
                } else if byte != 0x0D {
                    newlines = 0
                }
                // The header's last line end and the empty line's CR have been written.
                if newlines == 2 { return Self.withoutEmptyLine(header) }
                header.writeInteger(byte)
            }
        }
        let view = header.readableBytesView
        guard let end = view.lastIndex(of: 0x0A) else { return ByteBuffer() }
        header.moveWriterIndex(to: end + 1)
        return header
    }

    private static func withoutEmptyLine(_ header: ByteBuffer) -> ByteBuffer {
        var result = header
        if result.readableBytesView.last == 0x0D {
            result.moveWriterIndex(to: result.writerIndex - 1)
        }
        return result
    }

    func write(into out: inout MessageText) {
        out.line(
            "Content-Description: "
                + (self.isWhole ? "Undelivered message" : "Header of the message"))
        out.line("Content-Type: \(self.type)")
        if self.hasEightBit { out.line("Content-Transfer-Encoding: 8bit") }
        out.line("")
        for part in self.parts { out.bytes(part) }
        out.line("")
    }

    /// Whether `text` occurs in the parts, including across their boundaries.
    static func contain(_ text: String, _ parts: [ByteBuffer]) -> Bool {
        let wanted = Array(text.utf8)
        var matched = 0
        for part in parts {
            for byte in part.readableBytesView {
                // The text's first byte occurs in it once ("="), so a mismatch starts it anew.
                if byte == wanted[matched] {
                    matched += 1
                } else {
                    matched = byte == wanted[0] ? 1 : 0
                }
                if matched == wanted.count { return true }
            }
        }
        return false
    }
}
