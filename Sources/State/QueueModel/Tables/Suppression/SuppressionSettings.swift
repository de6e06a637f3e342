// SuppressionSettings.swift - the table that has the leader's `[suppression]`.

package import Primitives
package import Tables

package struct SuppressionPolicy: Hashable, Sendable {
    package var isOn = false
    /// Refusals of next hosts add addresses.
    package var isAutomatic = false
    /// The least time between the two refusals that suppress an address.
    package var interval = Duration.zero

    package init() {}

    func encode(into writer: inout ByteWriter) {
        writer.bool(self.isOn)
        writer.bool(self.isAutomatic)
        writer.milliseconds(self.interval)
    }

    init(from reader: inout ByteReader) throws(CodecError) {
        self.isOn = try reader.bool()
        self.isAutomatic = try reader.bool()
        self.interval = try reader.milliseconds()
    }
}

package struct SuppressionSettings: TableRow {
    package static let table = Table(
        id: 2, name: "suppression settings", level: FeatureLevel.tables, rowsMax: 16,
        kind: .resident(bytesMax: 4096), backup: .included)

    /// Whose settings these are; empty for the cluster's.
    var scope = ""
    var policy: SuppressionPolicy
    /// Earlier refusals are no evidence, since deliveries after them were not watched.
    var automaticSince = QueueTime.zero

    package init(_ policy: SuppressionPolicy) { self.policy = policy }

    /// Once this row is stored, the entries of earlier feature levels have folded names.
    package static var foldingDone: Self {
        var row = Self(SuppressionPolicy())
        row.scope = "folded"
        return row
    }

    package var key: RowKey { RowKey(self.scope) }

    package func stored(over old: Self?, in entry: EntryStamp) -> Self? {
        var row = self
        row.automaticSince =
            old.flatMap { $0.policy.isAutomatic ? $0.automaticSince : nil } ?? entry.time
        return row
    }

    package func encode(into writer: inout ByteWriter) {
        self.policy.encode(into: &writer)
        writer.time(self.automaticSince)
    }

    package init(key: inout KeyReader, from reader: inout ByteReader) throws(CodecError) {
        self.scope = try key.text()
        self.policy = try SuppressionPolicy(from: &reader)
        self.automaticSince = try reader.time()
    }
}

extension ClusterRecords {
    private static let settingsKey = RowKey("")
    private static let accountsScope = "accounts"
    private static let lifetimeScope = "lifetime"

    var suppressionSettings: SuppressionSettings? {
        // Every outcome asks, and the generic lookup is slow even in an empty table.
        guard self.tables.count(of: SuppressionSettings.table) > 0 else { return nil }
        return self.row(SuppressionSettings.self, Self.settingsKey)
    }

    /// `suppression.interval` for accounts' lists, which do not depend on `enabled`.
    package var accountsInterval: Duration {
        let row = self.row(
            SuppressionSettings.self, RowKey(Self.accountsScope))
        return row?.policy.interval ?? .seconds(86_400)
    }

    package func action(settingAccountsInterval interval: Duration) -> Command.Action {
        var row = SuppressionSettings(SuppressionPolicy())
        (row.scope, row.policy.interval) = (Self.accountsScope, interval)
        return .change(TableBatch(put: row))
    }

    /// `suppression.expire_after`; nil: never.
    package var automaticLifetime: Duration? {
        let row = self.row(
            SuppressionSettings.self, RowKey(Self.lifetimeScope))
        return row.flatMap { $0.policy.interval > .zero ? $0.policy.interval : nil }
    }

    package func action(settingAutomaticLifetime lifetime: Duration) -> Command.Action {
        var row = SuppressionSettings(SuppressionPolicy())
        row.scope = Self.lifetimeScope
        row.policy.interval = lifetime
        return .change(TableBatch(put: row))
    }

    package var suppressionPolicy: SuppressionPolicy {
        guard self.usesTables else { return self.legacy.suppressions.policy }
        return self.suppressionSettings?.policy ?? SuppressionPolicy()
    }

    package func action(setting policy: SuppressionPolicy) -> Command.Action {
        .change(TableBatch(put: SuppressionSettings(policy)))
    }
}
