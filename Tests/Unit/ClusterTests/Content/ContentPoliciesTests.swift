// ContentPoliciesTests.swift - the limits by which kept content is deleted.

import MailQueue
import Primitives
import QueueModel
import Settings
import Tables
import Testing

@testable import Cluster

@Suite("Limits of kept content") struct ContentPoliciesTests {
    private static let shop = AccountID.own("shop")

    /// Returns a row as it is stored. A time that is nil is not stated.
    private func row(
        version: UInt64, usual: Int? = nil, shop: Int? = nil, bytes: Int? = nil,
        after rows: [MemberRetention] = []
    ) throws -> MemberRetention {
        var row = MemberRetention(Settings(), of: "a")
        row.version = version
        let time = { MemberRetention.Value($0 * 1000, .milliseconds, from: .file) }
        if let usual { row.values[.keepContent] = time(usual) }
        if let bytes { row.values[.contentSize] = .init(bytes, .bytes, from: .file) }
        row.values[.keepContent(of: "shop")] = shop.map(time)
        row.inherit(from: rows)
        return try MemberRetention(key: row.key, value: row.value)
    }

    private func withOwnLimits(_ row: MemberRetention) -> MemberRetention {
        var old = row
        old.values[.init("history.keep")] = .init(1000, .milliseconds, from: .preset)
        return old
    }

    private func seconds(_ row: MemberRetention) -> [Int64] {
        let policies = ContentPolicies(row, isCertain: true)
        return [AccountID.noAccount, Self.shop].map {
            policies.policy(of: $0, row: nil).time.components.seconds
        }
    }

    @Test func `the applied times decide, even if earlier ones were longer`() throws {
        let first = try self.row(version: 1, usual: 9, shop: 20)
        #expect(self.seconds(first) == [9, 20])
        let second = try self.row(version: 2, usual: 1, shop: 2, after: [first])
        #expect(self.seconds(second) == [1, 2])
    }

    @Test func `settings that may be outdated hide content, but delete none`() throws {
        let policies = ContentPolicies(try self.row(version: 1, usual: 5), isCertain: false)
        #expect(policies.bytesMax == .max)
        #expect(policies.policy(of: Self.shop, row: nil).time > .seconds(3650 * 86_400))
        #expect(policies.readableTime(of: Self.shop, row: nil) == .seconds(5))
    }

    @Test func `a removed time applies until another time is stated`() throws {
        let stated = try self.row(version: 1, usual: 5, shop: 9)
        let removed = try self.row(version: 2, after: [stated])
        let later = try self.row(version: 3, after: [removed])
        #expect(self.seconds(later) == [5, 9])
        let times = ContentPolicies(later, isCertain: true).unstatedTimes
        #expect(times == ["history.keep_content = 5s", "keep_content of the account shop = 9s"])
        let off = try self.row(version: 4, usual: 0, after: [later])
        #expect(self.seconds(off) == [0, 0])
        #expect(self.seconds(try self.row(version: 5, after: [later, off])) == [0, 0])
    }

    @Test(arguments: [1, 30])
    func `a member that was down does not bring an earlier time back`(earlier: Int) throws {
        let rows = [try self.row(version: 1, usual: earlier), try self.row(version: 2, usual: 7)]
        #expect(self.seconds(try self.row(version: 3, after: rows)) == [7, 7])
    }

    @Test func `a removed size applies until another size is stated`() throws {
        let removed = try self.row(version: 2, after: [self.row(version: 1, bytes: 200 << 30)])
        let policies = ContentPolicies(removed, isCertain: true)
        #expect(policies.bytesMax == 200 << 30 && policies.unstatedTimes.isEmpty)
        let lower = try self.row(version: 3, bytes: 20 << 30, after: [removed])
        #expect(ContentPolicies(lower, isCertain: true).bytesMax == 20 << 30)
    }

    @Test func `a late deletion spares the row that a node has stored since`() {
        var tables = TableSet([MemberRetention.self], secret: .known)
        var index: UInt64 = 0
        func apply(_ batch: TableBatch) {
            index += 1
            let entry = EntryStamp(index: index, time: .zero)
            _ = tables.apply(batch, level: FeatureLevel.newest, in: entry)
        }
        for node: NodeName in ["a", "b", "c"] {
            apply(TableBatch(put: MemberRetention(node: node)))
        }
        let late = RetentionRecorder.deletions(
            in: tables.rows(MemberRetention.self, at: .zero), except: ["a"])
        apply(TableBatch(put: MemberRetention(Settings(), of: "b")))
        apply(late)
        #expect(tables.rows(MemberRetention.self, at: .zero).all().map(\.node) == ["a", "b"])
    }

    @Test func `the times in a row of 0_6_0 are taken over, whatever its version`() throws {
        let stated = self.withOwnLimits(try self.row(version: 0, usual: 5))
        let inherited = self.withOwnLimits(try self.row(version: 0, after: [stated]))
        let upgraded = try self.row(version: 1)
        for old in [stated, inherited] {
            #expect(self.seconds(try self.row(version: 1, after: [old, upgraded])) == [5, 5])
        }
        #expect(!upgraded.predatesSharedLimits && inherited.hasSameLimits(as: upgraded))
        #expect(!stated.hasSameLimits(as: upgraded))
    }
}
