import NIOCore
import OpenSSL
import Primitives
import SMTP
import Testing

@testable import Delivery

@Suite("What is remembered of next hosts")
struct HostCacheTests {
    private static func host(_ number: Int) -> PlannedHost {
        PlannedHost(name: "mx.example", address: IPAddress(v4: UInt32(number)), port: 25)
    }

    private static func time(_ seconds: Int) -> NIODeadline {
        .uptimeNanoseconds(0) + .seconds(Int64(seconds))
    }

    @Test func `a session is for one name, address, port, requirement and source`() {
        var hosts = Array(repeating: Self.host(1), count: 4) + [Self.host(2)]
        hosts[1].name = "other.example"
        hosts[2].port = 587
        hosts[3].tls = .sts
        var keys = hosts.map { TLSSessionCache.SessionKey($0, .verify, from: nil) }
        keys.append(.init(hosts[0], .may, from: nil))
        keys.append(.init(hosts[0], .verify, from: IPAddress(v4: 9)))
        #expect(Set(keys).count == 7)
        hosts[0].preference = 20
        #expect(TLSSessionCache.SessionKey(hosts[0], .verify, from: nil) == keys[0])
    }

    /// From a handshake in memory. TLS 1.2 gives its ticket within the handshake.
    private static func session(provenAt: Int) throws -> TLSSessionCache.Session {
        let certificates = try DeliveryTLSTests.Certificates(for: ["mx.example"])
        let server = try certificates.server.makeConnection()
        try certificates.remove()
        let client = try TLSClientContext(trust: .nobody, maximum: .tls12)
            .makeConnection(serverName: "mx.example")
        var (from, to) = (server, client)
        for _ in 0..<5 {
            _ = from.takeOutput { bytes in to.withInput(bytes) { to.handshake() } }
            swap(&from, &to)
        }
        return TLSSessionCache.Session(
            tls: try #require(client.session), provenAt: Self.time(provenAt))
    }

    private static func key(_ number: Int) -> TLSSessionCache.SessionKey {
        TLSSessionCache.SessionKey(Self.host(number), .may, from: nil)
    }

    @Test func `a session ends ten minutes after its full handshake, also if it is used`() throws {
        var memory = TLSSessionCache()
        memory.keep(try Self.session(provenAt: 0), for: Self.key(1), Self.time(590))
        memory.expire(Self.time(599))
        #expect(memory.session(for: Self.key(1), Self.time(599)) != nil)
        #expect(memory.session(for: Self.key(1), Self.time(600)) == nil)
        memory.expire(Self.time(600))
        #expect(memory.session(for: Self.key(1), Self.time(599)) == nil)
    }

    @Test func `above the limit, the longest unused sessions are forgotten`() throws {
        var memory = TLSSessionCache()
        let (limit, session) = (TLSSessionCache.Limit.sessions, try Self.session(provenAt: 0))
        for n in 0..<limit { memory.keep(session, for: Self.key(n), Self.time(n)) }
        memory.keep(session, for: Self.key(1), Self.time(limit))
        #expect(memory.session(for: Self.key(0), Self.time(limit)) != nil)
        memory.keep(session, for: Self.key(limit), Self.time(limit))
        let kept = (0...limit).filter { memory.session(for: Self.key($0), Self.time(limit)) != nil }
        #expect(kept == [1] + Array(limit / 2 + 2...limit))
    }

    @Test func `a quirk holds for its host, for a day`() {
        var memory = HostQuirks()
        memory.note(.breaksChunking, of: Self.host(1), Self.time(0))
        #expect(memory.knows(.breaksChunking, of: Self.host(1), Self.time(86_399)))
        #expect(!memory.knows(.breaksChunking, of: Self.host(1), Self.time(86_400)))
        #expect(!memory.knows(.breaksChunking, of: Self.host(2), Self.time(0)))
        #expect(!memory.knows(.breaksResumption, of: Self.host(1), Self.time(0)))
    }

    @Test func `above the limit, the oldest quirks are forgotten`() {
        var memory = HostQuirks()
        let limit = HostQuirks.Limit.quirks
        for n in 0..<limit { memory.note(.breaksChunking, of: Self.host(n), Self.time(n)) }
        #expect(memory.knows(.breaksChunking, of: Self.host(0), Self.time(limit)))
        memory.note(.breaksChunking, of: Self.host(limit), Self.time(limit))
        #expect(!memory.knows(.breaksChunking, of: Self.host(0), Self.time(limit)))
        #expect(memory.knows(.breaksChunking, of: Self.host(limit - 1), Self.time(limit)))
    }

    @Test(arguments: [(1, 6), (100, 3), (5000, 0)])
    func `the slower a host takes mail, the less waits for a connection`(
        milliseconds: Int, messages: Int
    ) {
        var times = ConnectionTimes()
        times.opened(after: .milliseconds(300))
        times.finished(after: .milliseconds(Int64(milliseconds)))
        #expect(times.messagesPerOpening == messages)
        #expect(times.stallTimeout == .milliseconds(600))
        times.opened(after: .seconds(30))
        #expect(times.stallTimeout == .seconds(1))
    }

    @Test func `a pause of this process is no stall of the host`() {
        let handover = NodeHandover()
        let start = NIODeadline.uptimeNanoseconds(1)
        let seconds: [Int64] = [100, 101, 161, 162]
        let waits = seconds.map { handover.waited(until: start + .seconds($0)) }
        let milliseconds: [Int64] = [0, 1000, 2250, 3250]
        #expect(waits == milliseconds.map(TimeAmount.milliseconds))
    }

    @Test func `a surge needs many new connections and a backlog, and ends`() {
        typealias Limit = ConnectionSurge.Limit
        var surge = ConnectionSurge()
        for _ in 0..<Limit.connections { surge.dial(waiting: Limit.waitingAtStart - 1) }
        for _ in 1..<Limit.connections { surge.dial(waiting: Limit.waitingAtStart) }
        #expect(!surge.isOn)
        surge.dial(waiting: Limit.waitingAtStart)
        var drained = surge
        drained.tick(waiting: Limit.waitingAtEnd - 1)
        #expect(!drained.isOn)
        for _ in 0..<Limit.ticks {
            #expect(surge.isOn)
            surge.tick(waiting: Limit.waitingAtEnd)
        }
        #expect(!surge.isOn)
    }
}
