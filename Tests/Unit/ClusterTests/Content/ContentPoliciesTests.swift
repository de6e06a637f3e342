// ContentPoliciesTests.swift - whose settings decide what is deleted.

import MailQueue
import Primitives
import QueueModel
import Settings
import Tables
import Testing

@testable import Cluster

@Suite("Whose settings delete kept content") struct ContentPoliciesTests {
    private static let shop = AccountID.configured("shop")

    /// - Parameter version: if it is not 0, the values are those of the cluster's settings.
    private func member(
        _ name: String, usual: Int, shop: Int? = nil, version: UInt64 = 0
    ) -> MemberRetention {
        var row = MemberRetention(Settings(), of: name)
        row.version = version
        let source: MemberRetention.Value.Source = version > 0 ? .cluster : .file
        let value = { MemberRetention.Value($0 * 1000, .milliseconds, from: source) }
        row.values[.keepContent] = value(usual)
        row.values[.keepContent(of: "shop")] = shop.map(value)
        return row
    }

    private func seconds(_ members: [MemberRetention], version: UInt64 = 0) -> [Int64] {
        let policies = ContentPolicies(members, version: version, isComplete: true)
        return [AccountID.noAccount, Self.shop].map {
            policies.policy(of: $0, row: nil).time.components.seconds
        }
    }

    @Test func `the longest time of any member applies, also to an account`() {
        #expect(self.seconds([self.member("a", usual: 0), self.member("b", usual: 9)]) == [9, 9])
        let a = self.member("a", usual: 5, shop: 2)
        #expect(self.seconds([a, self.member("b", usual: 0, shop: 3)]) == [5, 3])
        #expect(self.seconds([a, self.member("b", usual: 0)]) == [5, 5])
    }

    @Test func `the newest version of the cluster's settings wins, and an older one does not`() {
        let shared = self.member("a", usual: 1, shop: 2, version: 7)
        let own = self.member("b", usual: 9, shop: 9)
        #expect(self.seconds([shared, own], version: 7) == [1, 2])
        #expect(self.seconds([shared, own], version: 8) == [9, 9])
    }

    @Test func `an unknown member stops deletion, unless the cluster states the time`() {
        let waiting = ContentPolicies([self.member("a", usual: 5)], version: 0, isComplete: false)
        #expect(waiting.bytesMax == .max)
        #expect(waiting.waitingSettings == ["history.keep_content", "history.content_size"])
        #expect(waiting.policy(of: Self.shop, row: nil).time > .seconds(3650 * 86_400))
        #expect(waiting.readableTime(of: Self.shop, row: nil) == .seconds(5))
        let shared = ContentPolicies(
            [self.member("a", usual: 5, version: 1)], version: 1, isComplete: false)
        #expect(shared.policy(of: Self.shop, row: nil).time == .seconds(5))
        #expect(shared.waitingSettings == ["history.content_size"])
    }

    @Test func `the last stated time outlives its member, until another time is stated`() throws {
        var b = MemberRetention(Settings(), of: "b")
        b.inherit(from: [self.member("a", usual: 5, shop: 9)], earlier: [])
        let stored = try MemberRetention(key: b.key, value: b.value)
        var restarted = MemberRetention(Settings(), of: "b")
        restarted.inherit(from: [], earlier: [stored])
        #expect(self.seconds([restarted]) == [5, 9])
        let policies = ContentPolicies([restarted], version: 0, isComplete: true)
        #expect(!policies.keepsContent(of: Self.shop))
        #expect(policies.unstatedTimes.first == "history.keep_content = 5s")
        let off = self.member("c", usual: 0)
        #expect(self.seconds([restarted, off]) == [0, 0])
        restarted.inherit(from: [off], earlier: [stored])
        #expect(restarted.inherited.isEmpty)
    }

    @Test func `the last stated size outlives its member, until another size is stated`() throws {
        func member(_ name: NodeName, bytes: Int) -> MemberRetention {
            var settings = Settings()
            settings.history.contentBytes = bytes
            return MemberRetention(settings, of: name)
        }
        var b = MemberRetention(Settings(), of: "b")
        b.inherit(from: [member("a", bytes: 200 << 30)], earlier: [])
        var restarted = MemberRetention(Settings(), of: "b")
        restarted.inherit(from: [], earlier: [try MemberRetention(key: b.key, value: b.value)])
        let alone = ContentPolicies([restarted], version: 0, isComplete: true)
        #expect(alone.bytesMax == 200 << 30 && alone.unstatedTimes.isEmpty)
        let members = [restarted, member("c", bytes: 20 << 30)]
        #expect(ContentPolicies(members, version: 0, isComplete: true).bytesMax == 20 << 30)
    }

    @Test func `every setting by which data is deleted is compared`() {
        var odd = Settings()
        odd.history.keep = .seconds(60)
        odd.history.bytes = 1_000_000
        odd.history.scrubWithin = .seconds(60)
        odd.history.keepContent = .seconds(60)
        odd.history.contentBytes = 1_000_000
        odd.delivery.expire = .seconds(60)
        odd.suppression.expireAfter = .seconds(60)
        odd.cluster = Settings.Cluster()
        odd.cluster?.forgetAfter = .seconds(60)
        var account = Settings.Account()
        account.name = "shop"
        account.keepContent = .seconds(60)
        account.contentBytes = 1_000_000
        odd.accounts = [account]
        let members = [MemberRetention(Settings(), of: "a"), MemberRetention(odd, of: "b")]
        #expect(
            MemberRetention.differences(among: members, version: 0).map(\.setting) == [
                "cluster.forget_after", "delivery.expire", "history.content_size", "history.keep",
                "history.keep_content", "history.scrub_within", "history.size",
                "suppression.expire_after", "content_size of the account shop",
                "keep_content of the account shop",
            ])
    }
}
