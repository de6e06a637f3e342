// WaysInTests.swift - the same message gets the same decision by every way in.
//
// Tests/EndToEnd/smtp/filters/test_ways_in.py does this with the real program and with filters.

import Logging
import MailPolicy
import NIOCore
import NIOEmbedded
import NodeAPI
import Primitives
import SMTP
import Settings
import Synchronization
import Testing

@testable import Admission
@testable import Reception

@Suite("One admission for all ways in") struct WaysInTests {
    struct Case: Sendable, CustomTestStringConvertible {
        let testDescription: String
        /// The enhanced code of the decision.
        let status: String
        var sender = "a@shop.example"
        var recipients = ["b@far.example"]
        var content = "Subject: x\r\n\r\nx\r\n"
        var obstacle: IntakeRefusal?
        var memoryBytes = ContentMemory.Limit.bytes
    }

    private static let accepted = "2.0.0"
    private static let messageBytes = 200_000
    private static let www = LocalUser(id: 33, name: "www-data")

    private static func text(bytes: Int) -> String {
        let line = String(repeating: "x", count: 98) + "\r\n"
        let body = String(repeating: line, count: bytes / 100 - 1)
        return "X: " + String(repeating: "y", count: bytes - body.utf8.count - 7) + "\r\n\r\n"
            + body
    }

    private static func hops(_ count: Int) -> String {
        String(repeating: "Received: x\r\n", count: count) + "\r\nx\r\n"
    }

    private static let longLine = String(repeating: "x", count: 999) + "\r\n"

    static let cases = [
        Case(testDescription: "ordinary", status: accepted),
        Case(testDescription: "the null sender's default author", status: "5.7.1", sender: ""),
        Case(
            testDescription: "rewritten, with repeated and local recipients", status: accepted,
            sender: "a@db.corp.internal",
            recipients: ["b@FAR.example", "b@far.example", "root", "postmaster"],
            content:
                "From: a@db.corp.internal\r\nMessage-ID: <1@x>\r\nTLS-Required: No\r\n\r\né\r\n"),
        Case(testDescription: "no header", status: accepted, content: "Hello\r\n"),
        Case(testDescription: "a long line", status: accepted, content: "X: y\r\n\r\n" + longLine),
        Case(testDescription: "another's sender", status: "5.7.1", sender: "a@bank.example"),
        Case(
            testDescription: "another's author", status: "5.7.1",
            content: "From: a@bank.example\r\n\r\nx\r\n"),
        Case(
            testDescription: "another's author, and a long line", status: "5.7.1",
            content: "From: a@bank.example\r\n\r\n" + longLine),
        Case(testDescription: "suppressed", status: "5.1.1", recipients: ["gone@FAR.example"]),
        Case(testDescription: "largest", status: accepted, content: text(bytes: messageBytes)),
        Case(testDescription: "too large", status: "5.3.4", content: text(bytes: messageBytes + 1)),
        Case(testDescription: "most hops", status: accepted, content: hops(10)),
        Case(testDescription: "too many hops", status: "5.4.6", content: hops(11)),
        Case(testDescription: "a full queue", status: "4.3.1", obstacle: .overQuota),
        Case(testDescription: "no memory", status: "4.3.1", memoryBytes: 10),
    ]

    private static func settings(waysIn: [SubmissionMethod] = SubmissionMethod.allCases) -> Settings
    {
        var shop = Settings.Account()
        (shop.name, shop.options.from, shop.options.waysIn) = ("shop", ["shop.example"], waysIn)
        (shop.options.pool, shop.options.priority) = ("bulk", .low)
        shop.options.networks = [AddressRange("0.0.0.0/0")].compactMap { $0 }
        var rule = Settings.Rewrite()
        (rule.from, rule.to) = ("*@*.corp.internal", "*@shop.example")
        return SessionBench.settings {
            $0.accounts = [shop]
            $0.rewrites = [rule]
            $0.relay.allowed = shop.options.networks.map { .range($0) }
            ($0.relay.maxMessageBytes, $0.relay.maxReceived) = (Self.messageBytes, 10)
        }
    }

    private func bench(
        _ one: Case = Self.cases[0], _ settings: Settings = Self.settings()
    ) throws -> SessionBench {
        let memory = ContentMemory(bytes: one.memoryBytes, admittedBytes: one.memoryBytes)
        let bench = try SessionBench(settings, memory: memory).hello()
        bench.intake.state.withLock {
            ($0.obstacle, $0.suppressed) = (one.obstacle, ["gone@far.example"])
        }
        return bench
    }

    private func message(_ one: Case) -> WholeMessage {
        WholeMessage(
            Envelope(sender: one.sender, recipients: one.recipients.map { Recipient(address: $0) }),
            content: ByteBuffer(string: one.content))
    }

    private func principal(_ wayIn: SubmissionMethod) -> Principal {
        wayIn == .sendmail
            ? Principal(sendmail: Self.www)
            : Principal(http: IPAddress("192.0.2.7"), localUser: nil, hasToken: true)
    }

    /// The enhanced code of the first refusal, or of the acceptance.
    private func send(_ one: Case, by wayIn: SubmissionMethod, _ bench: SessionBench) throws
        -> String
    {
        guard wayIn == .smtp else {
            let outcome = try #require(bench.admit(self.message(one), self.principal(wayIn)).value)
            guard case .failure(let refusal) = outcome.result else { return Self.accepted }
            return refusal.reply.enhanced?.description ?? ""
        }
        let commands =
            ["MAIL FROM:<\(one.sender)>\r\n"] + one.recipients.map { "RCPT TO:<\($0)>\r\n" }
            + ["BDAT \(one.content.utf8.count) LAST\r\n" + one.content]
        var said = ""
        for command in commands where said.isEmpty || said.hasPrefix("2") {
            said = try bench.send(command)
        }
        return String(said.dropFirst(4).prefix(5))
    }

    @Test(arguments: Self.cases)
    func `all decide alike, and queue the same`(one: Case) throws {
        var queued: [[FakeIntake.Message]] = []
        for wayIn in SubmissionMethod.allCases {
            let bench = try self.bench(one)
            #expect(try self.send(one, by: wayIn, bench) == one.status, "\(wayIn)")
            #expect(bench.intake.messages.count == (one.status == Self.accepted ? 1 : 0))
            #expect(bench.shared.admission.memory.heldBytes == 0)
            queued.append(bench.intake.messages)
        }
        let fields = { (head: String) in
            head.split(separator: "\r\n", omittingEmptySubsequences: false)
                .filter { $0.first?.isWhitespace != true }.map { $0.prefix { $0 != ":" } }
        }
        for (smtp, other) in queued.flatMap({ zip(queued[0], $0) }) {
            #expect(smtp.envelope.facts[text: .account] == "shop" && smtp.envelope.isTrusted)
            #expect(other.envelope == smtp.envelope && other.destinations == smtp.destinations)
            #expect(other.content == smtp.content && fields(other.head) == fields(smtp.head))
        }
    }

    @Test(arguments: SubmissionMethod.allCases)
    func `an account for all networks is for SMTP, until a reload says more`(
        wayIn: SubmissionMethod
    ) throws {
        let forged = Case(testDescription: "", status: "5.7.1", sender: "a@bank.example")
        let bench = try self.bench(forged, Self.settings(waysIn: []))
        #expect(try self.send(forged, by: wayIn, bench) == (wayIn == .smtp ? "5.7.1" : "2.0.0"))
        bench.reload(Self.settings(waysIn: [wayIn]))
        #expect(try self.send(forged, by: wayIn, bench) == "5.7.1")
    }

    @Test(
        arguments: [
            ([], [nil, "web", "web"]), ([.sendmail], [nil, nil, "web"]),
            ([.smtp, .http], [nil, "web", nil]),
        ] as [([SubmissionMethod], [String?])])
    func `a local user has an account, which a sign-in of that name has not`(
        waysIn: [SubmissionMethod], names: [String?]
    ) {
        var web = Settings.Account()
        (web.name, web.options.localUsers, web.options.waysIn) = ("web", [Self.www.name], waysIn)
        let policy = AdmissionPolicy(SessionBench.settings { $0.accounts = [web] })
        let principals = [
            Principal(smtp: Caller(Principal.localAddress), user: Self.www.name, isTrusted: true),
            Principal(http: Principal.localAddress, localUser: Self.www, hasToken: false),
            Principal(sendmail: Self.www),
        ]
        #expect(principals.map { policy.identified($0).account?.name } == names)
    }

    @Test(arguments: [[], ["www-data"]])
    func `an unknown local user is refused where accounts name local users`(users: [String]) {
        var web = Settings.Account()
        (web.name, web.options.localUsers) = ("web", users)
        let policy = AdmissionPolicy(SessionBench.settings { $0.accounts = [web] })
        for hasToken in [true, false] {
            let caller = Principal(http: Principal.localAddress, localUser: nil, hasToken: hasToken)
            let sender = policy.sender("a@b.example", of: policy.identified(caller))
            let isAdmitted = sender == .success("a@b.example")
            #expect(isAdmitted == (hasToken || users.isEmpty))
        }
    }

    @Test(arguments: [[], ["www-data"]], [SubmissionMethod.http, .sendmail])
    func `a failed lookup defers where accounts name local users`(
        users: [String], wayIn: SubmissionMethod
    )
        throws
    {
        var web = Settings.Account()
        (web.name, web.options.localUsers) = ("web", users)
        let bench = try self.bench(Self.cases[0], SessionBench.settings { $0.accounts = [web] })
        let user = LocalUser(id: Self.www.id, name: nil)
        let principal =
            wayIn == .http
            ? Principal(http: Principal.localAddress, localUser: user, hasToken: false)
            : Principal(sendmail: user)
        let outcome = try #require(bench.admit(self.message(Self.cases[0]), principal).value)
        #expect(bench.intake.messages.count == (users.isEmpty ? 1 : 0))
        if case .failure(let refusal) = outcome.result { #expect(refusal.isTemporary) }
        // After `delivery.expire`, the postmaster must hear of it.
        let report = bench.admit(self.message(Self.cases[0]), principal.reporting).value
        #expect(throws: Never.self) { try #require(report).result.get() }
    }

    @Test func `a message that was cut off at a lower limit is not queued`() throws {
        let bench = try self.bench()
        var message = self.message(Self.cases[0])
        message.contentBytes += 1
        let outcome = bench.admit(message, self.principal(.sendmail)).value
        #expect(outcome?.result == .failure(.queue(.unavailable)))
        #expect(bench.intake.messages.isEmpty)
    }

    @Test func `a report counts for the account of the user who has caused it`() throws {
        let bench = try self.bench()
        let (policy, user) = (bench.shared.admission.rules.policy, self.principal(.sendmail))
        let report = WholeMessage(
            policy.envelope(ofReportTo: "a@shop.example", on: policy.identified(user)),
            content: ByteBuffer(string: "From: MAILER-DAEMON@relay.example\r\n\r\nx\r\n"))
        _ = bench.admit(report, user.reporting)
        #expect(bench.intake.messages.map { $0.envelope.facts[text: .account] } == ["shop"])
    }

    @Test func `each origin has its own text, and so its own turns`() throws {
        let bench = try self.bench(Self.cases[0], Self.settings(waysIn: []))
        for wayIn in SubmissionMethod.allCases {
            _ = try self.send(Self.cases[0], by: wayIn, bench)
        }
        let local = Principal(http: Principal.localAddress, localUser: Self.www, hasToken: false)
        _ = bench.admit(self.message(Self.cases[0]), local)
        #expect(
            bench.intake.messages.map(\.receivedFrom) == [
                "[192.0.2.7]", "http:[192.0.2.7]", "sendmail:www-data", "http:[127.0.0.1]www-data",
            ])
    }

    @Test(arguments: [true, false])
    func `a refused recipient costs only itself, or all`(skips: Bool) throws {
        let bench = try self.bench()
        var one = Self.cases[0]
        one.recipients = ["b@far.example", "gone@far.example", "c@far.example"]
        var message = self.message(one)
        message.skipsRefusedRecipients = skips
        let outcome = try #require(bench.admit(message, self.principal(.http)).value)
        #expect(outcome.refusedRecipients.map(\.index) == [1])
        #expect(
            bench.intake.messages.map { $0.envelope.recipients.map(\.address) }
                == (skips ? [["b@far.example", "c@far.example"]] : []))
    }

    @Test(arguments: [0, 1]) func `recipients are limited`(beyond: Int) throws {
        var settings = Self.settings()
        settings.relay.maxRecipients = 5000
        let bench = try self.bench(Self.cases[0], settings)
        // Without a lookup, all answers come at once.
        bench.intake.state.withLock { $0.suppressed = [] }
        var one = Self.cases[0]
        one.recipients = (0..<5000 + beyond).map { "b\($0)@far.example" }
        #expect(try self.send(one, by: .http, bench) == (beyond == 0 ? Self.accepted : "5.5.3"))
    }

    @Test func `the relay's report passes what its message has not`() throws {
        let bench = try self.bench()
        var one = Self.cases[0]
        (one.sender, one.recipients) = ("", ["gone@far.example"])
        one.content = Self.text(bytes: Self.messageBytes + 1)
        _ = bench.admit(self.message(one), self.principal(.sendmail).reporting)
        #expect(bench.intake.messages.map { $0.envelope.facts[text: .account] } == [nil])
        let policy = bench.shared.admission.rules.policy
        let senders = ["a@shop.example", "a@bank.example", ""]
        #expect(
            senders.map {
                policy.mayReport(to: $0, of: policy.identified(self.principal(.sendmail)))
            } == [
                true, false, false,
            ])
    }

    @Test(arguments: [true, false])
    func `a whole message waits for the disk, but not for ever`(recovers: Bool) throws {
        let bench = try self.bench()
        bench.intake.state.withLock { $0.isFull = true }
        var one = Self.cases[0]
        one.content = Self.text(bytes: Self.messageBytes)
        let outcome = bench.admit(self.message(one), self.principal(.http))
        #expect(bench.shared.admission.memory.heldBytes == WholeAdmission.Limit.pieceBytes)
        bench.loop.advanceTime(by: WholeAdmission.Limit.stall)
        #expect(outcome.value == nil)
        if recovers {
            bench.intake.state.withLock { $0.isFull = false }
            bench.intake.last.withLock { $0 }?.value.resume()
        }
        bench.loop.advanceTime(by: WholeAdmission.Limit.stall)
        #expect((outcome.value?.result == .failure(.queue(.unavailable))) == !recovers)
        #expect(bench.intake.messages.map(\.content) == (recovers ? [one.content] : []))
        #expect(bench.shared.admission.memory.heldBytes == 0)
    }
}

extension SessionBench {
    fileprivate final class Answer {
        var value: AdmissionOutcome?
    }

    /// Runs until the outcome has come, or until it needs time.
    fileprivate func admit(_ message: WholeMessage, _ principal: Principal) -> Answer {
        let answer = Answer()
        self.shared.admission.admit(message, of: principal, on: self.loop) { answer.value = $0 }
        self.loop.run()
        return answer
    }
}
