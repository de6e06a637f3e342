// EncodedWords.swift - encodes any header field value as ASCII.
//
// Takes     an unfolded value, in UTF-8 or an unknown charset.
// Gives     the same value; words that are not ASCII have become encoded words.
// Standard  RFC 2047 §2 (75 characters), §4.2 (Q), §5 (where they may stand), §6.2 (blanks between
//           two encoded words are not shown, so that they belong into the second).

package enum EncodedWords {
    /// The syntax of a field's value.
    package enum Place: Sendable {
        /// Unstructured text: Subject, Comments.
        case text
        /// Names and addresses; a quoted string that is not ASCII loses its quotes.
        case addresses
        /// `; name="value"` of MIME fields: see `EncodedParameters`.
        case parameters
    }

    /// Characters of one encoded word (RFC 2047 §2).
    private static let wordBytes = 75

    /// The syntax of the field called `name`.
    package static func place(of name: String) -> Place {
        switch name {
        case "from", "sender", "reply-to", "to", "cc", "bcc", "return-path": .addresses
        case "content-type", "content-disposition": .parameters
        case let name where name.hasPrefix("resent-"): .addresses
        case _: .text
        }
    }

    package static func encode(_ value: [UInt8], _ place: Place) -> String {
        if !value.contains(where: Self.isForeign) { return String(decoding: value, as: UTF8.self) }
        let charset = String(validating: value, as: UTF8.self) == nil ? "unknown-8bit" : "utf-8"
        if place == .parameters { return EncodedParameters.encode(value, charset: charset) }
        var out: [UInt8] = []
        var blanks: [UInt8] = []
        var isBehindEncoded = false
        var at = 0
        while at < value.count {
            if value[at] == 0x20 || value[at] == 0x09 {
                blanks.append(value[at])
                at += 1
                continue
            }
            let end = Self.wordEnd(value, at, place)
            var word = value[at..<end]
            at = end
            if word.contains(where: Self.isForeign) {
                if place == .addresses, word.first == Self.quote { word = Self.unquoted(word)[...] }
                let joins = isBehindEncoded && !blanks.isEmpty
                out += joins ? [0x20] : blanks
                Self.write(joins ? blanks + word : Array(word), charset, into: &out)
                isBehindEncoded = true
            } else {
                out += blanks + word
                isBehindEncoded = false
            }
            blanks = []
        }
        return String(decoding: out, as: UTF8.self)
    }

    private static let quote = UInt8(ascii: "\"")

    private static func isForeign(_ byte: UInt8) -> Bool {
        byte >= 0x7F || byte < 0x20 && byte != 0x09
    }

    private static func isSpecial(_ byte: UInt8, _ place: Place) -> Bool {
        switch place {
        case .text, .parameters: false
        case .addresses: "<>(),:;@[]".utf8.contains(byte)
        }
    }

    private static func wordEnd(_ value: [UInt8], _ start: Int, _ place: Place) -> Int {
        if Self.isSpecial(value[start], place) { return start + 1 }
        var at = start
        if place == .addresses && value[start] == Self.quote {
            at += 1
            while at < value.count && value[at] != Self.quote {
                at += value[at] == UInt8(ascii: "\\") ? 2 : 1
            }
            return min(at + 1, value.count)
        }
        while at < value.count, value[at] != 0x20, value[at] != 0x09,
            !Self.isSpecial(value[at], place),
            place != .addresses || value[at] != Self.quote
        {
            at += 1
        }
        return at
    }

    private static func unquoted(_ word: ArraySlice<UInt8>) -> [UInt8] {
        var result: [UInt8] = []
        var isEscaped = false
        for byte in word.dropFirst() {
            if !isEscaped && byte == UInt8(ascii: "\\") {
                isEscaped = true
            } else if isEscaped || byte != Self.quote {
                result.append(byte)
                isEscaped = false
            }
        }
        return result
    }

    /// As many encoded words as it takes; a character of UTF-8 is never cut.
    private static func write(_ text: [UInt8], _ charset: String, into out: inout [UInt8]) {
        let start = Array("=?\(charset)?Q?".utf8)
        let room = Self.wordBytes - start.count - 2
        var used = 0
        out += start
        var at = 0
        while at < text.count {
            var end = at + 1
            while end < text.count && end - at < 4 && text[end] & 0xC0 == 0x80 { end += 1 }
            var unit: [UInt8] = []
            for byte in text[at..<end] { Self.write(byte, into: &unit) }
            if used + unit.count > room {
                out += Array("?= ".utf8) + start
                used = 0
            }
            out += unit
            used += unit.count
            at = end
        }
        out += Array("?=".utf8)
    }

    /// One byte as RFC 2047 §4.2 has it, with the characters that §5 (3) allows in phrases.
    private static func write(_ byte: UInt8, into out: inout [UInt8]) {
        if byte == 0x20 {
            out.append(UInt8(ascii: "_"))
        } else if Syntax.isAlphanumeric(byte) || byte == UInt8(ascii: "-") {
            out.append(byte)
        } else {
            QuotedPrintable.escape(byte, into: &out)
        }
    }
}
