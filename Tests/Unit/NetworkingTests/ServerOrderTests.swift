import NIOCore
import NIOPosix
import Primitives
import Synchronization
import Testing

@testable import Networking

private typealias Resolver = Networking.Resolver

/// Servers of the test's own; none of them is asked in vain.
@Suite("Several DNS servers", .timeLimit(.minutes(1)))
struct ServerOrderTests {
    private static let loop = MultiThreadedEventLoopGroup.singleton.next()
    private typealias Zone = [(String, UInt16, DNSServer.Reply)]

    private func with(
        _ zones: [Zone], change: (inout Resolver.Configuration) throws -> Void = { _ in },
        _ body: (Resolver, [DNSServer]) async throws -> Void
    ) async throws {
        var servers: [DNSServer] = []
        for zone in zones { servers.append(try await DNSServer(zone)) }
        var configuration = Resolver.Configuration()
        configuration.servers = servers.map { "127.0.0.1@\($0.port)" }
        try change(&configuration)
        let resolver = try Resolver(configuration)
        try await body(resolver, servers)
        resolver.shutdown()
        for server in servers { try await server.stop() }
    }

    private func v4(_ resolver: Resolver, _ name: String) async -> AddressAnswer {
        await withCheckedContinuation { continuation in
            resolver.addresses(name, ipv6: false, on: Self.loop) {
                continuation.resume(returning: $0)
            }
        }
    }

    private func host(_ resolver: Resolver, _ name: String) async -> AddressAnswer {
        await withCheckedContinuation { continuation in
            resolver.host(name, ipv6: false, on: Self.loop) { continuation.resume(returning: $0) }
        }
    }

    private func absence(
        _ resolver: Resolver, _ what: Resolver.Absent, _ name: String
    ) async -> AbsenceAnswer {
        await withCheckedContinuation { continuation in
            resolver.absence(of: what, name, on: Self.loop) { continuation.resume(returning: $0) }
        }
    }

    private func one(_ address: String) -> AddressAnswer {
        .addresses([IPAddress(address)!], secure: false)
    }

    @Test func `a server without EDNS is asked again for each question under way`() async throws {
        let zone: Zone = [
            ("old.test", DNSServer.a, .withoutEDNS([.a("192.0.2.1")])),
            ("old.test", DNSServer.aaaa, .withoutEDNS([.aaaa("2001:db8::1")])),
        ]
        try await self.with([zone]) { resolver, _ in
            let answer: AddressAnswer = await withCheckedContinuation { continuation in
                resolver.addresses("old.test", ipv6: true, on: Self.loop) {
                    continuation.resume(returning: $0)
                }
            }
            var found: [String] = []
            if case .addresses(let all, _) = answer { found = all.map(\.description).sorted() }
            #expect(found == ["192.0.2.1", "2001:db8::1"])
        }
    }

    @Test func `the second server is asked on silence and failure only`() async throws {
        let a = DNSServer.a
        let first: Zone = [
            ("known.example", a, .records([.a("192.0.2.1")])), ("broken.example", a, .code(2)),
            ("deaf.example", a, .silence),
        ]
        let second: Zone = ["known", "broken", "deaf", "gone"].map {
            ("\($0).example", a, .records([.a("192.0.2.2")]))
        }
        try await self.with([first, second]) { resolver, servers in
            for _ in 0..<20 {
                #expect(await self.v4(resolver, "known.example") == self.one("192.0.2.1"))
            }
            #expect(await self.v4(resolver, "gone.example") == .noDomain)
            #expect(servers[1].count("known.example", a) == 0)
            #expect(servers[1].count("gone.example", a) == 0)
            #expect(await self.v4(resolver, "broken.example") == self.one("192.0.2.2"))
            #expect(await self.v4(resolver, "deaf.example") == self.one("192.0.2.2"))
        }
    }

    @Test func `a server that is gone costs nothing once that is known`() async throws {
        let zone = (0..<20).map {
            ("d\($0).example", DNSServer.a, DNSServer.Reply.records([.a("192.0.2.1")]))
        }
        let deaf = zone.map { ($0.0, $0.1, DNSServer.Reply.silence) } + [("", 2, .silence)]
        let (silences, source) = AsyncStream<[String]>.makeStream()
        try await self.with([deaf, zone]) {
            $0.silence = { source.yield($0) }
        } _: { resolver, servers in
            #expect(await self.v4(resolver, "d0.example") == self.one("192.0.2.1"))
            for await silent in silences {
                #expect(silent == ["127.0.0.1@\(servers[0].port)"])
                break
            }
            for i in 1..<20 {
                #expect(await self.v4(resolver, "d\(i).example") == self.one("192.0.2.1"))
            }
            #expect((1..<20).allSatisfy { servers[0].count("d\($0).example", DNSServer.a) == 0 })
            #expect(servers[0].count("", 2) > 0)
        }
    }

    @Test(arguments: [false, true])
    func `hundred names whose own servers are dead hold up no other`(
        validates: Bool
    ) async throws {
        let files = try Files()
        let zone: Zone = (0..<1000).map { i in
            let answer = DNSServer.Reply.records([.a("192.0.2.1")])
            return ("d\(i).example", DNSServer.a, i % 10 == 0 ? .silence : answer)
        }
        try await self.with([zone]) {
            $0.validates = validates
            $0.trustAnchor = try files.write("anchor", SignedZone.anchor)
        } _: { resolver, _ in
            let expected = self.one("192.0.2.1")
            let silent = Mutex(100)
            let answers = Mutex((count: 0, right: 0))
            // How many of the silent ones are still waited for when all others have their answers:
            // counted where the answers come, not when this test has its next turn.
            let waiting = await withCheckedContinuation { continuation in
                for i in 0..<1000 {
                    resolver.addresses("d\(i).example", ipv6: false, on: Self.loop) { answer in
                        guard i % 10 != 0 else { return silent.withLock { $0 -= 1 } }
                        let count = answers.withLock { answers in
                            answers.count += 1
                            answers.right += answer == expected ? 1 : 0
                            return answers.count
                        }
                        if count == 900 { continuation.resume(returning: silent.withLock { $0 }) }
                    }
                }
            }
            #expect(answers.withLock { $0.right } == 900)
            #expect(waiting == 100)
        }
    }

    @Test func `there is none if all say so`() async throws {
        let mx = DNSServer.mx
        let first: Zone = [("bare.example", DNSServer.a, .records([.a("192.0.2.1")]))]
        let second: Zone = [
            ("known.example", mx, .records([.mx(1, "a.example")])),
            ("broken.example", mx, .code(2)),
            ("bare.example", DNSServer.aaaa, .records([.aaaa("2001:db8::1")])),
        ]
        try await self.with([first, second]) { resolver, servers in
            #expect(await self.absence(resolver, .mx, "none.example") == .agreed)
            #expect(servers.map { $0.count("none.example", mx) } == [1, 1])
            #expect(await self.absence(resolver, .mx, "bare.example") == .agreed)
            let place = "127.0.0.1@\(servers[1].port)"
            #expect(
                await self.absence(resolver, .mx, "known.example")
                    == .disputed("the DNS server \(place) knows it"))
            guard case .disputed(let why) = await self.absence(resolver, .mx, "broken.example")
            else {
                Issue.record("a failure agrees")
                return
            }
            #expect(why.contains(place) && why.contains("SERVFAIL"))
            #expect(await self.absence(resolver, .addresses, "bare.example") != .agreed)
            #expect(await self.absence(resolver, .addresses, "known.example") == .agreed)
        }
    }

    @Test func `hosts of the settings are found as the system would, domains by the DNS only`()
        async throws
    {
        let files = try Files()
        let a = DNSServer.a
        let zone: Zone = [
            ("hub.corp.example", a, .records([.a("192.0.2.1")])),
            ("relay.example", a, .records([.a("192.0.2.2")])),
            ("full.example", a, .records([.a("192.0.2.3")])),
            ("broken.corp.example", a, .code(2)),
        ]
        try await self.with([zone]) {
            $0.systemFile = try files.write("resolv.conf", "search corp.example\n")
            $0.hostsFile = try files.write("hosts", "127.0.1.1 relay.example relay\n")
        } _: { resolver, servers in
            #expect(await self.host(resolver, "hub") == self.one("192.0.2.1"))
            #expect(await self.host(resolver, "full.example") == self.one("192.0.2.3"))
            #expect(await self.host(resolver, "relay") == self.one("127.0.1.1"))
            #expect(await self.host(resolver, "none") == .noDomain)
            guard case .failed = await self.host(resolver, "broken") else {
                Issue.record("what cannot be asked is not known to be absent")
                return
            }
            #expect(await self.v4(resolver, "hub") == .noDomain)
            #expect(await self.v4(resolver, "relay.example") == self.one("192.0.2.2"))
            #expect(await self.host(resolver, "localhost") == self.one("127.0.0.1"))
            #expect(servers[0].count("localhost", a) == 0)
        }
    }

    @Test func `the system's servers change while questions wait for the old ones`() async throws {
        let files = try Files()
        let name = "d.example"
        let zones: [Zone] = [
            [(name, DNSServer.a, .silence)],
            [(name, DNSServer.a, .records([.a("192.0.2.2")]))],
            [(name, DNSServer.a, .records([.a("192.0.2.3")]))],
        ]
        let servers = try await [DNSServer(zones[0]), DNSServer(zones[1]), DNSServer(zones[2])]
        func line(_ index: Int) -> String { "nameserver 127.0.0.1@\(servers[index].port)\n" }
        var configuration = Resolver.Configuration()
        configuration.systemFile = try files.write("resolv.conf", line(0))
        let resolver = try Resolver(configuration)
        async let waiting = self.v4(resolver, name)
        while servers[0].count(name, DNSServer.a) == 0 { await Task.yield() }
        _ = try files.write("resolv.conf", line(1))
        #expect(await waiting == self.one("192.0.2.2"))
        // So do those of the settings; what was remembered is forgotten.
        configuration.servers = ["127.0.0.1@\(servers[2].port)"]
        try resolver.use(configuration)
        while await self.v4(resolver, name) != self.one("192.0.2.3") { await Task.yield() }
        configuration.servers = ["here"]
        #expect(throws: ResolverError.self) { try resolver.use(configuration) }
        #expect(await self.v4(resolver, name) == self.one("192.0.2.3"))
        resolver.shutdown()
        for server in servers { try await server.stop() }
    }
}
