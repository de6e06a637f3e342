// AliasLine.swift - joins the lines of an alias file, so that each alias is one logical line.
//
// An indented line continues the line above. So one blank that was pasted by mistake would make
// Bob a target of root, and leave ops undefined:
//
//     root: ann@example.org
//      ops: bob@example.org
//
// An indented line that begins with a name and a colon is therefore an alias of its own, and gets a
// warning. It continues the line above only if that line ends with a comma or a colon, or if the
// indented line is a group, which ends with a semicolon.
//
// Standard  aliases(5); RFC 5322 §3.4 (groups).

import Primitives

struct AliasLine {
    /// The place of the first physical line.
    let place: Place
    var text: String
    var warnings: [SettingsFault] = []
    /// The reader has corrected a slip, such as a missing comma.
    var isRepaired = false

    /// Reads a file that an alias includes. Each of its lines is a list of targets.
    static func targets(in path: String, _ files: FileAccess) throws(FileAccess.Failure) -> [Self] {
        try Self.lines(in: path, files).map { Self(place: Place(of: $0, in: path), text: $0.text) }
    }

    /// Reads a file of aliases. Indented aliases come last, so that they hide no other alias.
    static func aliases(in path: String, _ files: FileAccess) throws(FileAccess.Failure) -> [Self] {
        let lines = try Self.lines(in: path, files)
        let closesGroup = Self.closesGroup(lines)
        var aliases: [(alias: Self, isIndented: Bool)] = []
        for (index, line) in lines.enumerated() {
            var alias = Self(place: Place(of: line, in: path), text: line.text)
            alias.isRepaired =
                line.margin?.isASCII == false || Self.hasInvisibleCharacters(line.text)
            guard line.isIndented, let last = aliases.indices.last else {
                aliases.append((alias, false))
                continue
            }
            let above = lines[index - 1].text
            guard !closesGroup[index], !Self.isUnfinished(above), Self.beginsAlias(line.text) else {
                aliases[last].alias.continue(with: alias, after: above)
                continue
            }
            aliases[last].alias.isRepaired = true
            alias.isRepaired = true
            alias.warnings.append(
                alias.place.fault(
                    "the line is indented, but is read as an alias of its own",
                    "remove the indentation, since other programs join it to the line above"))
            aliases.append((alias, true))
        }
        return (aliases.filter { !$0.isIndented } + aliases.filter(\.isIndented)).map(\.alias)
    }

    static func hasInvisibleCharacters(_ text: String) -> Bool {
        text.unicodeScalars.contains { !$0.isASCII && $0.isInvisible }
    }

    /// Without a comma, the last target above would be read as a part of the next display name.
    private mutating func `continue`(with next: Self, after above: String) {
        let first = AliasSyntax.split(next.text, at: ",", maxSplits: 1)[0]
        let hasName = first.contains("<") && !first.hasPrefix("<") && !first.hasPrefix("(")
        let isInclude = first.lowercased().hasPrefix(AliasSyntax.includePrefix)
        let isOpen = Self.isUnfinished(above)
        let lacksComma = !isOpen && !first.isEmpty && (hasName || isInclude || above.hasSuffix(">"))
        self.text += (lacksComma ? ", " : " ") + next.text
        if lacksComma || next.isRepaired { self.isRepaired = true }
        guard lacksComma else { return }
        self.warnings.append(
            next.place.fault(
                "a comma is missing before this line, which is read as a further target",
                "end the line above with a comma"))
    }

    private static func lines(
        in path: String, _ files: FileAccess
    ) throws(FileAccess.Failure) -> [SavedText.Line] {
        // Old alias files have form feeds between their sections. These end a line too.
        let text = SavedText.readLeniently(try files.read(path))
        let isPlain = text.utf8.allSatisfy { $0 < 0x80 && $0 != 0x0B && $0 != 0x0C }
        return SavedText.entries(
            of: isPlain ? text : String(text.map { $0.isNewline ? "\n" : $0 }),
            comments: .atWordStartOutsideQuotes)
    }

    /// Tells for each line whether it, or an indented line that continues it, has a semicolon.
    private static func closesGroup(_ lines: [SavedText.Line]) -> [Bool] {
        var closes = lines.map { $0.text.utf8.contains(UInt8(ascii: ";")) }
        for index in lines.indices.dropFirst().reversed()
        where lines[index].isIndented && closes[index] {
            closes[index - 1] = true
        }
        return closes
    }

    private static func beginsAlias(_ text: String) -> Bool {
        let parts = AliasSyntax.split(text, at: ":", maxSplits: 1)
        return parts.count == 2 && !parts[0].contains { $0.isWhitespace || ",<[(|/\\".contains($0) }
            && AliasFile.patterns(AliasSyntax.unquoted(parts[0]).lowercased(), [""]) != nil
    }

    /// Whether the line ends with a comma or a colon, or inside quotes.
    private static func isUnfinished(_ text: String) -> Bool {
        let quotes = text.utf8.count { $0 == UInt8(ascii: "\"") }
        return text.hasSuffix(",") || text.hasSuffix(":") || !quotes.isMultiple(of: 2)
    }
}
