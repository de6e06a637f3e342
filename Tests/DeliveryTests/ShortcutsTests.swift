import NIOCore
import Primitives
import SMTP
import Testing

@testable import Delivery

@Suite("What is remembered of next hosts")
struct ShortcutsTests {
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
        var keys = hosts.map { Shortcuts.SessionKey($0, .verify, from: nil) }
        keys.append(.init(hosts[0], .may, from: nil))
        keys.append(.init(hosts[0], .verify, from: IPAddress(v4: 9)))
        #expect(Set(keys).count == 7)
        hosts[0].preference = 20
        #expect(Shortcuts.SessionKey(hosts[0], .verify, from: nil) == keys[0])
    }

    @Test func `a trait holds for its host, for a day`() {
        var memory = Shortcuts()
        memory.note(.breaksChunking, of: Self.host(1), Self.time(0))
        #expect(memory.knows(.breaksChunking, of: Self.host(1), Self.time(86_399)))
        #expect(!memory.knows(.breaksChunking, of: Self.host(1), Self.time(86_400)))
        #expect(!memory.knows(.breaksChunking, of: Self.host(2), Self.time(0)))
        #expect(!memory.knows(.breaksResumption, of: Self.host(1), Self.time(0)))
    }

    @Test func `above the limit, the oldest traits are forgotten`() {
        var memory = Shortcuts()
        let limit = Shortcuts.Limit.traits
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
        #expect(times.patience == .milliseconds(600))
        times.opened(after: .seconds(30))
        #expect(times.patience == .seconds(1))
    }
}
