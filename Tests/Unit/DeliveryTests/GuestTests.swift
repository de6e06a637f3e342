import NIOCore
import Networking
import Primitives
import SMTP
import Settings
import Synchronization
import Testing

@testable import Delivery
@testable import NodeAPI

@Suite("Delivery as a guest of other hosts", .timeLimit(.minutes(1)))
struct GuestTests {
    /// Sends them one by one through one connection at a time.
    private func carried(
        _ count: Int, by behaviour: ScriptedServer.Behaviour = ScriptedServer.Behaviour(),
        undelivered: Int = 0, _ change: (inout Settings) -> Void = { _ in }
    ) async throws -> [Int] {
        let server = try await ScriptedServer.start(behaviour)
        let bench = try DeliveryBench(
            port: server.port,
            change: { settings in
                change(&settings)
                for i in settings.routes.indices { settings.routes[i].via.port = server.port }
            }, throttle: NotingThrottle())
        bench.leaseSource.rules.withLock { $0.share = 1 }
        for number in 0..<count { bench.take(DeliveryBench.delivery(UInt64(number))) }
        var delivered = 0
        for _ in 0..<count {
            if try await bench.outcome().verdicts[0].verdict.kind == .delivered { delivered += 1 }
        }
        #expect(delivered == count - undelivered)
        try await bench.stop()
        try await server.stop()
        return server.seen.carried
    }

    @Test func `a host earns a hundred messages on a connection`() async throws {
        #expect(try await self.carried(101) == [100, 1])
    }

    @Test func `a full window of leases gets all connections`() async throws {
        var behaviour = ScriptedServer.Behaviour()
        behaviour.pausesReading = { _ in .milliseconds(200) }
        let server = try await ScriptedServer.start(behaviour)
        let bench = try DeliveryBench(port: server.port, tick: .seconds(3600))
        bench.leaseSource.rules.withLock { $0.share = 20 }
        bench.service.deliver((1...160).map { .delivery(DeliveryBench.delivery($0)) })
        for _ in 1...160 { _ = try await bench.outcome() }
        try await bench.stop()
        try await server.stop()
        #expect(server.seen.carried.count == 20)
    }

    @Test func `Exim gets ten messages, even if it hides one of its signs`() async throws {
        var (greeter, answerer) = (ScriptedServer.Behaviour(), ScriptedServer.Behaviour())
        greeter.greeting = .say("220 mx.example ESMTP Exim 4.96 Mon, 04 Jan 2027 10:00:00 +0000")
        answerer.message = { _ in .say("250 OK id=1rX2ab-0004Cd-1e") }
        for behaviour in [greeter, answerer] {
            #expect(try await self.carried(11, by: behaviour) == [10, 1])
        }
    }

    @Test(arguments: [
        "554 Enough", "421 4.3.0 That will do", "550 5.7.1 Relaying denied",
        "552 4.3.1 Session size exceeds fixed maximum session size", "550 Mailbox unavailable",
    ])
    func `a host that objects gets the message again at once, and then ten`(reply: String)
        async throws
    {
        var behaviour = ScriptedServer.Behaviour()
        behaviour.message = { .say($0 == 13 ? reply : "250 2.0.0 taken") }
        #expect(try await self.carried(25, by: behaviour) == [13, 10, 3])
    }

    @Test func `a late deferral ends only its own connection`() async throws {
        var behaviour = ScriptedServer.Behaviour()
        behaviour.message = { .say($0 == 13 ? "451 4.3.0 Later" : "250 2.0.0 taken") }
        #expect(try await self.carried(25, by: behaviour, undelivered: 1) == [13, 12])
    }

    @Test func `a host that hangs up on a late message gets ten`() async throws {
        var behaviour = ScriptedServer.Behaviour()
        behaviour.message = { $0 == 13 ? .close : .say("250 2.0.0 taken") }
        #expect(try await self.carried(25, by: behaviour, undelivered: 1) == [13, 10, 2])
    }

    @Test(arguments: [(10, "554 Enough"), (11, "550 5.1.1 No such user")])
    func `an early refusal is final, and so is a missing mailbox`(number: Int, reply: String)
        async throws
    {
        var behaviour = ScriptedServer.Behaviour()
        behaviour.message = { .say($0 == number ? reply : "250 2.0.0 taken") }
        #expect(try await self.carried(15, by: behaviour, undelivered: 1) == [15])
    }

    @Test func `as many messages as the settings say, or the route`() async throws {
        let three = try await self.carried(4) { $0.delivery.messagesPerConnection = 3 }
        #expect(three == [3, 1])
        let many = try await self.carried(25) {
            var route = DeliveryBench.route(["*"], "127.0.0.1", 25)
            route.messagesPerConnection = 25
            $0.routes = [route]
        }
        #expect(many == [25])
    }

    @Test func `a sender that is refused for good costs one new connection, not one a message`()
        async throws
    {
        var behaviour = ScriptedServer.Behaviour()
        behaviour.keywords = ["8BITMIME"]
        behaviour.command = { $0.contains("<blocked@") ? .say("550 sender is blocked") : nil }
        let server = try await ScriptedServer.start(behaviour)
        let bench = try DeliveryBench(port: server.port)
        bench.leaseSource.rules.withLock { $0.share = 1 }
        let senders = ["s", "blocked", "blocked", "blocked", "s"]
        for (number, sender) in senders.enumerated() {
            let from = "\(sender)@a.example"
            bench.take(DeliveryBench.delivery(UInt64(number), from: from))
            let kind = try await bench.outcome().verdicts[0].verdict.kind
            #expect(kind == (sender == "s" ? .delivered : .failed), "message \(number)")
        }
        #expect(server.seen.connections == 2)
        try await bench.stop()
        try await server.stop()
    }

    @Test func `of the idle connections one is kept`() async throws {
        let server = try await ScriptedServer.start()
        let bench = try DeliveryBench(
            port: server.port, routing: { $0.idle = .seconds(600) })
        // As one batch: there is work for all connections when the host is found.
        bench.service.deliver((0..<7).map { .delivery(DeliveryBench.delivery($0)) })
        for _ in 0..<7 { _ = try await bench.outcome() }
        // A busy server counts the further connections only after the first has done all the work.
        try await wait { server.seen.openMost > 1 && server.seen.open == 1 }
        // The one that is left is good for more.
        let opened = server.seen.connections
        bench.take(DeliveryBench.delivery(7))
        _ = try await bench.outcome()
        #expect(server.seen.connections == opened)
        try await bench.stop()
        try await server.stop()
    }

    @Test func `a host that is too busy behind EHLO is left alone, whatever the size of the mail`()
        async throws
    {
        var behaviour = ScriptedServer.Behaviour()
        behaviour.command = { line in
            line.hasPrefix("EHLO") ? .say("250 sink.example\r\n421 4.3.2 too busy") : nil
        }
        let server = try await ScriptedServer.start(behaviour)
        let bench = try DeliveryBench(port: server.port)
        let large = "Subject: x\r\n\r\n" + String(repeating: "line\r\n", count: 200_000)
        let delivery = DeliveryBench.delivery(1, content: large)
        bench.leaseSource.rules.withLock { $0.bodies[DeliveryBench.queueID(1)] = delivery.body }
        let stored = LeasedDelivery(
            delivery.work, session: delivery.session, body: nil, origin: delivery.origin)
        bench.take(stored)
        switch try await bench.leaseSource.next() {
        case .suspended(_, let reply): #expect(reply.code == 421)
        case .settled(let outcome): #expect(outcome.verdicts[0].verdict.reply.code == 421)
        case let event: Issue.record("\(event)")
        }
        #expect(server.seen.connections <= Destination.Limit.fruitless)
        try await bench.stop()
        try await server.stop()
    }

    @Test func `one host's name for each recipient's result, and no more of a reply than is kept`()
        async throws
    {
        var behaviour = ScriptedServer.Behaviour()
        let long = String(repeating: "x", count: 600)
        let lines = Array(repeating: "550-5.1.1 \(long)", count: 50) + ["550 5.1.1 \(long)"]
        behaviour.command = { line in
            line.contains("r3@") ? .say(lines.joined(separator: "\r\n")) : nil
        }
        let server = try await ScriptedServer.start(behaviour)
        let log = NotingLog()
        let bench = try DeliveryBench(port: server.port, log: log.logger)
        bench.take(DeliveryBench.delivery(1, to: (0..<5).map { "r\($0)@d.example" }))
        _ = try await bench.outcome()
        let told = log.lines.filter { $0.message == "delivery attempt" }
        #expect(told.map { $0["to"] } == (0..<5).map { "r\($0)@d.example" })
        let results = told.map { $0["result"] }
        #expect(results == ["delivered", "delivered", "delivered", "failed", "delivered"])
        #expect(told.allSatisfy { $0["host"] == "d.example" && $0["attempt"] == "1" })
        #expect(told.allSatisfy { $0["id"] == DeliveryBench.queueID(1).text })
        #expect((told[3]["reply"] ?? "").utf8.count < 2_100)
        try await bench.stop()
        try await server.stop()
    }
}
