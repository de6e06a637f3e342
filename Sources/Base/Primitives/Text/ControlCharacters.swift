// ControlCharacters.swift - detects and escapes control characters in untrusted text.
//
// Gives     one rule for terminals, the log and JSON. It covers characters that end a line, move
//           the cursor, start an escape sequence or change the text direction.
// Standard  ECMA-48 (C0, C1), Unicode UAX #9 (directional formatting), UAX #14 (line breaks).

extension Unicode.Scalar {
    /// Whether it must not reach a terminal or end a line.
    package var isControlling: Bool {
        switch self.value {
        case 0..<0x20, 0x7F..<0xA0: true
        // Arabic letter mark; left-to-right and right-to-left marks.
        case 0x61C, 0x200E, 0x200F: true
        // Line and paragraph separator; embeddings and overrides; isolates.
        case 0x2028...0x202E, 0x2066...0x2069: true
        case _: false
        }
    }
}

/// JSON strings (RFC 8259 §7) that are safe on a terminal, too.
package enum JSONText {
    private static let hex = Array("0123456789abcdef".utf8)

    /// Appends `text` in quotes, with control characters escaped as `\u….`.
    package static func append(_ text: String, to output: inout [UInt8]) {
        output.append(UInt8(ascii: "\""))
        var text = text
        text.withUTF8 { bytes in
            var start = 0
            var i = 0
            while i < bytes.count {
                // The common case.
                if Self.isPlain(bytes[i]) {
                    i += 1
                    continue
                }
                let (escape, length) = Self.escape(bytes, at: i)
                if let escape {
                    output.append(contentsOf: bytes[start..<i])
                    Self.append(escape, to: &output)
                    start = i + length
                }
                i += length
            }
            output.append(contentsOf: UnsafeBufferPointer(rebasing: bytes[start...]))
        }
        output.append(UInt8(ascii: "\""))
    }

    private static func isPlain(_ byte: UInt8) -> Bool {
        byte >= 0x20 && byte < 0x7F && byte != UInt8(ascii: "\"") && byte != UInt8(ascii: "\\")
    }

    /// The scalar to be escaped at `i`, or nil; and how many bytes to go on by. Only the lead bytes
    /// of controlling scalars are looked at closely.
    private static func escape(
        _ bytes: UnsafeBufferPointer<UInt8>, at i: Int
    ) -> (UInt32?, Int) {
        let byte = bytes[i]
        switch byte {
        case UInt8(ascii: "\""), UInt8(ascii: "\\"), 0..<0x20, 0x7F: return (UInt32(byte), 1)
        case 0xC2, 0xD8:
            return Self.controlling(UInt32(byte & 0x1F) << 6 | UInt32(bytes[i + 1] & 0x3F), 2)
        case 0xE2:
            let low = UInt32(bytes[i + 1] & 0x3F) << 6 | UInt32(bytes[i + 2] & 0x3F)
            return Self.controlling(0x2000 | low, 3)
        case _: return (nil, 1)
        }
    }

    private static func controlling(_ value: UInt32, _ length: Int) -> (UInt32?, Int) {
        let isControlling = Unicode.Scalar(value)?.isControlling ?? false
        return (isControlling ? value : nil, length)
    }

    private static func append(_ value: UInt32, to output: inout [UInt8]) {
        output.append(UInt8(ascii: "\\"))
        guard value != 0x22, value != 0x5C else { return output.append(UInt8(value)) }
        output.append(UInt8(ascii: "u"))
        for shift in [12, 8, 4, 0] as [UInt32] {
            output.append(Self.hex[Int(value >> shift & 15)])
        }
    }
}
