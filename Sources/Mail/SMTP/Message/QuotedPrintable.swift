// QuotedPrintable.swift - text of any kind in short lines of ASCII.
//
// Never     begins a line of its own making with `--`, which could be a boundary, or with a dot,
//           which some hosts lose or double (RFC 2049 §3).
// Standard  RFC 2045 §6.7: lines of at most 76 characters, no blank at a line's end.

struct QuotedPrintable: Sendable {
    /// Characters of a line, with the `=` that breaks it.
    static let lineBytes = 76
    private static let sign = UInt8(ascii: "=")
    private static let dash = UInt8(ascii: "-")
    private static let digits = Array("0123456789ABCDEF".utf8)

    /// The text is quoted-printable already, but for its line lengths or some bytes.
    private let isEncoded: Bool
    private var column = 0
    /// The last bytes of an unfinished line, whose form depends on what follows.
    private var open: [UInt8] = []

    init(isEncoded: Bool) { self.isEncoded = isEncoded }

    /// `=` and two digits.
    static func escape(_ byte: UInt8, into out: inout [UInt8]) {
        out.append(Self.sign)
        out.append(Self.digits[Int(byte >> 4)])
        out.append(Self.digits[Int(byte & 15)])
    }

    /// - Parameter text: CRLF ends its lines and stays; any other CR or LF is encoded.
    static func encode(_ text: ArraySlice<UInt8>) -> [UInt8] {
        var out: [UInt8] = []
        out.reserveCapacity(text.count + text.count / 16)
        var encoder = Self(isEncoded: false)
        var start = text.startIndex
        var at = start
        while at + 1 < text.endIndex {
            at += 1
            guard text[at] == 0x0A, text[at - 1] == 0x0D else { continue }
            encoder.add(text[start..<at - 1], endsLine: true, into: &out)
            out += [0x0D, 0x0A]
            start = at + 1
        }
        encoder.add(text[start...], endsLine: true, into: &out)
        return out
    }

    /// Encodes a part of one line. The caller writes the line's end.
    mutating func add(_ part: ArraySlice<UInt8>, endsLine: Bool, into out: inout [UInt8]) {
        let text = self.open + part
        let end = endsLine ? text.count : text.count - 2
        var at = 0
        while at < end {
            let byte = text[at]
            let isLast = at + 1 == text.count
            if self.isEncoded && isLast && byte == Self.sign {
                out.append(byte)
                at += 1
                continue
            }
            let count = self.isEncoded && Self.isTriple(text, at) ? 3 : 1
            var isPlain =
                Syntax.isBlank(byte)
                ? !isLast || self.isEncoded
                : count == 3 || Syntax.isGraphic(byte) && byte != Self.sign
            if self.column + (isPlain ? count : 3) >= Self.lineBytes {
                out += [Self.sign, 0x0D, 0x0A]
                self.column = 0
                let isDashes = byte == Self.dash && !isLast && text[at + 1] == Self.dash
                if isDashes || byte == UInt8(ascii: ".") { isPlain = false }
            }
            if !isPlain {
                Self.escape(byte, into: &out)
            } else if count == 1 {
                out.append(byte)
            } else {
                out += text[at..<at + count]
            }
            self.column += isPlain ? count : 3
            at += count
        }
        self.open = Array(text[at...])
        if endsLine { self.column = 0 }
    }

    /// A `=` that begins neither an escape nor a soft line break stays.
    static func decode(_ text: ArraySlice<UInt8>) -> [UInt8] {
        let text = Array(text)
        var (out, at) = ([UInt8](), 0)
        func value(_ digit: UInt8) -> UInt8 { (digit & 15) + (Syntax.isDigit(digit) ? 0 : 9) }
        while at < text.count {
            if Self.isTriple(text, at) {
                out.append(value(text[at + 1]) << 4 | value(text[at + 2]))
                at += 3
            } else if text[at] == Self.sign,
                let end = text[(at + 1)...].firstIndex(where: { !Syntax.isBlank($0) && $0 != 13 }),
                text[end] == 0x0A
            {
                at = end + 1
            } else {
                out.append(text[at])
                at += 1
            }
        }
        return out
    }

    private static func isTriple(_ text: [UInt8], _ at: Int) -> Bool {
        guard text[at] == Self.sign, at + 2 < text.count else { return false }
        return text[at + 1...at + 2].allSatisfy { digit in
            Syntax.isDigit(digit) || Syntax.lower(digit) &- 0x61 < 6
        }
    }
}
