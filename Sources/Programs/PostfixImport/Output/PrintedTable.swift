// PrintedTable.swift - one table of the settings that an import prints.

import Primitives

struct PrintedTable: Equatable {
    /// A longer list gets a line for each value.
    private static let listColumns = 80
    /// Values in one list of the settings.
    static let listMax = 10_000

    let header: String
    var lines: [String] = []

    init(_ header: String) { self.header = header }

    var text: String { ([self.header] + self.lines).joined(separator: "\n") + "\n" }

    mutating func set(_ key: String, _ text: String) {
        self.lines.append("\(key) = \(Self.quoted(text))")
    }

    mutating func set(_ key: String, _ texts: [String]) {
        let values = texts.withoutDuplicates.map(Self.quoted)
        var list = values.joined(separator: ", ")
        if list.count > Self.listColumns { list = values.map { "\n    \($0)," }.joined() + "\n" }
        self.lines.append("\(key) = [\(list)]")
    }

    /// These JSON strings are TOML strings too.
    private static func quoted(_ text: String) -> String {
        var bytes: [UInt8] = []
        JSONText.append(text, to: &bytes)
        return String(decoding: bytes, as: UTF8.self)
    }
}
