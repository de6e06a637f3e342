// AccountDomainTests.swift - an account's domains: grace, public suffixes, DMARC, and its share.

import DKIM
import OpenSSL
import Primitives
import QueueModel
import TableSamples
import Tables
import Testing

@Suite("An account's domains") final class AccountDomainTests {
    private var row = SigningDomain("a.example", account: "shop")
    private var generator = Generator(seed: 1)
    private let start = WallTime(milliseconds: 1_000_000)
    private let tick = Duration.milliseconds(1)

    /// Returns the key's record.
    private func add(_ selector: String, isNext: Bool = false) throws -> String {
        let own = try SigningKey.generate(.rsa).publicKey
        var key = SigningDomain.Key(
            selector: selector, kind: own.kind.rawValue, publicKey: own.bytes,
            secret: .sample(&self.generator), created: self.row.timeOfNewKey(at: self.start))
        key.isNext = isNext
        self.row.insert(key)
        return KeyRecord.value(for: own)
    }

    /// The selectors that sign, from the row as another node would read it.
    private func learn(_ answers: [String: [String]], after time: Duration) throws -> [String] {
        self.row.learn(answers, at: self.start + time)
        self.row = try SigningDomain(key: self.row.key, value: self.row.value)
        let signers = self.row.accountSigners.map(\.name.selector)
        #expect(self.row.isVerified == !signers.isEmpty)
        return signers
    }

    @Test func `a record that has gone ends the verification only after the grace time`() throws {
        let (record, grace) = (try self.add("s"), SigningDomain.grace)
        #expect(try self.learn(["s": []], after: .zero) == [])
        #expect(try self.learn(["s": [record]], after: .zero) == ["s"])
        #expect(self.row.endOfGrace == nil)
        #expect(try self.learn(["s": []], after: .zero) == ["s"])
        // Another wrong answer does not begin the time anew.
        #expect(try self.learn(["s": ["v=DKIM1; p="]], after: grace - self.tick) == ["s"])
        #expect(self.row.endOfGrace == self.start + grace)
        #expect(try self.learn(["s": []], after: grace) == [])
        #expect(try self.learn(["s": [record]], after: grace * 2) == ["s"])
    }

    @Test func `neither an outage nor a brief lie ends the verification`() throws {
        let (record, grace) = (try self.add("s"), SigningDomain.grace)
        #expect(try self.learn(["s": [record]], after: .zero) == ["s"])
        #expect(try self.learn(["s": []], after: grace * 2) == ["s"])
        #expect(try self.learn([:], after: grace * 4) == ["s"])
        #expect(try self.learn(["s": [record]], after: grace * 5) == ["s"])
        #expect(try self.learn(["s": []], after: grace * 7) == ["s"])
    }

    @Test func `an operator's word outlasts the grace time`() throws {
        let record = try self.add("s")
        self.row.assumePublished(includingNext: false, at: self.start)
        for (step, texts) in [[record], [], []].enumerated() {
            #expect(try self.learn(["s": texts], after: SigningDomain.grace * step) == ["s"])
        }
        #expect(self.row.endOfGrace == nil)
    }

    @Test func `the old key signs until the new record is seen`() throws {
        let old = try self.add("old")
        #expect(try self.learn(["old": [old]], after: .zero) == ["old"])
        let new = try self.add("new", isNext: true)
        #expect(try self.learn(["old": [], "new": [old]], after: .zero) == ["old"])
        #expect(try self.learn(["new": [new]], after: .zero) == ["new"])
    }

    @Test func `public suffixes are known, also private and international ones`() {
        for name in ["co.uk", "github.io", "xn--55qx5d.cn", "any.ck"] {
            #expect(PublicSuffixes.contain(name), "\(name)")
        }
        for name in ["example.co.uk", "ann.github.io", "www.ck", "a.example"] {
            #expect(!PublicSuffixes.contain(name), "\(name)")
        }
    }

    // MARK: An account's share.

    @Test(arguments: [(DomainQuota.changes, 1000, 3600), (DomainQuota.checks, 60, 1000)])
    func `an account's allowance is its own, and comes back`(
        full: DomainQuota, burst: Int, milliseconds: Int
    ) {
        var allowance = full
        let wait = Duration.milliseconds(milliseconds)
        let delays = (0...burst).map { _ in allowance.take(for: "a", at: .zero) }
        #expect(delays == Array(repeating: nil, count: burst) + [wait])
        let others = (0..<10).map { allowance.take(for: "b\($0)", at: .zero) }
        #expect(others.allSatisfy { $0 == nil })
        let later = (0..<2).map { _ in allowance.take(for: "a", at: Instant.zero + wait) }
        #expect(later == [nil, wait])
    }

    @Test func `every account and the operator keep room in the table`() {
        typealias Limit = DomainQuota.Limit
        let (most, assured, shared) = (Limit.domains, Limit.assuredDomains, Limit.sharedRows)
        let fits = [
            (most - 1, shared - 1), (most, most), (assured - 1, shared), (assured, shared),
        ].map { DomainQuota.obstacle(owned: $0.0, rows: $0.1) == nil }
        #expect(fits == [true, false, true, false])
        let taken = shared + assured * AccountRow.table.rowsMax
        #expect(SigningDomain.table.rowsMax - taken >= 100_000)
    }

    @Test func `accounts make keys in turn`() {
        var turns = KeyGenerationQueue<String>(slots: 1)
        let added = (0...KeyGenerationQueue<String>.waitingMax).map { turns.add("a\($0)", of: "a") }
        #expect(added.count { !$0 } == 1 && added.last == false)
        var order = [turns.next()]
        _ = turns.add("b0", of: "b")
        order.append(turns.next())
        for account in ["a", "b", "a"] {
            turns.finish(account)
            order.append(turns.next())
        }
        #expect(order == ["a0", nil, "b0", "a1", "a2"])
    }

    @Test func `one account's checks leave room for another's`() throws {
        _ = try self.add("s")
        var rows = Array(repeating: self.row, count: 300)
        for index in rows.indices { rows[index].name = "\(index).example" }
        rows[299].account = "other"
        var schedule = CheckSchedule(seed: 1)
        schedule.planAll(rows, at: (self.start, .zero))
        let started = (0..<2).map { _ in schedule.start(at: Instant.zero + .seconds(2)) }
        #expect(started.map(\.count) == [CheckSchedule.Limit.runningPerAccount + 1, 0])
        #expect(started[0].contains(rows[299].key))
    }
}
