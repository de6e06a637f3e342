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
    package static func cell(_ text: String) -> String {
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
}
