import Charges
import Delivery
import Networking
import Primitives
import QueueModel
import SMTP
import Settings
import Testing

@testable import NodeAPI

@Suite("Delivery over IPv4 and IPv6", .timeLimit(.minutes(1)))
struct AddressFamilyTests {
    private static let listed = "550 5.7.1 Your IP 192.0.2.1 is listed at zen.spamhaus.org"
    private static let nameless = "550 5.7.25 Your IP address has no PTR record"

    /// One host with both families. It answers each message with the reply given for the family.
    private struct Rig {
        let throttle = NotingThrottle()
        let v4: ScriptedServer
        let v6: ScriptedServer
        let bench: DeliveryBench

        init(
            v4: String = "250 ok", v6: String = "250 ok",
            addresses: [String] = ["::1", "127.0.0.1"],
            change: (inout Settings) -> Void = { _ in }
        ) async throws {
            (self.v4, self.v6) = try await Self.servers(v4, v6)
            let answer = AddressAnswer.addresses(addresses.map { IPAddress($0)! }, secure: false)
            self.bench = try DeliveryBench(
                port: self.v4.port, addresses: ["d.example": answer], change: change,
                routing: { routing in
                    var settings = Settings()
                    (settings.node.hostname, settings.delivery.port) = (
                        "relay.example", routing.port
                    )
                    change(&settings)
                    routing.relayIdentity.local = [IPAddress("::1")!]
                    routing = Routing(settings, relayIdentity: routing.relayIdentity)
                }, throttle: self.throttle)
        }

        private static func servers(
            _ v4: String, _ v6: String
        ) async throws -> (ScriptedServer, ScriptedServer) {
            var behaviour = ScriptedServer.Behaviour()
            for _ in 0..<20 {
                behaviour.message = { _ in .say(v4) }
                let first = try await ScriptedServer.start(behaviour)
                behaviour.message = { _ in .say(v6) }
                do {
                    let second = try await ScriptedServer.start(
                        behaviour, address: "::1", port: first.port)
                    return (first, second)
                } catch {
                    try await first.stop()
                }
            }
            Issue.record("this machine has no IPv6 loopback address")
            throw DeliveryBench.Unexpected()
        }

        func take(_ number: UInt64, after earlier: Verdict? = nil) {
            let delivery = DeliveryBench.delivery(
                number, to: ["r\(number)@d.example"], from: "s\(number)@a.example"
            ).with {
                if let earlier { $0.throttling.earlier = earlier.facts }
            }
            self.bench.take(delivery)
        }

        func send(_ number: UInt64, after earlier: Verdict? = nil) async throws -> Verdict {
            self.take(number, after: earlier)
            return try await self.bench.outcome().verdicts[0].verdict
        }

        /// Sends another message first, so that a refusal is confirmed.
        func sendSecond(_ number: UInt64, after earlier: Verdict? = nil) async throws -> Verdict {
            _ = try await self.send(100 + number, after: earlier)
            return try await self.send(number, after: earlier)
        }

        var messages: [Int] { [self.v4, self.v6].map(\.seen.messages.count) }
        var paused: [String] {
            self.throttle.pauses.map { $0.subject.isOfNode ? "" : $0.subject.source }
        }

        func stop() async throws {
            try await self.bench.stop()
            for server in [self.v4, self.v6] { try await server.stop() }
        }
    }

    private static func bound(to source: String) -> Verdict {
        var verdict = Verdict(.deferred, Reply(451, EnhancedCode(4, 3, 0), "later"))
        verdict.facts[text: .source] = source
        return verdict
    }

    @Test func `all connections use IPv4 while it works`() async throws {
        let rig = try await Rig()
        for number in 1...8 { rig.take(UInt64(number)) }
        for _ in 1...8 { _ = try await rig.bench.outcome() }
        #expect(rig.messages == [8, 0])
        #expect(rig.v6.seen.connections == 0)
        try await rig.stop()
    }

    @Test func `mail that cannot connect changes its family`() async throws {
        let rig = try await Rig(addresses: ["::1", "127.0.0.77"])
        #expect(try await rig.send(1).kind == .delivered)
        #expect(try await rig.send(2, after: Self.bound(to: "IPv4")).kind == .delivered)
        #expect(rig.messages == [0, 2])
        try await rig.stop()
    }

    @Test func `a block of IPv4 leaves IPv6 to new mail only`() async throws {
        let rig = try await Rig(v4: Self.listed)
        let refused = try await rig.sendSecond(1)
        #expect(refused.kind == .deferred && rig.paused == ["IPv4"])
        #expect(try await rig.send(2).kind == .delivered)
        let again = try await rig.send(1, after: refused)
        #expect(again.kind == .deferred && again.facts[text: .source] == "IPv4")
        #expect(again.isUntried)
        #expect(rig.messages == [2, 1])
        rig.throttle.skip(.seconds(3601))
        #expect(try await rig.send(1, after: again).replyClass == .reputationBlock)
        #expect(rig.messages == [3, 1], "the probe takes the family that was refused")
        try await rig.stop()
    }

    @Test func `a block of IPv6 leaves IPv4 open`() async throws {
        let rig = try await Rig(v6: Self.listed)
        #expect(try await rig.sendSecond(1, after: Self.bound(to: "IPv6")).kind == .deferred)
        #expect(rig.paused == ["IPv6"])
        #expect(try await rig.send(2).kind == .delivered)
        #expect(rig.messages == [1, 2])
        try await rig.stop()
    }

    @Test(arguments: [false, true])
    func `mail that lacks a reverse name changes its family at once`(isPooled: Bool) async throws {
        let rig = try await Rig(v6: Self.nameless) {
            if isPooled { $0.pools = [Self.pool(["::1", "127.0.0.1"])] }
        }
        #expect(try await rig.sendSecond(1, after: Self.bound(to: "IPv6")).kind == .delivered)
        #expect(rig.messages == [2, 2])
        #expect(rig.paused == [isPooled ? "::1" : "IPv6"])
        try await rig.stop()
    }

    @Test(arguments: [false, true])
    func `deferred mail keeps its family, now and later`(isPooled: Bool) async throws {
        let rig = try await Rig(v4: "451 4.3.0 Temporary local problem") {
            if isPooled { $0.pools = [Self.pool(["::1", "127.0.0.1"])] }
        }
        let first = try await rig.send(1)
        #expect(first.kind == .deferred && first.facts[text: .source] == "IPv4")
        #expect(try await rig.send(1, after: first).kind == .deferred)
        #expect(rig.messages == [2, 0])
        try await rig.stop()
    }

    @Test func `a rate limit holds for both families`() async throws {
        let rig = try await Rig(v4: "451 4.7.0 Rate limit exceeded")
        for number: UInt64 in 3...7 {
            #expect(try await rig.send(number).replyClass == .rateLimited)
        }
        #expect(rig.paused == [""])
        #expect(try await rig.send(2).isUntried)
        #expect(rig.v6.seen.connections == 0)
        try await rig.stop()
    }

    @Test func `a stated source is the only one`() async throws {
        let v4 = try await Rig(v4: Self.nameless) { $0.delivery.source = ["127.0.0.1"] }
        #expect(try await v4.sendSecond(1).kind == .deferred)
        #expect(v4.paused == ["127.0.0.1"] && v4.v6.seen.connections == 0)
        try await v4.stop()
        let v6 = try await Rig { $0.delivery.source = ["::1", "127.0.0.1"] }
        #expect(try await v6.send(1).kind == .delivered)
        #expect(v6.messages == [0, 1])
        try await v6.stop()
    }

    @Test func `a host that the stated source cannot reach is not tried`() async throws {
        let rig = try await Rig(addresses: ["::1"]) { $0.delivery.source = ["127.0.0.1"] }
        rig.take(1)
        guard case .suspended(_, let reply) = try await rig.bench.leaseSource.next() else {
            throw DeliveryBench.Unexpected()
        }
        #expect(reply.summary.contains("only IPv6 addresses, and delivery.source has none"))
        #expect(rig.v6.seen.connections == 0)
        try await rig.stop()
    }

    private static func pool(_ addresses: [String]) -> Settings.Pool {
        var pool = Settings.Pool()
        (pool.name, pool.addresses) = ("default", addresses)
        return pool
    }
}
