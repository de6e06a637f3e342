// ClusterRecords.swift - the replicated tables, as they are at one entry of the log.
//
// Most of what a cluster stores is not mail: accounts, keys, rules and suppressed addresses.
// Reading such a row needs the queue time, because rows expire, and the feature level, because
// early levels keep some lists outside the tables. This type has those values, and no mail. Each
// table's file adds its own accessors. For example, `records.activeAccount(named: "shop")` returns
// the account only while it is active.

package import Primitives
package import Tables

package struct ClusterRecords {
    package var tables: TableSet
    package var legacy = LegacyState()
    /// The digest is that of the table from which the book was made.
    var cachedRules: (book: RuleBook, digest: UInt64) = (.empty, 0)
    /// The leader's wall clock at the entry that is being applied. Not state.
    package var wallTime: WallTime?

    // `MailQueue` keeps these four equal to its own.
    package var level: UInt8
    package var entryLevel = FeatureLevel.released
    package var applied: UInt64 = 0
    package var time = QueueTime.zero

    package init(level: UInt8, secret: HashSecret) {
        self.level = level
        self.tables = TableSet(Self.allTables, secret: secret)
    }

    // These readers leave out the rows that have expired.

    package func row<Row: TableRow>(_ type: Row.Type, _ key: RowKey) -> Row? {
        self.tables.row(type, key, at: self.time)
    }

    package func rows<Row: TableRow>(_ type: Row.Type) -> ResidentRows<Row> {
        self.tables.rows(type, at: self.time)
    }

    package func info(in table: Table, _ key: RowKey) -> RowInfo? {
        self.tables.info(in: table, key, at: self.time)
    }

    package func view(of table: Table) -> TableView { self.tables.view(of: table, at: self.time) }
}
