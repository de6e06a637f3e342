// AccountSuppressionTests.swift - whose mail an entry stops, when, and whose list a bounce enters.

import Primitives
import SMTP
import Settings
import TableSamples
import Tables
import Testing

@testable import MailQueue
@testable import QueueModel

@Suite("Accounts' suppression lists") struct AccountSuppressionTests {
    private static let day = Duration.seconds(86_400)

    @Test func `an entry stops its scope of its account's mail, and the others are served`() throws
    {
        let mail = ScreenedMail()
        mail.suppress("all@x.example")
        mail.suppress("lists@x.example", .allLists, .complaint)
        mail.suppress("news@x.example", .list("news"), .unsubscribe)
        try mail.rig.restoreQueue()
        mail.rig.queue.events.isOn = true
        let all = ["ALL@x.example", "lists@x.example", "news@x.example", "ok@x.example"]
        let cases: [(account: String?, list: String?, stopped: Int)] = [
            ("shop", nil, 1), ("shop", "offers", 2), ("shop", "news", 3), ("club", "news", 0),
            (nil, "news", 0),
        ]
        for (account, list, stopped) in cases {
            let queueID = mail.send(all, as: account, list: list)
            let expected = zip(all.prefix(stopped), ["manual", "complaint", "unsubscribe"])
            #expect(mail.events() == expected.map { "suppressed \($0) \($1)" })
            mail.dispatch()
            #expect(mail.leased(queueID) == Array(all.dropFirst(stopped)))
            #expect(mail.rig.reports(queueID).isEmpty)
        }
    }

    @Test func `a message ends on arrival if all its recipients are suppressed`() {
        let mail = ScreenedMail()
        mail.suppress("a@x.example")
        mail.suppress("b@y.example")
        let queueID = mail.send(["a@x.example", "b@y.example"])
        #expect(
            mail.events() == ["suppressed a@x.example manual", "suppressed b@y.example manual"])
        #expect(!mail.rig.contains(queueID))
    }

    @Test func `a recipient whom the answer calls suppressed ends, though its entry is gone`() {
        let mail = ScreenedMail()
        let queueID = mail.send(["a@x.example", "b@x.example", "c@x.example"]) {
            $0.envelope.markSkipped(["b@x.example": .imported, "c@x.example": .operatorEntry])
        }
        mail.dispatch()
        #expect(
            mail.events() == ["suppressed b@x.example import", "suppressed c@x.example operator"])
        #expect(mail.leased(queueID) == ["a@x.example"])
    }

    @Test func `queued mail obeys a later entry at its next attempt`() {
        let mail = ScreenedMail()
        let (both, one) = (mail.send(["a@x.example", "b@x.example"]), mail.send(["a@x.example"]))
        mail.dispatch()
        mail.rig.settle(mail.session, both, .deferred, recipients: [0, 1])
        mail.rig.settle(mail.session, one, .deferred)
        mail.suppress("a@x.example")
        mail.rig.wait(.seconds(3600))
        mail.dispatch()
        #expect(
            mail.events() == ["suppressed a@x.example manual", "suppressed a@x.example manual"])
        #expect(mail.leased(both) == ["b@x.example"])
        #expect(!mail.rig.contains(one))
    }

    @Test func `an account cannot stop the operator's copy, nor a report`() {
        let mail = ScreenedMail()
        mail.suppress("archive@x.example")
        let copied = mail.send(["a@x.example", "archive@x.example"]) {
            $0.envelope.facts[bytes: .recipientRoles] = RecipientRoles([.given, .copy]).bytes
        }
        let report = mail.send(["archive@x.example"]) { $0.envelope.isTrusted = false }
        mail.dispatch()
        #expect(mail.leased(copied) == ["a@x.example", "archive@x.example"])
        #expect(mail.leased(report) == ["archive@x.example"])
    }

    @Test func `of the operator's list, only entries made by hand stop a customer`() {
        let mail = ScreenedMail()
        mail.change(Suppression("trap@x.example", since: .zero, isAutomatic: false, reason: "trap"))
        mail.change(Suppression("gone@x.example", since: .zero, isAutomatic: true, reason: ""))
        mail.send(["trap@x.example", "gone@x.example"])
        #expect(mail.events() == [])
        mail.enableOperatorsList()
        mail.send(["trap@x.example", "gone@x.example"])
        #expect(mail.events() == ["suppressed trap@x.example operator"])
        mail.send(["trap@x.example", "gone@x.example"], as: "from-a-file")
        #expect(mail.events() == [])
    }

    @Test(arguments: [false, true])
    func `bounces count for their account alone`(isOperatorsListOn: Bool) throws {
        let mail = ScreenedMail()
        if isOperatorsListOn { mail.enableOperatorsList() }
        for address in ["twice@a.example", "shared@b.example", "back@c.example"] {
            mail.bounce(address)
        }
        mail.rig.wait(Self.day - .milliseconds(1))
        mail.bounce("twice@a.example")
        #expect(try mail.rig.saved(AccountSuppression.self).isEmpty)
        let delivered = mail.send(["back@c.example"])
        mail.dispatch()
        mail.rig.settle(mail.session, delivered, .delivered)
        mail.rig.wait(.milliseconds(1))
        mail.bounce("twice@a.example")
        mail.bounce("shared@b.example", as: "club")
        mail.bounce("shared@b.example", as: nil)
        mail.bounce("back@c.example")
        let rows = try mail.rig.saved(AccountSuppression.self)
        #expect(rows.map { "\($0.account) \($0.entry.address)" } == ["shop twice@a.example"])
        #expect(rows.first?.cause == .bounce && rows.first?.evictionOrder != nil)
        #expect(try mail.rig.saved(Suppression.self).isEmpty)
    }

    @Test func `an outage suppresses nobody, nor does an account that has declined`() throws {
        let mail = ScreenedMail()
        let found = mail.rig.queue.records.activeAccount(named: "club")
        var club = try #require(found)
        club.options.suppressesBadMailboxes = false
        mail.change(club)
        for _ in 0..<2 {
            for number in 0..<50 { mail.bounce("n\(number)@x.example") }
            mail.bounce("gone@y.example", as: "club")
            mail.bounce("gone@z.example")
            mail.rig.wait(Self.day)
        }
        #expect(
            try mail.rig.saved(AccountSuppression.self).map(\.entry.address) == ["gone@z.example"])
    }

    @Test func `a reader's wish stops list mail only, and is never evicted`() throws {
        let mail = ScreenedMail()
        ComplaintSuppression.recordOptOut(
            .complaint, of: "a@x.example", account: "shop", scope: .allLists,
            in: &mail.rig.queue.records)
        ComplaintSuppression.recordOptOut(
            .unsubscribe, of: "b@x.example", account: "", scope: .list("news"),
            in: &mail.rig.queue.records)
        #expect(try mail.rig.saved(AccountSuppression.self).map(\.evictionOrder) == [nil, nil])
        mail.send(["a@x.example", "b@x.example"])
        mail.send(["a@x.example", "b@x.example"], as: nil, list: "offers")
        #expect(mail.events() == [])
        mail.send(["a@x.example", "b@x.example"], list: "news")
        mail.send(["a@x.example", "b@x.example"], as: nil, list: "news")
        #expect(
            mail.events() == [
                "suppressed a@x.example complaint", "suppressed b@x.example unsubscribe",
            ])
    }

    @Test func `level 3 has no such rows, and applies none of these rules`() {
        let mail = ScreenedMail(level: FeatureLevel.accountSuppression - 1)
        let queueID = mail.send(["suppressed@\(SimulatedResult.domain)"], as: nil, list: "news") {
            $0.envelope.simulation = .all
        }
        #expect(mail.leased(queueID).count == 1)
        #expect(mail.events() == [])
        var generator = Generator(seed: 1)
        let batch = TableBatch(put: AccountSuppression.sample(0, &generator))
        let result = mail.rig.queue.records.tables.apply(
            batch, level: 3, in: EntryStamp(index: 9, time: .zero))
        #expect(result == .invalid(index: 0))
    }

    @Test func `a list's name has its limits`() {
        let longest = String(repeating: "x", count: MailList.nameBytesMax)
        #expect(["News.2-a_b", longest].map(MailList.name) == ["news.2-a_b", longest])
        #expect(
            ["", longest + "x", "*", "a b", "a,b", "ü", "a@", "["].compactMap(MailList.name) == [])
    }
}
