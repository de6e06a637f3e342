// ComposedMessage.swift - makes a message from header fields, a text and its HTML form.
//
// Standard  RFC 5322 §3.6, RFC 2046 §5.1.4 (the preferred alternative comes last), RFC 2047.

package import struct NIOCore.ByteBuffer

package struct ComposedMessage {
    /// Quoted-printable text never contains `=_`.
    private static let boundary = "=_alternative"

    /// The values must not contain line ends.
    package var fields: [(name: String, value: String)] = []
    /// With CRLF.
    package var text: [UInt8]?
    package var html: [UInt8]?
    /// An address is not ASCII, so the header is written in UTF-8 (RFC 6532).
    package var hasUTF8Header = false

    package init() {}

    package var content: ByteBuffer {
        var out = MessageText(capacity: 1024)
        for (name, value) in self.fields {
            let place = EncodedWords.place(of: name.lowercased())
            let words = self.hasUTF8Header ? value : EncodedWords.encode(Array(value.utf8), place)
            out.folded("\(name): \(words)")
        }
        out.line("MIME-Version: 1.0")
        guard let text, let html else {
            Self.part(self.html == nil ? "plain" : "html", self.html ?? self.text ?? [], &out)
            return out.buffer
        }
        out.line("Content-Type: multipart/alternative; boundary=\"\(Self.boundary)\"")
        for (type, content) in [("plain", text), ("html", html)] {
            out.line("\r\n--\(Self.boundary)")
            Self.part(type, content, &out)
        }
        out.line("\r\n--\(Self.boundary)--")
        return out.buffer
    }

    private static func part(_ type: String, _ content: [UInt8], _ out: inout MessageText) {
        out.line("Content-Type: text/\(type); charset=utf-8")
        out.line("Content-Transfer-Encoding: quoted-printable")
        out.line("")
        out.bytes(QuotedPrintable.encode(content[...]))
    }
}
