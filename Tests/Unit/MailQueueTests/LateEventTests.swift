// LateEventTests.swift - bounces, complaints and unsubscribes of mail that has left.

import Primitives
import SMTP
import Tables
import Testing

@testable import MailQueue
@testable import QueueModel

@Suite("Late events") struct LateEventTests {
    private let mail = ScreenedMail()
    private let jo = "jo@far.example"

    private func account(named name: String) -> AccountID {
        self.mail.rig.queue.records.activeAccount(named: name)?.id
            ?? AccountID(name: name, createdIndex: nil)
    }

    private func delivered(as account: String? = "shop", list: String? = nil) -> SentCopy {
        let queueID = self.mail.send([self.jo], as: account, list: list)
        self.mail.dispatch()
        let line = Outcome.Line(recipient: 0, verdict: Verdict(.delivered, Reply(250, nil, "Ok")))
        let outcome = Outcome(delivery: id(queueID), attempt: 1, lines: [line], endsLease: true)
        #expect(self.mail.rig.send(self.mail.session, .outcome(outcome)) == .done)
        var copy = SentCopy(id: queueID, recipient: 0, reference: queueID.sequence)
        copy.address = self.jo
        copy.message.account = self.account(named: account ?? "")
        copy.message.list = list ?? ""
        return copy
    }

    @discardableResult
    private func take(_ kind: EventKind, _ copy: SentCopy) -> CommandResult {
        var event = LateEvent(kind, of: copy)
        if kind == .bounced {
            event.verdict = Verdict(.failed, Rig.unknown)
            event.verdict?.facts[number: .replyClass] = UInt64(ReplyClass.badMailbox.rawValue)
            event.verdict?.facts[number: .scope] = UInt64(ReplyScope.recipient.rawValue)
        }
        return self.mail.apply(Command(.lateEvent(event)))
    }

    private func cause(_ account: String = "shop", list: String? = nil) -> SuppressionCause? {
        var mail = SuppressibleMail(account: self.account(named: account))
        mail.list = list
        return self.mail.rig.queue.records.suppression(of: self.jo, for: mail)
    }

    private func passADay() { self.mail.rig.time = self.mail.rig.time + .seconds(86_400) }

    @Test(arguments: LateEvent.kinds) func `each counts once`(kind: EventKind) {
        let copy = self.delivered(list: "news")
        #expect(self.take(kind, copy) == .done)
        #expect(self.take(kind, copy) == .refused(.repeated))
        #expect(self.mail.events() == ["\(kind.label) \(self.jo)"])
    }

    @Test(arguments: ["shop", nil])
    func `the second bounce suppresses, although its message was accepted`(account: String?) {
        self.mail.enableOperatorsList()
        self.take(.bounced, self.delivered(as: account))
        self.passADay()
        #expect(self.cause(account ?? "") == nil)
        self.take(.bounced, self.delivered(as: account))
        #expect(self.cause(account ?? "") == .bounce)
        #expect(self.cause("club") == nil)
    }

    @Test func `a delivery that does not bounce clears the first bounce`() {
        self.take(.bounced, self.delivered())
        self.passADay()
        _ = self.delivered()
        self.take(.bounced, self.delivered())
        #expect(self.cause() == nil)
    }

    @Test func `an immediate refusal and a late one add up`() {
        self.mail.bounce(self.jo)
        self.passADay()
        self.take(.bounced, self.delivered())
        #expect(self.cause() == .bounce)
    }

    @Test func `a complaint stops its list, or all lists, and nothing else`() {
        self.take(.complained, self.delivered(list: "news"))
        #expect([self.cause(list: "news"), self.cause(list: "offers")] == [.complaint, nil])
        self.take(.complained, self.delivered())
        #expect([self.cause(list: "offers"), self.cause()] == [.complaint, nil])
        #expect(self.cause("club", list: "news") == nil)
    }

    @Test func `mail of an earlier account of the name changes no list`() {
        var copy = self.delivered(list: "news")
        copy.message.account = .customer("shop", createdIndex: 999)
        self.take(.complained, copy)
        #expect(self.cause(list: "news") == nil)
    }

    @Test func `a report is passed on once, and only a few for one copy`() {
        func pass(_ digest: UInt8, isFailure: Bool) -> Bool {
            var message = Rig.message("", ["a@here.example"])
            message.envelope.facts =
                ForwardedReport(reference: 7, digest: UInt64(digest), isFailure: isFailure).facts
            let result = self.mail.rig.send(self.mail.session, .enqueue(message))
            return result == .enqueued(recipients: 1)
        }
        for isFailure in [false, true] {
            #expect(pass(0, isFailure: isFailure) && !pass(0, isFailure: isFailure))
            #expect((1..<ForwardedReport.countMax).allSatisfy { pass($0, isFailure: isFailure) })
            #expect(!pass(ForwardedReport.countMax, isFailure: isFailure))
        }
    }

    @Test func `a new kept report displaces the oldest of its own pool, or of the largest`() {
        func reports(_ pool: String, _ count: Int) -> [ReportForReview] {
            (0..<count).map {
                ReportForReview(
                    pool: pool, id: UInt64($0), cause: .unclear,
                    receivedAt: WallTime(milliseconds: Int64($0)))
            }
        }
        let (most, total) = (ReportForReview.Limit.pool, ReportForReview.Limit.total)
        let full = reports("a", most)
        #expect(ReportForReview.displaced(from: reports("a", most - 1), byOneIn: "a").isEmpty)
        #expect(ReportForReview.displaced(from: full, byOneIn: "a") == [full[0]])
        let all = (0..<total - most).flatMap { reports("small \($0)", 1) } + full
        #expect(ReportForReview.displaced(from: Array(all.dropFirst()), byOneIn: "b").isEmpty)
        #expect(ReportForReview.displaced(from: all, byOneIn: "b") == [full[0]])
    }
}
