import Charges
import Primitives
import QueueModel
import SMTP
import Settings
import Synchronization
import Testing
import Throttle

@testable import Delivery

@Suite("A node's public address")
struct NodeAddressTests {
    private static let address = "203.0.113.5"
    private let throttle = NotingThrottle()

    private static func pools(source: [String] = [], stated: [String] = []) -> Pools {
        var settings = Settings()
        settings.node.name = "a"
        (settings.delivery.source, settings.delivery.publicAddresses) = (source, stated)
        return Pools(settings, local: [])
    }

    private func advance(
        _ handover: inout AddressHandover, _ pools: inout Pools, rounds: Int = 1
    ) {
        let judge = SharedJudge(throttle: self.throttle)
        for _ in 0..<rounds {
            judge.refresh()
            handover.advance(
                &pools, isRound: true, ProviderDirectory(Settings()), self.throttle, judge)
        }
    }

    private func learnRate() throws {
        let key = ThrottleKey(provider: "google", source: "")
        let provider = ProviderDirectory(Settings()).provider(named: key.provider)
        let reply = Reply(421, nil, "Rate limit exceeded")
        let judgement = ProviderDirectory(Settings()).judge(reply, at: .connect, provider: "google")
        let refusal = ThrottleTuner.Refusal(reply, judgement, begunAt: self.throttle.now)
        let tuner = ThrottleTuner(provider, key, nil, now: self.throttle.now)
        self.throttle.propose(try #require(tuner.reacting(to: refusal)))
    }

    @Test(
        arguments: [
            ([], [], Self.address, Self.address),
            ([], [], "10.0.0.5", nil),
            ([], ["203.0.113.6", Self.address], "10.0.0.5", Self.address),
            (["2001:db8::5", Self.address], [], "", Self.address),
            (["10.0.0.5", "2001:db8::5"], [], Self.address, nil),
            (["10.0.0.5"], [Self.address], "", Self.address),
            (["2001:db8::5"], [Self.address], "", "2001:db8::5"),
        ] as [([String], [String], String, String?)])
    func `only a certain address counts`(
        source: [String], stated: [String], routed: String, expected: String?
    ) {
        var (handover, pools) = (AddressHandover(), Self.pools(source: source, stated: stated))
        pools.node.routed = IPAddress(routed)
        self.advance(&handover, &pools)
        #expect(pools.node.publicAddress?.description == expected)
        #expect(pools.node.hasOwnLimits == (expected != nil))
    }

    @Test func `a new node inherits no limits`() throws {
        try self.learnRate()
        var (handover, pools) = (AddressHandover(), Self.pools(stated: [Self.address]))
        self.advance(&handover, &pools, rounds: 3)
        #expect(pools.node.hasOwnLimits)
        #expect(self.throttle.records.map(\.key.source) == [""])
    }

    @Test func `limits and pauses move to the address when it becomes known`() throws {
        try self.learnRate()
        self.throttle.propose(
            Charge(pausing: "10.0.0.5", provider: nil, at: self.throttle.now).record)
        var handover = AddressHandover()
        var pools = Self.pools(source: ["10.0.0.5"])
        let paused = {
            self.throttle.charges.all(at: self.throttle.now).map { $0.attributes[.source] }
        }
        self.advance(&handover, &pools, rounds: 3)
        #expect(pools.node.sources == ["10.0.0.5"] && !pools.node.hasOwnLimits)
        #expect(paused() == ["10.0.0.5"])

        pools = Self.pools(source: ["10.0.0.5"], stated: [Self.address])
        self.advance(&handover, &pools)
        #expect(pools.node.sources == [Self.address] && !pools.node.hasOwnLimits)
        #expect(paused() == ["node a"])
        self.advance(&handover, &pools, rounds: 2)
        #expect(pools.node.hasOwnLimits)
        let rates = self.throttle.records(of: "google").map { ThrottleState($0).rate.value }
        #expect(rates.count == 2 && rates[0] == rates[1] && rates[0] > 0)
    }
}
