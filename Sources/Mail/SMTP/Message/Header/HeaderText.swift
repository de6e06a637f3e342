// HeaderText.swift - a header field's value as its reader sees it.
//
// Standard  RFC 2047 §6. Like mail programs, it also reads encoded words that touch other text,
//           hold blanks, or end within a character. What cannot be decoded stays as it is.

import Primitives

package enum HeaderText {
    private static let mark = UInt8(ascii: "?")
    private static let equals = UInt8(ascii: "=")

    /// On one line.
    package static func decoded(_ value: [UInt8]) -> String {
        var rest = value[...].unfolded[...]
        var text = ""
        var plain: [UInt8] = []
        // Encoded words that follow each other in one charset.
        var run = (charset: "", bytes: [UInt8]())
        while let byte = rest.first {
            guard byte == Self.equals, let word = Self.takeWord(from: &rest) else {
                plain.append(rest.removeFirst())
                continue
            }
            if plain.allSatisfy(Syntax.isBlank) { plain = [] }
            if !plain.isEmpty || word.charset != run.charset || word.charset == "utf-16" {
                text += Charset.text(run.bytes, from: run.charset) + Charset.text(plain, from: "")
                run = (word.charset, [])
                plain = []
            }
            run.bytes += word.bytes
        }
        return text + Charset.text(run.bytes, from: run.charset) + Charset.text(plain, from: "")
    }

    /// Reads `=?charset?encoding?text?=`. The last word may lack its end.
    private static func takeWord(
        from rest: inout ArraySlice<UInt8>
    ) -> (charset: String, bytes: [UInt8])? {
        guard rest.dropFirst().first == Self.mark else { return nil }
        let parts = rest.dropFirst(2).split(
            separator: Self.mark, maxSplits: 3, omittingEmptySubsequences: false)
        guard parts.count >= 3, (1...40).contains(parts[0].count), parts[1].count == 1,
            parts.count == 3 || parts[3].first ?? Self.equals == Self.equals
        else { return nil }
        var letters = parts[2]
        var bytes: [UInt8]?
        switch parts[1].first.map(Syntax.lower) {
        case UInt8(ascii: "b"): bytes = Base64.decodeLeniently(letters)
        case UInt8(ascii: "q"):
            if let open = letters.suffix(2).firstIndex(of: Self.equals) {
                letters = letters[..<open]
            }
            bytes = EncodedWords.decodedQ(letters)
        case _: break
        }
        guard let bytes, !bytes.isEmpty || letters.isEmpty else { return nil }
        rest = parts.count == 3 ? [] : parts[3].dropFirst()
        // RFC 2231 §5: a language may follow.
        let charset = parts[0].prefix { $0 != UInt8(ascii: "*") }.map(Syntax.lower)
        return (String(decoding: charset, as: UTF8.self), bytes)
    }
}
