// EncodedWords.swift - encodes the words of a field's value that cannot stand as they are.
//
// Takes     an unfolded value, in UTF-8 or an unknown charset.
// Gives     the same value; words that are not ASCII, or that fit no line, have become encoded
//           words. Addresses and URLs go to `Links` instead.
// Standard  RFC 2047 §2 (75 characters), §4.2 (Q), §5 (where they may stand), §6.2 (blanks between
//           two encoded words are not shown, so that they belong into one of them).

import Primitives

package struct EncodedWords {
    /// A longer word may not fit a line beside the name of its field.
    static let wordBytesMax = 900
    /// Characters of one encoded word.
    private static let encodedBytes = 75
    private static let quote = UInt8(ascii: "\"")

    private let value: [UInt8]
    private let grammar: FieldWriter.Grammar
    private let charset: String
    private var out: [UInt8] = []
    /// Text that waits to be encoded.
    private var run: [UInt8] = []
    private var isBehindEncoded = false
    private var commentDepth = 0

    /// - Parameter inASCII: false: only words that are too long are encoded.
    static func encode(_ value: [UInt8], _ grammar: FieldWriter.Grammar, inASCII: Bool) -> [UInt8] {
        let hasForeign = inASCII && value.contains(where: Self.isForeign)
        guard hasForeign || value.count > Self.wordBytesMax else { return value }
        let charset = Self.charset(of: value)
        guard grammar != .parameters else {
            return hasForeign ? EncodedParameters.encode(value, charset: charset) : value
        }
        var encoder = Self(value: value, grammar: grammar, charset: charset)
        var at = 0
        while at < value.count {
            let blanks = value[at...].prefix(while: Syntax.isBlank)
            guard blanks.endIndex < value.count else { break }
            at = encoder.wordEnd(from: blanks.endIndex)
            encoder.add(value[blanks.endIndex..<at], after: blanks, inASCII: inASCII)
        }
        encoder.endRun()
        return encoder.out
    }

    static func charset(of value: [UInt8]) -> String {
        String(validating: value, as: UTF8.self) == nil ? "unknown-8bit" : "utf-8"
    }

    static func isForeign(_ byte: UInt8) -> Bool { byte >= 0x7F || byte < 0x20 && byte != 0x09 }

    static func isEncodedWord(_ word: ArraySlice<UInt8>) -> Bool {
        word.starts(with: "=?".utf8) && word.suffix(2).elementsEqual("?=".utf8)
            && word.count { $0 == UInt8(ascii: "?") } >= 4
    }

    /// Counts each `=?CHARSET?Q?` and `=?CHARSET?B?`, since lenient readers need no more than that.
    package static func count(in value: [UInt8]) -> Int {
        let parts = value.split(separator: UInt8(ascii: "?"), omittingEmptySubsequences: false)
        return zip(parts, parts.dropFirst(2).dropLast()).count { before, encoding in
            before.last == UInt8(ascii: "=") && encoding.count == 1
                && encoding.allSatisfy { "BbQq".utf8.contains($0) }
        }
    }

    private var hasPhrases: Bool { self.grammar == .addresses || self.grammar == .structured }

    private mutating func add(
        _ word: ArraySlice<UInt8>, after blanks: ArraySlice<UInt8>, inASCII: Bool
    ) {
        let isForeign = inASCII && word.contains(where: Self.isForeign)
        let isLong = blanks.count + word.count >= LineFacts.lineBytes && self.grammar != .structured
        guard isForeign || isLong else { return self.keep(word, after: blanks) }
        if !isForeign, word.contains("=?".utf8), word.contains("?=".utf8) {
            // Encoding it again would show its letters instead of its text.
            return self.keep(Self.cut(encodedWord: word)?[...] ?? word, after: blanks)
        }
        let isName = self.hasPhrases && word.first == Self.quote && word.last == Self.quote
        let mayBeLink = self.hasPhrases ? !isName && self.commentDepth == 0 : !isLong
        if mayBeLink, self.grammar != .text, let link = Links.inASCII(word, self.grammar) {
            return self.keep(inASCII ? link[...] : word, after: blanks)
        }
        // A name stays in one encoded word if it can: some programs show a blank between two.
        if !self.hasPhrases { self.endRun() }
        if !self.run.isEmpty {
            self.run += blanks
        } else if self.isBehindEncoded {
            self.out.append(0x20)
            self.run += blanks
        } else if blanks.count > Self.encodedBytes {
            self.out += blanks.prefix(1)
            self.run += blanks.dropFirst()
        } else {
            let isJoined = blanks.isEmpty && !self.out.isEmpty && self.out.last != UInt8(ascii: "(")
            self.out += isJoined ? [0x20] : blanks
        }
        self.run +=
            self.hasPhrases && self.commentDepth == 0 ? AddressField.unquoted(word)[...] : word
    }

    private mutating func keep(_ word: ArraySlice<UInt8>, after blanks: ArraySlice<UInt8>) {
        var blanks = blanks
        let isEncoded = Self.isEncodedWord(word)
        if !self.run.isEmpty {
            if isEncoded { self.run += blanks }
            if isEncoded || blanks.isEmpty && word != [UInt8(ascii: ")")] { blanks = [0x20] }
            self.endRun()
        }
        self.out += blanks + word
        self.isBehindEncoded = isEncoded
    }

    private mutating func endRun() {
        guard !self.run.isEmpty else { return }
        self.out += Self.words(self.run[...], charset: self.charset)
        self.run = []
        self.isBehindEncoded = true
    }

    private func isSpecial(_ byte: UInt8) -> Bool {
        guard self.hasPhrases else { return false }
        let specials =
            self.commentDepth > 0 ? "()" : self.grammar == .addresses ? "()<>,:;" : "()<>,"
        return specials.utf8.contains(byte)
    }

    private mutating func wordEnd(from start: Int) -> Int {
        let value = self.value
        if self.isSpecial(value[start]) {
            if value[start] == UInt8(ascii: "(") { self.commentDepth += 1 }
            if value[start] == UInt8(ascii: ")") {
                self.commentDepth = max(0, self.commentDepth - 1)
            }
            guard value[start] == UInt8(ascii: "<") else { return start + 1 }
            return value[start...].firstIndex(of: UInt8(ascii: ">")).map { $0 + 1 } ?? value.count
        }
        var at = start
        /// False after a quote that is not closed, so that its end is sought only once.
        var hasQuotes = self.hasPhrases && self.commentDepth == 0
        while at < value.count, !Syntax.isBlank(value[at]), !self.isSpecial(value[at]) {
            if hasQuotes, value[at] == Self.quote {
                let end = AddressField.quotedEnd(value[at...])
                hasQuotes = end != nil
                at = end ?? at + 1
            } else {
                at += self.hasPhrases && value[at] == UInt8(ascii: "\\") ? 2 : 1
            }
        }
        return min(at, value.count)
    }
}

extension EncodedWords {
    /// As many encoded words as it takes; a character of UTF-8 is never cut.
    package static func words(_ text: ArraySlice<UInt8>, charset: String) -> [UInt8] {
        let start = Array("=?\(charset)?Q?".utf8)
        let room = Self.encodedBytes - start.count - 2
        var used = 0
        var out = start
        var at = text.startIndex
        while at < text.endIndex {
            var end = at + 1
            while end < text.endIndex && end - at < 4 && text[end] & 0xC0 == 0x80 { end += 1 }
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
        return out + "?=".utf8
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

    /// The value in UTF-8, as `Charset` gives it, with its encoded words decoded.
    static func decode(_ value: [UInt8]) -> [UInt8] {
        var (text, isAfterEncoded) = ([UInt8](), false)
        for word in value.split(whereSeparator: Syntax.isBlank) {
            let decoded = Self.content(of: word).map { Charset.text($0.text, from: $0.charset) }
            if !text.isEmpty, decoded == nil || !isAfterEncoded { text.append(0x20) }
            text += (decoded ?? Charset.text(Array(word), from: "")).utf8
            isAfterEncoded = decoded != nil
        }
        return text
    }

    /// One long encoded word as several. Nil unless its charset can be cut between characters.
    private static func cut(encodedWord word: ArraySlice<UInt8>) -> [UInt8]? {
        guard let (text, charset) = Self.content(of: word),
            ["utf-8", "us-ascii", "iso-8859-", "windows-125"].contains(where: charset.hasPrefix)
        else { return nil }
        return Self.words(text[...], charset: charset)
    }

    private static func content(of word: ArraySlice<UInt8>) -> (text: [UInt8], charset: String)? {
        let parts = word.split(separator: UInt8(ascii: "?"), omittingEmptySubsequences: false)
        guard Self.isEncodedWord(word), parts.count == 5, parts[1].count <= 16 else { return nil }
        let charset = String(decoding: parts[1], as: UTF8.self).lowercased()
        let text: [UInt8]? =
            switch parts[2].map(Syntax.lower) {
            case [UInt8(ascii: "b")]: Base64.decode(parts[3])
            case [UInt8(ascii: "q")]: Self.decodedQ(parts[3])
            case _: nil
            }
        return text.map { ($0, charset) }
    }

    static func decodedQ(_ letters: ArraySlice<UInt8>) -> [UInt8]? {
        var text: [UInt8] = []
        var rest = letters
        while let letter = rest.popFirst() {
            guard letter == UInt8(ascii: "=") else {
                text.append(letter == UInt8(ascii: "_") ? 0x20 : letter)
                continue
            }
            let digits = String(decoding: rest.prefix(2), as: UTF8.self)
            guard rest.count >= 2, let byte = UInt8(digits, radix: 16) else { return nil }
            text.append(byte)
            rest = rest.dropFirst(2)
        }
        return text
    }
}
