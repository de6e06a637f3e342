// StoredSecrets.swift - the secrets of a cluster or a backup, and which of them are lost.
//
// Takes     the rows of all tables; it keeps those that hold secrets.
// Never     opens one: a secret is lost if the keyring does not name its data key.

import Primitives
import QueueModel
import Tables

package struct StoredSecrets {
    /// `any`: the list has one type for each table.
    static let rowTypes = ClusterRecords.allTables.compactMap { $0 as? any SealedRow.Type }

    private static let firstOfEachTable = 3

    var keyring: SealKeyringRow?
    /// By table id. Never iterated.
    private var rows: [UInt8: [any SealedRow]] = [:]

    package init() {}

    package mutating func add(_ record: BackupRecord) throws {
        guard case .rows(let table, let rows) = record else { return }
        if table == SealKeyringRow.table.id,
            let row = rows.first(where: { $0.key == SealKeyringRow.only })
        {
            self.keyring = try SealKeyringRow(key: row.key, value: row.value)
        }
        guard let type = Self.rowTypes.first(where: { $0.table.id == table }) else { return }
        self.rows[table, default: []] += try rows.map {
            try type.init(key: $0.key, value: $0.value)
        }
    }

    /// How many secrets the keyring opens, and what to tell the operator of the others. The first
    /// few of each table come first, so that a shortened list names every kind.
    package var tally: (kept: Int, lost: [String]) {
        let known = Set(self.keyring?.generations.map(\.dataKey) ?? [])
        var (kept, first, rest, told) = (0, [String](), [String](), Set<String>())
        for type in Self.rowTypes {
            var lost: [String] = []
            for row in self.inUse(type) {
                let count = row.secrets.count { known.contains($0.dataKey) }
                kept += count
                if count < row.secrets.count, told.insert(row.lossNotice).inserted {
                    lost.append(row.lossNotice)
                }
            }
            first += lost.prefix(Self.firstOfEachTable)
            rest += lost.dropFirst(Self.firstOfEachTable)
        }
        return (kept, first + rest)
    }

    private func inUse<Row: SealedRow>(_: Row.Type) -> [any SealedRow] {
        Row.inUse((self.rows[Row.table.id] ?? []).compactMap { $0 as? Row })
    }
}
