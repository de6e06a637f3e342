// TableExport.swift - the rows of a list that an editor, a spreadsheet or a provider saved.
//
// Takes     one address a line, or a table with commas, semicolons, tabs or bars between columns.
//           Several tables may follow each other, each with its titles.

import CommandIO
import Primitives

protocol ExportReader {
    var text: ExportText { get }
    /// After the last row: what suggests that the provider has more rows than this export.
    var signOfMore: String? { get }
    /// Nil at the end.
    mutating func next() throws(CommandFailure) -> ExportRow?
}

struct TableExport: ExportReader {
    /// This many rows of each further table are sampled to find its layout.
    private static let sampleRows = 20

    private(set) var text: ExportText
    private(set) var signOfMore: String?
    private let rules: ColumnRules
    private var layout: TableLayout
    private var rowCount = 0

    init(_ text: ExportText, rules: ColumnRules) throws(CommandFailure) {
        self.layout = try TableLayout(
            of: text.bytes[text.start..<text.limit], columns: rules.addresses)
        (self.text, self.rules) = (text, rules)
    }

    mutating func next() throws(CommandFailure) -> ExportRow? {
        while !self.text.isAtEnd {
            let line = self.text.line
            let cells = try self.nextCells()
            self.rowCount += 1
            if TableLayout.isBlank(cells) {
                guard TableLayout.mayBeData(cells) else { continue }
                return ExportRow(line: line, fault: "# begins a comment; remove it, or the row")
            }
            if self.layout.isOfSES, !TableLayout.isRowOfSES(cells),
                !cells.contains(where: TableLayout.hasAt)
            {
                self.signOfMore = "a page names a next one"
                continue
            }
            if self.rowCount <= self.layout.headRows {
                guard cells.contains(where: TableLayout.hasAt) else { continue }
                return ExportRow(line: line, fault: "the row stands above the titles")
            }
            guard let sample = self.sample(below: cells) else {
                return self.row(of: cells, at: line)
            }
            try self.layout.assign(cells, sample, columns: self.rules.addresses)
        }
        return nil
    }

    /// The first rows of a further table, if these cells are its titles.
    private func sample(below cells: [String]) -> [[String]]? {
        guard TableLayout.areTitles(cells) else { return nil }
        let rest = self.text.bytes[self.text.start..<self.text.limit]
        let sample = TableLayout.rows(of: rest, self.layout.scanner, count: Self.sampleRows)
            .prefix { !TableLayout.areTitles($0) }.filter { !TableLayout.isBlank($0) }
        // A row without an address may have a value like a title: Postmark's origin is "Recipient".
        let places = cells.indices.filter { ExportField(title: cells[$0])?.addressRank != nil }
        let holdsAddresses = { (place: Int) in
            self.layout.addressColumns.contains(place)
                || sample.contains { place < $0.count && TableLayout.hasAt($0[place]) }
        }
        return places.contains(where: holdsAddresses) ? sample : nil
    }

    private mutating func nextCells() throws(CommandFailure) -> [String] {
        let row = self.layout.scanner.row(in: self.text.bytes[self.text.start..<self.text.limit])
        guard row.end - self.text.start <= ExportText.rowBytesMax else {
            throw self.text.failure(ExportText.tooLong)
        }
        try self.text.consume(upTo: row.end)
        return row.cells
    }

    private func row(of cells: [String], at line: Int) -> ExportRow {
        let taken = self.layout.addressCells(in: cells)
        var row = ExportRow(line: line, addressCells: taken.map(Self.unmarked))
        row.otherCells = self.layout.otherCells(in: cells).map(Self.unmarked)
        if let scope = self.layout.unsubscribeScope { row.markAsUnsubscribe(scope) }
        for (place, field) in self.layout.fields.enumerated()
        where !self.layout.addressColumns.contains(place) {
            // A row that was cut short may have lost the word that it is active.
            if place >= cells.count, field == .status { row.fault = "the row has too few columns" }
            var value = place < cells.count ? CSV.unmarkedInside(cells[place]) : ""
            if value.first == "'" { value.removeFirst() }
            row.take(value, titled: self.layout.titles[place], as: field, by: self.rules)
        }
        row.finish(by: self.rules)
        return row
    }

    /// An apostrophe tells a spreadsheet that the cell is text. SQL has one at each end.
    private static func unmarked(_ cell: TitledCell) -> TitledCell {
        var text = cell.text[...]
        if text.first == "'" { text = text.dropFirst().dropLast(text.last == "'" ? 1 : 0) }
        return (cell.title, CSV.unmarkedInside(String(text)))
    }
}
