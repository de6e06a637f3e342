// TableLayout.swift - which column of a table holds what, judged by its first rows.
//
// Never     guesses between two columns of addresses: one of them may hold the senders.

import CommandIO
import Primitives

struct TableLayout {
    private static let separators = Array(",;\t|".utf8)
    /// A report's name and date may stand above the titles.
    private static let rowsAboveTitlesMax = 20
    private static let sampleRows = 1000
    /// Beside one of these, the column "State" is part of a postal address.
    private static let postalTitles: Set = ["city", "zip", "zipcode", "postalcode", "postcode"]

    let scanner: TableScanner
    /// How many rows come before the first that may hold an address, the titles included.
    private(set) var headRows = 0
    private(set) var addressColumns: [Int] = []
    /// Set if the titles are those of a service's list of unsubscribes.
    private(set) var unsubscribeScope: UnsubscribeScope?
    /// What `aws sesv2` prints as text: no titles, and a line with a token if more pages follow.
    private(set) var isOfSES = false
    private(set) var fields: [ExportField?] = []
    /// One for each of `fields`. A column without a title has its number.
    private(set) var titles: [String] = []

    /// - Parameter columns: those with the addresses, as titles or as numbers that count from 1.
    init(of text: ArraySlice<UInt8>, columns: [String]) throws(CommandFailure) {
        self.scanner = TableScanner(separator: Self.separator(of: text))
        let rows = Self.rows(of: text, self.scanner, count: Self.sampleRows)
        let first = rows.firstIndex { !Self.isBlank($0) && $0.contains(where: Self.hasAt) }
        let top = rows.prefix(Self.rowsAboveTitlesMax)
        var titles: [String] = []
        if let place = top.firstIndex(where: Self.areTitles),
            place < first ?? .max || rows[place].count > 1
        {
            (titles, self.headRows) = (rows[place], place + 1)
        } else if let first {
            // In a plain list, a mistyped address before the first good one is no title.
            let isList = rows[first].count == 1
            self.headRows = rows[..<first].prefix { !isList || !Self.mayBeAddress($0) }.count
            titles = rows[..<self.headRows].last { !Self.isBlank($0) } ?? []
        } else {
            throw CommandFailure(.badData, "the list holds no address")
        }
        let sample = rows[self.headRows...].filter { !Self.isBlank($0) }
        try self.assign(titles, sample, columns: columns)
    }

    /// For the titles of a second table in the same file.
    mutating func assign(
        _ titles: [String], _ sample: [[String]], columns: [String]
    ) throws(CommandFailure) {
        let names = titles.map { ExportField.normalized($0) }
        let isPostal = names.contains(where: Self.postalTitles.contains)
        self.fields = names.map { isPostal && $0 == "state" ? .other : ExportField(title: $0) }
        self.isOfSES = sample.first.map(Self.isRowOfSES) ?? false
        self.addressColumns = try self.findAddresses(titles, sample, columns: columns)
        self.unsubscribeScope = UnsubscribeScope(ofExportWith: titles.filter { !$0.isEmpty })
        let width = sample.map(\.count).max() ?? 0
        self.fields += Array(repeating: nil, count: max(0, width - titles.count))
        self.titles = self.fields.indices.map {
            $0 < titles.count && !titles[$0].isEmpty ? titles[$0] : "\($0 + 1)"
        }
        // Without a known title, the values may still tell a status or a time.
        for place in 0..<width where !self.addressColumns.contains(place) {
            guard self.fields[place] == nil || self.fields[place] == .other else { continue }
            let values = sample.compactMap { $0.dropFirst(place).first }.filter { !$0.isEmpty }
            if 2 * values.count(where: ExportRow.isStatus) > values.count {
                self.fields[place] = .status
            } else if !Self.areTitles(titles), let value = values.first,
                WallTime(rfc3339: value) != nil || self.isOfSES && Double(value) != nil
            {
                self.fields[place] = .time(rank: 0)
            }
        }
    }

    func addressCells(in cells: [String]) -> [TitledCell] {
        self.addressColumns.map { (self.title(at: $0), $0 < cells.count ? cells[$0] : "") }
    }

    /// The other cells that may hold an address.
    func otherCells(in cells: [String]) -> [TitledCell] {
        cells.indices.filter { !self.addressColumns.contains($0) && Self.hasAt(cells[$0]) }
            .map { (self.title(at: $0), cells[$0]) }
    }

    /// A row may be longer than those of the sample.
    private func title(at place: Int) -> String {
        place < self.titles.count ? self.titles[place] : "\(place + 1)"
    }

    static func isRowOfSES(_ cells: [String]) -> Bool {
        cells[0] == "SUPPRESSEDDESTINATIONSUMMARIES"
    }

    static func hasAt(_ cell: String) -> Bool { cell.utf8.contains(UInt8(ascii: "@")) }

    static func areTitles(_ cells: [String]) -> Bool {
        !cells.contains(where: Self.hasAt)
            && cells.contains { ExportField(title: $0)?.addressRank != nil }
    }

    /// Empty, or a comment. `#jo@example.org` is an address.
    static func isBlank(_ cells: [String]) -> Bool {
        cells.allSatisfy(\.isEmpty)
            || cells[0].hasPrefix("#") && (!Self.hasAt(cells[0]) || cells[0].contains(" "))
    }

    /// For a blank row: it may as well begin with an order's number such as `#1001`, or with a
    /// spreadsheet's `#N/A` or `#REF!`.
    static func mayBeData(_ cells: [String]) -> Bool {
        cells[0].count > 1 && cells.contains(where: Self.hasAt)
            && cells[0].allSatisfy { $0.isNumber || $0.isUppercase || "#/!?".contains($0) }
    }

    static func rows(of text: ArraySlice<UInt8>, _ scanner: TableScanner, count: Int) -> [[String]]
    {
        var (rest, rows) = (text, [[String]]())
        while !rest.isEmpty, rows.count < count {
            let row = scanner.row(in: rest)
            rows.append(row.cells)
            rest = rest[row.end...]
        }
        return rows
    }

    private static func mayBeAddress(_ cells: [String]) -> Bool {
        !Self.isBlank(cells) && cells[0].contains(".")
    }

    private static func separator(of text: ArraySlice<UInt8>) -> UInt8 {
        let lines = text.split(separator: .lineFeed, maxSplits: Self.sampleRows)
        for line in lines.prefix(Self.rowsAboveTitlesMax) {
            let titles = Self.separators.map {
                ($0, TableScanner(separator: $0).row(in: line).cells)
            }
            .filter { Self.areTitles($0.1) }.max { $0.1.count < $1.1.count }
            if let (separator, cells) = titles { return cells.count > 1 ? separator : .lineFeed }
        }
        // The one next to the first address. The others are text.
        let (at, quote) = (UInt8(ascii: "@"), UInt8(ascii: "\""))
        let row = lines.first { $0.contains(at) && !$0.starts(with: "# ".utf8) } ?? []
        var (before, after) = (row.prefix { $0 != at }, row.drop { $0 != at })
        if before.count(where: { $0 == quote }) % 2 == 1, let open = before.lastIndex(of: quote) {
            (before, after) = (before[..<open], after.drop { $0 != quote })
        }
        // Nothing is left after a quote that goes on in the next line, which only tables have.
        let usual = after.isEmpty ? UInt8(ascii: ",") : .lineFeed
        return after.first(where: Self.separators.contains)
            ?? before.last(where: Self.separators.contains) ?? usual
    }

    private func findAddresses(
        _ titles: [String], _ sample: [[String]], columns: [String]
    ) throws(CommandFailure) -> [Int] {
        var found: Set<Int> = []
        for row in sample { found.formUnion(row.indices.filter { Self.hasAt(row[$0]) }) }
        guard columns.isEmpty else {
            let places = try Self.places(of: columns, in: titles)
            // One is enough, since a column of second addresses may be empty in the whole sample.
            guard places.contains(where: found.contains) || sample.isEmpty else {
                throw Self.absence(of: columns[0])
            }
            return places
        }
        let ranks = self.fields.map { $0?.addressRank }
        let named = ranks.indices.filter { ranks[$0] != nil }
        let filled = named.filter(found.contains)
        let candidates = filled.isEmpty && found.isEmpty ? named : filled
        let best = candidates.compactMap { ranks[$0] }.min()
        // If the column with the title has no address, those in another one are somebody else's.
        let places = candidates.isEmpty ? found.sorted() : candidates.filter { ranks[$0] == best }
        let isOfSomebodyElse =
            titles.count > 1
            && places.contains { $0 < titles.count && OtherAddresses.namesSomebodyElse(titles[$0]) }
        guard places.count == 1, !isOfSomebodyElse, !candidates.isEmpty || !ranks.contains(0) else {
            let numbers = places.prefix(9).map { "\($0 + 1)" }.joined(separator: ", ")
            throw CommandFailure(
                .badData,
                "it is not clear which column to take (addresses are in \(numbers)); name each "
                    + "column to take with --column, or write one address a line")
        }
        return places
    }

    private static func places(of columns: [String], in titles: [String]) throws(CommandFailure)
        -> [Int]
    {
        var places: Set<Int> = []
        for column in columns {
            let wanted = ExportField.normalized(column)
            var titled = titles.indices.filter { ExportField.normalized(titles[$0]) == wanted }
            if titled.isEmpty, let number = Int(column), number > 0 { titled = [number - 1] }
            guard !titled.isEmpty else { throw Self.absence(of: column) }
            places.formUnion(titled)
        }
        return places.sorted()
    }

    static func absence(of column: String) -> CommandFailure {
        CommandFailure(.badData, "no column \(Human.safe(column)) holds addresses")
    }
}
