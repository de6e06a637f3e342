// ColumnSurvey.swift - finds the columns that are not understood and divide the rows, and asks.
//
// Takes     all rows before any is sent, since a file may be sorted by just such a column.
// Rule      a column divides the rows if it has a few different values. If known columns give each
//           row a cause, only a column of yes and no is asked about. `CauseColumns` finds
//           further columns to ask about, by their titles.
// Limits    `Limit`.

import CommandIO

struct ColumnSurvey {
    enum Limit {
        /// With more different values, a column holds names or texts.
        static let values = 12
        static let columns = 1000
    }

    /// The groups are nil if the column has too many values to choose from.
    private typealias Question = (title: String, finding: String, groups: ColumnValues.Groups?)

    private var columns: [ColumnValues] = []
    private var causes = CauseColumns()
    private var places: [String: Int] = [:]
    private var rows = 0
    private var hasUnexplainedRow = false
    private var ruledTitles: Set<String> = []
    private var metConditions: Set<String> = []
    private var isEmpty = true
    private(set) var otherAddresses = OtherAddresses()
    private(set) var hasUnsubscribes = false

    mutating func add(_ row: ExportRow) {
        self.isEmpty = false
        self.ruledTitles.formUnion(row.ruledTitles)
        self.metConditions.formUnion(row.metConditions)
        self.otherAddresses.add(taken: row.addressCells, others: row.otherCells, line: row.line)
        if row.unsubscribeScope != nil { self.hasUnsubscribes = true }
        guard row.fault == nil, row.addressCells.contains(where: { TableLayout.hasAt($0.text) })
        else { return }
        self.causes.add(row)
        guard !row.isDecided, row.verdict == .suppress else { return }
        self.rows += 1
        if row.cause == nil { self.hasUnexplainedRow = true }
        for (title, value) in row.unknownCells {
            if self.places[title] == nil, self.columns.count < Limit.columns {
                self.places[title] = self.columns.count
                self.columns.append(ColumnValues(title: title))
            }
            if let place = self.places[title] { self.columns[place].add(value) }
        }
    }

    private var questions: [Question] {
        var questions: [Question] = []
        for column in self.columns {
            guard let groups = column.dividingGroups(of: self.rows),
                self.hasUnexplainedRow || groups.allSatisfy({ ExportRow.isFlag($0.key) })
            else { continue }
            questions.append((column.title, "divides the rows", groups))
        }
        for column in self.causes.unclear
        where !questions.contains(where: { $0.title == column.title }) {
            let groups = column.groups(of: self.causes.rows)
            questions.append((column.title, "may say why an address is listed", groups))
        }
        return questions
    }

    /// Adds the operator's answers to the rules. Where nobody can be asked, it fails instead.
    func settle(_ rules: inout ColumnRules, _ terminal: Terminal, mayAsk: Bool)
        throws(CommandFailure)
    {
        if !self.isEmpty, let title = Set(rules.stopping.keys).subtracting(self.ruledTitles).min() {
            throw CommandFailure(.badData, "the file has no column \(Human.safe(title))")
        }
        let conditions = rules.stopping.flatMap { rule in rule.value.map { "\(rule.key)=\($0)" } }
        for unmet in Set(conditions).subtracting(self.metConditions).sorted() {
            terminal.tell("no row has \(Human.safe(unmet)); check the value of --stop-if")
        }
        var hasOpenQuestion = false
        for (title, finding, groups) in self.questions {
            let shown =
                groups?.map { "\"\(Human.safe($0.key))\" in \(Human.count($0.value))" }
                ?? ["it has many values, or texts"]
            let start = "the column \"\(Human.safe(title))\" \(finding):"
            guard mayAsk, let groups else {
                terminal.tell("\(start) \(shown.joined(separator: ", "))")
                hasOpenQuestion = true
                continue
            }
            terminal.tell(start)
            for (letter, text) in zip(Self.letters, shown) { terminal.tell("  \(letter)) \(text)") }
            rules.add(title, stopping: try Self.ask(terminal, groups.map(\.key)))
        }
        guard hasOpenQuestion else { return }
        throw CommandFailure(
            .badData,
            "nothing is added; say who gets no more mail with --stop-if 'COLUMN=VALUE', or that "
                + "a column does not matter with --ignore COLUMN")
    }

    /// Numbers would be confused with the values 0 and 1.
    private static let letters = "abcdefghijklm".map { String($0) }

    private static func ask(_ terminal: Terminal, _ kinds: [String]) throws(CommandFailure)
        -> [String]
    {
        let answer = terminal.ask(
            "Which of these get no more mail? Type letters, or - if the column does not matter: ")
        let words = (answer ?? "").lowercased().split { $0 == "," || $0.isWhitespace }
        if words == ["-"] { return [] }
        let chosen = words.compactMap { word in
            zip(Self.letters, kinds).first { $0.0 == word }?.1
        }
        guard !words.isEmpty, chosen.count == words.count else {
            throw CommandFailure(.usage, "that is none of the letters; nothing is added")
        }
        return chosen
    }
}
