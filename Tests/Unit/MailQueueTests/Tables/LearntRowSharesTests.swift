// LearntRowSharesTests.swift - no account or platform fills a table to which mail adds rows.

import Primitives
import SMTP
import Settings
import Testing

@testable import MailQueue
@testable import QueueModel
@testable import Tables

@Suite("Shares of the rows that mail adds") struct LearntRowSharesTests {
    @Test(arguments: [UInt8(5), 6])
    func `one account leaves sender domains to another, from level 6`(level: UInt8) {
        let rig = Rig(level: level)
        let shop = AccountID(name: "shop", createdIndex: 1)
        for number in 0..<10_000 {
            rig.queue.records.noteBulkSender("news@d\(number).example", of: shop, hasWishes: true)
        }
        let before = rig.queue.records.tables.count(of: BulkSenders.table)
        let bank = AccountID(name: "bank", createdIndex: 2)
        rig.queue.records.noteBulkSender("news@bank.example", of: bank, hasWishes: true)
        let added = rig.queue.records.tables.count(of: BulkSenders.table) - before
        #expect(before >= 9000)
        #expect(added == (level == 6 ? 1 : 0))
    }

    @Test func `the accounts of a platform leave first refusals to another account`() {
        let rig = Rig()
        func fill(_ name: String, platform: String) -> Int {
            var account = AccountRow(name: name, createdAt: WallTime(milliseconds: 1))
            account.options.platform = platform
            rig.apply(Command(.change(TableBatch(put: account))))
            let table = AccountFirstBounce.table
            for number in 0..<5000 {
                guard rig.queue.records.admitsRow(of: name, to: table, capacity: 20_000) else {
                    break
                }
                BounceSuppression.putFirstRefusal(
                    of: "r\(number)@there.example", at: rig.time, for: name, in: &rig.queue.records)
            }
            return rig.queue.records.tables.count(of: table, owner: name)
        }
        let taken: [Int] = (0..<8).map { fill("shop\($0)", platform: "host") }
        #expect(taken.reduce(0, +) >= 18_000)
        #expect(taken.allSatisfy { $0 >= 100 })
        #expect(fill("bank", platform: "") >= 400)
    }
}
