// FieldFolding.swift - cuts a field into lines, so that unfolding gives it back.
//
// Where     before blanks. A list without blanks that fits no line is cut between its members,
//           where a blank means nothing.
// Standard  RFC 5322 §2.1.1, §2.2.3.

enum FieldFolding {
    /// The length of a line, where the words allow it.
    static let columns = 72

    /// Nil if a word fits no line.
    ///
    /// - Parameters:
    ///   - field: name, colon and value on one line.
    ///   - breaksWords: such a word is cut, which puts a blank into it.
    static func lines(
        _ field: [UInt8], _ grammar: FieldWriter.Grammar, breaksWords: Bool = false
    ) -> [UInt8]? {
        var out: [UInt8] = []
        var (at, column, words) = (0, 0, 0)
        while at < field.count {
            let start = at
            while at < field.count, Syntax.isBlank(field[at]) { at += 1 }
            guard at < field.count || words == 1 && at - start == 1 else { break }
            at = Self.wordEnd(field, from: at, grammar)
            var pieces = [Array(field[start..<at])]
            if at - start > LineFacts.lineBytes {
                let isList = grammar != .text && grammar != .unknown
                if isList { pieces = Self.members(field[start..<at]) }
                if breaksWords { pieces = pieces.flatMap(Self.broken) }
            }
            for piece in pieces {
                guard piece.count <= LineFacts.lineBytes else { return nil }
                // The first word stays beside the name: some programs show a leading fold.
                let room = words <= 1 ? LineFacts.lineBytes : Self.columns
                if words > 0, column + piece.count > room, piece.count > 1 {
                    out += [0x0D, 0x0A]
                    column = 0
                }
                out += piece
                column += piece.count
                words += 1
            }
        }
        return out + [0x0D, 0x0A]
    }

    /// Many programs misread a boundary, a file name or a local part with a fold in its quotes.
    private static func wordEnd(
        _ field: [UInt8], from start: Int, _ grammar: FieldWriter.Grammar
    ) -> Int {
        var at = start
        while at < field.count, !Syntax.isBlank(field[at]) {
            if field[at] == UInt8(ascii: "\""),
                let end = AddressField.quotedEnd(
                    field[at...].prefix(EncodedWords.wordBytesMax / 2)),
                grammar == .parameters
                    || grammar == .addresses && field[end...].first == UInt8(ascii: "@")
            {
                at = end
            } else {
                at += 1
            }
        }
        return at
    }

    /// Each but the first begins with a new blank.
    private static func members(_ list: ArraySlice<UInt8>) -> [[UInt8]] {
        var members: [[UInt8]] = [[]]
        var (isQuoted, isEscaped, isInAngle) = (false, false, false)
        for at in list.indices {
            members[members.count - 1].append(list[at])
            var isEnd = false
            switch Unicode.Scalar(list[at]) {
            case _ where isEscaped: isEscaped = false
            case "\\": isEscaped = true
            case "\"": isQuoted.toggle()
            case _ where isQuoted: break
            case "<": isInAngle = true
            case ">":
                isInAngle = false
                isEnd = list[(at + 1)...].first == UInt8(ascii: "<")
            case ",", ";": isEnd = !isInAngle
            case _: break
            }
            if isEnd && at + 1 < list.endIndex { members.append([0x20]) }
        }
        return members
    }

    private static func broken(_ word: [UInt8]) -> [[UInt8]] {
        guard word.count > LineFacts.lineBytes else { return [word] }
        var pieces: [[UInt8]] = [[]]
        for byte in [0x20] + word[...].trimmed {
            let length = pieces[pieces.count - 1].count
            let isInCharacter = byte & 0xC0 == 0x80 && length < EncodedWords.wordBytesMax + 3
            if length >= EncodedWords.wordBytesMax && !isInCharacter { pieces.append([0x20]) }
            pieces[pieces.count - 1].append(byte)
        }
        return pieces
    }
}
