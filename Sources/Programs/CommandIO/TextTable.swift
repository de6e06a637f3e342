// TextTable.swift - columns for people: aligned, plain text, safe to show.

/// Rows under headings.
package struct TextTable {
    package enum Side { case left, right }
    package var columns: [(title: String, side: Side)]
    package var rows: [[String]] = []

    /// Starts with columns that are aligned on the left.
    package init(_ titles: [String]) {
        self.columns = titles.map { ($0, .left) }
    }

    /// Adds columns after the existing ones.
    package func adding(_ side: Side, _ titles: [String]) -> TextTable {
        var table = self
        table.columns += titles.map { ($0, side) }
        return table
    }

    /// Inserts the column ACCOUNT before the last one, unless no row has an account.
    ///
    /// - Parameter accounts: one for each row.
    package func withAccounts(_ accounts: [String?]) -> TextTable {
        guard accounts.contains(where: { $0 != nil }) else { return self }
        var table = self
        let place = self.columns.count - 1
        table.columns.insert(("ACCOUNT", .left), at: place)
        for (index, account) in zip(self.rows.indices, accounts) {
            table.rows[index].insert(Human.safe(account ?? "-"), at: place)
        }
        return table
    }

    /// Two spaces between columns, none at the ends of lines.
    package var text: String {
        let widths = self.columns.indices.map { column in
            self.rows.reduce(self.columns[column].title.count) { max($0, $1[column].count) }
        }
        return ([self.columns.map(\.title)] + self.rows).map { row in
            var line = ""
            for (column, cell) in row.enumerated() {
                let pad = String(repeating: " ", count: widths[column] - cell.count)
                if column > 0 { line += "  " }
                line += self.columns[column].side == .left ? cell + pad : pad + cell
            }
            while line.last == " " { line.removeLast() }
            return line + "\n"
        }.joined()
    }
}
