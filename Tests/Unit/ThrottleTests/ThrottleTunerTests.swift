import Charges
import Primitives
import QueueModel
import SMTP
import Settings
import Testing

@testable import Throttle

/// One source at one provider, with its record as the queue would keep it.
struct TunedProvider {
    var provider = Provider(
        name: "big", isNamed: true, connections: .init(start: 8, most: 100),
        rate: .init(start: Settings.Rate(count: 600, per: .seconds(60)), isCeiling: false))
    var record: ThrottleRecord?
    var now = QueueTime(milliseconds: 1_000_000)

    var tuner: ThrottleTuner {
        ThrottleTuner(
            self.provider, ThrottleKey(provider: "big", source: ""), self.record, now: self.now)
    }

    var perSecond: Double? { self.tuner.rate.map { Double($0.count) / $0.per.inSeconds } }

    @discardableResult
    mutating func set(_ record: ThrottleRecord?) -> Bool {
        if let record { self.record = record }
        return record != nil
    }

    @discardableResult
    mutating func refuse(
        _ action: Judgement.Action, begunAt: QueueTime? = nil, perSecond: Double? = nil,
        pauses: Bool = true, acceptedPerMinute: Double = 0
    ) -> Bool {
        let judgement = Judgement(
            replyClass: .rateLimited, scope: .source, rule: "test", action: action, alerts: false)
        var refusal = ThrottleTuner.Refusal(
            Reply(421, nil, "no"), judgement, begunAt: begunAt ?? self.now)
        refusal.rate = UInt32((perSecond ?? self.perSecond ?? 0) * 3600)
        (refusal.connections, refusal.messages) = (self.tuner.connections, 7)
        if pauses {
            refusal.pause = Pause(
                Charge(Finding(.limited, [:]), reason: nil, at: self.now), lowersLimits: true)
            refusal.pause?.acceptedRate = acceptedPerMinute * 60
        }
        return self.set(self.tuner.reacting(to: refusal))
    }

    func stepping(lacksConnections: Bool, busyFor: Duration = .seconds(3600)) -> ThrottleRecord? {
        self.tuner.stepping(lacksConnections: lacksConnections, busyFor: busyFor)
    }

    /// Uses the whole rate for 15 seconds, and returns the next rate in messages per hour.
    mutating func step(busyFor: Duration = .seconds(3600)) -> UInt32? {
        let sent = UInt64((self.perSecond ?? 0) * 15)
        self.record?.sent += sent
        self.wait(15)
        self.set(self.stepping(lacksConnections: false, busyFor: busyFor))
        return self.tuner.hourlyRate
    }

    mutating func wait(_ seconds: Int) { self.now = self.now + .seconds(seconds) }
}

@Suite("The tuner")
struct ThrottleTunerTests {
    /// Allows 40 messages a second, counted over `window` seconds. Above 60 it refuses all for
    /// two minutes.
    private struct Receiver {
        let window: Int
        var taken: [Double] = []
        var punishedUntil = 0
        var punishments = 0

        mutating func take(_ offered: Double, at second: Int) -> Double {
            if offered > 60, second >= self.punishedUntil {
                self.punishedUntil = second + 120
                self.punishments += 1
            }
            let room = Double(40 * self.window) - self.taken.suffix(self.window - 1).reduce(0, +)
            self.taken.append(second < self.punishedUntil ? 0 : min(offered, room))
            return self.taken[self.taken.count - 1]
        }
    }

    /// - Returns: the refusals of each second. Five more refusals than successes begin a pause.
    private func run(_ provider: inout TunedProvider, against receiver: inout Receiver) -> [Double]
    {
        var pausedUntil = 0
        return (0..<3600).map { second in
            defer { provider.wait(1) }
            let offered = second < pausedUntil ? 0 : provider.perSecond ?? 55
            let taken = receiver.take(offered, at: second)
            provider.record?.sent += UInt64(taken.rounded())
            guard taken == offered else {
                let pauses = offered - 2 * taken >= 5
                if pauses { pausedUntil = second + 15 }
                let minute = receiver.taken.suffix(60)
                let accepted = minute.reduce(0, +) / Double(minute.count)
                provider.refuse(
                    .slower, perSecond: accepted, pauses: pauses, acceptedPerMinute: accepted * 60)
                return pauses ? 5 : offered - taken
            }
            if offered > 0, !provider.set(provider.tuner.afterSuccess(begunAt: provider.now)) {
                provider.set(provider.stepping(lacksConnections: false))
            }
            return 0
        }
    }

    @Test(arguments: [1, 10, 60], [600, 1000, 3000, 0])
    func `it finds 90 % of what a provider allows within ten minutes, and stays`(
        window: Int, startPerMinute: Int
    ) throws {
        var provider = TunedProvider()
        provider.provider.rate?.start.count = startPerMinute
        if startPerMinute == 0 { provider.provider.rate = nil }
        var receiver = Receiver(window: window)
        let refused = self.run(&provider, against: &receiver)
        let reached = (60..<3600).first { receiver.taken[($0 - 60)..<$0].reduce(0, +) >= 36 * 60 }
        #expect(try #require(reached) < 600)
        let later = receiver.taken[600...].reduce(0, +)
        #expect(refused[600...].reduce(0, +) < later / 100)
        #expect(later >= 0.85 * 40 * 3000)
        #expect(receiver.punishments == 0)
    }

    @Test(arguments: [(30.0, 1710), (500, 28_500), (1, 240), (5000, 36_000)] as [(Double, UInt32)])
    func `a confirmed refusal sets the rate just below the accepted one`(
        perMinute: Double, hourly: UInt32
    ) {
        var provider = TunedProvider()
        provider.refuse(.slower, acceptedPerMinute: perMinute)
        #expect(provider.tuner.hourlyRate == hourly)
        provider.wait(40)
        #expect(provider.refuse(.slower, acceptedPerMinute: perMinute) == false)
    }

    @Test func `a provider that accepts nothing costs half of the start rate, and no more`() {
        var provider = TunedProvider()
        for _ in 0..<5 {
            provider.refuse(.slower, perSecond: 0)
            provider.wait(600)
        }
        #expect(provider.perSecond == 5 && provider.tuner.connections == 8)
    }

    @Test func `a single refusal returns to the accepted rate`() {
        var provider = TunedProvider()
        provider.refuse(.slower, perSecond: 8, pauses: false)
        #expect(provider.tuner.hourlyRate == 27_360)
    }

    @Test func `a learnt rate rises slowly, and doubles once the limit has gone`() {
        var provider = TunedProvider()
        provider.refuse(.slower, acceptedPerMinute: 30)
        let rates = (0..<17).compactMap { _ in provider.step() }
        #expect(rates[..<5] == [1710, 1710, 1710, 1795, 1884])
        #expect(rates[11...] == [2647, 5294, 10_588, 21_176, 36_000, 39_600])
    }

    @Test func `a learnt rate does not rise in the first minute after a break`() {
        var provider = TunedProvider()
        provider.refuse(.slower, acceptedPerMinute: 30)
        provider.wait(600)
        let rates = [0, 15, 59, 60].compactMap { provider.step(busyFor: .seconds($0)) }
        #expect(rates == [1710, 1710, 1710, 1795])
    }

    @Test func `a stated rate is lowered, found again, and never exceeded`() {
        var provider = TunedProvider()
        let ceiling = provider.provider.rate?.start
        provider.provider.rate?.ceiling = ceiling
        #expect(provider.stepping(lacksConnections: false) == nil)
        provider.refuse(.slower)
        #expect(provider.perSecond == 5)
        var receiver = Receiver(window: 1)
        _ = self.run(&provider, against: &receiver)
        #expect(receiver.taken.max() == 10 && provider.perSecond == 10)
    }

    @Test func `refusals of transactions that were under way count once`() {
        var provider = TunedProvider()
        let begunAt = provider.now
        provider.wait(1)
        #expect(provider.refuse(.slower, begunAt: begunAt) == true)
        provider.wait(40)
        #expect(provider.refuse(.slower, begunAt: begunAt) == false)
        #expect(provider.perSecond == 5)
    }

    @Test func `a refusal in the millisecond of its own reaction is no news after the pause`() {
        var provider = TunedProvider()
        let begunAt = provider.now
        #expect(provider.refuse(.slower, begunAt: begunAt) == true)
        provider.wait(40)
        #expect(provider.refuse(.slower, begunAt: begunAt) == false)
    }

    @Test func `single refusals never cost more than half of the rate`() {
        var provider = TunedProvider()
        for _ in 0..<600 {
            provider.refuse(.slower, pauses: false)
            provider.wait(2)
        }
        #expect(provider.perSecond == 5)
    }

    @Test func `blocks halve the limits once, and an operator can restore them`() {
        var provider = TunedProvider()
        for _ in 0..<5 {
            provider.refuse(.pause(nil))
            provider.wait(60)
        }
        #expect(provider.perSecond == 5 && provider.tuner.connections == 4)
        provider.set(provider.tuner.resuming())
        #expect(provider.perSecond == 10 && provider.tuner.connections == 8)
        #expect(provider.tuner.resuming() == nil)
    }

    @Test func `a limit that is not used does not rise`() {
        var provider = TunedProvider()
        for _ in 0..<600 {
            provider.record?.sent += 5
            provider.set(provider.stepping(lacksConnections: false))
            provider.wait(1)
        }
        #expect(provider.perSecond == 10 && provider.tuner.connections == 8)
    }

    @Test func `a lowered limit of connections doubles after one clean step`() {
        var provider = TunedProvider()
        provider.provider.rate = nil
        provider.provider.connections = .init(start: 20, most: 20)
        while provider.tuner.connections > 1 {
            provider.wait(3)
            provider.refuse(.fewerConnections)
        }
        let limits = (0..<8).map { _ in
            provider.wait(15)
            provider.set(provider.stepping(lacksConnections: true))
            return provider.tuner.connections
        }
        #expect(limits == [1, 1, 1, 2, 4, 8, 16, 20])
    }

    @Test func `a host that refuses even one connection gets more messages on each`() {
        var provider = TunedProvider()
        while provider.tuner.connections > 1 {
            provider.wait(3)
            provider.refuse(.fewerConnections)
        }
        #expect(provider.tuner.messagesPerConnection(stated: nil, isEarned: false) == 10)
        provider.wait(30)
        provider.refuse(.slower)
        #expect(provider.tuner.messagesPerConnection(stated: nil, isEarned: false) == 100)
        #expect(provider.tuner.messagesPerConnection(stated: 3, isEarned: true) == 3)
    }

    @Test func `connections rise to their most, and halve down to one`() {
        var provider = TunedProvider()
        for _ in 0..<600 {
            provider.set(provider.stepping(lacksConnections: true))
            provider.wait(1)
        }
        #expect(provider.tuner.connections == 100)
        for expected in [50, 25, 12, 6, 3, 1, 1] {
            provider.refuse(.fewerConnections)
            #expect(provider.tuner.connections == expected)
            provider.wait(3)
        }
        provider.refuse(.fewerMessages)
        #expect(provider.tuner.messagesPerConnection(stated: nil, isEarned: false) == 7)
    }

    @Test func `the nodes share one connection until a stopped provider accepts mail`() {
        var provider = TunedProvider()
        provider.provider = Provider(
            name: "big", isNamed: false, connections: .init(start: 8, most: 8))
        let judgement = Judgement(
            replyClass: .reputationBlock, scope: .source, rule: "test", action: .pause(nil))
        var refusal = ThrottleTuner.Refusal(Reply(421, nil, "no"), judgement, begunAt: provider.now)
        refusal.pause = Pause(
            Charge(Finding(.blocked, [:]), reason: nil, at: provider.now), lowersLimits: false)
        refusal.stop = provider.now + .seconds(60)
        provider.set(provider.tuner.reacting(to: refusal))
        provider.wait(60)
        #expect(provider.tuner.usesOwnShares && provider.tuner.connections == 1)
        provider.set(provider.tuner.afterSuccess(begunAt: provider.now))
        #expect(!provider.tuner.usesOwnShares && provider.tuner.connections == 8)
    }

    @Test func `messages per connection grow again although other refusals go on`() {
        var provider = TunedProvider()
        provider.refuse(.fewerMessages)
        provider.wait(3599)
        let other = Judgement(
            replyClass: .rateLimited, scope: .source, rule: "rate", action: .slower)
        provider.set(
            provider.tuner.reacting(
                to: .init(Reply(421, nil, "slow"), other, begunAt: provider.now)))
        #expect(provider.tuner.messagesPerConnection(stated: nil, isEarned: false) == 7)
        provider.wait(1)
        #expect(provider.tuner.messagesPerConnection(stated: nil, isEarned: false) == 10)
    }

    @Test func `one connection below a refusal tries two again within minutes`() {
        var provider = TunedProvider()
        provider.provider.connections.start = 2
        provider.refuse(.fewerConnections)
        provider.wait(14)
        #expect(provider.stepping(lacksConnections: true) == nil)
        provider.wait(46)
        provider.set(provider.stepping(lacksConnections: true))
        #expect(provider.tuner.connections == 2)
    }

    @Test func `what was learnt is forgotten after a week`() {
        var provider = TunedProvider()
        provider.refuse(.slower)
        provider.wait(8 * 86_400)
        #expect(provider.perSecond == 10 && provider.tuner.connections == 8)
    }

    @Test func `a refusal does not raise the lowest rates`() {
        for count in 1...100 {
            var provider = TunedProvider()
            provider.provider.rate = .init(
                start: .init(count: count, per: .seconds(86_400)), isCeiling: true)
            #expect(provider.refuse(.slower, perSecond: 0, acceptedPerMinute: 1) == true)
            #expect(provider.tuner.rate == provider.provider.rate?.start)
        }
    }

    @Test(arguments: [3, 10, 60, 600, 6000], [7000, 37_000])
    func `three throttlers keep a stated rate in every minute while their parts move`(
        count: Int, moveEvery: Int
    ) {
        var dice = Generator(seed: UInt64(count))
        var throttlers = [Throttler(), Throttler(), Throttler()]
        var arrivals: [Int] = []
        let rate = Settings.Rate(count: count, per: .seconds(60))
        for millisecond in stride(from: 0, to: 600_000, by: 5) {
            let now = Instant.zero + .milliseconds(1_000_000 + millisecond)
            if millisecond % moveEvery == 0 {
                let parts = [[334, 333, 333], [500, 0, 500], [0, 1000, 0], [1000, 0, 0]][
                    dice.below(4)]
                for node in 0..<3 {
                    if throttlers[node].mayForget(at: now) { throttlers[node] = Throttler() }
                    throttlers[node].use(rate, stated: rate, parts: parts[node], nodes: 3, at: now)
                }
            }
            for node in 0..<3 where throttlers[node].due.map({ $0 <= now }) == true {
                throttlers[node].begin(at: now)
                arrivals.append(millisecond + dice.below(800))
            }
        }
        arrivals.sort()
        #expect(zip(arrivals, arrivals.dropFirst(count)).allSatisfy { $1 - $0 >= 60_000 })
        #expect(arrivals.count >= (count < 60 ? (count - 2) * 9 : count * 10 * 95 / 100))
    }

}
