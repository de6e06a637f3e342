// Layout.swift - the layouts of text that several commands share.

import CommandIO

extension Human {
    /// "1,234 messages".
    static func counted(_ count: some BinaryInteger, _ one: String, _ many: String? = nil) -> String
    {
        "\(Self.count(count)) \(Self.plural(count, one, many))"
    }

    /// A table of untrusted text, aligned on the left. A cell without a value shows a dash.
    static func table(_ titles: [String], rows: [[String?]]) -> String {
        var table = TextTable(titles)
        table.rows = rows.map { $0.map { Self.safe($0 ?? "-") } }
        return table.text
    }

    /// A line for each field that has a value. The values begin after `width` columns.
    static func fields(width: Int, _ fields: [(String, String?)]) -> String {
        Self.lines(
            fields.compactMap { name, value in
                value.map { name + String(repeating: " ", count: width - name.count) + $0 }
            })
    }
}
