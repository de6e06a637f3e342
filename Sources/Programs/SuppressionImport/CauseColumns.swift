// CauseColumns.swift - finds the columns that may say why an address is listed, in unknown words.
//
// Such a column needs an answer even if all rows have the same value. For example, every row of an
// export has the type "marketing". Without the question, those people would get no login codes.
// A column "Suppressed by" may likewise contradict the status "subscribed".
//
// Limits    `ColumnSurvey.Limit`.

struct CauseColumns {
    private struct Column {
        var values: ColumnValues
        let isAboutStopping: Bool
        /// `ExportRow` knows some values of this column.
        let isType: Bool
        var isUnclear = false
    }

    private var columns: [Column] = []
    /// The place of each title in `columns`, which is nil if the title says nothing of causes.
    private var places: [String: Int?] = [:]
    private(set) var rows = 0

    /// The values are those of all rows, since an answer decides about all rows.
    var unclear: [ColumnValues] { self.columns.filter(\.isUnclear).map(\.values) }

    mutating func add(_ row: ExportRow) {
        self.rows += 1
        let verdict = row.verdict
        let lacksCause = verdict == .suppress && !row.isDecided && row.cause == nil
        for (title, value) in row.unknownCells {
            guard let place = self.place(of: title) else { continue }
            self.columns[place].values.add(value)
            let column = self.columns[place]
            if column.isUnclear || column.isType && ExportRow.isType(value) { continue }
            let kind = ColumnRules.kind(of: value)
            let mayStop = verdict == .active && column.isAboutStopping && !ExportRow.isNothing(kind)
            self.columns[place].isUnclear = mayStop || lacksCause && !kind.isEmpty
        }
    }

    private mutating func place(of title: String) -> Int? {
        if let known = self.places[title] { return known }
        guard self.places.count < ColumnSurvey.Limit.columns else { return nil }
        let name = ExportField.normalized(title)
        let place = ColumnRules.mayStateCause(name) ? self.columns.count : nil
        self.places[title] = .some(place)
        guard place != nil else { return nil }
        self.columns.append(
            Column(
                values: ColumnValues(title: title),
                isAboutStopping: ColumnRules.isAboutStopping(name),
                isType: ExportField(title: title) == .type))
        return place
    }
}
