// MessageText.swift - lines of a message that we make, with CRLF.
//
// Standard  RFC 5322 §2.1.1 (length of lines), §2.2.3 (folding).

import struct NIOCore.ByteBuffer

struct MessageText {
    enum Limit {
        /// The column at which lines wrap at a space.
        static let columns = 72
        /// The length at which a line is broken even without a space.
        static let wordBytes = 900
    }

    private(set) var buffer: ByteBuffer

    init(capacity: Int) {
        self.buffer = ByteBuffer()
        self.buffer.reserveCapacity(capacity)
    }

    mutating func line(_ text: String) {
        self.buffer.writeString(text)
        self.buffer.writeStaticString("\r\n")
    }

    mutating func bytes(_ part: ByteBuffer) {
        self.buffer.writeImmutableBuffer(part)
    }

    mutating func bytes(_ part: some Collection<UInt8>) {
        self.buffer.writeBytes(part)
    }

    /// A field on as many lines as it needs.
    mutating func folded(_ text: String) {
        self.bytes(FieldFolding.lines(Array(text.utf8), .text, breaksWords: true) ?? [])
    }

    /// Writes a paragraph, wrapped at spaces, with `margin` before each line.
    mutating func paragraph(_ text: String, margin: StaticString = "") {
        self.buffer.writeStaticString(margin)
        let utf8 = Array(text.utf8)
        var column = margin.utf8CodeUnitCount
        for (index, byte) in utf8.enumerated() {
            var breaks = column >= Limit.wordBytes && byte & 0xC0 != 0x80
            if byte == 0x20 {
                let word = utf8[(index + 1)...].prefix(Limit.columns).prefix { $0 != 0x20 }.count
                breaks = breaks || column + 1 + word > Limit.columns
            }
            if breaks {
                self.buffer.writeStaticString("\r\n")
                self.buffer.writeStaticString(margin)
                column = margin.utf8CodeUnitCount
                if byte == 0x20 { continue }
            }
            self.buffer.writeInteger(byte)
            column += 1
        }
        self.buffer.writeStaticString("\r\n")
    }
}
