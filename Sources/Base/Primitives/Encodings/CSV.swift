// CSV.swift - writes rows that a spreadsheet shows as text, and never runs as formulas.
//
// Standard  RFC 4180 §2.

package enum CSV {
    /// With its line end.
    package static func line(_ cells: [String]) -> String {
        cells.map(Self.cell).joined(separator: ",") + "\r\n"
    }

    /// An apostrophe goes before the start of a formula. It also goes before an apostrophe, so a
    /// reader gets the text back by removing one.
    package static func cell(_ given: String) -> String {
        let text = Self.markedInside(given)
        let quote = UInt8(ascii: "\"")
        let first = text.utf8.first { $0 != 0x20 }
        let isMarked = first.map { "=+-@'\t\r\n".utf8.contains($0) } ?? false
        // In many countries, spreadsheets also end a cell at a semicolon.
        guard text.utf8.contains(where: { ",;\"\t\r\n".utf8.contains($0) }) else {
            return isMarked ? "'" + text : text
        }
        let inner = text.utf8.flatMap { $0 == quote ? [quote, quote] : [$0] }
        return (isMarked ? "\"'" : "\"") + String(decoding: inner, as: UTF8.self) + "\""
    }

    /// A spreadsheet that divides at semicolons or tabs does not see quotes that follow a comma. So
    /// each of those characters, and each line end, may begin a cell, and gets the apostrophe too.
    package static func markedInside(_ text: String) -> String {
        guard text.utf8.contains(where: Self.mayEndCell) else { return text }
        let bytes = Array(text.utf8)
        var marked: [UInt8] = []
        for (place, byte) in bytes.enumerated() {
            marked.append(byte)
            if Self.mayEndCell(byte), Self.needsMark(bytes[(place + 1)...]) {
                marked.append(UInt8(ascii: "'"))
            }
        }
        return String(decoding: marked, as: UTF8.self)
    }

    /// Undoes `markedInside`, and leaves all other apostrophes.
    package static func unmarkedInside(_ text: String) -> String {
        guard text.utf8.contains(UInt8(ascii: "'")) else { return text }
        let bytes = Array(text.utf8)
        let kept = bytes.indices.filter { (place: Int) in
            guard place > 0, bytes[place] == UInt8(ascii: "'") else { return true }
            return !Self.mayEndCell(bytes[place - 1]) || !Self.needsMark(bytes[(place + 1)...])
        }
        return String(decoding: kept.map { bytes[$0] }, as: UTF8.self)
    }

    private static func mayEndCell(_ byte: UInt8) -> Bool { ";\t\r\n".utf8.contains(byte) }

    /// That spreadsheet may drop blanks and quotes at the start.
    private static func needsMark(_ rest: ArraySlice<UInt8>) -> Bool {
        rest.first { !" \"".utf8.contains($0) }.map { "=+-@'".utf8.contains($0) } ?? false
    }
}
