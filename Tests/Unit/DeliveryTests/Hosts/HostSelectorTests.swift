// HostSelectorTests.swift - the addresses that an attempt tries, and the time that each gets.

import NIOCore
import Primitives
import Testing

@testable import Delivery

@Suite("The plan of an attempt, invariant 22")
struct HostSelectorTests {
    private var selector = HostSelector(boundTo: nil, Self.time(0))
    private let batch = RecipientBatch(.probe(Probe(address: "") { _ in }), .range(0..<1))

    private static func time(_ seconds: Int) -> NIODeadline {
        .uptimeNanoseconds(0) + .seconds(Int64(seconds))
    }

    private mutating func plan(_ preferences: UInt16...) -> [PlannedHost] {
        let hosts = preferences.enumerated().map {
            PlannedHost(
                name: "mx.example", address: IPAddress(v4: UInt32($0 + 1)), port: 25, preference: $1
            )
        }
        self.selector.use(hosts)
        return hosts
    }

    private mutating func wait(_ seconds: ClosedRange<Int>) {
        for second in seconds { self.selector.countSearchTime(Self.time(second)) }
    }

    @Test mutating func `a failed address is out until the search ends, and then for its pause`() {
        let hosts = self.plan(10, 10)
        self.selector.failed(hosts[0], Self.time(30))
        #expect(self.selector.up(Self.time(500)) == [hosts[1]])
        self.selector.restartSearch(Self.time(31))
        #expect(self.selector.up(Self.time(89)) == [hosts[1]])
        #expect(self.selector.up(Self.time(90)) == hosts)
    }

    @Test mutating func `a failed address stays out if it leaves the plan and returns`() {
        let hosts = self.plan(10, 10)
        self.selector.failed(hosts[0], Self.time(30))
        self.selector.use([hosts[1]])
        self.selector.use(hosts)
        #expect(self.selector.up(Self.time(300)) == [hosts[1]])
    }

    @Test mutating func `each later preference keeps 30 of the 600 seconds`() {
        let hosts = self.plan(10, 10, 20, 20, 30)
        var second = 0
        for (end, before, after) in [(540, 0, 2), (570, 2, 4), (600, 4, 5)] {
            self.wait(second + 1...end - 1)
            #expect(self.selector.up(Self.time(end - 1)) == Array(hosts[before...]))
            self.wait(end...end)
            #expect(self.selector.up(Self.time(end)) == Array(hosts[after...]))
            second = end
        }
    }

    @Test mutating func `a time without ticks is not the host's`() {
        let hosts = self.plan(10)
        self.wait(3600...3601)
        #expect(self.selector.up(Self.time(3601)) == hosts)
    }

    @Test mutating func `deferred mail does not return to an address that has failed for it`() {
        let hosts = self.plan(10, 20)
        self.selector.failed(hosts[0], Self.time(30))
        self.selector.restartSearch(Self.time(100))
        var batch = self.batch
        batch.tried = [hosts[1].address]
        #expect(self.selector.pick(for: batch, among: hosts, Self.time(100)) == nil)
        #expect(!self.selector.hasAlternative(to: hosts[1], for: batch, Self.time(100)))
        batch.arrivedAt = Self.time(31)
        #expect(self.selector.pick(for: batch, among: hosts, Self.time(100)) == hosts[0])
    }

    @Test mutating func `neither a backup nor the second family starts beside a slow address`()
        throws
    {
        var hosts = self.plan(10, 10, 10, 20)
        hosts[1].address = try #require(IPAddress("2001:db8::1"))
        self.selector.use(hosts)
        self.selector.useSources([.v4, .v6], first: .v4)
        let picks = [[hosts[0]], [hosts[0], hosts[2]]].map { busy in
            self.selector.pick(beside: hosts[0], for: self.batch, Self.time(3)) { address in
                !busy.contains { $0.address == address }
            }
        }
        #expect(picks == [hosts[2], nil])
    }
}
