import Charges
import Delivery
import NIOCore
import Primitives
import QueueModel
import SMTP
import Settings
import Synchronization
import Testing

@testable import NodeAPI

@Suite("What one message's refusal does to other mail", .timeLimit(.minutes(1)))
struct RefusalTests {
    private static let blocked = "550 5.7.1 Your IP is blacklisted"
    private let throttle = NotingThrottle()

    private var isPaused: Bool {
        !self.throttle.pauses.isEmpty
    }

    private static func mail(
        _ number: UInt64, to locals: String..., client: UInt32 = 0, after earlier: Verdict? = nil
    ) -> LeasedDelivery {
        let delivery = DeliveryBench.delivery(number, to: locals.map { "\($0)@d.example" }).with {
            ($0.throttling.sender, $0.throttling.window) = (client, 160)
            if let earlier { $0.throttling.earlier = earlier.facts }
        }
        return delivery
    }

    /// Runs `body` against a host with one connection, which answers commands as told.
    private func run(
        route: [String]? = nil, message: String = "250 ok",
        _ answer: @escaping @Sendable (String) -> String?,
        _ body: (DeliveryBench, ScriptedServer) async throws -> Void
    ) async throws {
        var behaviour = ScriptedServer.Behaviour()
        behaviour.keywords = []
        behaviour.command = { line in answer(line).map { .say($0) } }
        behaviour.message = { _ in .say(message) }
        let server = try await ScriptedServer.start(behaviour)
        let bench = try DeliveryBench(
            port: server.port,
            change: { settings in
                settings.delivery.postmaster = "pm@d.example"
                settings.routes =
                    route.map { [DeliveryBench.route($0, "127.0.0.1", server.port)] } ?? []
            }, throttle: self.throttle)
        bench.leaseSource.rules.withLock { $0.share = 1 }
        try await body(bench, server)
        try await bench.stop()
        try await server.stop()
    }

    private static func verdict(_ bench: DeliveryBench, _ mail: LeasedDelivery) async throws
        -> Verdict
    {
        bench.take(mail)
        return try await bench.outcome().verdicts[0].verdict
    }

    private static func blockBad(_ line: String) -> String? {
        line.hasPrefix("RCPT TO:<bad") ? Self.blocked : nil
    }

    @Test func `words in recipients' addresses fail them, and pause nothing`() async throws {
        try await self.run(route: ["*"]) { line in
            guard line.hasPrefix("RCPT") else { return nil }
            return "550 5.1.1 \(line.dropFirst(8).filter { $0 != "\"" }): User unknown"
        } _: { bench, _ in
            for (number, words) in ["your ip is blocked", "TSS04", "client host rejected"]
                .enumerated()
            {
                let mail = Self.mail(UInt64(number), to: "\"> \(words) <\"")
                let verdict = try await Self.verdict(bench, mail)
                #expect(verdict.kind == .failed && verdict.replyClass == .badMailbox)
            }
            #expect(self.throttle.records.isEmpty)
            #expect(bench.leaseSource.rules.withLock { $0.faults.isEmpty })
        }
    }

    @Test func `a subject that the host repeats pauses nothing`() async throws {
        try await self.run(message: "550 Bad subject: your ip is blocked") { _ in
            nil
        } _: { bench, _ in
            for number: UInt64 in 1...2 {
                let mail = DeliveryBench.delivery(
                    number, to: ["r\(number)@d.example"],
                    content: "Subject: your ip is blocked\r\n\r\nx\r\n")
                let verdict = try await Self.verdict(bench, mail)
                #expect(verdict.scope == .message)
            }
            #expect(self.throttle.records.isEmpty)
        }
    }

    @Test func `one sender cannot pause a provider that takes another's waiting mail`() async throws
    {
        try await self.run(Self.blockBad) { bench, _ in
            let other = Self.mail(9, to: "good").with { $0.envelope.sender = "other@b.example" }
            let mail = (1...4).map { Self.mail($0, to: "bad\($0)") } + [other]
            bench.service.deliver(mail.map { .delivery($0) })
            var kinds: [Verdict.Kind] = []
            for _ in mail { kinds.append(try await bench.outcome().verdicts[0].verdict.kind) }
            #expect(kinds == [.deferred, .deferred, .deferred, .deferred, .delivered])
            #expect(self.throttle.pauses.map { $0.attributes[.senderDomain] } == ["a.example"])
        }
    }

    @Test func `other mail ends a pause, and the refused mail does not pause again`() async throws {
        try await self.run(Self.blockBad) { bench, _ in
            let refusal = try await Self.verdict(bench, Self.mail(1, to: "bad1"))
            _ = try await Self.verdict(bench, Self.mail(2, to: "bad2"))
            #expect(try await Self.verdict(bench, Self.mail(3, to: "good")).isUntried)
            self.throttle.skip(.seconds(60))
            let again = (1...2).map { Self.mail($0, to: "bad\($0)", after: refusal) }
            #expect(try await Self.verdict(bench, Self.mail(3, to: "good")).kind == .delivered)
            for one in again { #expect(try await !Self.verdict(bench, one).isUntried) }
            #expect(!self.isPaused)
        }
    }

    @Test func `a block in answer to MAIL pauses at once`() async throws {
        try await self.run {
            $0.hasPrefix("MAIL") ? Self.blocked : nil
        } _: { bench, _ in
            let verdict = try await Self.verdict(bench, Self.mail(1, to: "jo"))
            #expect(verdict.kind == .deferred && self.isPaused)
        }
    }

    @Test func `one busy mailbox does not take the host out of use`() async throws {
        let busy = "421 4.7.1 Messages to busy@d.example deferred due to excessive volume"
        try await self.run {
            $0.contains("<busy@") ? busy : nil
        } _: { bench, _ in
            let mail = (1...5).map { Self.mail($0, to: "busy") } + [Self.mail(6, to: "good")]
            bench.service.deliver(mail.map { .delivery($0) })
            var kinds: [Verdict.Kind] = []
            for _ in mail { kinds.append(try await bench.outcome().verdicts[0].verdict.kind) }
            #expect(kinds.last == .delivered && self.throttle.records.isEmpty)
        }
    }

    @Test(arguments: [true, false])
    func `a refusal of the message is not about an accepted recipient`(isAtData: Bool) async throws
    {
        let unknown = isAtData ? "550 user unknown" : "550 5.1.1 user unknown"
        try await self.run(message: unknown) { line in
            line.contains("<gone@") || isAtData && line == "DATA" ? unknown : nil
        } _: { bench, _ in
            bench.take(Self.mail(1, to: "jo", "gone"))
            let scopes = try await bench.outcome().verdicts.map(\.verdict.scope)
            #expect(scopes == [.message, .recipient])
        }
    }

    /// It may be the late reply to one of them.
    @Test func `a mailbox's status in reply to DATA has each recipient tried alone`() async throws {
        try await self.run { line in
            line == "DATA" ? "550 5.1.1 user unknown" : nil
        } _: { bench, server in
            bench.take(Self.mail(1, to: "jo", "ann"))
            let outcomes = [try await bench.outcome(), try await bench.outcome()]
            #expect(outcomes.map(\.verdicts.count) == [1, 1])
            #expect(server.seen.lines.count { $0 == "DATA" } == 3)
        }
    }

    @Test(arguments: [(["*"], Verdict.Kind.deferred), (["d.example"], .failed)])
    func `a quota is ours at a smart host`(route: [String], kind: Verdict.Kind) async throws {
        try await self.run(route: route, message: "552 Quota exceeded") { _ in
            nil
        } _: { bench, _ in
            let verdict = try await Self.verdict(bench, Self.mail(1, to: "jo"))
            #expect(verdict.kind == kind)
        }
    }

    private static func report(to address: String, origin: MailOrigin = .trusted) -> LeasedDelivery
    {
        var work = DeliveryBench.delivery(1, to: [address], from: "").work
        work.recipients[0].recipient.notify = [.explicit, .never]
        let text = "Received: by a\r\nFrom: Mail Delivery System <MAILER-DAEMON@a>\r\n\r\nSorry\r\n"
        let body = MessageBody(parts: [ByteBuffer(string: text)])
        let report = LeasedDelivery(work, session: SessionID(raw: 1), body: body, origin: origin)
        return report
    }

    @Test func `only our report to the postmaster gets a sender when the empty one is refused`()
        async throws
    {
        try await self.run(route: ["*"]) {
            $0.hasPrefix("MAIL FROM:<>") ? "501 Invalid MAIL FROM address" : nil
        } _: { bench, server in
            var kinds: [Verdict.Kind] = []
            for report in [
                Self.report(to: "postmaster"), Self.report(to: "pm@d.example"),
                Self.report(to: "jo@d.example"), Self.report(to: "pm@d.example", origin: .stranger),
            ] {
                kinds.append(try await Self.verdict(bench, report).kind)
            }
            #expect(kinds == [.delivered, .delivered, .deferred, .deferred])
            #expect(server.seen.lines.count { $0 == "MAIL FROM:<pm@d.example>" } == 2)
            #expect(
                server.seen.messages.map { $0.contains("System <pm@d.example>") } == [true, true])
        }
    }

    @Test func `a report that is refused with either sender waits`() async throws {
        try await self.run(route: ["*"], message: "554 Email address is not verified") { _ in
            nil
        } _: { bench, server in
            let verdict = try await Self.verdict(bench, Self.report(to: "postmaster"))
            #expect(verdict.kind == .deferred && server.seen.messages.count == 2)
        }
    }
}
