// SuppressionTests.swift - which refusals suppress an address; the list's limit.

import Primitives
import SMTP
import Tables
import Testing

@testable import MailQueue
@testable import QueueModel

/// A queue that suppresses automatically.
private struct Bounces {
    static let day = Duration.seconds(86_400)
    let rig: Rig
    let session: SessionID

    init(_ level: UInt8) {
        self.rig = Rig(level: level)
        self.session = self.rig.open("a", credit: 10_000)
        self.configure(isAutomatic: true)
    }

    func configure(isAutomatic: Bool) {
        var policy = SuppressionPolicy()
        (policy.isOn, policy.isAutomatic, policy.interval) = (true, isAutomatic, Self.day)
        self.rig.apply(Command(self.rig.queue.records.loggedAction(setting: policy)))
    }

    func entries() throws -> [Suppression] {
        try self.rig.saved(Suppression.self) + self.rig.queue.records.legacy.suppressions.entries
    }

    func addresses() throws -> [String] { try self.entries().map(\.address) }

    func attempt(
        _ address: String, _ kind: Verdict.Kind = .failed, _ replyClass: ReplyClass = .badMailbox,
        _ scope: ReplyScope = .recipient, isTrusted: Bool = true, reply: Reply = Rig.unknown
    ) {
        var message = Rig.message("a@here.example", [address], .never)
        message.envelope.isTrusted = isTrusted
        let origin = self.rig.origin(self.session)
        self.rig.apply(Command(origin, .enqueue(message)))
        var verdict = Verdict(kind, kind == .deferred ? Rig.busy : reply)
        verdict.facts[number: .replyClass] = UInt64(replyClass.rawValue)
        verdict.facts[number: .scope] = UInt64(scope.rawValue)
        let id = QueueID(session: self.session, sequence: origin.sequence)
        let outcome = Outcome(
            delivery: DeliveryID(message: id, index: 0), attempt: 1,
            lines: [Outcome.Line(recipient: 0, verdict: verdict)], endsLease: true, damaged: false)
        #expect(self.rig.send(self.session, .outcome(outcome)) == .done)
    }
}

@Suite("Suppression") struct SuppressionTests {
    @Test(arguments: Rig.tableLevels)
    func `two refusals a day apart suppress, also across a restart`(level: UInt8) throws {
        let mail = Bounces(level)
        for _ in 0..<20 { mail.attempt("Jo@x.example") }
        mail.rig.wait(Bounces.day - .milliseconds(1))
        mail.attempt("jo@x.example")
        #expect(try mail.addresses() == [])
        try mail.rig.restoreQueue()
        mail.rig.wait(.milliseconds(1))
        mail.attempt("jo@x.example")
        let entry = try mail.rig.afterRestart().records.refusal(of: "JO@x.example")
        #expect(entry?.isAutomatic == true)
        #expect(try mail.entries().map(\.reason) == [Rig.unknown.summary])
    }

    @Test(arguments: Rig.tableLevels)
    func `no other refusal counts, and a delivery acquits`(level: UInt8) throws {
        let mail = Bounces(level)
        for _ in 0..<2 {
            mail.attempt("a@a.example", .failed, .reputationBlock, .source)
            mail.attempt("a@b.example", .failed, .badMailbox, .source)
            mail.attempt("a@c.example", .failed, .mailboxFull)
            mail.attempt("a@d.example", .deferred)
            mail.attempt("a@e.example", isTrusted: false)
            mail.attempt("a@p.example", reply: Reply(550, EnhancedCode(5, 7, 1), "no such user"))
            mail.attempt("a@f.example")
            mail.attempt("a@f.example", .delivered)
            mail.attempt("a@g.example")
            mail.rig.wait(Bounces.day)
        }
        #expect(try mail.addresses() == ["a@g.example"])
    }

    @Test(arguments: Rig.tableLevels)
    func `nothing counts at a provider that has stopped one of our addresses`(level: UInt8) throws {
        let mail = Bounces(level)
        var record = ThrottleRecord(ThrottleKey(provider: "x.example", source: "192.0.2.1"))
        record.stoppedSince = mail.rig.time + .milliseconds(1)
        record.forgetAt = mail.rig.time + Bounces.day * 7
        #expect(mail.rig.send(mail.session, .setThrottle(record)) == .done)
        for _ in 0..<2 {
            mail.attempt("a@x.example")
            mail.attempt("a@y.example")
            mail.rig.wait(Bounces.day)
        }
        #expect(try mail.addresses() == ["a@y.example"])
    }

    @Test(arguments: Rig.tableLevels)
    func `a provider that refuses everybody for two nights suppresses nobody`(level: UInt8) throws {
        let mail = Bounces(level)
        for _ in 0..<2 {
            for number in 0..<50 { mail.attempt("n\(number)@x.example") }
            mail.attempt("gone@y.example")
            mail.rig.wait(Bounces.day)
        }
        #expect(try mail.addresses() == ["gone@y.example"])
    }

    @Test(arguments: Rig.tableLevels)
    func `a provider's usual share of refusals counts, and a surge leaves no suspects`(level: UInt8)
        throws
    {
        let mail = Bounces(level)
        for number in 0..<50 { mail.attempt("n\(number)@x.example") }
        for _ in 0..<2 {
            mail.rig.wait(Bounces.day)
            for number in 0..<200 {
                mail.attempt("n\(number + 4)@x.example", number % 50 == 49 ? .failed : .delivered)
            }
        }
        #expect(try mail.addresses() == ["n103@x.example", "n153@x.example", "n203@x.example"])
    }

    @Test(arguments: Rig.tableLevels)
    func `a first refusal is forgotten after 90 days, and when the automatism was off`(level: UInt8)
        throws
    {
        let mail = Bounces(level)
        mail.attempt("off@a.example")
        mail.rig.wait(.seconds(1))
        mail.configure(isAutomatic: false)
        mail.configure(isAutomatic: true)
        for address in ["just@b.example", "late@c.example"] { mail.attempt(address) }
        mail.configure(isAutomatic: true)
        mail.rig.wait(Bounces.day)
        mail.attempt("off@a.example")
        mail.rig.wait(FirstBounce.lifetime - Bounces.day)
        mail.attempt("just@b.example")
        mail.rig.wait(.milliseconds(1))
        mail.attempt("late@c.example")
        #expect(try mail.addresses() == ["just@b.example"])
    }

    @Test func `first refusals and a provider's surge outlive the move into tables`() throws {
        let mail = Bounces(FeatureLevel.tables - 1)
        for number in 0..<50 { mail.attempt("n\(number)@x.example") }
        mail.attempt("gone@y.example")
        mail.rig.apply(Command(.raise(to: FeatureLevel.tables)))
        mail.rig.wait(Bounces.day)
        for address in ["n0@x.example", "gone@y.example"] { mail.attempt(address) }
        #expect(try mail.addresses() == ["gone@y.example"])
    }

    @Test func `remove since undoes entries and first refusals, but not operators' entries`() throws
    {
        let mail = Bounces(FeatureLevel.tables - 1)
        for name in ["early", "late"] { mail.attempt("\(name)@x.example") }
        mail.rig.wait(Bounces.day)
        mail.attempt("early@x.example")
        mail.rig.wait(.seconds(1))
        let night = mail.rig.time
        mail.attempt("late@y.example")
        for _ in 0..<30 { mail.attempt("x@x.example", .delivered) }
        mail.attempt("late@x.example")
        mail.rig.apply(Command(.suppress(.add(["own@x.example"], reason: ""))))
        #expect(
            mail.rig.apply(Command(.suppress(.removeSince(night))))
                == .changed(deliveries: 1, inFlight: 0))
        mail.rig.wait(Bounces.day)
        mail.attempt("late@y.example")
        #expect(try mail.addresses() == ["early@x.example", "own@x.example"])
    }

    @Test func `in a full list only automatic entries give way`() {
        var list = LegacySuppressions()
        list.add(automatic: Suppression("0@x", since: .zero, isAutomatic: true, reason: ""))
        let names = (1..<LegacySuppressions.addressesMax).map { "\(1_000_000 + $0)@x" }
        _ = list.apply(.add(names, reason: ""), at: .zero)
        #expect(list.count == LegacySuppressions.addressesMax && list["0@x"] != nil)
        #expect(
            list.apply(.add(["0@x", "a@x"], reason: ""), at: .zero) == .refused(.suppressionFull))
        #expect(
            list.apply(.add(["a@x"], reason: ""), at: .zero) == .changed(deliveries: 1, inFlight: 0)
        )
        #expect(list["0@x"] == nil)
        #expect(list.apply(.add(["b@x"], reason: ""), at: .zero) == .refused(.suppressionFull))
    }

    @Test func `a long reason is cut between characters`() {
        let reason = "x" + String(repeating: "é", count: 100)
        let entry = Suppression("a@x", since: .zero, isAutomatic: true, reason: reason)
        #expect(entry.reason == String(reason.prefix(60)))
    }
}
