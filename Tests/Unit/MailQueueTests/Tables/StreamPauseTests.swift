// StreamPauseTests.swift - the automatic pause of one stream, and the allowance of the other.

import Primitives
import SMTP
import Settings
import Tables
import Testing

@testable import MailQueue
@testable import QueueModel

@Suite("The pause of one stream") struct StreamPauseTests {
    private let mail = Self.rig()

    private static func rig(level: UInt8 = FeatureLevel.newest) -> StatisticsRig {
        let mail = StatisticsRig(level: level)
        var policy = BrakePolicy()
        policy.badMailboxes = .init(minimum: 40, report: 50_000, pause: 100_000)
        policy.complaints = .init(minimum: 40, report: 1000, pause: 20_000)
        policy.reportingProviders = ["far"]
        mail.store(policy)
        mail.pass(.seconds(3600))
        return mail
    }

    private static let badList: [StatisticsRig.Result] = .of(
        10, .gone, .delivered, .delivered, .delivered)

    private var pause: AccountRow.Pause? { self.mail.account("shop").pause }

    private func enqueue(_ count: Int, _ mark: StreamMark) -> [QueueID] {
        (0..<count).map { _ in self.mail.enqueue("shop", mark: mark) }
    }

    private func leased(of messages: [QueueID]) -> Int {
        self.mail.rig.dispatch()
        #expect(self.mail.rig.queue.audit() == nil)
        return messages.count { self.mail.rig.state($0) == .leased }
    }

    @Test(arguments: [(StreamMark.bulk, StreamMark.transactional), (.transactional, .bulk)])
    func `only the stream with the bad results waits`(bad: StreamMark, good: StreamMark) throws {
        self.mail.send("shop", .of(500, .delivered), mark: good)
        self.mail.send("shop", Self.badList, mark: bad)
        #expect(self.pause?.reason == "bad mailboxes: 10 of 40 recipients (25%) today")
        #expect(self.pause?.stream == (bad == .bulk ? .bulk : .transactional))
        let (held, passing) = (self.enqueue(5, bad), self.enqueue(30, good))
        try self.mail.restart()
        #expect(self.leased(of: passing) == 30)
        #expect(self.leased(of: held) == 0)
        #expect(self.mail.rig.queue.pausedAccounts.map(\.load.messages) == [5])
        self.mail.resume("shop")
        #expect(self.leased(of: held) == 5)
    }

    @Test func `before the upgrade is finalized, all mail is counted and paused together`() throws {
        let mail = Self.rig(level: FeatureLevel.streamPauses - 1)
        mail.send("shop", .of(10, .delivered))
        mail.send("shop", Self.badList, mark: .bulk)
        let pause = try #require(mail.account("shop").pause)
        #expect(pause.stream == nil && pause.reason.contains("10 of 50"))
        mail.resume("shop")
        let record = mail.rig.queue.statistics.brake.brakeRecord(
            of: mail.account("shop").id, in: mail.rig.queue.records)
        #expect(record.transactional == BrakeDays() && record.bulk == BrakeDays())
    }

    @Test(arguments: [(0, 50), (72, 72)])
    func `the other stream keeps to its busiest day`(earlier: Int, allowed: Int) {
        if earlier > 0 { self.mail.send("shop", .of(earlier, .delivered)) }
        self.mail.pass(.seconds(86_400))
        self.mail.send("shop", Self.badList, mark: .bulk)
        let messages = self.enqueue(100, .transactional)
        #expect(self.leased(of: messages) == allowed)
        self.mail.pass(.seconds(86_400 / allowed + 1))
        #expect(self.leased(of: messages) == allowed + 1)
        self.mail.resume("shop")
        #expect(self.leased(of: messages) == 100)
    }

    @Test func `the account's own rate still applies`() {
        self.mail.send("shop", Self.badList, mark: .bulk)
        var account = self.mail.account("shop")
        account.options.rate = AccountRate(count: 1, per: .seconds(60))
        self.mail.store(account)
        #expect(self.leased(of: self.enqueue(10, .transactional)) == 1)
    }

    @Test func `a resume does not forget the earlier volume`() throws {
        self.mail.send("shop", .of(300, .delivered))
        for _ in 0..<2 {
            self.mail.send("shop", Self.badList, mark: .bulk)
            #expect(self.pause?.allowance?.recipients == 300)
            self.mail.resume("shop")
            try self.mail.restart()
        }
        self.mail.pass(.seconds(7 * 86_400))
        self.mail.send("shop", Self.badList, mark: .bulk)
        #expect(self.pause?.allowance?.recipients == 50)
    }

    @Test func `bad results in both streams pause all mail`() {
        self.mail.send("shop", Self.badList, mark: .bulk)
        self.mail.send("shop", Self.badList, mark: .transactional)
        #expect(self.pause != nil && self.pause?.stream == nil)
        #expect(self.leased(of: self.enqueue(1, .bulk) + self.enqueue(1, .transactional)) == 0)
    }

    @Test func `the brake releases nothing that a platform has paused`() {
        self.mail.send("shop", .of(40, .delivered), mark: .bulk)
        var account = self.mail.account("shop")
        account.pause = .init(reason: "unpaid", by: "mall", at: self.mail.now)
        account.pause?.isByPlatform = true
        self.mail.store(account)
        for _ in 0..<2 { self.mail.report(.complained, "shop", sent: self.mail.now, mark: .bulk) }
        #expect(self.pause?.by == MailQueue.brakeName && self.pause?.stream == nil)
    }

    @Test(arguments: [(StreamMark?.some(.transactional), MailStream.transactional), (nil, .bulk)])
    func `a complaint counts for its stream, or else for the busier one`(
        mark: StreamMark?, paused: MailStream
    ) {
        self.mail.send("shop", .of(40, .delivered))
        self.mail.send("shop", .of(50, .delivered), mark: .bulk)
        for _ in 0..<2 { self.mail.report(.complained, "shop", sent: self.mail.now, mark: mark) }
        #expect(self.pause?.stream == paused)
    }
}
