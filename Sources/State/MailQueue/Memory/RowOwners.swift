// RowOwners.swift - who owns the rows of the tables that requests or mail can make grow.
//
// When the tables run short of room, the node refuses the new rows of the largest owner, so that
// other customers are not affected. For that, each row names a "holder", which is usually the
// account at the start of its key. `rowLedgers` sums the rows and their memory for each owner. For
// example, a webhook of the account `shop` is charged to `shop`, and to its platform if it has one.
//
// To add a table, give its row type a `holder` in RowHolders.swift, and list the table in
// `tablesWithHolders`. If requests add its rows, list the table in `RowShares.limited` too.
//
// `apply` reads only the holder of `BulkSenders`. The other holders may change in any release
// without a feature level.
//
// See       RowShares (the decisions); Docs/Internals/Storage.md#owners.

package import QueueModel
package import SMTP
import Tables

/// The rows of all owners at one moment.
struct RowLedgers {
    var memory = OwnerLedger()
    /// The memory, the number and the stored size of the rows in each table, by the table's id.
    var memoryIn: [UInt8: OwnerLedger] = [:]
    var rows: [UInt8: OwnerLedger] = [:]
    var bytes: [UInt8: OwnerLedger] = [:]

    mutating func add(_ use: RowUse, memory: Int, in table: Table, to owner: ResourceOwner) {
        self.memory.add(memory, to: owner)
        self.memoryIn[table.id, default: OwnerLedger()].add(memory, to: owner)
        self.rows[table.id, default: OwnerLedger()].add(use.rows, to: owner)
        guard table.isResident else { return }
        self.bytes[table.id, default: OwnerLedger()].add(use.bytes, to: owner)
    }
}

extension ClusterRecords {
    private static let tablesWithHolders =
        AccountRow.ownedTables + [
            AccountRow.table, APIKey.table, IdempotencyKeyCount.table, ErasureRequest.table,
            BulkSenders.table,
        ]
    /// All rows of these tables belong to the operator.
    private static let operatorsTables = [
        IdempotencyRow.table, Suppression.table, FirstBounce.table, ClusterUser.table,
    ]

    /// A deleted account still counts towards its platform while the account's row exists.
    package func owner(ofRowsOf account: String, _ stream: MailStream = .transactional)
        -> ResourceOwner
    {
        let row = self.row(AccountRow.self, RowKey(account))
        let platform = row?.platform ?? Platform.name(ofOwner: account) ?? ""
        return ResourceOwner(account: account, platform: platform, stream: stream)
    }

    /// Visits every account in every table, so call this only during a shortage.
    func rowLedgers() -> RowLedgers {
        var ledgers = RowLedgers()
        for table in Self.operatorsTables {
            self.charge(
                self.tables.use(of: table), in: table, to: ResourceOwner(account: ""), &ledgers)
        }
        for table in Self.tablesWithHolders {
            for (holder, use) in self.tables.holders(in: table) {
                let stream = OwnedIdempotencyRow.streams[Int(holder.group)]
                self.charge(
                    use, in: table, to: self.owner(ofRowsOf: holder.account, stream), &ledgers)
            }
        }
        // The statistics must be read to find their owners, which is not worth it for a few.
        let table = OpenStatistics.table
        if self.memory(for: self.tables.use(of: table), in: table) > self.memoryForTables / 8 {
            for (account, bytes) in Statistics.openStatisticsBytes(in: self) {
                self.charge(
                    RowUse(bytes: bytes), in: table, to: self.owner(ofRowsOf: account), &ledgers)
            }
        }
        // Keys from below `FeatureLevel.owners` name no account, so only their counts tell.
        guard self.tables.count(of: AccountIdempotencyRow.table) > 0 else { return ledgers }
        var newer: [String: Int] = [:]
        for (holder, use) in self.tables.holders(in: OwnedIdempotencyRow.table) {
            newer[holder.account, default: 0] += use.rows
        }
        for (holder, _) in self.tables.holders(in: IdempotencyKeyCount.table) {
            let count = self.countedKeys(of: holder.account) - newer[holder.account, default: 0]
            self.charge(
                RowUse(rows: max(0, count)), in: AccountIdempotencyRow.table,
                to: self.owner(ofRowsOf: holder.account), &ledgers)
        }
        return ledgers
    }

    private func charge(
        _ use: RowUse, in table: Table, to owner: ResourceOwner, _ ledgers: inout RowLedgers
    ) {
        ledgers.add(use, memory: self.memory(for: use, in: table), in: table, to: owner)
    }
}
