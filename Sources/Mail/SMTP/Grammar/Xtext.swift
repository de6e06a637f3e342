// Xtext.swift - values of ESMTP parameters that may hold any character.
//
// Standard  RFC 3461 §4 (xtext), RFC 6533 §3 (utf-8 address types).

package enum Xtext {
    /// Whether `bytes` are xtext: graphic characters but `+` and `=`, and `+` with two upper-case
    /// hexadecimal digits.
    package static func isValid(_ bytes: some Collection<UInt8>) -> Bool {
        var digits = 0
        for byte in bytes {
            if digits > 0 {
                guard Self.hex(byte) != nil else { return false }
                digits -= 1
            } else if byte == UInt8(ascii: "+") {
                digits = 2
            } else if !Syntax.isGraphic(byte) || byte == UInt8(ascii: "=") {
                return false
            }
        }
        return digits == 0
    }

    /// The decoded bytes; nil if `text` is not xtext.
    package static func decode(_ text: some StringProtocol) -> [UInt8]? {
        guard Self.isValid(text.utf8) else { return nil }
        var result: [UInt8] = []
        var rest = text.utf8[...]
        while let byte = rest.popFirst() {
            if byte == UInt8(ascii: "+"), let high = rest.popFirst().flatMap(Self.hex),
                let low = rest.popFirst().flatMap(Self.hex)
            {
                result.append(high << 4 | low)
            } else {
                result.append(byte)
            }
        }
        return result
    }

    /// `text` with everything but graphic characters, and `+` and `=`, encoded.
    package static func encode(_ text: String) -> String {
        String(decoding: text.utf8.flatMap(Self.encode), as: UTF8.self)
    }

    /// Returns the xtext that a client has probably meant. Valid xtext is not changed. The result
    /// is nil for text that is not ASCII, since other hosts would refuse it (RFC 3461 §4.2, §4.4).
    ///
    /// For example, `a+3db` becomes `a+3Db`, but `ann+feed@x` becomes `ann+2Bfeed@x`.
    static func repaired(_ bytes: some Collection<UInt8>) -> String? {
        if Self.isValid(bytes) { return String(decoding: bytes, as: UTF8.self) }
        guard bytes.allSatisfy({ $0 < 0x80 }) else { return nil }
        var result: [UInt8] = []
        var rest = bytes[...]
        while let byte = rest.popFirst() {
            let digits = String(decoding: rest.prefix(2), as: UTF8.self)
            if byte == UInt8(ascii: "+"), let meant = UInt8(digits, radix: 16),
                (0x20..<0x7F).contains(meant)
            {
                result += Self.encode(meant)
                rest = rest.dropFirst(2)
            } else {
                result += Self.encode(byte)
            }
        }
        return String(decoding: result, as: UTF8.self)
    }

    private static func encode(_ byte: UInt8) -> [UInt8] {
        if Syntax.isGraphic(byte) && byte != UInt8(ascii: "+") && byte != UInt8(ascii: "=") {
            return [byte]
        }
        let digits = Array("0123456789ABCDEF".utf8)
        return [UInt8(ascii: "+"), digits[Int(byte >> 4)], digits[Int(byte & 15)]]
    }

    private static func hex(_ byte: UInt8) -> UInt8? {
        if Syntax.isDigit(byte) { return byte - 0x30 }
        return byte &- 0x41 < 6 ? byte - 0x41 + 10 : nil
    }
}
