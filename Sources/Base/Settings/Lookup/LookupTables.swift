// LookupTables.swift - how rules read the lookup tables, which change without a reload.
//
// Domains, mailboxes and mailing lists live in a database, and change too often for the settings.
// Asking that database for each recipient would stop the mail whenever it is down. So the cluster
// keeps a copy, and the settings only name it: with `recipient_tables = ["users"]`, a recipient is
// looked up in whatever `posthouse table load users` has stored last.
//
// An answer has three cases, because a table that is not loaded must not be taken for an empty one.
// Every caller turns `unavailable` into a temporary failure.
//
// See       LookupTable (the search), LookupText (the format), Operations' LookupService;
//           Docs/Internals/Reception.md#lookup-tables.

import Synchronization

/// What a table is used for. The use decides which keys are tried, and what a value means.
package enum LookupUse: String, CaseIterable, Sendable {
    case domains, recipients, aliases, access, clients, routes
}

package struct LookupRow: Equatable, Sendable {
    package let table: String
    /// An expression stands between slashes.
    package let key: String
    package let value: String
    let expression: RegularExpression?

    /// Whether the row stands for all addresses of a domain.
    package var isCatchAll: Bool { self.key.hasPrefix("@") }

    /// An expression may match addresses that do not exist, as a catch-all does.
    package var isOfOneAddress: Bool { !self.isCatchAll && self.expression == nil }
}

extension LookupRow {
    /// Makes a row that a node has found.
    package init(table: String, key: String, value: String) {
        let isExpression = key.hasPrefix("/") && key.hasSuffix("/")
        let text = isExpression ? String(key.dropFirst().dropLast()) : nil
        // `try?`: the node has already matched with this expression.
        let expression = text.flatMap { try? RegularExpression($0) }
        self.init(table: table, key: key, value: value, expression: expression)
    }
}

package enum LookupAnswer: Equatable, Sendable {
    case found(LookupRow)
    case absent
    case unavailable(table: String)

    package var row: LookupRow? { if case .found(let row) = self { row } else { nil } }
}

/// A node's own copy of the tables, or a command's connection to a node.
package protocol LookupSource: Sendable {
    func find(_ text: String, in table: String, for use: LookupUse) -> LookupAnswer
    /// Returns nil unless this process has the table's rows.
    func table(named name: String) -> LookupTable?
}

/// All copies of one `Settings` value share this object. Any two are equal, since the rows are no
/// part of the settings.
package final class LookupTables: Hashable, Sendable {
    private let source = Mutex<(any LookupSource)?>(nil)  // `any`: nodes and commands differ

    /// Until this is called, all tables are unavailable.
    package func attach(_ source: some LookupSource) { self.source.withLock { $0 = source } }

    package func attach(sourceOf other: LookupTables) {
        if let source = other.source.withLock({ $0 }) { self.attach(source) }
    }

    /// Returns a few of a table's addresses for each domain.
    package func samples(of table: String) -> [String] {
        self.source.withLock { $0 }?.table(named: table)?.samples ?? []
    }

    /// Returns the text of each regular expression in a table.
    package func expressions(of table: String) -> [String] {
        self.source.withLock { $0 }?.table(named: table)?.expressionTexts ?? []
    }

    package func find(_ text: String, in table: String, for use: LookupUse) -> LookupAnswer {
        let source = self.source.withLock { $0 }
        return source?.find(text, in: table, for: use) ?? .unavailable(table: table)
    }

    /// Searches tables that together form one set. A row counts even if another table is missing.
    package func find(_ text: String, in tables: [String], for use: LookupUse) -> LookupAnswer {
        var result = LookupAnswer.absent
        for table in tables {
            let answer = self.find(text, in: table, for: use)
            if let row = answer.row, use != .recipients || row.isOfOneAddress { return answer }
            if answer != .absent, result.row == nil { result = answer }
        }
        return result
    }

    package func isLoaded(_ table: String) -> Bool {
        self.source.withLock { $0 }?.table(named: table) != nil
    }

    /// Returns some of the domains that these tables name exactly.
    package func domains(in tables: [String], limit: Int) -> [String] {
        let source = self.source.withLock { $0 }
        let all = tables.flatMap { source?.table(named: $0)?.domains(limit: limit) ?? [] }
        return Array(Set(all).sorted().prefix(limit))
    }

    package static func == (a: LookupTables, b: LookupTables) -> Bool { true }

    package func hash(into hasher: inout Hasher) {}
}
