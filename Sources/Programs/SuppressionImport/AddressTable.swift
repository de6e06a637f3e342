// AddressTable.swift - the cells with addresses in a table that is read whole, as for an erasure.

package import CommandIO

package enum AddressTable {
    /// Returns nil if the text has no titles.
    ///
    /// - Parameter columns: titles, or numbers that count from 1. If empty, the titles decide.
    package static func cells(
        of text: String, in columns: [String], _ terminal: Terminal
    ) throws(CommandFailure) -> [(number: Int, text: String)]? {
        let bytes = ArraySlice(text.utf8.filter { $0 != UInt8(ascii: "\r") })
        let layout = try TableLayout(of: bytes, columns: columns)
        guard layout.titles.count > 1 || TableLayout.areTitles(layout.titles) || !columns.isEmpty
        else { return nil }
        var others = OtherAddresses()
        var found: [(number: Int, text: String)] = []
        for (index, cells) in TableLayout.rows(of: bytes, layout.scanner, count: .max).enumerated()
        {
            var texts: [String] = []
            if index >= layout.headRows {
                let taken = layout.addressCells(in: cells)
                others.add(taken: taken, others: layout.otherCells(in: cells), line: index + 1)
                for (_, text) in taken where !text.isEmpty && !texts.contains(text) {
                    texts.append(text)
                }
            }
            // An address in the wrong place gives an empty cell, so that the caller notices it.
            if texts.isEmpty, cells.contains(where: TableLayout.hasAt) { texts = [""] }
            for text in texts { found.append((index + 1, text)) }
        }
        try others.settle(ColumnRules(addresses: columns, stopIf: [], ignoring: []), terminal)
        return found
    }
}
