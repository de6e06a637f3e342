// TextLine.swift - lines of a report, and the addresses and codes in them.

import Primitives
import SMTP

/// In UTF-8, without its line end.
typealias TextLine = ArraySlice<UInt8>

extension TextLine {
    var lines: [TextLine] { self.lines(atMost: .max) }

    func lines(atMost count: Int) -> [TextLine] {
        self.split(separator: 0x0A, maxSplits: count, omittingEmptySubsequences: false)
            .prefix(count).map { $0.dropLast($0.last == 0x0D ? 1 : 0) }
    }

    var string: String { String(decoding: self, as: UTF8.self) }
    var isBlank: Bool { self.allSatisfy { $0 <= 0x20 } }
    var indent: Int { self.prefix(while: Syntax.isBlank).count }

    /// At most `limit` bytes of valid UTF-8, with one space for each run of blanks or controls.
    func oneLine(limit: Int) -> String {
        var (text, needsSpace) = (String.UnicodeScalarView(), false)
        var room = limit
        for scalar in self.prefix(4 * limit).string.unicodeScalars {
            if scalar.value <= 0x20 || (0x7F...0xA0).contains(scalar.value) {
                needsSpace = !text.isEmpty
                continue
            }
            room -= UTF8.width(scalar) + (needsSpace ? 1 : 0)
            guard room >= 0 else { break }
            if needsSpace { text.append(" ") }
            text.append(scalar)
            needsSpace = false
        }
        return String(text)
    }
}

/// Something that looks like an address. Reports also name those that are not valid.
struct Mention {
    private static let bytesMax = Path.Limit.localBytes + 256

    let address: String
    let range: Range<Int>

    /// - Parameter takesUTF8: false for running text, where words of other scripts touch addresses.
    static func all(in line: TextLine, takesUTF8: Bool = false) -> [Mention] {
        var (found, done) = ([Mention](), line.startIndex)
        for at in line.indices where line[at] == UInt8(ascii: "@") && at >= done {
            let floor = max(done, at - Path.Limit.localBytes)
            var range = Self.range(around: at, in: line[floor...], takesUTF8: true)
            if !takesUTF8, !Self.isSetOff(range, in: line) {
                range = Self.range(around: at, in: line[floor...], takesUTF8: false)
            }
            done = at + 1
            guard range.lowerBound < at, range.upperBound > at + 1, range.count <= Self.bytesMax
            else { continue }
            done = range.upperBound
            found.append(Mention(address: line[range].oneLine(limit: Self.bytesMax), range: range))
        }
        return found
    }

    /// In angle brackets, or alone on its line.
    private static func isSetOff(_ range: Range<Int>, in line: TextLine) -> Bool {
        let (before, after) = (line[..<range.lowerBound], line[range.upperBound...])
        return before.last == UInt8(ascii: "<") && after.first == UInt8(ascii: ">")
            || after.isEmpty && before.isBlank
    }

    private static func range(around at: Int, in line: TextLine, takesUTF8: Bool) -> Range<Int> {
        func isPart(_ byte: UInt8, signs: StaticString) -> Bool {
            Syntax.isAlphanumeric(byte) || byte > 0x7F && takesUTF8
                || signs.withUTF8Buffer { $0.contains(byte) }
        }
        var (start, end) = (at, at + 1)
        let quote = UInt8(ascii: "\"")
        if line[..<at].last == quote, let opening = line[..<(at - 1)].lastIndex(of: quote) {
            start = opening
        } else {
            while start > line.startIndex, isPart(line[start - 1], signs: ".-_+=%&'/!#$~^") {
                start -= 1
            }
            while start < at, "'.".utf8.contains(line[start]) { start += 1 }
        }
        while end < line.endIndex, isPart(line[end], signs: ".-_") {
            if line[end...].starts(with: "..".utf8) { break }
            end += 1
        }
        while ".-".utf8.contains(line[end - 1]) { end -= 1 }
        return start..<end
    }
}

/// The first reply code and the first enhanced code of a refusal that a text has.
struct Codes {
    private(set) var reply: (code: UInt16, offset: Int)?
    private(set) var enhanced: EnhancedCode?

    var isEmpty: Bool { self.reply == nil && self.enhanced == nil }

    init(in text: TextLine) {
        var at = text.startIndex
        while at < text.endIndex, self.reply == nil || self.enhanced == nil {
            let word = text[at...].prefix { Syntax.isAlphanumeric($0) || "._/@=".utf8.contains($0) }
            defer { at = word.endIndex + 1 }
            guard word.first == UInt8(ascii: "4") || word.first == UInt8(ascii: "5") else {
                continue
            }
            self.enhanced =
                self.enhanced ?? Self.enhanced(word).flatMap { $0.subject < 8 ? $0 : nil }
            if self.reply == nil, Self.isReply(word, in: text), let code = UInt16(word.string) {
                self.reply = (code, at)
            }
        }
    }

    /// RFC 3463 §2. A full stop may follow.
    static func enhanced(_ word: TextLine) -> EnhancedCode? {
        let parts = word.split(separator: UInt8(ascii: "."))
        let numbers = parts.compactMap { $0.count <= 3 ? UInt16($0.string) : nil }
        guard parts.count == 3, numbers.count == 3, [2, 4, 5].contains(numbers[0]) else {
            return nil
        }
        return EnhancedCode(UInt8(numbers[0]), numbers[1], numbers[2])
    }

    /// Not a part of a date, a telephone number or an identifier.
    private static func isReply(_ word: TextLine, in text: TextLine) -> Bool {
        let after = text[word.endIndex...]
        let number = after.dropFirst().prefix(while: Syntax.isDigit)
        return word.count == 3 && word[word.startIndex + 1] <= UInt8(ascii: "7")
            && text[..<word.startIndex].last != UInt8(ascii: "-")
            && (after.first != UInt8(ascii: "-") || number.count < 2)
            && (after.first.map { $0 <= 0x20 || "-:,".utf8.contains($0) } ?? true)
    }
}
