// OverflowTests.swift - mail beyond a warming pool's allowance.

import Primitives
import SMTP
import Testing

@testable import MailQueue
@testable import QueueModel

@Suite("Overflow of a warming pool") struct OverflowTests {
    private var rig = Rig()

    private func list(new: [String], warm: [String]) -> SourceList {
        SourceList(pools: [
            .init(name: "new", addresses: new, overflow: "warm"),
            .init(name: "warm", addresses: warm),
        ])
    }

    private func open(_ node: String, new: [String] = [], warm: [String] = []) -> SessionID {
        let session = self.rig.open(node)
        #expect(self.rig.send(session, .announceSources(self.list(new: new, warm: warm))) == .done)
        return session
    }

    private func spend(_ address: String, by session: SessionID, isPaused: Bool = false) {
        var record = ThrottleRecord(ThrottleKey(provider: "there.example", source: address))
        record.allowanceUntil = self.rig.time + .seconds(60)
        record.forgetAt = self.rig.time + .seconds(600)
        if isPaused { record.pausedUntil = record.allowanceUntil }
        #expect(self.rig.send(session, .setThrottle(record)) == .done)
    }

    /// Sends one more message, and gives the pools of the session's leases.
    private func pools(after intake: SessionID, on session: SessionID, isBulk: Bool = false)
        -> [String?]
    {
        self.rig.enqueue(intake, account: "n") {
            $0[text: .pool] = "new"
            if isBulk { $0.streamMark = .bulk }
        }
        self.rig.dispatch()
        let leases = self.rig.queue.leases(of: session)
        let pools = leases.map { self.rig.queue.work($0)?.throttling.pool }
        for id in self.rig.leases(session) { self.rig.settle(session, id, .delivered) }
        return pools
    }

    @Test func `it begins when all addresses are spent, and ends with the day`() throws {
        let intake = self.rig.open("a", delivers: false)
        let b = self.open("b", new: ["192.0.2.1", "192.0.2.2"])
        let c = self.open("c", warm: ["192.0.2.3"])
        self.spend("192.0.2.1", by: b)
        #expect(self.pools(after: intake, on: b) == ["new"])
        self.spend("192.0.2.2", by: b)
        #expect(self.pools(after: intake, on: c) == ["warm"])
        try self.rig.expectSound()
        #expect(try self.rig.afterRestart().roster.sources(of: "b").pools[0].overflow == "warm")
        self.rig.wait(.seconds(60))
        #expect(self.pools(after: intake, on: b) == ["new"])
    }

    @Test(arguments: [UInt8(5), 6])
    mutating func `a paused address passes on only transactional mail, from level 6`(level: UInt8) {
        self.rig = Rig(level: level)
        let intake = self.rig.open("a", delivers: false)
        let b = self.open("b", new: ["192.0.2.1"], warm: ["192.0.2.3"])
        self.spend("192.0.2.1", by: b, isPaused: true)
        #expect(self.pools(after: intake, on: b, isBulk: true).isEmpty)
        #expect(self.pools(after: intake, on: b) == (level == 6 ? ["warm"] : []))
    }

    @Test func `a node that lacks a pool with proxies gets none of its mail`() throws {
        let intake = self.rig.open("a", delivers: false)
        let (stale, c) = (self.rig.open("b"), self.rig.open("c"))
        func announce(_ addresses: [String]) {
            let list = SourceList(pools: [.init(name: "new", addresses: addresses, isProxied: true)]
            )
            #expect(self.rig.send(c, .announceSources(list)) == .done)
        }
        announce([])
        #expect(self.pools(after: intake, on: stale).isEmpty)
        #expect(try self.rig.afterRestart().roster.sources(of: "c").pools[0].isProxied)
        announce(["192.0.2.1"])
        #expect(self.pools(after: intake, on: c) == ["new", "new"])
    }
}
