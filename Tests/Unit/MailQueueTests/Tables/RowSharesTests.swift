// RowSharesTests.swift - the largest owner's new rows are refused, and its stored keys last.

import Primitives
import SMTP
import Testing

@testable import MailQueue
@testable import QueueModel
@testable import Tables

@Suite("Rows by owner") struct RowSharesTests {
    private static let budget = 400_000

    private func key(_ number: Int, _ account: String) -> IdempotencyKey {
        IdempotencyKey(name: (UInt64(number), 0), request: 1, keysMax: 1 << 20, account: account)
    }

    /// Stores keys until one is refused, and returns their number.
    private func fill(_ queue: inout MailQueue, _ account: String, _ stream: MailStream) -> Int {
        var shares = RowShares()
        let owner = queue.records.owner(ofRowsOf: account, stream)
        let first = queue.records.tables.count(of: OwnedIdempotencyRow.table)
        for count in 0..<100_000 {
            let refusal = shares.refusal(
                of: RowUse(rows: 1), in: OwnedIdempotencyRow.table, by: owner, queue, Self.budget,
                .zero)
            guard refusal == nil else { return count }
            let key = self.key(first + count, account)
            let row = IdempotencyRow(
                name: key.name, request: 1,
                queueID: QueueID(session: SessionID(raw: 1), sequence: 1),
                end: queue.time + key.lifetime)
            queue.records.store(
                AccountIdempotencyRow(row: row, skipped: []), of: account, lifetime: key.lifetime,
                stream: stream)
        }
        return .max
    }

    @Test func `test keys leave room for real mail, for other accounts and for the queue`() {
        let rig = Rig(level: FeatureLevel.owners)
        #expect(self.fill(&rig.queue, "shop", .test) > 1000)
        #expect(rig.queue.records.memoryForTables > Self.budget / 3 * 2)
        var shares = RowShares()
        let review = shares.review(rig.queue, budget: Self.budget, now: .zero)
        #expect(review?.largest == ResourceOwner(account: "shop", stream: .test))
        #expect(review?.table == OwnedIdempotencyRow.table)
        #expect(self.fill(&rig.queue, "shop", .transactional) > 20)
        #expect(self.fill(&rig.queue, "bank", .transactional) > 0)
        #expect(rig.queue.records.memoryForTables < Self.budget / 4 * 3)
        let first = QueueID(session: SessionID(raw: 1), sequence: 1)
        #expect(
            rig.queue.records.answer(to: self.key(0, "shop"), at: rig.queue.time) == .queued(first))
    }

    @Test func `below level 6, keys stay in the released table and still have an owner`() {
        let rig = Rig(level: FeatureLevel.owners - 1)
        let count = self.fill(&rig.queue, "shop", .test)
        #expect(rig.queue.records.tables.count(of: OwnedIdempotencyRow.table) == 0)
        #expect(rig.queue.records.tables.count(of: AccountIdempotencyRow.table) == count)
        let largest = rig.queue.records.rowLedgers().memory.largest(1).first
        #expect(largest?.owner.member == "shop" && (largest?.amount ?? 0) > Self.budget / 2)
    }

    @Test func `an import is refused, but a replacement and a reader's wish are not`() {
        let rig = Rig(level: FeatureLevel.owners)
        _ = self.fill(&rig.queue, "shop", .transactional)
        func refusal(_ account: String) -> RowShares.Shortage? {
            var shares = RowShares()
            var batch = TableBatch()
            for address in ["a@x.example", "b@x.example", "c@x.example"] {
                let entry = Suppression(address, since: .zero, isAutomatic: false, reason: "")
                batch.put(
                    AccountSuppression(entry, account: account, scope: .allMail, cause: .imported))
            }
            return shares.refusal(of: batch, rig.queue, budget: Self.budget, now: .zero)
        }
        #expect(refusal("shop") == .memory)
        #expect(refusal("bank") == nil)
        for address in ["a@x.example", "b@x.example", "c@x.example"] {
            ComplaintSuppression.recordOptOut(
                .unsubscribe, of: address, account: "shop", scope: .allMail, in: &rig.queue.records)
        }
        #expect(rig.queue.records.tables.count(of: AccountSuppression.table, owner: "shop") == 3)
        #expect(refusal("shop") == nil)
    }

    @Test func `rows that cannot be refused stop only their owner's mail`() {
        let rig = Rig(level: FeatureLevel.owners)
        var readers = 0
        func unsubscribe(upTo percent: Int) -> RowShares {
            while rig.queue.records.memoryForTables < Self.budget * percent / 100, readers < 100_000
            {
                readers += 1
                ComplaintSuppression.recordOptOut(
                    .unsubscribe, of: "r\(readers)@x.example", account: "shop", scope: .allMail,
                    in: &rig.queue.records)
            }
            return RowShares()
        }
        var shares = unsubscribe(upTo: 90)
        let isEarly = RowShares.threatenMail(rig.queue, budget: Self.budget)
        shares = unsubscribe(upTo: 92)
        let isLate = RowShares.threatenMail(rig.queue, budget: Self.budget)
        #expect(!isEarly && isLate)
        let refused = ["shop", "bank", ""].map {
            shares.refusesMail(of: $0, rig.queue, budget: Self.budget, now: .zero)
        }
        #expect(refused == [true, false, false])
        #expect(self.fill(&rig.queue, "bank", .transactional) > 10)
        #expect(self.fill(&rig.queue, "shop", .transactional) == 0)
    }

    @Test func `the audit log gives way only if it is larger than the owners`() {
        func entry(_ number: Int, facts: [String: String] = [:]) -> AuditRow {
            AuditRow(
                time: WallTime(milliseconds: 1), serial: UInt64(number), node: "a", action: "x",
                summary: "x", by: "x", facts: facts)
        }
        func cut(auditPercent: Int) -> Bool {
            let rig = Rig(level: FeatureLevel.owners)
            let each = rig.queue.records.memory(for: RowUse(rows: 1), in: AuditRow.table)
            for number in 0..<Self.budget * auditPercent / 100 / each {
                rig.queue.records.tables.put(entry(number))
            }
            _ = self.fill(&rig.queue, "shop", .transactional)
            var shares = RowShares()
            let kept = shares.rowsToKeep(rig.queue, budget: Self.budget, now: .zero)
            return kept[AuditRow.table.id] ?? .max
                < rig.queue.records.tables.count(of: AuditRow.table)
        }
        #expect(cut(auditPercent: 60) && !cut(auditPercent: 20))
        let rows = [entry(0), entry(1, facts: [AuditRow.accountFact: "shop"])]
        #expect(
            rows.map { RowShares.outlastsShortage(SavedRow($0, key: $0.key)) } == [true, false])
    }

    @Test func `audit entries are counted by customer, and keep their order`() {
        func entry(_ serial: UInt64, of customer: String?) -> AuditRow {
            var row = AuditRow(
                time: WallTime(milliseconds: 1), serial: serial, node: "a", action: "x",
                summary: "x", by: "x")
            if let customer { row.charge(to: customer) }
            return row
        }
        let customers: [String?] = ["shop", nil, "bank", "shop"]
        let rows = customers.enumerated().map { number, customer in
            entry(AuditRow.serialWithOwner(counter: UInt64(number)), of: customer)
        }
        #expect(rows.map(\.key) == rows.map(\.key).sorted(by: >))
        let released = entry(7, of: "shop")
        #expect(released.serial == 7)
        let rig = Rig(level: FeatureLevel.owners)
        for row in rows + [released] { rig.queue.records.tables.put(row) }
        #expect(
            rig.queue.records.tables.holders(in: AuditRow.table).map(\.use.rows).sorted() == [1, 2])
    }

    @Test func `the open statistics count against the accounts that have caused them`() throws {
        let statistics = StatisticsRig()
        statistics.send("bank", [.delivered])
        for number in 0..<300 { statistics.send("shop", [.delivered], domain: "\(number).test") }
        statistics.pass(.seconds(60))
        statistics.send("bank", [.delivered])
        let ledger = try #require(
            statistics.rig.queue.records.rowLedgers().memoryIn[OpenStatistics.table.id])
        let bank = ledger.holding(of: ResourceOwner(account: "bank")).party
        #expect(bank > 0 && ledger.holding(of: ResourceOwner(account: "shop")).party > 10 * bank)
    }

    @Test func `test mail leaves the last keys of an account's limit to real mail`() {
        let rig = Rig(level: FeatureLevel.owners)
        let count = self.fill(&rig.queue, "shop", .test)
        func isRefused(isTest: Bool) -> Bool {
            var envelope = Rig.message().envelope
            IdempotencyKey(name: (0, 1), request: 1, keysMax: count + 10, account: "shop")
                .add(to: &envelope.facts)
            if isTest { envelope.facts[number: .countsAsTest] = 1 }
            var shares = RowShares()
            return shares.refusal(ofKeyIn: envelope, rig.queue, budget: 1 << 30, now: .zero) != nil
        }
        #expect(isRefused(isTest: true) && !isRefused(isTest: false))
    }
}
