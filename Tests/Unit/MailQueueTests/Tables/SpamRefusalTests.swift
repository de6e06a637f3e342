// SpamRefusalTests.swift - when refusals for spam pause an account, and when they are excused.

import Primitives
import SMTP
import Tables
import Testing

@testable import MailQueue
@testable import QueueModel

@Suite("The brake and refusals for spam") struct SpamRefusalTests {
    private static func rig(level: UInt8 = FeatureLevel.newest) -> StatisticsRig {
        let mail = StatisticsRig(level: level)
        var policy = BrakePolicy()
        policy.badMailboxes = .init(minimum: 50, report: 50_000, pause: nil)
        policy.abuse.pauseSpam = 100_000
        mail.store(policy)
        mail.pass(.seconds(3600))
        return mail
    }

    private static func ruling(isConfirmed: Bool, _ recipients: UInt64) -> [SpamRuling] {
        [SpamRuling(account: "shop", isConfirmed: isConfirmed, recipients: recipients)]
    }

    @Test func `before the upgrade is finalized, only the judge's rulings confirm`() throws {
        let mail = Self.rig(level: FeatureLevel.streamPauses - 1)
        mail.send("shop", .of(60, .spam))
        #expect(mail.finding("shop").isReported && !mail.isPaused("shop"))
        try mail.restart()
        mail.send("club", [.delivered], rulings: Self.ruling(isConfirmed: true, 9))
        #expect(!mail.isPaused("shop"))
        mail.send("club", [.delivered], rulings: Self.ruling(isConfirmed: true, 1))
        #expect(
            mail.account("shop").pause?.reason
                == "refusals for spam: 10 of 60 recipients (16.66%) today")
        mail.resume("shop")
        mail.send("shop", .of(60, .delivered))
        mail.send("club", [.delivered], rulings: Self.ruling(isConfirmed: true, 50))
        #expect(!mail.isPaused("shop") && !mail.finding("shop").isReported)
    }

    @Test func `another account's delivery at that provider confirms, without a ruling`() throws {
        let mail = Self.rig()
        mail.send("shop", .of(60, .spam), mark: .bulk)
        mail.send("shop", [.delivered])
        mail.send("club", [.delivered], provider: "near")
        #expect(mail.finding("shop").isReported && !mail.isPaused("shop"))
        mail.send("club", [.delivered])
        #expect(mail.rig.nextWork(limit: 10).allSatisfy { $0.action.kind != .decideSpam })
        try mail.restart()
        let pause = try #require(mail.account("shop").pause)
        #expect(pause.reason == "refusals for spam: 60 of 60 recipients (100%) today")
        #expect(pause.stream == .bulk)
    }

    @Test(arguments: [FeatureLevel.streamPauses - 1, FeatureLevel.streamPauses])
    func `refusals that the judge has excused do not count`(level: UInt8) {
        let mail = Self.rig(level: level)
        mail.send("shop", .of(60, .spam), mark: .bulk)
        mail.send("club", [.spam], rulings: Self.ruling(isConfirmed: false, 60))
        #expect(!mail.finding("shop").isReported)
    }

    @Test func `a provider that has refused two accounts pauses them only if it does so again`() {
        let (mail, names) = (Self.rig(), ["shop", "thief"])
        for name in names { mail.send(name, .of(60, .spam)) }
        mail.send("club", [.delivered])
        #expect(!names.contains { mail.finding($0).isReported })
        for name in names { mail.send(name, .of(60, .spam)) }
        mail.send("club", [.delivered])
        #expect(names.allSatisfy(mail.isPaused))
    }

    @Test func `refusals from before a resume confirm no later ones`() {
        let mail = Self.rig()
        mail.send("shop", .of(60, .spam))
        var account = mail.account("shop")
        account.pause = .init(reason: "", by: "op", at: mail.now)
        mail.store(account)
        mail.resume("shop")
        mail.send("shop", .of(60, .spam), provider: "near")
        mail.send("club", [.delivered])
        #expect(!mail.isPaused("shop"))
    }

    @Test(arguments: [0, 1])
    func `a refusal is evidence for an hour`(excess: Int) {
        let mail = Self.rig()
        mail.send("shop", .of(60, .spam))
        mail.pass(SpamEvidence.memory + .seconds(excess))
        mail.send("club", [.delivered])
        #expect(mail.isPaused("shop") == (excess == 0))
    }

    @Test(arguments: [0, 1])
    func `the oldest refusals give way to those at further providers`(excess: Int) {
        let mail = Self.rig()
        mail.send("shop", .of(60, .spam))
        for number in 1..<SpamEvidence.entriesMax + excess {
            mail.send("thief", [.spam], provider: "p\(number)")
        }
        mail.send("club", [.delivered])
        #expect(mail.isPaused("shop") == (excess == 0))
    }

    @Test(arguments: [0, 1])
    func `the leader proposes a decision for a minute`(excess: Int) {
        let mail = Self.rig()
        mail.send("shop", .of(60, .spam))
        mail.rig.queue.statistics.brake.spam.addDelivery(of: .noAccount, at: "far")
        mail.rig.scheduler.takeNotes(from: &mail.rig.queue)
        mail.pass(SpamEvidence.decisionLifetime + .seconds(excess))
        mail.rig.dispatch()
        #expect(mail.isPaused("shop") == (excess == 0))
    }
}
