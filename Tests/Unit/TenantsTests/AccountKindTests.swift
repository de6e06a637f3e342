// AccountKindTests.swift - a change of `own` keeps the index that the unsubscribe links contain.

import Primitives
import QueueModel
import Settings
import Tables
import Testing

@testable import Management

@Suite("An account's kind")
struct AccountKindTests {
    @Test func `a customer that becomes own and returns has its former id`() throws {
        var tables = TableSet([AccountRow.self], secret: HashSecret(0, 0))
        var row = AccountRow(name: "shop", createdAt: WallTime(milliseconds: 0))
        var found: Versioned<AccountRow>?
        var stored: [AccountRow] = []
        for (index, isOwn) in [(UInt64(7), false), (8, true), (9, false)] {
            row.options.own = isOwn
            let batch = AccountKind.batch(storing: row, over: found)
            let entry = EntryStamp(index: index, time: .zero)
            _ = tables.apply(batch, level: FeatureLevel.newest, in: entry)
            found = tables.rows(AccountRow.self, at: .zero).versioned(row.key)
            row = try #require(found).row
            stored.append(row)
        }
        let customer = AccountID.customer("shop", createdIndex: 7)
        #expect(stored.map(\.id) == [customer, .own("shop"), customer])
        // A customer with this flag would count as deleted, and its late bounces would be ignored.
        #expect(stored.map(\.keepsSuppressions) == [false, true, false])
    }
}
