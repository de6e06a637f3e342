// AccountSuspect.swift - the table of addresses that refused an account's mail once.
//
// Why       apart from `Suspect`, so that no account's refusals count for another, or displace its.
// See       Messages/SuppressionEvidence.

package import Primitives
package import Tables

package struct AccountSuspect: TableRow {
    package static let table = Table(
        id: 45, name: "accounts' first refusals", level: FeatureLevel.accountSuppression,
        rowsMax: 8_000_000, kind: .large(summaryWords: 1), expires: true, backup: .included,
        share: Table.Share(rowsMax: 200_000, assuredRows: 100))

    var account: String
    var suspect: Suspect

    package static func key(_ account: String, _ address: String) -> RowKey {
        RowKey(account) + Suspect.key(address)
    }

    package var key: RowKey { RowKey(self.account) + self.suspect.key }
    package var expiry: QueueTime? { self.suspect.expiry }
    package var evictionOrder: QueueTime? { self.suspect.evictionOrder }
    package var summary: [UInt64] { self.suspect.summary }

    init(account: String, suspect: Suspect) { (self.account, self.suspect) = (account, suspect) }

    package func encode(into writer: inout ByteWriter) { self.suspect.encode(into: &writer) }

    package init(key: inout KeyReader, from reader: inout ByteReader) throws(CodecError) {
        self.init(account: try key.text(), suspect: try Suspect(key: &key, from: &reader))
    }

    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        Self(account: "sample \(number % 3)", suspect: Suspect.sample(number, &generator))
    }
}
