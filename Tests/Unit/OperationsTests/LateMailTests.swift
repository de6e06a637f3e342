// LateMailTests.swift - which overdue mail is a problem, and how many notifications it is worth.

import NodeAPI
import Primitives
import Testing

@testable import MailQueue
@testable import Operations

@Suite("Late mail") struct LateMailTests {
    private struct Mail {
        var count: Int
        var provider = "google"
        var account = ""
        var kind = OverdueMail.Kind.other
        var minutes = 20
        var mailboxes: Int?
    }

    private struct Relay {
        var rules = LateMail()
        /// The recipients that each provider and each account gets delivered in half an hour.
        var delivered: [String: Int] = [:]
        /// Each of these providers has accepted one more recipient, this many minutes ago.
        var lastAccepted: [String: Int] = [:]

        /// Only "google" and "yahoo" are named providers.
        mutating func look(_ mail: Mail..., minute: Int = 0) -> [LateMail.Finding] {
            var overdue = OverdueMail(limit: .seconds(900))
            for (number, one) in mail.enumerated() {
                var count = OverdueMail.Count()
                count.byAge[one.minutes < 30 ? 0 : one.minutes < 240 ? 1 : 2] = one.count
                let mailboxes = min(one.mailboxes ?? one.count, OverdueMail.mailboxesMax)
                count.mailboxes = Set((0..<mailboxes).map { 100 * number + $0 })
                count.oldest = .seconds(60 * one.minutes)
                overdue.groups[
                    .init(account: one.account, provider: one.provider, kind: one.kind)] =
                    count
            }
            let windows = [1, 8, 288].map { [delivered, lastAccepted] (factor: Int) in
                let single = lastAccepted.mapValues { $0 <= 30 * factor ? 1 : 0 }
                let count = { (name: String) -> Int in
                    factor * delivered[name, default: 0] + single[name, default: 0]
                }
                return DeliveredMail(byProvider: count, byAccount: count)
            }
            return self.rules.look(
                at: overdue, windows, isNamed: { ["google", "yahoo"].contains($0) },
                .zero + .seconds(60 * minute))
        }
    }

    private func late(_ mail: Mail, delivered: [String: Int]) -> [String] {
        var relay = Relay(delivered: delivered)
        return relay.look(mail).map(\.subject.name)
    }

    @Test func `one recipient in twenty is a real share of a provider's mail`() {
        #expect(self.late(Mail(count: 10), delivered: ["google": 190, "": 9000]) == ["google"])
        #expect(self.late(Mail(count: 10), delivered: ["google": 191, "": 9000]) == [])
    }

    @Test func `old stragglers are weighed against the deliveries of their time`() {
        let delivered = ["google": 200, "": 9000]
        #expect(self.late(Mail(count: 1000, minutes: 4000), delivered: delivered) == [])
        #expect(self.late(Mail(count: 1000, minutes: 200), delivered: delivered) == ["google"])
    }

    @Test func `a quiet relay needs three mailboxes, or one for an hour`() {
        let delivered = ["google": 2, "": 10]
        #expect(self.late(Mail(count: 3), delivered: delivered) == ["google"])
        #expect(self.late(Mail(count: 9, mailboxes: 2), delivered: delivered) == [])
        #expect(self.late(Mail(count: 1, minutes: 59), delivered: delivered) == [])
        #expect(self.late(Mail(count: 1, minutes: 60), delivered: delivered) == ["google"])
        #expect(self.late(Mail(count: 1, provider: "x", minutes: 60), delivered: [:]) == [])
    }

    @Test func `a small provider needs ten mailboxes, unless its mail matters to an account`() {
        let delivered = ["firm": 1, "": 9000, "shop": 50]
        #expect(self.late(Mail(count: 10, provider: "firm"), delivered: delivered) == ["firm"])
        var few = Mail(count: 9, provider: "firm")
        #expect(self.late(few, delivered: delivered) == [])
        few.account = "shop"
        #expect(self.late(few, delivered: delivered) == ["firm"])
    }

    @Test func `an account is named if no provider has most of its late mail`() {
        var relay = Relay(delivered: ["google": 9000, "yahoo": 9000, "shop": 10])
        let found = relay.look(
            Mail(count: 2, account: "shop"), Mail(count: 2, provider: "yahoo", account: "shop"))
        #expect(found.map(\.subject) == [.init(.account, "shop")])
    }

    @Test(arguments: [OverdueMail.Kind.mailbox, .unanswered])
    func `full mailboxes and dead domains count only in masses`(kind: OverdueMail.Kind) {
        let many = Mail(count: 20, provider: "dead", kind: kind)
        #expect(self.late(Mail(count: 19, provider: "dead", kind: kind), delivered: [:]) == [])
        #expect(self.late(many, delivered: ["": 81]) == [])
        #expect(self.late(many, delivered: ["": 80]) == ["dead"])
    }

    @Test func `a silent host is no dead domain if it is named or has accepted mail`() {
        #expect(self.late(Mail(count: 3, kind: .unanswered), delivered: [:]) == ["google"])
        let firm = Mail(count: 3, provider: "firm", kind: .unanswered)
        #expect(self.late(firm, delivered: ["firm": 1, "": 10]) == ["firm"])
    }

    @Test func `a small provider stays a problem while its outage lasts`() {
        var relay = Relay(delivered: ["": 9000])
        for minutes in [20, 40, 300, 4000] {
            relay.lastAccepted["firm"] = minutes
            let waiting = Mail(count: 10, provider: "firm", kind: .unanswered, minutes: minutes)
            let late = relay.look(waiting, minute: minutes).map(\.subject.name)
            #expect(late == ["firm"], "after \(minutes) minutes")
        }
    }

    @Test func `released mail gets the limit anew, and excuses no further mail`() {
        var relay = Relay()
        #expect(relay.look(Mail(count: 50, kind: .intended)).isEmpty)
        #expect(relay.look(Mail(count: 50), minute: 1).isEmpty)
        #expect(relay.look(Mail(count: 51), minute: 2).count == 1)
        #expect(relay.look(Mail(count: 50), minute: 15).isEmpty)
        #expect(relay.look(Mail(count: 50), minute: 16).count == 1)
    }

    @Test func `a problem lasts until little of it is left`() {
        var relay = Relay(delivered: ["google": 990, "": 9000])
        #expect(relay.look(Mail(count: 100)).count == 1)
        #expect(relay.look(Mail(count: 10)).count == 1)
        #expect(relay.look(Mail(count: 9)).isEmpty)
        #expect(relay.look(Mail(count: 10)).isEmpty)
    }

    private func grave(_ findings: [LateMail.Finding]) -> [String] {
        let problems = findings.map {
            $0.problem(limit: .seconds(900), late: [], last: [], refusal: nil, at: .zero)
        }
        return StatusReason.linkingCauses(problems).filter { $0.isGrave && $0.cause == nil }
            .map { $0.subject?.name ?? "" }
    }

    @Test func `a small incident does not hide a large one`() {
        let yahoo = Mail(count: 3, provider: "yahoo")
        var relay = Relay()
        #expect(self.grave(relay.look(yahoo)) == ["yahoo"])
        #expect(self.grave(relay.look(yahoo, Mail(count: 8), minute: 1)) == ["yahoo"])
        #expect(self.grave(relay.look(yahoo, Mail(count: 9), minute: 2)) == ["yahoo", "google"])
    }

    @Test func `one incident is reported once, and does not hide a later one`() {
        let (google, yahoo) = (Mail(count: 9), Mail(count: 9, provider: "yahoo"))
        var relay = Relay()
        #expect(self.grave(relay.look(yahoo)) == ["yahoo"])
        var later = relay
        #expect(self.grave(later.look(google, yahoo, minute: 60)) == ["yahoo", "google"])
        #expect(self.grave(relay.look(google, yahoo, minute: 59)) == ["yahoo"])
        #expect(self.grave(relay.look(google, minute: 73)) == [])
        #expect(self.grave(relay.look(google, minute: 74)) == ["google"])
    }
}
