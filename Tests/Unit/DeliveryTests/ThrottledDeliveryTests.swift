import Charges
import Delivery
import NIOCore
import Networking
import Primitives
import QueueModel
import SMTP
import Settings
import Synchronization
import Testing

@testable import NodeAPI
@testable import Throttle

/// Takes every record at once, as a single node's log would.
final class NotingThrottle: ThrottleSource {
    var sourceMap: SourceMap { SourceMap() }
    var charges: ChargeBook {
        var book = ChargeBook()
        for record in self.records(of: Charge.provider) {
            if let charge = try? Charge(record) { book.set(charge) }
        }
        return book
    }
    let owners: [String: Int] = [:]
    var sharedRecords: [ThrottleRecord] { self.records.filter(\.key.source.isEmpty) }
    let hasSession = true
    struct State {
        var records: [ThrottleRecord] = [] {
            didSet {
                let sorted = self.records.sorted { $0.key.source < $1.key.source }
                self.byProvider = Dictionary(grouping: sorted, by: \.key.provider)
            }
        }
        var byProvider: [String: [ThrottleRecord]] = [:]
        var filed: [ProviderAssignment] = []
        var skipped = Duration.seconds(1000)
        var changed: @Sendable () -> Void = {}
    }

    let state = Mutex(State())
    private let start = SystemClock.bootTime()
    let nodes: Int

    init(nodes: Int = 1) { self.nodes = nodes }

    var pauses: [Charge] { self.charges.all(at: self.now).filter(\.rule.isPause) }

    var now: QueueTime {
        .zero + (SystemClock.bootTime() - self.start) + self.state.withLock { $0.skipped }
    }

    var records: [ThrottleRecord] { self.state.withLock { $0.records } }

    func records(of provider: String) -> [ThrottleRecord] {
        self.state.withLock { $0.byProvider[provider] ?? [] }
    }

    func propose(_ record: ThrottleRecord) {
        self.change { $0.records = $0.records.filter { $0.key != record.key } + [record] }
    }

    func skip(_ time: Duration) { self.change { $0.skipped += time } }
    func assign(_ assignment: ProviderAssignment) {
        self.state.withLock { $0.filed += [assignment] }
    }
    func announce(_ sources: SourceList) {}

    private func change(_ body: (inout State) -> Void) {
        let changed = self.state.withLock { state in
            body(&state)
            return state.changed
        }
        changed()
    }
}

@Suite("Delivery at a provider's rate", .timeLimit(.minutes(1)))
struct ThrottledDeliveryTests {
    private static let listed = "550 5.7.1 Your IP 192.0.2.1 is listed at zen.spamhaus.org"
    private let throttle = NotingThrottle()

    private static func mx(_ hosts: String...) -> MXAnswer {
        let records = hosts.enumerated().map { MXRecord(preference: UInt16($0), host: $1) }
        return .records(records, secure: false)
    }

    private static func at(_ address: String) -> AddressAnswer {
        .addresses([IPAddress(address)!], secure: false)
    }

    private static func answering(rcpt reply: String) -> ScriptedServer.Behaviour {
        var behaviour = ScriptedServer.Behaviour()
        behaviour.keywords = []
        behaviour.command = { $0.hasPrefix("RCPT") ? .say(reply) : nil }
        return behaviour
    }

    private static func provider(_ change: (inout Settings.Provider) -> Void) -> Settings.Provider {
        var provider = Settings.Provider()
        provider.name = "big"
        change(&provider)
        return provider
    }

    private static func mail(_ number: UInt64, to domain: String, sender: UInt32 = 0)
        -> LeasedDelivery
    {
        let delivery = DeliveryBench.delivery(
            number, to: ["x\(number)@\(domain)"], destination: domain
        ).with {
            ($0.throttling.sender, $0.throttling.window) = (sender, 160)
        }
        return delivery
    }

    @Test func `a block defers the recipient, and pauses the provider once it is confirmed`()
        async throws
    {
        let server = try await ScriptedServer.start(Self.answering(rcpt: Self.listed))
        let bench = try DeliveryBench(port: server.port, throttle: self.throttle)
        bench.take(Self.mail(1, to: "d.example"))
        let outcome = try await bench.outcome()
        let verdict = outcome.verdicts[0].verdict
        #expect(verdict.kind == .deferred && verdict.replyClass == .reputationBlock)
        #expect(outcome.facts[text: .provider] == "d.example")
        #expect(self.throttle.records.isEmpty)
        bench.take(Self.mail(2, to: "d.example"))
        #expect(try await bench.outcome().verdicts[0].verdict.kind == .deferred)
        bench.take(Self.mail(3, to: "d.example"))
        #expect(try await bench.outcome().verdicts[0].verdict.isUntried)
        #expect(self.throttle.pauses.count == 1)
        #expect(server.seen.lines.count { $0.hasPrefix("RCPT") } == 2)
        try await bench.stop()
        try await server.stop()
    }

    @Test func `a host cannot pause a provider by standing beside it in the MX records`()
        async throws
    {
        let server = try await ScriptedServer.start(Self.answering(rcpt: Self.listed))
        let bench = try DeliveryBench(
            port: server.port,
            mx: ["evil.example": Self.mx("aspmx.l.google.com", "own.evil.example")],
            addresses: ["aspmx.l.google.com": Self.at("127.0.0.77")], throttle: self.throttle)
        for number: UInt64 in 1...2 {
            bench.take(Self.mail(number, to: "evil.example"))
            let outcome = try await bench.outcome()
            #expect(outcome.facts[text: .provider] == "google")
            #expect(outcome.verdicts[0].verdict.kind == .deferred)
        }
        #expect(self.throttle.pauses.isEmpty)
        try await bench.stop()
        try await server.stop()
    }

    @Test func `mail that is deferred at once is filed under its provider`() async throws {
        let server = try await ScriptedServer.start(Self.answering(rcpt: "451 4.3.0 Try later"))
        let bench = try DeliveryBench(
            port: server.port, mx: ["d.example": Self.mx("aspmx.l.google.com")],
            throttle: self.throttle)
        bench.take(Self.mail(1, to: "d.example"))
        #expect(try await bench.outcome().verdicts[0].verdict.kind == .deferred)
        let filed = try #require(self.throttle.state.withLock { $0.filed.last })
        #expect(filed.destination == "d.example" && filed.provider == "google")
        try await bench.stop()
        try await server.stop()
    }

    @Test func `a probe that outlasts a tick ends the pause`() async throws {
        var behaviour = ScriptedServer.Behaviour()
        behaviour.message = { $0 <= 5 ? .say("451 4.7.0 Rate limit exceeded") : .say("250 ok") }
        behaviour.pausesReading = { $0 == 6 ? .milliseconds(200) : nil }
        let server = try await ScriptedServer.start(behaviour)
        let bench = try DeliveryBench(port: server.port, throttle: self.throttle)
        for number: UInt64 in 1...5 {
            bench.take(Self.mail(number, to: "d.example"))
            #expect(try await bench.outcome().verdicts[0].verdict.replyClass == .rateLimited)
        }
        #expect(try #require(self.throttle.records(of: "d.example").first).stoppedSince != .zero)
        self.throttle.skip(.seconds(16))
        bench.take(Self.mail(6, to: "d.example"))
        #expect(try await bench.outcome().verdicts[0].verdict.kind == .delivered)
        #expect(self.throttle.records(of: "d.example").first?.stoppedSince == .zero)
        try await bench.stop()
        try await server.stop()
    }

    @Test func `an address does not speed up just after another has been paused`() async throws {
        var behaviour = ScriptedServer.Behaviour()
        behaviour.pausesReading = { _ in .milliseconds(100) }
        let server = try await ScriptedServer.start(behaviour)
        let bench = try DeliveryBench(
            port: server.port, mx: ["gmail.com": Self.mx("aspmx.l.google.com")],
            throttle: self.throttle)
        bench.leaseSource.rules.withLock { $0.share = 1000 }
        var paused = ThrottleRecord(ThrottleKey(provider: "google", source: "203.0.113.9"))
        paused.stoppedSince = self.throttle.now
        paused.forgetAt = self.throttle.now + .seconds(3600)
        self.throttle.propose(paused)
        for (first, hasStepped): (UInt64, Bool) in [(0, false), (100, true)] {
            let mails = (first..<first + 50).map { Self.mail($0, to: "gmail.com") }
            bench.service.deliver(mails.map { .delivery($0) })
            for _ in mails { _ = try await bench.outcome() }
            #expect(self.throttle.sharedRecords.isEmpty != hasStepped)
            self.throttle.skip(.seconds(301))
        }
        try await bench.stop()
        try await server.stop()
    }

    @Test(arguments: [
        (Judgement.Action.fewerMessages, "d.example"), (.fewerConnections, "@d.example|"),
        (.slower, "@d.example|"),
    ])
    func `connections change their share only if the provider has lowered a shared limit`(
        action: Judgement.Action, share: String
    ) async throws {
        let server = try await ScriptedServer.start(ScriptedServer.Behaviour())
        let bench = try DeliveryBench(port: server.port, throttle: self.throttle)
        let provider = Provider(
            name: "d.example", isNamed: false, connections: .init(start: 20, most: 20))
        let key = ThrottleKey(provider: provider.name, source: "")
        let judgement = Judgement(
            replyClass: .rateLimited, scope: .source, rule: "limit", action: action)
        var refusal = ThrottleTuner.Refusal(Reply(421, nil, "enough"), judgement, begunAt: .zero)
        (refusal.messages, refusal.rate) = (7, 360_000)
        let tuner = ThrottleTuner(provider, key, nil, now: self.throttle.now)
        self.throttle.propose(try #require(tuner.reacting(to: refusal)))
        bench.leaseSource.rules.withLock { $0.share = 1000 }
        bench.take(Self.mail(1, to: "d.example"))
        #expect(try await bench.outcome().verdicts[0].verdict.kind == .delivered)
        #expect(bench.leaseSource.rules.withLock { Array($0.taken.keys) } == [share])
        try await bench.stop()
        try await server.stop()
    }

    @Test func `a message goes to another host than the one that refused`() async throws {
        var busy = ScriptedServer.Behaviour()
        busy.greeting = .say("421 4.7.0 Rate limit exceeded, slow down")
        let first = try await ScriptedServer.start(busy)
        let second = try await ScriptedServer.start(address: "127.0.0.2", port: first.port)
        let bench = try DeliveryBench(
            port: first.port, mx: ["d.example": Self.mx("mx1.d.example", "mx2.d.example")],
            addresses: ["mx2.d.example": Self.at("127.0.0.2")], throttle: self.throttle)
        bench.take(Self.mail(1, to: "d.example"))
        #expect(try await bench.outcome().verdicts[0].verdict.remoteHost == "mx2.d.example")
        try await bench.stop()
        for server in [first, second] { try await server.stop() }
    }

    @Test func `routes of one provider to different ports share no connection`() async throws {
        let servers = [try await ScriptedServer.start(), try await ScriptedServer.start()]
        let domains = ["a.example", "b.example"]
        let bench = try DeliveryBench(
            port: 25,
            change: { settings in
                settings.routes = zip(domains, servers).map {
                    DeliveryBench.route([$0], "127.0.0.1", $1.port)
                }
                settings.providers = [Self.provider { ($0.domains, $0.connections) = (domains, 1) }]
            }, throttle: self.throttle)
        for number in 0..<4 {
            bench.take(Self.mail(UInt64(number), to: domains[number % 2]))
            #expect(try await bench.outcome().facts[text: .provider] == "big")
        }
        #expect(servers.map(\.seen.messages.count) == [2, 2])
        try await bench.stop()
        for server in servers { try await server.stop() }
    }

    @Test func `a connection that must wait is not offered to each domain of its provider`()
        async throws
    {
        let server = try await ScriptedServer.start()
        let domains = (0...50).map { "d\($0).example" }
        let provider = Self.provider { ($0.domains, $0.connections) = (domains, 1) }
        let bench = try DeliveryBench(
            port: server.port,
            mx: Dictionary(uniqueKeysWithValues: domains.map { ($0, Self.mx("mx.big.example")) }),
            change: { $0.providers = [provider] }, throttle: self.throttle, tick: .seconds(3600))
        bench.take(Self.mail(0, to: domains[0]))
        _ = try await bench.outcome()
        // With lapsed leases the connection stays idle, and each offer asks for their validity.
        bench.leaseSource.rules.withLock { ($0.validity, $0.askedForValidity) = (.lapsed, 0) }
        bench.service.deliver((1...50).map { .delivery(Self.mail(UInt64($0), to: domains[$0])) })
        // The lookups take a few turns of the loop.
        for _ in 0..<20 {
            await withCheckedContinuation { (turn: CheckedContinuation<Void, Never>) in
                bench.service.uses(of: "big") { _ in turn.resume() }
            }
        }
        let offers = bench.leaseSource.rules.withLock { $0.askedForValidity }
        #expect((1..<25).contains(offers))
        bench.leaseSource.rules.withLock { $0.validity = .holds }
        bench.service.sharesChanged()
        for _ in 1...50 {
            #expect(try await bench.outcome().verdicts[0].verdict.kind == .delivered)
        }
        try await bench.stop()
        try await server.stop()
    }

    @Test func `one of three nodes sends a third of a warm-up's allowance in a burst`()
        async throws
    {
        let server = try await ScriptedServer.start()
        var pool = Settings.Pool()
        (pool.name, pool.addresses, pool.warmUpDay) = ("default", ["127.0.0.2"], "2099-01-01")
        let provider = Self.provider { $0.domains = ["a.example"] }
        // Without ticks, the node does not read the record again during the burst.
        let bench = try DeliveryBench(
            port: server.port, change: { ($0.providers, $0.pools) = ([provider], [pool]) },
            throttle: NotingThrottle(nodes: 3), tick: .seconds(3600))
        let mails = (1...100).map { Self.mail($0, to: "a.example") }
        bench.service.deliver(mails.map { .delivery($0) })
        for _ in 1...30 { _ = try await bench.outcome() }
        bench.service.recall(mails.map(\.id))
        guard case .released(let untried) = try await bench.leaseSource.next() else {
            throw DeliveryBench.Unexpected()
        }
        #expect(untried.count == 70)
        try await bench.stop()
        try await server.stop()
    }

    @Test(arguments: [1, 5])
    func `another sender's message for another host of the provider goes next`(connections: Int)
        async throws
    {
        let first = try await ScriptedServer.start()
        let second = try await ScriptedServer.start(address: "127.0.0.2", port: first.port)
        let provider = Self.provider {
            ($0.domains, $0.connections) = (["a.example", "b.example"], connections)
            $0.rate = Settings.Rate("120/m")
        }
        let bench = try DeliveryBench(
            port: first.port, addresses: ["b.example": Self.at("127.0.0.2")],
            change: { $0.providers = [provider] }, throttle: self.throttle)
        bench.leaseSource.rules.withLock { $0.share = 1000 }
        bench.service.deliver((1...20).map { .delivery(Self.mail($0, to: "a.example")) })
        _ = try await bench.outcome()
        bench.take(Self.mail(99, to: "b.example", sender: 1))
        // Messages that have arrived by now did not overtake, even if their outcomes are unread.
        var ahead = 1 - first.seen.messages.count
        while try await bench.outcome().delivery.message.sequence != 99 { ahead += 1 }
        #expect(ahead <= 3)
        try await bench.stop()
        for server in [first, second] { try await server.stop() }
    }
}
