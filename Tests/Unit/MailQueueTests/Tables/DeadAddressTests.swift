// DeadAddressTests.swift - which refusals suppress, whatever their order; outages; expiry.

import Primitives
import SMTP
import Tables
import Testing

@testable import MailQueue
@testable import QueueModel

@Suite("Dead addresses") struct DeadAddressTests {
    enum Order: CaseIterable { case deadFirst, deadLast, bouncingLate, bouncingAnHourLater }

    private static let day = Duration.seconds(86_400)
    private let mail = ScreenedMail(level: FeatureLevel.wishes)
    private let dead = (0..<6).map { "dead\($0)@x.example" }
    private let good = (0..<12).map { "good\($0)@x.example" }
    private let accepted = Verdict(.delivered, Reply(250, nil, "Ok"))

    private func refusal(
        _ kind: ReplyClass = .badMailbox, _ scope: ReplyScope = .recipient,
        reply: Reply = Rig.unknown
    ) -> Verdict {
        var verdict = Verdict(.failed, reply)
        verdict.facts[number: .replyClass] = UInt64(kind.rawValue)
        verdict.facts[number: .scope] = UInt64(scope.rawValue)
        return verdict
    }

    private func wait(_ duration: Duration) {
        self.mail.rig.wait(duration)
        let now = Int64(self.mail.rig.time.milliseconds)
        self.mail.rig.wall = WallTime(milliseconds: 1_700_000_000_000 + now)
    }

    @discardableResult
    private func send(_ readers: [String], _ verdict: Verdict) -> [SentCopy] {
        readers.compactMap { reader in
            let queueID = self.mail.send([reader]) { $0.envelope.recipients[0].notify = .never }
            guard self.mail.rig.contains(queueID) else { return nil }
            self.mail.dispatch()
            let line = Outcome.Line(recipient: 0, verdict: verdict)
            let outcome = Outcome(delivery: id(queueID), attempt: 1, lines: [line], endsLease: true)
            #expect(self.mail.rig.send(self.mail.session, .outcome(outcome)) == .done)
            var copy = SentCopy(id: queueID, recipient: 0, reference: queueID.sequence)
            copy.address = reader
            copy.message.account = self.mail.rig.queue.records.activeAccount(named: "shop")!.id
            copy.deliveredAt = self.mail.rig.wall!
            return copy
        }
    }

    /// A day after the last one.
    private func issue(_ order: Order, isOutage: Bool) {
        self.wait(Self.day)
        let refused = isOutage ? self.good + self.dead : self.dead
        if order == .deadFirst { self.send(refused, self.refusal()) }
        if !isOutage { self.send(self.good, self.accepted) }
        if order == .deadLast { self.send(refused, self.refusal()) }
        guard order == .bouncingLate || order == .bouncingAnHourLater else { return }
        let copies = self.send(refused, self.accepted)
        if order == .bouncingAnHourLater {
            self.wait(.seconds(3600))
            self.send(["other@x.example"], self.accepted)
        }
        for copy in copies {
            var event = LateEvent(.bounced, of: copy)
            event.verdict = self.refusal()
            #expect(self.mail.apply(Command(.lateEvent(event))) == .done)
        }
    }

    private func entries() throws -> [Suppression] {
        try self.mail.rig.saved(AccountSuppression.self).map(\.entry)
    }

    @Test(arguments: Order.allCases) func `two issues clean a list`(order: Order) throws {
        self.issue(order, isOutage: false)
        #expect(try self.entries().isEmpty)
        try self.mail.rig.restoreQueue()
        self.issue(order, isOutage: false)
        #expect(try self.entries().map(\.address) == self.dead)
        #expect(try self.mail.rig.saved(ProviderOutages.self).isEmpty)
    }

    @Test(arguments: Order.allCases, [0, 1, 2])
    func `three issues do so despite an outage`(order: Order, outage: Int) throws {
        for number in 0..<3 { self.issue(order, isOutage: number == outage) }
        #expect(try self.entries().map(\.address) == self.dead)
    }

    @Test(arguments: Order.allCases) func `outages alone suppress nobody`(order: Order) throws {
        for _ in 0..<3 { self.issue(order, isOutage: true) }
        #expect(try self.entries().isEmpty)
        let outages = try self.mail.rig.saved(ProviderOutages.self)
        #expect(outages.map { $0.recentRefusals(at: self.mail.rig.time) } == [18])
    }

    @Test func `a long outage that begins amid deliveries suppresses nobody`() throws {
        self.wait(Self.day)
        self.send(self.good, self.accepted)
        for _ in 0..<ProviderOutages.spansMax + 2 {
            self.send(Array(self.good.prefix(4)), self.refusal())
            self.wait(Self.day)
        }
        #expect(try self.entries().isEmpty)
        let outages = try self.mail.rig.saved(ProviderOutages.self)
        #expect(outages.map(\.spans.count) == [ProviderOutages.spansMax])
    }

    @Test func `closed mailboxes and domains count for a time, other refusals never`() throws {
        let nullMX = Verdict(.failed, Reply(556, EnhancedCode(5, 1, 10), "null MX"))
        let policy = Reply(550, EnhancedCode(5, 7, 1), "no such user")
        for _ in 0..<2 {
            self.wait(Self.day)
            self.send(["closed@a.example"], self.refusal(.inactiveMailbox))
            self.send(self.dead, nullMX)
            self.send(["unknown@b.example"], self.refusal())
            self.send(["full@c.example"], self.refusal(.mailboxFull))
            self.send(["guessed@d.example"], self.refusal(.inactiveMailbox, .message))
            self.send(["policy@e.example"], self.refusal(reply: policy))
        }
        let days: [Int?] = [90, 30, 30, 30, 30, 30, 30, nil]
        let now = self.mail.rig.time
        let ends: [QueueTime?] = days.map { count in count.map { now + Self.day * $0 } }
        #expect(try self.entries().map(\.expiry) == ends)
        self.wait(Self.day * 30)
        let sent = self.send(["closed@a.example", self.dead[0]], self.accepted)
        #expect(sent.map(\.address) == [self.dead[0]])
    }
}
