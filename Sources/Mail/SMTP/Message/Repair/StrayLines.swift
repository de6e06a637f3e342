// StrayLines.swift - decides whether a header line that is not a field is a fold or the text.
//
// Why       most hosts end the header at such a line, and some mail programs read on. After the
//           repair they all agree.
// Fold      the line completes the field before it, or MIME-Version and the empty line follow
//           it, and no field with addresses. It is indented.
// Text      in all other cases, as in Postfix. It gets the empty line, so no word is hidden.
// Standard  RFC 5322 §2.1, §2.2.3.

struct StrayLines {
    /// More lines than these between two fields are text that happens to quote a field.
    static let foldsMax = 5
    /// A header has each of these once, so a second one is text.
    private static let singleNames = ["from", "to", "subject", "date", "message-id"]
    /// Fields that show that the header goes on. Logs and tickets quote the others too often.
    private static let evidence = ["mime-version", "dkim-signature"]

    private struct Line {
        let start: Int
        let text: ArraySlice<UInt8>
        /// In lower case; nil: the line does not begin a field.
        var name: String?
        var isStray = false
    }

    private var lines: [Line] = []
    private let end: Int
    private let hasEmptyLine: Bool

    /// - Parameter header: from the first field to the first empty line, or as far as it is known.
    init(_ bytes: UnsafeRawBufferPointer, _ header: Range<Int>, hasEmptyLine: Bool) {
        self.end = header.upperBound
        self.hasEmptyLine = hasEmptyLine
        let known = UnsafeRawBufferPointer(rebasing: bytes[..<header.upperBound])
        let copy = Array(known)
        var at = header.lowerBound
        while at < known.count {
            let next = ByteSearch.lineFeed(known, from: at).map { $0 + 1 } ?? known.count
            var line = Line(start: at, text: copy[at..<next].trimmed)
            if FieldName.Line(known, at: at) == .field {
                line.name = FieldWriter.name(of: line.text)
            } else {
                line.isStray = !Syntax.isBlank(known[at])
            }
            self.lines.append(line)
            at = next
        }
    }

    /// Returns what was wrong, and where the header ends in the draft.
    func repair(_ edits: inout ByteEdits) -> (flaws: RepairNotes.Flaws, end: Int) {
        let lastField = self.lastRealField
        var (name, indented, guessed) = ("", 0, 0)
        for (place, line) in self.lines.enumerated() {
            name = line.name ?? name
            guard line.isStray else { continue }
            if !Self.completes(line.text, field: name, after: self.lines[place - 1].text) {
                guessed += 1
                let ahead = guessed == 1 && place < lastField ? self.lines[place..<lastField] : []
                guard place < lastField, ahead.count(where: \.isStray) <= Self.foldsMax,
                    guessed > 1 || self.mayAdopt(from: place)
                else {
                    edits.replace(line.start..<line.start, by: "\r\n")
                    return (indented > 0 ? [.fold, .emptyLine] : .emptyLine, line.start + indented)
                }
            }
            edits.replace(line.start..<line.start, by: " ")
            indented += 1
        }
        return (.fold, self.end + indented)
    }

    /// The place of the last line that a program, not a person, must have written; 0 if the lines
    /// cannot all be one header.
    private var lastRealField: Int {
        let names = self.lines.compactMap(\.name)
        guard self.hasEmptyLine,
            Self.singleNames.allSatisfy({ single in names.count { $0 == single } <= 1 })
        else { return 0 }
        return self.lines.lastIndex { Self.evidence.contains($0.name ?? "") } ?? 0
    }

    /// Whether the fields from `place` on may be taken for part of the header. A guess never turns
    /// text into addresses, or a quoted mail would choose the author and the recipients. A signed
    /// header is left as it is anyway.
    private func mayAdopt(from place: Int) -> Bool {
        let names = self.lines[place...].compactMap(\.name)
        return names.contains("dkim-signature")
            || !names.contains { name in
                name == "author" || name.hasPrefix("resent-")
                    || FieldWriter.Grammar(of: name) == .addresses
            }
    }

    private static func completes(
        _ line: ArraySlice<UInt8>, field name: String, after previous: ArraySlice<UInt8>
    ) -> Bool {
        if EncodedWords.isEncodedWord(line) { return true }
        switch FieldWriter.Grammar(of: name) {
        case .parameters:
            let rest = line.drop { Syntax.isAtom($0) && $0 != UInt8(ascii: "=") }
            return previous.last == UInt8(ascii: ";") && rest.first == UInt8(ascii: "=")
        case .addresses:
            let isOpen =
                previous.last == UInt8(ascii: ",")
                || line.first == UInt8(ascii: "<") && !previous.contains(UInt8(ascii: "@"))
            let isAddress =
                line.last == UInt8(ascii: ">")
                || line.split(separator: UInt8(ascii: ",")).allSatisfy {
                    !$0.trimmed.contains(0x20)
                }
            return isOpen && line.contains(UInt8(ascii: "@"))
                && (isAddress || line.last == UInt8(ascii: ","))
        case .structured:
            return line.first == UInt8(ascii: "<") && line.last == UInt8(ascii: ">")
                && line.contains(UInt8(ascii: "@")) && name == "references"
        case .text, .unknown: return false
        }
    }
}
