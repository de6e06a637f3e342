// DomainLimitTests.swift - which mail waits for a limited domain or a lost DKIM record.

import Charges
import Primitives
import QueueModel
import SMTP
import Testing
import Throttle

/// One of five nodes, and one provider. The cluster stores each proposal at once.
private final class Scene {
    struct Mail {
        var number: UInt64
        var client = "1"
        var sender = "bounces@service.example"
        var signer = "loud.example"
        var earlier = Facts<VerdictFact>()
        var stream = "bulk"
    }

    static let limit = Judgement(
        replyClass: .rateLimited, scope: .senderDomain, rule: "limit", action: .pause(.seconds(600))
    )
    static let named = "unusual rate of mail from your DKIM domain [loud.example 36]."

    var judge = NodeJudge()
    var records: [ThrottleRecord] = []
    var accepted = AcceptedMail()
    var probes: [UInt64: ThrottleKey] = [:]
    var seconds = 1000
    var time: QueueTime { .zero + .seconds(self.seconds) }

    func attempt(_ mail: Mail) -> Attempt {
        var attributes: Attributes = [
            .provider: "big", .client: mail.client, .signingDomain: mail.signer + " relay.example",
        ]
        attributes[.stream] = mail.stream
        attributes.setSender(mail.sender)
        var attempt = Attempt(
            attributes, message: QueueID(session: SessionID(raw: 1), sequence: mail.number),
            now: .zero + .seconds(self.seconds), time: self.time)
        attempt.earlier = mail.earlier
        attempt.accepted = [self.accepted]
        attempt.recipient = "r\(mail.number)"
        attempt.probed = self.probes[mail.number]
        attempt.domains = DomainContext(records: self.records, nodes: 5)
        attempt.domains.signingDomains = [mail.signer, "relay.example"]
        return attempt
    }

    func commit() {
        for record in self.judge.takeProposals() where record.key.provider == "big" {
            self.records = (self.records.filter { $0.key != record.key } + [record])
                .sorted { $0.key.source < $1.key.source }
        }
    }

    func admit(_ mail: Mail) -> Verdict? {
        defer { self.commit() }
        switch self.judge.admit(self.attempt(mail)) {
        case .waits(let charge, let until):
            return self.judge.verdict(waitingFor: charge, until: until, self.attempt(mail))
        case .probe(let charge): self.probes[mail.number] = charge.key
        case .free: break
        }
        return self.judge.admitDomain(self.attempt(mail))
    }

    /// Returns the seconds that the mail must wait.
    func wait(_ mail: Mail) -> Int {
        self.admit(mail)?.facts[number: .waitsUntil].map { Int($0) / 1000 - self.seconds } ?? 0
    }

    @discardableResult
    func refuse(_ mail: Mail, _ text: String = Scene.named, at stage: ReplyStage = .mail) -> Verdict
    {
        defer { self.commit() }
        let attempt = self.attempt(mail)
        _ = self.judge.pause(after: Reply(421, nil, text), Self.limit, at: stage, attempt)
        let verdict = Self.limit.annotate(Verdict(.deferred, Reply(421, nil, text)), source: nil)
        return self.judge.review(verdict, Self.limit, attempt)
    }

    func accept(_ mail: Mail) {
        self.judge.accepted(self.attempt(mail))
        self.commit()
    }

    /// Pauses the domain, and ends the pause with an accepted probe.
    func learnRate() {
        self.refuse(Mail(number: 1))
        self.seconds += 600
        self.accept(Mail(number: 2))
    }

    var rate: UInt32? {
        ThrottleState(self.records[0]).rate.value
    }
}

@Suite("Limits of senders' domains")
struct DomainLimitTests {
    private typealias Mail = Scene.Mail
    private let scene = Scene()

    @Test func `only the named signing domain waits, whatever the envelope`() {
        self.scene.refuse(Mail(number: 1))
        #expect(self.scene.wait(Mail(number: 2, sender: "jo@elsewhere.example")) == 600)
        #expect(self.scene.wait(Mail(number: 3, signer: "quiet.example")) == 0)
        #expect(self.scene.wait(Mail(number: 4, signer: "aloud.example")) == 0)
    }

    @Test func `the refusal of one message pauses nothing`() {
        for _ in 0..<3 { self.scene.refuse(Mail(number: 1), at: .data) }
        #expect(self.scene.wait(Mail(number: 2)) == 0)
        self.scene.refuse(Mail(number: 2), at: .data)
        #expect(self.scene.wait(Mail(number: 3)) == 600)
    }

    @Test(arguments: [
        "your SPF domain [victim.example]", "your DKIM domain [victim.example]",
        "your DKIM domain [relay.example]", "sender frequency limited",
    ])
    func `a client cannot pause another client's mail`(text: String) {
        for number in UInt64(1)...30 {
            self.scene.refuse(Mail(number: number, sender: "a\(number)@victim.example"), text)
        }
        var mail = Mail(number: 40, sender: "jo@victim.example")
        #expect(self.scene.wait(mail) == 600)
        mail.client = "2"
        mail.signer = "victim.example"
        #expect(self.scene.wait(mail) == 0)
    }

    @Test(arguments: [(Scene.named, 600), ("<bounces@service.example>: too much mail", 0)])
    func `a domain that is named to two clients waits for all`(text: String, wait: Int) {
        for client in 1...2 {
            self.scene.refuse(Mail(number: UInt64(client), client: "\(client)"), text)
        }
        #expect(self.scene.wait(Mail(number: 3, client: "3")) == wait)
    }

    @Test func `an untried message probes, and its refusal costs no attempt`() {
        let refused = Mail(number: 1, earlier: self.scene.refuse(Mail(number: 1)).facts)
        self.scene.seconds += 600
        #expect([refused, Mail(number: 2), Mail(number: 3)].map(self.scene.wait) == [5, 0, 30])
        #expect(self.scene.refuse(Mail(number: 2), at: .data).waitsFor != nil)
        #expect(self.scene.wait(Mail(number: 3)) == 600 && self.scene.rate == 18_000)
    }

    @Test func `a backlog leaves in turns, which survive an early wake`() {
        self.scene.learnRate()
        let verdicts = (UInt64(10)..<210).map { self.scene.admit(Mail(number: $0)) }
        let mails = verdicts.map { Mail(number: 5, earlier: $0?.facts ?? Facts()) }
        #expect(verdicts[0] == nil)
        #expect([1, 2, 60, 199].map { self.scene.wait(mails[$0]) } == [1, 2, 60, 100])
        self.scene.seconds += 2
        #expect([2, 3].map { self.scene.wait(mails[$0]) } == [0, 1])
    }

    @Test func `transactional mail passes the backlog that has no turn yet`() {
        self.scene.learnRate()
        for number in UInt64(10)..<1000 { _ = self.scene.admit(Mail(number: number)) }
        #expect(self.scene.wait(Mail(number: 5, stream: "transactional")) == 61)
        #expect(self.scene.wait(Mail(number: 6)) > 400)
    }

    @Test func `no turn is given out twice around a short pause`() {
        self.scene.learnRate()
        for number in UInt64(10)..<40 { _ = self.scene.admit(Mail(number: number)) }
        self.scene.refuse(Mail(number: 10))
        self.scene.seconds += 10
        self.scene.records[0].pausedUntil = self.scene.time
        self.scene.accept(Mail(number: 50))
        #expect(self.scene.wait(Mail(number: 51)) == 20)
    }

    @Test func `the pause that an earlier release has recorded applies`() {
        var record = ThrottleRecord(ThrottleKey(provider: "big", senderDomain: "service.example"))
        record.pausedUntil = self.scene.time + .seconds(99)
        record.forgetAt = record.pausedUntil
        self.scene.records = [record]
        #expect(self.scene.wait(Mail(number: 1)) == 99)
    }

    @Test func `the rate rises only while mail waits, and falls to what was accepted`() {
        self.scene.learnRate()
        self.scene.seconds += 600
        for number in UInt64(10)..<80 { _ = self.scene.admit(Mail(number: number)) }
        #expect(self.scene.rate == 18_000)
        self.scene.seconds += 60
        _ = self.scene.admit(Mail(number: 80))
        #expect(self.scene.rate == 19_800)
        for signer in ["loud.example", "quiet.example", "quiet.example"] {
            var message = AcceptedMail.Message(at: .zero + .seconds(self.scene.seconds), client: 1)
            message.signingDomains = [signer]
            for _ in 0..<6 { self.scene.accepted.add(message) }
        }
        self.scene.refuse(Mail(number: 81))
        // Each of five nodes has had six messages of the domain accepted.
        #expect(self.scene.rate == 1710)
        self.scene.seconds += 600 + 86_400
        #expect((UInt64(90)..<99).allSatisfy { self.scene.wait(Mail(number: $0)) == 0 })
    }

    private static let record = LostKeyRecord(
        domain: "loud.example", selector: "s", fingerprint: "AAAA",
        zoneLine: String(repeating: "p", count: 800))

    private func unauthenticated(isGone: Bool) -> Verdict {
        var verdict = Verdict(.failed, Reply(550, EnhancedCode(5, 7, 26), "unauthenticated"))
        let attempt = self.scene.attempt(Mail(number: 1))
        self.scene.judge.review(&verdict, signedWith: Self.record, isGone: isGone, attempt)
        return verdict
    }

    @Test func `mail waits only while our own lookup finds the record gone`() {
        #expect(self.unauthenticated(isGone: false).kind == .failed)
        #expect(self.unauthenticated(isGone: true).waitsFor != nil)
        #expect(self.scene.judge.lostRecords(at: self.scene.time) == [Self.record])
        let mails = [
            Mail(number: 2), Mail(number: 3, client: "2"), Mail(number: 4, signer: "b.example"),
        ]
        let isFree = { mails.map { self.scene.judge.admit(self.scene.attempt($0)) == .free } }
        #expect(isFree() == [false, true, true])
        self.scene.judge.noteLookup(of: Self.record, isGone: false, at: self.scene.time)
        #expect(isFree() == [true, true, true])
    }

    @Test func `a provider may remember the missing record for some hours`() {
        _ = self.unauthenticated(isGone: true)
        self.scene.judge.noteLookup(of: Self.record, isGone: false, at: self.scene.time)
        self.scene.seconds += 3 * 3600 - 1
        #expect(self.unauthenticated(isGone: false).kind == .deferred)
        self.scene.seconds += 1
        #expect(self.unauthenticated(isGone: false).kind == .failed)
    }
}
