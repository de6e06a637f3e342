import Delivery
import Networking
import Primitives
import SMTP
import Synchronization
import Testing

@testable import NodeAPI

/// What hosts say that is not about the message, and what is tried then.
@Suite("Next hosts as they are", .timeLimit(.minutes(1)))
struct HostTests {
    /// The names and addresses of servers on 127.0.0.1, 127.0.0.2 …, best first.
    private static func plan(_ count: Int) throws -> (
        mx: [String: MXAnswer], hosts: [String: AddressAnswer]
    ) {
        let names = (1...count).map { "mx\($0).example" }
        let records = names.enumerated().map {
            MXRecord(preference: UInt16($0.offset), host: $0.element)
        }
        let hosts = names.enumerated().map { (index, name) in
            (name, AddressAnswer.addresses([IPAddress("127.0.0.\(index + 1)")!], secure: false))
        }
        return (
            ["d.example": .records(records, secure: false)],
            Dictionary(uniqueKeysWithValues: hosts)
        )
    }

    @Test func `too much mail, say all behind the dot: two hosts are asked in one attempt`()
        async throws
    {
        var behaviour = ScriptedServer.Behaviour()
        behaviour.message = { _ in .say("451 4.7.1 too much mail from you") }
        let servers = try await ScriptedServer.start(4, behaviour)
        let (mx, hosts) = try Self.plan(4)
        let bench = try DeliveryBench(port: servers[0].port, mx: mx, addresses: hosts)
        bench.take(DeliveryBench.delivery(1))
        let verdict = try await bench.outcome().verdicts[0].verdict
        #expect(verdict.kind == .deferred && verdict.remoteHost == "mx2.example")
        #expect(servers.map { $0.seen.messages.count } == [1, 1, 0, 0])
        try await bench.stop()
        for server in servers { try await server.stop() }
    }

    @Test func `later, please, to every recipient: all hosts are asked, nothing was sent`()
        async throws
    {
        var behaviour = ScriptedServer.Behaviour()
        behaviour.command = { $0.hasPrefix("RCPT") ? .say("451 4.3.0 later") : nil }
        let servers = try await ScriptedServer.start(4, behaviour)
        let (mx, hosts) = try Self.plan(4)
        let bench = try DeliveryBench(port: servers[0].port, mx: mx, addresses: hosts)
        bench.take(DeliveryBench.delivery(1))
        let verdict = try await bench.outcome().verdicts[0].verdict
        #expect(verdict.kind == .deferred && verdict.remoteHost == "mx4.example")
        try await bench.stop()
        for server in servers { try await server.stop() }
    }

    @Test func `one of three is unknown behind the dot: each goes alone, and two arrive`()
        async throws
    {
        var behaviour = ScriptedServer.Behaviour()
        // The first message is for all, the third for the one who is not there.
        behaviour.message = {
            $0 == 1 || $0 == 3 ? .say("550 5.1.10 recipient not found") : .say("250 2.0.0 taken")
        }
        let server = try await ScriptedServer.start(behaviour)
        let bench = try DeliveryBench(port: server.port)
        bench.leaseSource.rules.withLock { $0.share = 1 }
        bench.take(DeliveryBench.delivery(1, to: ["a@d.example", "b@d.example", "c@d.example"]))
        var kinds: [Verdict.Kind] = []
        for number in 1...3 {
            let outcome = try await bench.outcome()
            kinds += outcome.verdicts.map(\.verdict.kind)
            #expect(outcome.endsLease == (number == 3))
        }
        #expect(kinds == [.delivered, .failed, .delivered])
        #expect(server.seen.messages.count == 4 && server.seen.connections == 1)
        try await bench.stop()
        try await server.stop()
    }

    @Test(arguments: [true, false])
    func `too small for the message: another host, and without one it fails in our words`(
        hasOther: Bool
    ) async throws {
        var behaviour = ScriptedServer.Behaviour()
        behaviour.keywords = ["SIZE 10"]
        let (first, second) = try await ScriptedServer.startTwo(behaviour)
        let (mx, hosts) = try Self.plan(hasOther ? 2 : 1)
        let bench = try DeliveryBench(port: first.port, mx: mx, addresses: hosts)
        bench.take(DeliveryBench.delivery(1))
        let verdict = try await bench.outcome().verdicts[0].verdict
        if hasOther {
            #expect(verdict.kind == .delivered && verdict.remoteHost == "mx2.example")
        } else {
            #expect(verdict.kind == .failed && verdict.remoteHost == nil)
            #expect(verdict.reply.enhanced == EnhancedCode(5, 3, 4))
            #expect(verdict.reply.lines[0].hasPrefix("mx1.example: "))
        }
        try await bench.stop()
        try await first.stop()
        try await second.stop()
    }

    @Test func `a connection that takes no more: the next message goes over a new one`()
        async throws
    {
        var behaviour = ScriptedServer.Behaviour()
        let first = OnceOnly()
        behaviour.command = { line in
            line.contains("second@") && first.isFirst() ? .say("452 4.5.3 enough") : nil
        }
        let server = try await ScriptedServer.start(behaviour)
        let bench = try DeliveryBench(port: server.port)
        bench.leaseSource.rules.withLock { $0.share = 1 }
        bench.take(
            DeliveryBench.delivery(1), DeliveryBench.delivery(2, from: "second@a.example"))
        for _ in 1...2 {
            #expect(try await bench.outcome().verdicts[0].verdict.kind == .delivered)
        }
        #expect(server.seen.connections == 2 && server.seen.messages.count == 2)
        try await bench.stop()
        try await server.stop()
    }

    @Test func `postscreen's first 450: a new connection at once, and not for ever`() async throws {
        for times in [1, 100] {
            var behaviour = ScriptedServer.Behaviour()
            let refusals = Countdown(times)
            behaviour.command = { line in
                line.hasPrefix("RCPT") && refusals.isLeft()
                    ? .say("450 4.3.2 service unavailable") : nil
            }
            let server = try await ScriptedServer.start(behaviour)
            let bench = try DeliveryBench(port: server.port)
            bench.take(DeliveryBench.delivery(1))
            let verdict = try await bench.outcome().verdicts[0].verdict
            #expect(verdict.kind == (times == 1 ? .delivered : .deferred))
            #expect(server.seen.connections == (times == 1 ? 2 : 3))
            try await bench.stop()
            try await server.stop()
        }
    }

    @Test func `why a destination rests: the words of its host, with its name`() async throws {
        var behaviour = ScriptedServer.Behaviour()
        behaviour.greeting = .say("554 5.7.1 you are on a list")
        let server = try await ScriptedServer.start(behaviour)
        let bench = try DeliveryBench(port: server.port)
        bench.take(DeliveryBench.delivery(1))
        guard case .suspended(_, let reply) = try await bench.leaseSource.next() else {
            Issue.record("not suspended")
            return
        }
        let said = Verdict(.deferred, reply).attributed
        #expect(said.remoteHost == "d.example")
        #expect(said.reply == Reply(554, EnhancedCode(5, 7, 1), "you are on a list"))
        try await bench.stop()
        try await server.stop()
    }

    @Test func `a host that refuses the null sender is asked about nobody`() async throws {
        var behaviour = ScriptedServer.Behaviour()
        behaviour.command = { $0 == "MAIL FROM:<>" ? .say("554 5.1.0 sender denied") : nil }
        let server = try await ScriptedServer.start(behaviour)
        let bench = try DeliveryBench(port: server.port)
        #expect(await RecipientProber(bench.service).ask("x@d.example") == .valid)
        try await bench.stop()
        try await server.stop()
    }
}
