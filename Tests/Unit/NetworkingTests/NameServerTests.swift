import NIOCore
import NIOPosix
import Primitives
import Testing

@testable import Networking

/// NIOPosix has one as well.
private typealias Resolver = Networking.Resolver

@Suite("Name servers, with every version of c-ares and libunbound", .timeLimit(.minutes(1)))
struct NameServerTests {
    private static let loop = MultiThreadedEventLoopGroup.singleton.next()
    private static let ptr: UInt16 = 12

    private func with(
        _ zone: [(String, UInt16, DNSServer.Reply)], validates: Bool = false,
        _ body: (Resolver, DNSServer) async throws -> Void
    ) async throws {
        let server = try await DNSServer(zone)
        var configuration = Resolver.Configuration()
        configuration.servers = ["127.0.0.1@\(server.port)"]
        configuration.validates = validates
        let resolver = try Resolver(configuration)
        try await body(resolver, server)
        resolver.shutdown()
        try await server.stop()
    }

    private func mx(_ resolver: Resolver, _ name: String) async -> MXAnswer {
        await withCheckedContinuation { continuation in
            resolver.mx(name, on: Self.loop) { continuation.resume(returning: $0) }
        }
    }

    @Test func `after forget the server is asked again`() async throws {
        let zone = [("one.example", DNSServer.mx, DNSServer.Reply.records([.mx(1, "a.example")]))]
        try await self.with(zone) { resolver, server in
            _ = await self.mx(resolver, "one.example")
            resolver.forget()
            _ = await self.mx(resolver, "one.example")
            #expect(server.count("one.example", DNSServer.mx) == 2)
        }
    }

    @Test func `a slow answer counts after many fast ones`() async throws {
        // c-ares looks for time-outs when another answer arrives at the same port.
        let zone: [(String, UInt16, DNSServer.Reply)] = [
            ("far.example", DNSServer.mx, .slow([.mx(1, "a.example")], .milliseconds(1500))),
            ("other.example", DNSServer.mx, .slow([], .milliseconds(700))),
        ]
        try await self.with(zone) { resolver, server in
            for index in 0..<10 { _ = await self.mx(resolver, "near\(index).example") }
            resolver.mx("other.example", on: Self.loop) { _ in }
            let host = MXRecord(preference: 1, host: "a.example")
            #expect(await self.mx(resolver, "far.example") == .records([host], secure: false))
            #expect(server.count("far.example", DNSServer.mx) == 1)
        }
    }

    @Test(arguments: ["10.9.8.7", "172.20.0.5", "192.168.4.4", "fd12::4"])
    func `a private address has its name although all is validated`(text: String) async throws {
        let address = try #require(IPAddress(text))
        let name = [3] + Array("web".utf8) + [3] + Array("lan".utf8) + [0]
        let zone = [
            (address.reverseName, Self.ptr, DNSServer.Reply.records([.raw(Self.ptr, name)]))
        ]
        try await self.with(zone, validates: true) { resolver, _ in
            let names = await withCheckedContinuation { continuation in
                resolver.names(of: address, on: Self.loop) { continuation.resume(returning: $0) }
            }
            #expect(names == .success(["web.lan"]))
        }
    }

    private struct Watched {
        weak var part: QuestionPart?
        weak var attempt: Attempt?
    }

    @Test func `nothing is left of a query that has ended`() async throws {
        let peer = try await DNSServer([])
        let worker = try ResolverWorker(
            ResolverStart(Resolver.Configuration()), ResolverInbox(),
            recent: DNSCache(clock: { .zero }))
        let address = try #require(DNSServerAddress("127.0.0.1@\(peer.port)"))
        let server = NameServer(address, timeout: .seconds(20))
        let lookup = PendingLookup(.trial(server), [])
        let now = SystemClock.bootTime()
        worker.accept(lookup, now)
        worker.send(now)
        let watched = Watched(part: lookup.parts.first, attempt: lookup.parts.first?.latest)
        #expect(watched.attempt != nil)
        if let part = watched.part { worker.finish(part, DNSResult()) }
        server.close()
        worker.takeArrivals()
        worker.failoverTimers.trim { _ in true }
        #expect(watched.part == nil)
        #expect(watched.attempt == nil)
        try await peer.stop()
    }
}
