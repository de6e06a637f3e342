import NIOCore
import Networking
import Primitives
import QueueModel
import SMTP
import Settings
import Synchronization
import TestSupport
import Testing

@testable import Delivery
@testable import NodeAPI

@Suite("Delivery by today's routes", .timeLimit(.minutes(1)))
struct NextHostTests {
    /// One group of the queue, made when all mail went to one host.
    private static let old = "smtp:10.9.9.9:25"

    private static func delivery(_ recipients: String...) -> LeasedDelivery {
        DeliveryBench.delivery(1, to: recipients, destination: self.old)
    }

    private static func host(_ address: String, _ port: Int) -> String { "smtp:\(address):\(port)" }

    @Test func `recipients of one lease go each to the host of their own domain`() async throws {
        let (first, second) = try await ScriptedServer.startTwo(ScriptedServer.Behaviour())
        let bench = try DeliveryBench(port: 1) {
            $0.routes = [
                DeliveryBench.route(["one.example"], "127.0.0.1", first.port),
                DeliveryBench.route(["*.two.example", "two.example"], "127.0.0.2", second.port),
            ]
        }
        bench.take(
            Self.delivery("a@one.example", "b@two.example", "c@one.example", "d@x.two.example"))
        let outcomes = [try await bench.outcome(), try await bench.outcome()]
        #expect(Set(outcomes.map { $0.verdicts.map(\.index) }) == [[0, 2], [1, 3]])
        #expect(outcomes.allSatisfy { !$0.endsLease })
        // The last word ends the lease, and nothing before it does.
        guard case .released(let ids) = try await bench.leaseSource.next() else {
            Issue.record("something else than the end of the lease")
            return
        }
        #expect(ids.map(\.message) == [DeliveryBench.queueID(1)])
        func recipients(_ server: ScriptedServer) -> [String] {
            server.seen.lines.filter { $0.hasPrefix("RCPT") }
        }
        #expect(recipients(first) == ["RCPT TO:<a@one.example>", "RCPT TO:<c@one.example>"])
        #expect(recipients(second) == ["RCPT TO:<b@two.example>", "RCPT TO:<d@x.two.example>"])
        // Connections are counted where they lead.
        let names = [Self.host("127.0.0.1", first.port), Self.host("127.0.0.2", second.port)]
        #expect(Set(bench.leaseSource.rules.withLock { $0.taken.keys }) == Set(names))
        try await bench.stop()
        try await first.stop()
        try await second.stop()
    }

    @Test func `work that waits when the routes change is sorted anew`() async throws {
        let server = try await ScriptedServer.start()
        let bench = try DeliveryBench(port: 1) {
            $0.routes = [DeliveryBench.route(["*"], "127.0.0.1", 1)]
        }
        bench.leaseSource.rules.withLock {
            $0.share = 0
            $0.sessionTimeout = .seconds(600)
        }
        let delivery = Self.delivery("a@one.example")
        bench.take(delivery)
        bench.service.reload(
            DeliveryBench.routing(port: 1) {
                $0.routes = [DeliveryBench.route(["*"], "127.0.0.1", server.port)]
            })
        guard case .released = try await bench.leaseSource.next() else {
            Issue.record("it still waits for the host of yesterday")
            return
        }
        bench.leaseSource.rules.withLock { $0.share = 5 }
        bench.take(delivery)
        #expect(try await bench.outcome().verdicts[0].verdict.kind == .delivered)
        try await bench.stop()
        try await server.stop()
    }

    @Test func `a group rests if all of it goes to the dead host`() async throws {
        let gone = try HeldPort()
        defer { gone.close() }
        let bench = try DeliveryBench(port: 1) {
            $0.routes = [DeliveryBench.route(["one.example"], "127.0.0.1", gone.port)]
        }
        bench.take(Self.delivery("a@one.example"))
        guard case .suspended(Self.old, let reply) = try await bench.leaseSource.next() else {
            Issue.record("not suspended by the name that it has in the queue")
            return
        }
        #expect(reply.enhanced == EnhancedCode(4, 4, 1))
        guard case .released = try await bench.leaseSource.next() else {
            Issue.record("not released")
            return
        }
        try await bench.stop()
    }

    @Test func `a group of which a part goes elsewhere does not rest: its mail is deferred`()
        async throws
    {
        let gone = try HeldPort()
        defer { gone.close() }
        let bench = try DeliveryBench(port: 1) {
            $0.routes = [DeliveryBench.route(["one.example"], "127.0.0.1", gone.port)]
        }
        bench.leaseSource.rules.withLock { $0.splitGroups = [Self.old] }
        for _ in 0..<2 {
            bench.take(Self.delivery("a@one.example"))
            let outcome = try await bench.outcome()
            #expect(outcome.verdicts[0].verdict.kind == .deferred && outcome.endsLease)
            #expect(outcome.verdicts[0].verdict.reply.enhanced == EnhancedCode(4, 4, 1))
        }
        try await bench.stop()
    }

    @Test func `a route that leads back to us defers, mail is not returned for it`() async throws {
        let bench = try DeliveryBench(port: 1) {
            $0.routes = [DeliveryBench.route(["*"], "127.0.0.9", 25)]
        }
        bench.take(DeliveryBench.delivery(1, destination: Self.host("127.0.0.9", 25)))
        guard case .suspended(_, let reply) = try await bench.leaseSource.next() else {
            Issue.record("not suspended")
            return
        }
        #expect(reply.isTransient && reply.enhanced == EnhancedCode(4, 4, 6))
        #expect(reply.lines[0].contains("come back to this system"))
        try await bench.stop()
    }

    @Test func `a lease that many next hosts share is dealt out once`() {
        let routing = DeliveryBench.routing(port: 25) {
            $0.delivery.postmaster = "pm@one.example"
            $0.routes = [DeliveryBench.route(["*.in.example"], "10.0.0.1", 25)]
        }
        var hosts = NextHosts(routing)
        let recipients = [
            "a@One.example", "postmaster", "b@x.in.example", "c@two.example", "d@y.in.example",
        ]
        let leaseParts = hosts.leaseParts(of: DeliveryBench.delivery(1, to: recipients))
        #expect(
            leaseParts.map(\.nextHost.name) == ["one.example", "smtp:10.0.0.1:25", "two.example"])
        let positions = leaseParts.map { leasePart in
            (0..<leasePart.positions.count).map { leasePart.positions[$0] }
        }
        #expect(positions == [[0, 1], [2, 4], [3]])
        #expect(leaseParts.map { $0.parts?.leave() } == [false, false, true])
    }

    @Test func `more domains than are remembered`() {
        var hosts = NextHosts(DeliveryBench.routing(port: 25) { _ in })
        for number in 0...NextHosts.domainsMax {
            let host = hosts.host(for: Recipient(address: "a@d\(number).example"), from: .stranger)
            #expect(host.name == "d\(number).example")
        }
        let host = hosts.host(for: Recipient(address: "a@d0.example"), from: .stranger)
        #expect(host.domain == "d0.example")
    }
}
