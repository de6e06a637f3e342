// MentionedDomains.swift - the domains that a careless mail program could find in a field.
//
// Why       some programs ignore backslashes, do not nest comments, or decode encoded words before
//           they look for the address. For them, a name or a comment can become the author.
// Takes     an unfolded value.
// Gives     each name with a dot that follows an `@`, before and after decoding.
// Standard  RFC 2047 §2, §4; RFC 5322 §4.4 (blanks and comments within a domain); RFC 1468.

import Primitives
import SMTP

enum MentionedDomains {
    private typealias Fault = AuthorField.Fault

    /// How the names of character sets begin in which ASCII stands for itself. In others, such as
    /// UTF-7, an address could hide.
    private static let charsets = [
        "utf-8", "utf8", "us-ascii", "ascii", "iso-8859", "iso8859", "iso_8859", "latin",
        "windows-", "cp125", "cp932", "cp936", "cp949", "cp950", "koi8", "euc", "gb", "big5",
        "shift_jis", "shift-jis", "sjis", "ks_c_5601", "tis-620", "macintosh", "unknown-8bit",
        Self.japanese,
    ]
    private static let japanese = "iso-2022-jp"
    /// More than a domain has, also in UTF-8.
    private static let domainBytesMax = 1024

    static func all(in text: [UInt8]) throws(AuthorField.Fault) -> [String] {
        var domains: [String] = []
        for form in [text, try Self.decoded(text)] {
            let pieces = form.split(separator: UInt8(ascii: "@"), omittingEmptySubsequences: false)
            for piece in pieces.dropFirst() {
                domains += try Self.domains(
                    startingWith: piece, isLast: piece.endIndex == form.count)
            }
        }
        return domains
    }

    /// Some programs end a domain at a blank, a quote or a comment. Others skip those and read on.
    ///
    /// - Parameter piece: from one `@` to the next.
    private static func domains(
        startingWith piece: ArraySlice<UInt8>, isLast: Bool
    ) throws(Fault) -> [String] {
        var (domains, name, depth) = ([String](), [UInt8](), 0)
        var isJudged = true
        for byte in piece + [UInt8(ascii: ",")] {
            let isEnd = "<>,;:".utf8.contains(byte)
            let isGap = isEnd || " \t\"\\()[]".utf8.contains(byte)
            if isGap, !isJudged, name.dropLast().contains(UInt8(ascii: ".")) {
                guard let domain = AuthorField.normalized(name[...]) else { throw .noDomain }
                domains.append(domain)
            }
            if isGap { isJudged = true }
            if byte == UInt8(ascii: "(") { depth += 1 }
            if byte == UInt8(ascii: ")") { depth = max(0, depth - 1) }
            // Programs would disagree about where this comment ends.
            if depth > 0, byte == UInt8(ascii: "\\") || depth > 1 { throw .badAddress }
            if depth > 0 { continue }
            if isEnd { return domains }
            guard name.count < Self.domainBytesMax else { throw .noDomain }
            if !isGap { name.append(byte) }
            isJudged = isGap
        }
        // The domain may go on after a comment with an `@` in it.
        guard isLast else { throw .badAddress }
        return domains
    }

    private static func decoded(_ text: [UInt8]) throws(Fault) -> [UInt8] {
        var (plain, rest) = ([UInt8](), text[...])
        while let opening = rest.firstRange(of: "=?".utf8) {
            plain += rest[..<opening.lowerBound]
            let parts = rest[opening.upperBound...].split(
                separator: UInt8(ascii: "?"), maxSplits: 3, omittingEmptySubsequences: false)
            guard parts.count == 4, parts[3].first == UInt8(ascii: "=") else { throw .encodedWord }
            plain += try Self.word(charset: parts[0], encoding: parts[1], parts[2])
            rest = parts[3].dropFirst()
        }
        plain += rest
        guard !plain.contains("=?".utf8) else { throw .encodedWord }
        guard !plain.contains(where: { $0 < 0x20 && $0 != 0x09 }) else { throw .control }
        return plain
    }

    private static func word(
        charset: ArraySlice<UInt8>, encoding: ArraySlice<UInt8>, _ text: ArraySlice<UInt8>
    ) throws(Fault) -> [UInt8] {
        let name = charset.map(Syntax.lower)
        let bytes: [UInt8]? =
            switch String(decoding: encoding.map(Syntax.lower), as: UTF8.self) {
            case "b": Base64.decode(text, padded: text.last == UInt8(ascii: "="))
            case "q": Self.unescaped(text)
            case _: nil
            }
        guard let bytes, Self.charsets.contains(where: { name.starts(with: $0.utf8) }) else {
            throw .encodedWord
        }
        return name.starts(with: Self.japanese.utf8) ? Self.unshifted(bytes) : bytes
    }

    static func unescaped(_ text: ArraySlice<UInt8>) -> [UInt8]? {
        var (bytes, rest) = ([UInt8](), text)
        while let byte = rest.popFirst() {
            guard byte == UInt8(ascii: "=") else {
                bytes.append(byte == UInt8(ascii: "_") ? 0x20 : byte)
                continue
            }
            guard rest.count >= 2, rest.prefix(2).allSatisfy(Syntax.isAlphanumeric),
                let value = UInt8(String(decoding: rest.prefix(2), as: UTF8.self), radix: 16)
            else { return nil }
            bytes.append(value)
            rest.removeFirst(2)
        }
        return bytes
    }

    /// ISO-2022-JP writes Japanese with the bytes of ASCII, `@` among them. They get the high bit,
    /// and the escape sequences around them are removed.
    private static func unshifted(_ text: [UInt8]) -> [UInt8] {
        var (bytes, rest, isWide) = ([UInt8](), text[...], false)
        while let byte = rest.popFirst() {
            guard byte == 0x1B else {
                bytes.append(isWide && Syntax.isGraphic(byte) ? byte | 0x80 : byte)
                continue
            }
            isWide = rest.first == UInt8(ascii: "$")
            rest = rest.drop { (0x20...0x2F).contains($0) }.dropFirst()
        }
        return bytes
    }
}
