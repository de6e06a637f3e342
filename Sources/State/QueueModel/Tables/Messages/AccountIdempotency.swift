// AccountIdempotency.swift - accounts' idempotency keys, and how many each account holds.
//
// Rule      an account may hold `keysMax` keys of each lifetime. From `FeatureLevel.owners`
//           on, the accepting node divides the room among the accounts (RowShares). Below that
//           level, an account beyond `assured` keys must hold fewer than are free of twice
//           `keysMax`.
// See       IdempotencyKey; Docs/Internals/Reception.md#http.

package import Primitives
import SMTP
package import Tables

/// A key that was stored below `FeatureLevel.owners`. Later keys are `OwnedIdempotencyRow`s.
package struct AccountIdempotencyRow: TableRow {
    package static let table = Table(
        id: 48, name: "accounts' idempotency keys", level: FeatureLevel.messageOptions,
        rowsMax: 50_000_000, kind: .large(summaryWords: 4), expires: true, backup: .omitted)

    var row: IdempotencyRow
    /// The indexes of the request's suppressed recipients, for the repeated answer.
    package var skipped: [Int]

    package var queueID: QueueID { self.row.queueID }
    package var key: RowKey { self.row.key }
    package var expiry: QueueTime? { self.row.end }
    package var summary: [UInt64] { self.row.summary + [UInt64(self.skipped.count)] }

    package func encode(into writer: inout ByteWriter) {
        self.row.encode(into: &writer)
        writer.varint(self.skipped.count)
        for index in self.skipped { writer.varint(index) }
    }
}

extension AccountIdempotencyRow {
    package init(key: inout KeyReader, from reader: inout ByteReader) throws(CodecError) {
        self.init(row: try IdempotencyRow(key: &key, from: &reader), skipped: [])
        for _ in 0..<(try reader.count(atMost: reader.remaining)) {
            self.skipped.append(try reader.count(atMost: .max))
        }
    }
}

/// Counts an account's keys by when they expire. The leader removes expired keys without knowing
/// whose they were, so the count must fall by itself.
package struct IdempotencyKeyCount: TableRow {
    package static let table = Table(
        id: 49, name: "counts of idempotency keys", level: FeatureLevel.messageOptions,
        rowsMax: 1_000_000, kind: .large(summaryWords: Self.periods + 1), expires: true,
        backup: .omitted)
    /// In a lifetime. A key counts until the end of the period in which it expires.
    static let periods = 12
    /// Keys that an account may hold whatever the others do.
    static let assured = 1000
    /// Keys beyond `assured` may use this many of the table's rows.
    static let sharedMax = 30_000_000

    package let key: RowKey
    /// The end of the last period that has a key.
    var end: QueueTime
    /// The keys of that period, and of each before it.
    package var summary: [UInt64]

    package var expiry: QueueTime? { self.end }

    package func encode(into writer: inout ByteWriter) {
        writer.time(self.end)
        for count in self.summary { writer.varint(count) }
    }

    static func key(_ account: String, lifetime: Duration) -> RowKey {
        RowKey(text: Array(account.utf8.prefix(256)))
            + RowKey(number: UInt64(lifetime.components.seconds))
    }

    /// In milliseconds.
    static func period(of lifetime: Duration) -> UInt64 {
        (UInt64(lifetime.inMilliseconds) + UInt64(Self.periods - 1)) / UInt64(Self.periods)
    }
}

extension IdempotencyKeyCount {
    package init(key: inout KeyReader, from reader: inout ByteReader) throws(CodecError) {
        let name = RowKey(text: try key.textBytes()) + RowKey(number: try key.number())
        self.init(key: name, end: try reader.time(), summary: [])
        for _ in 0...Self.periods { self.summary.append(UInt64(try reader.count(atMost: 1 << 40))) }
    }
}

extension ClusterRecords {
    /// Its first period is that of a key made at `now`, so it has only keys that still count.
    private func keyCount(of account: String, lifetime: Duration, at now: QueueTime)
        -> IdempotencyKeyCount
    {
        let period = IdempotencyKeyCount.period(of: lifetime)
        let last = now.milliseconds / period + UInt64(IdempotencyKeyCount.periods + 1)
        var count = IdempotencyKeyCount(
            key: IdempotencyKeyCount.key(account, lifetime: lifetime),
            end: QueueTime(milliseconds: last * period), summary: [])
        if let known = self.tables.info(in: IdempotencyKeyCount.table, count.key, at: now) {
            let passed = last - min(last, (known.expiry ?? now).milliseconds / period)
            count.summary = repeatElement(0, count: Int(passed)) + known.summary
        }
        count.summary = (0...IdempotencyKeyCount.periods).map {
            count.summary.dropFirst($0).first ?? 0
        }
        return count
    }

    func answer(
        to key: IdempotencyKey, of account: String, at now: QueueTime
    ) -> IdempotencyKey.Answer {
        let stored =
            self.tables.info(
                in: OwnedIdempotencyRow.table, OwnedIdempotencyRow.key(account, key.name), at: now)
            ?? self.tables.info(in: AccountIdempotencyRow.table, key.name.key, at: now)
        if let used = stored?.summary {
            guard used[0] == key.request else { return .reused }
            let queueID = QueueID(session: SessionID(raw: used[1]), sequence: used[2])
            return .queued(queueID, hasSkipped: used[3] & OwnedIdempotencyRow.skippedMask > 0)
        }
        let count = self.keyCount(of: account, lifetime: key.lifetime, at: now)
        let own = Int(count.summary.reduce(0, +))
        let table = self.ownsKeys ? OwnedIdempotencyRow.table : AccountIdempotencyRow.table
        let all = self.tables.count(of: table)
        let free = self.ownsKeys ? .max : min(2 * key.keysMax, IdempotencyKeyCount.sharedMax) - all
        if own < min(key.keysMax, max(IdempotencyKeyCount.assured, free)),
            all < table.rowsMax,
            own > 0
                || self.tables.count(of: IdempotencyKeyCount.table)
                    < IdempotencyKeyCount.table.rowsMax
        {
            return .unused
        }
        let oldest = count.summary.lastIndex { $0 > 0 } ?? IdempotencyKeyCount.periods
        let end =
            count.end.milliseconds - UInt64(oldest) * IdempotencyKeyCount.period(of: key.lifetime)
        return .full(wait: QueueTime(milliseconds: end) - now)
    }

    mutating func store(
        _ row: AccountIdempotencyRow, of account: String, lifetime: Duration,
        stream: MailStream = .transactional
    ) {
        var count = self.keyCount(of: account, lifetime: lifetime, at: self.time)
        count.summary[0] += 1
        self.tables.put(count)
        if self.ownsKeys {
            self.tables.put(OwnedIdempotencyRow(account: account, stream: stream, stored: row))
        } else {
            self.tables.put(row)
        }
    }

    private var ownsKeys: Bool { self.level >= FeatureLevel.owners }

    /// The tables from which the deletion of an account removes the account's rows.
    package var tablesOfAccounts: [Table] {
        AccountRow.ownedTables + (self.ownsKeys ? [IdempotencyKeyCount.table] : [])
    }

    /// Estimates an account's keys of both lifetimes, whichever table has them.
    package func countedKeys(of account: String) -> Int {
        self.countedKeys(of: account, lifetime: IdempotencyKey.lifetime)
            + self.countedKeys(of: account, lifetime: IdempotencyKey.invocationLifetime)
    }

    package func countedKeys(of account: String, lifetime: Duration) -> Int {
        Int(self.keyCount(of: account, lifetime: lifetime, at: self.time).summary.reduce(0, +))
    }
}
