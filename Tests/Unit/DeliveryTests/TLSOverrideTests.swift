// TLSOverrideTests.swift - overrides and waivers meet connections that are already open.

import Delivery
import QueueModel
import SMTP
import Settings
import Synchronization
import Testing

@testable import NodeAPI

@Suite("TLS overrides and waivers", .timeLimit(.minutes(1))) struct TLSOverrideTests {
    @Test func `a connection from before a reload takes no mail that now needs TLS`() async throws {
        let service = Mutex<(DeliveryService, Routing)?>(nil)
        var behaviour = ScriptedServer.Behaviour()
        behaviour.message = { _ in
            if let (service, routing) = service.withLock({ $0 }) { service.reload(routing) }
            return .say("250 taken")
        }
        let server = try await ScriptedServer.start(behaviour)
        let bench = try DeliveryBench(port: server.port)
        var rule = Settings.TLSOverride()
        (rule.domains, rule.tls) = (["d.example"], .encrypt)
        let routing = DeliveryBench.routing(port: server.port) { $0.tlsOverrides = [rule] }
        service.withLock { $0 = (bench.service, routing) }
        bench.take(DeliveryBench.delivery(1))
        _ = try await bench.outcome()
        bench.take(DeliveryBench.delivery(2))
        guard case .suspended(_, let reply) = try await bench.leaseSource.next() else {
            throw DeliveryBench.Unexpected()
        }
        #expect(reply.summary.hasSuffix("(required by a tls_override)"))
        #expect(server.seen.messages.count == 1)
        try await bench.stop()
        try await server.stop()
    }

    @Test func `waived and other mail take turns with one connection`() async throws {
        let server = try await ScriptedServer.start()
        let bench = try DeliveryBench(port: server.port) { $0.delivery.messagesPerConnection = 10 }
        bench.leaseSource.rules.withLock { $0.share = 1 }
        bench.service.deliver(
            (1...40).map { (number: UInt64) in
                let delivery = DeliveryBench.delivery(number).with {
                    $0.envelope.waivesTLSPolicy = number > 20
                }
                return .delivery(delivery)
            })
        for first: UInt64 in [1, 21, 11, 31] {
            for number in first..<first + 10 {
                #expect(try await bench.outcome().delivery == DeliveryBench.delivery(number).id)
            }
        }
        try await bench.stop()
        try await server.stop()
    }
}
