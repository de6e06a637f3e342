// ColumnValues.swift - counts the rows for each value of a column that has only a few values.

struct ColumnValues {
    typealias Groups = [(key: String, value: Int)]

    let title: String
    /// Rows, by `ColumnRules.kind`; nil once the column has proved to hold names or texts.
    private var counts: [String: Int]? = [:]

    init(title: String) { self.title = title }

    mutating func add(_ value: String) {
        guard self.counts != nil else { return }
        self.counts?[ColumnRules.kind(of: value), default: 0] += 1
        let isText = value.utf8.count > ColumnRules.wordBytesMax || TableLayout.hasAt(value)
        if self.counts?.count ?? 0 > ColumnSurvey.Limit.values || isText { self.counts = nil }
    }

    /// Returns nil if the column has too many different values.
    ///
    /// - Parameter rows: those that lack the column count as empty.
    func groups(of rows: Int) -> Groups? {
        guard var counts = self.counts else { return nil }
        let missing = rows - counts.values.reduce(0, +)
        if missing > 0 { counts["", default: 0] += missing }
        return counts.sorted { $0.key < $1.key }
    }

    /// Returns nil unless the column's values divide the rows into groups.
    func dividingGroups(of rows: Int) -> Groups? {
        guard let groups = self.groups(of: rows), groups.count > 1 else { return nil }
        let isFlag = groups.allSatisfy { $0.key.isEmpty || ExportRow.isFlag($0.key) }
        let hasWords = groups.allSatisfy { !$0.key.contains(where: \.isNumber) }
        // In a short file, even a column of ids has few values.
        return isFlag || hasWords || groups.count < rows ? groups : nil
    }
}
