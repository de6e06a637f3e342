// LearntRowShares.swift - applies `FairShare` to the rows that mail adds to suppression tables.
//
// Rule      an account without a platform is a party of its own. An account of a platform counts as
//           a member of a party that holds the whole table. A platform therefore gains nothing from
//           having many accounts, and `apply` need not sum up those accounts for each row.
// Never     refuses an unsubscribe, a complaint, or one of an account's assured rows.
// State     `apply` uses the rule from `FeatureLevel.owners` on.
// See       RowShares (rows that requests add); LearntRowSharesTests.

import Primitives
import Tables

extension ClusterRecords {
    /// Whether an account may add a row to the table.
    ///
    /// - Parameter capacity: the rows that accounts share. The default is the number at which a
    ///   table with a `share` takes only assured rows.
    func admitsRow(of account: String, to table: Table, capacity: Int? = nil) -> Bool {
        let share = FairShare(
            capacity: capacity ?? table.rowsMax / 4 * 3, used: self.tables.count(of: table))
        guard share.isShort(adding: 1), self.entryLevel >= FeatureLevel.owners else { return true }
        let own =
            table.share == nil
            ? self.tables.count(of: table, holder: RowHolder(account))
            : self.tables.count(of: table, owner: account)
        if own < (table.share?.assuredRows ?? 0) { return true }
        let platform = self.activeAccount(named: account)?.platform ?? ""
        let party = platform.isEmpty ? own : share.used
        return share.admits(1, to: FairShare.Holding(party: party, member: own))
    }
}
