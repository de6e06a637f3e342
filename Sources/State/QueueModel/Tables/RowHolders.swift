// RowHolders.swift - the account to which each row is charged.
//
// A row type must declare its `holder` in this module, or `TableRow` uses the default instead.
// MailQueue's RowOwners.swift sums the rows of each owner.

import Primitives
package import Tables

/// A row whose key begins with the name of its account.
package protocol AccountKeyedRow: TableRow {}

extension AccountKeyedRow {
    package static func holder(of key: RowKey, summary: [UInt64], row: (any TableRow)?)
        -> RowHolder?
    { RowHolder(key: key) }
}

extension AccountRow: AccountKeyedRow {}
extension SigningDomain: AccountKeyedRow {}
extension AccountWebhook: AccountKeyedRow {}
extension LiftedEntry: AccountKeyedRow {}
extension AddressKeys: AccountKeyedRow {}
extension ReportForReview: AccountKeyedRow {}
extension ReportForReviewContent: AccountKeyedRow {}
extension IdempotencyKeyCount: AccountKeyedRow {}

extension APIKey {
    package static func holder(of key: RowKey, summary: [UInt64], row: (any TableRow)?)
        -> RowHolder?
    { (row as? Self).map { RowHolder($0.account) } }
}

extension ErasureRequest {
    package static func holder(of key: RowKey, summary: [UInt64], row: (any TableRow)?)
        -> RowHolder?
    { (row as? Self).map { RowHolder($0.owner ?? "") } }
}

extension BulkSenders {
    /// The account that has caused the row pays for it. `apply` reads this holder in `admitsRow`,
    /// so a change needs a feature level.
    package static func holder(of key: RowKey, summary: [UInt64], row: (any TableRow)?)
        -> RowHolder?
    { (row as? Self)?.accounts.first.map { RowHolder($0.name) } }
}

extension SigningDomain {
    /// An account can have this many domains even in a crowded table.
    package static let assuredRows = 2
}
