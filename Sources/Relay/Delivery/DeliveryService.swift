// DeliveryService.swift - the node's entry point to Delivery: leased work, reloads, shutdown.
//
// Takes     leased work from the node, on its loop; settings, when they change.
// Gives     work to the loops, grouped by next host under the current routes. A hash of the
//           provider's name selects the loop.
// Threads   any; each DeliveryLoop is confined to its own.

import Charges
package import Logging
import MailPolicy
package import NIOCore
import Networking
package import NodeAPI
import Primitives
package import QueueModel
import Settings
import Synchronization
import Throttle

/// One per node; attach it to the node as its `LeaseConsumer`.
package final class DeliveryService: LeaseConsumer {
    let loops: [DeliveryLoop]
    let providers = ProviderCache()
    let callouts: Callouts
    private let leaseSource: any LeaseSource  // existential: see DeliveryLoop
    private let throttle: (any ThrottleSource)?  // existential: see DeliveryLoop
    private let names: NameService
    private let log: Logger
    private let nextHosts: Mutex<NextHosts>
    private let isStopping = Mutex(false)
    private let addresses: Mutex<(pools: Pools, handover: AddressHandover)>
    private let proxies: ProxyWatch
    private let judge: SharedJudge
    private let budget: ConnectionBudget
    private let retryGroups = Mutex<(@Sendable ([String]) -> Void)?>(nil)
    /// How often the machine's addresses are read, and proxies that are down are checked.
    private static let addressCheck = Duration.seconds(5)

    /// - Parameters:
    ///   - loops: at least one; on a node with one loop everything is called directly.
    ///   - seed: for shuffling hosts of equal preference.
    ///   - tick: how often deadlines are checked.
    package init(
        leaseSource: any LeaseSource, throttle: (any ThrottleSource)? = nil, routing: Routing,
        names: NameService, trust: ClientTrust,
        signer: Signer? = nil, policies: TLSPolicies? = nil, tokens: (any OAuthTokenSource)? = nil,
        loops: [any EventLoop], seed: UInt64, log: Logger, tick: Duration = .seconds(1)
    ) {
        invariant(!loops.isEmpty, "delivery needs an event loop")
        let meters = DeliveryMeters()
        var generator = Generator(seed: seed)
        let proxies = ProxyWatch(leaseSource: leaseSource, on: loops[0], log: log)
        self.proxies = proxies
        self.callouts = Callouts(on: loops[0])
        self.judge = SharedJudge(throttle: throttle)
        self.judge.refresh()
        self.leaseSource = leaseSource
        self.throttle = throttle
        self.addresses = Mutex((routing.pools, AddressHandover()))
        self.names = names
        self.log = log
        self.nextHosts = Mutex(NextHosts(routing))
        let budget = ConnectionBudget(limit: routing.connections, loops: loops.count)
        self.budget = budget
        self.loops = loops.enumerated().map { place, loop in
            DeliveryLoop(
                on: loop, place: place, budget: budget, leaseSource: leaseSource,
                throttle: throttle,
                routing: routing,
                names: names,
                trust: trust, signer: signer, policies: policies, seed: generator.next(), log: log,
                meters: meters, proxies: proxies)
        }
        for (place, loop) in self.loops.enumerated() {
            loop.service = self
            loop.weakSelf = { [weak self] in self?.loops[place] }
            loop.tokens = tokens
            loop.judge = self.judge
            loop.loop.execute { loop.start(tick: tick) }
        }
        leaseSource.reroute(by: routing.table)
        throttle?.announce(routing.pools.list)
        self.reportAddresses(routing.pools)
        self.sharesChanged()
        proxies.onChange.withLock { $0 = { [weak self] in _ = self?.checkAddresses() } }
        proxies.use(routing.pools.allProxies)
        loops[0].every(Self.addressCheck) { [weak self] task in
            guard let self else { return task.cancel() }
            self.judge.refresh()
            _ = self.checkAddresses(isRound: true)
            proxies.tick()
            self.loops[0].signer?.watchLostRecords(of: self.judge, on: loops[0])
            self.judge.forgetOld(loops[0].now)
        }
    }

    /// A work item assigned to one loop.
    private enum LoopWork {
        case leasePart(LeasePart)
        case report(ReportWork)
    }

    /// Hands each loop its whole part of the work in one task, so that these deliveries can
    /// share connections.
    package func deliver(_ work: [LeasedWork]) {
        // Fast path without arrays for a single message, the usual case under light load.
        if work.count == 1, case .delivery(let delivery) = work[0],
            let leasePart = self.nextHosts.withLock({ $0.wholeLease(of: delivery) })
        {
            let loop = self.loops[self.place(of: leasePart.nextHost)]
            if loop.loop.inEventLoop {
                loop.enqueue(leasePart)
            } else {
                loop.loop.execute { loop.enqueue(leasePart) }
            }
            return
        }
        var shares = [[LoopWork]](repeating: [], count: self.loops.count)
        self.nextHosts.withLock { hosts in
            for item in work {
                switch item {
                case .report(let report): shares[0].append(.report(report))
                case .delivery(let delivery):
                    for leasePart in hosts.leaseParts(of: delivery) {
                        shares[self.place(of: leasePart.nextHost)].append(.leasePart(leasePart))
                    }
                }
            }
        }
        for (loop, share) in zip(self.loops, shares) where !share.isEmpty {
            if loop.loop.inEventLoop {
                self.distribute(share, on: loop)
            } else {
                loop.loop.execute { self.distribute(share, on: loop) }
            }
        }
    }

    package func recall(_ deliveries: [DeliveryID]) {
        let wanted = Set(deliveries)
        for loop in self.loops {
            if loop.loop.inEventLoop {
                loop.recall(wanted)
            } else {
                loop.loop.execute { loop.recall(wanted) }
            }
        }
    }

    package func shed(_ deliveries: [DeliveryID]) {
        let wanted = Set(deliveries)
        for loop in self.loops { loop.loop.execute { loop.shed(wanted) } }
    }

    package func flushHostCache() {
        if let tokens = self.loops[0].tokens { Task { await tokens.endPauses() } }
        self.names.forget()
        self.providers.forget()
        self.nextHosts.withLock { $0.bypasses = ChargeBook() }
        for loop in self.loops { loop.loop.execute { loop.flushHostCache() } }
    }

    package func run(_ probe: PathProbe) {
        self.test(probe) { [leaseSource = self.leaseSource] failure in
            if let report = probe.report(of: failure) { leaseSource.report(report) }
        }
    }

    package func test(_ probe: PathProbe, then answer: @escaping @Sendable (PathFailure?) -> Void) {
        // Cached answers would hide a resolver that has stopped working.
        if probe.path.isAllDomains, probe.symptom.isOfDNS { self.names.forget() }
        let run = ProbeRun(probe, answer: answer)
        for target in probe.targets {
            guard let host = self.nextHosts.withLock({ $0.routing.nextHost(of: target) }) else {
                continue
            }
            let loop = self.loops[self.place(of: host)]
            loop.loop.execute {
                loop.probe(
                    Probe(address: "postmaster@\(host.domain)", answer: { _ in }, run: run), host)
            }
        }
    }

    /// Reports what this node's own DNS lookups say about one of its source addresses. While there
    /// is a problem, mail avoids the address if its pool has a sound one. The caller repeats the
    /// report at least every 30 minutes.
    ///
    /// - Parameters:
    ///   - source: nil for a node that states no address.
    ///   - senderDomain: the domain whose SPF record was checked, or nil for the host name.
    ///   - problem: nil if the DNS is right.
    package func noteOwnCheck(source: String?, senderDomain: String?, problem: String?) {
        let owner = self.loops[0]
        owner.loop.execute {
            let node = owner.routing.pools.node
            let name = source.flatMap { node.hidden.contains($0) ? nil : $0 } ?? node.nodeName
            let time = owner.judge.time
            owner.judge.with {
                $0.noteOwnCheck(
                    source: name, senderDomain: senderDomain, problem: problem, at: time)
            }
        }
    }

    package func sharesChanged() {
        self.judge.refresh()
        let hasSession = self.throttle?.hasSession ?? false
        if self.addresses.withLock({ $0.handover.hasSession }) != hasSession {
            _ = self.checkAddresses()
        }
        for loop in self.loops { loop.loop.execute { loop.sharesChanged() } }
    }

    package func cutConnections(sparesVerdicts: Bool) {
        for loop in self.loops {
            loop.loop.execute { loop.cutConnections(sparesVerdicts: sparesVerdicts) }
        }
    }

    package func findRunning(_ answer: @escaping @Sendable ([DeliveryID]) -> Void) {
        let parts = self.loops.map { owner in owner.loop.submit { owner.runningDeliveries } }
        EventLoopFuture.reduce([], parts, on: self.loops[0].loop) { $0 + $1 }.whenSuccess(answer)
    }

    private func distribute(_ work: [LoopWork], on loop: DeliveryLoop) {
        for item in work {
            switch item {
            case .leasePart(let leasePart): loop.enqueue(leasePart)
            case .report(let report):
                if self.isStopping.withLock({ $0 }) {
                    self.leaseSource.giveBackReports([report.id])
                    continue
                }
                // The table decides who gets the report. The pause keeps it from returning at once.
                if loop.routing.aliases?.aliases?.lacksTable == true {
                    loop.loop.scheduleTask(in: .seconds(5)) { [id = report.id] in
                        self.leaseSource.giveBackReports([id])
                    }
                    continue
                }
                Reporter(
                    leaseSource: self.leaseSource, loop: loop.loop, routing: loop.routing,
                    log: self.log
                )
                .compose(report)
            }
        }
    }

    /// New settings: connections that are opened from now on obey them, idle ones are closed.
    package func reload(_ routing: Routing) {
        var routing = self.nextHosts.withLock { hosts in
            var routing = routing
            routing.generation = hosts.routing.generation + 1
            hosts = NextHosts(routing)
            return routing
        }
        self.names.forget()
        self.providers.forget()
        self.leaseSource.forgetFaults()
        self.budget.use(limit: routing.connections)
        self.addresses.withLock { addresses in
            self.advance(&addresses.handover, &routing.pools, isRound: false)
            addresses.pools = routing.pools
            for loop in self.loops { loop.loop.execute { [routing] in loop.use(routing) } }
            self.announce(routing.pools)
            self.reportAddresses(routing.pools)
        }
        self.leaseSource.reroute(by: routing.table)
        self.proxies.use(routing.pools.allProxies)
        if routing.pools.hasProxies { _ = self.checkAddresses() }
    }

    /// Follows addresses that have come to this machine or left it, also with their proxies.
    func checkAddresses(isRound: Bool = false) -> Pools {
        self.addresses.withLock { addresses in
            let old = addresses.pools
            var pools = old
            if let local = Interfaces.addresses {
                pools.use(local: local, downProxies: self.proxies.down)
            }
            self.advance(&addresses.handover, &pools, isRound: isRound)
            guard pools != old else { return old }
            addresses.pools = pools
            for loop in self.loops { loop.loop.execute { [pools] in loop.use(pools) } }
            if pools.all != old.all { self.announce(pools) }
            if pools.node != old.node { self.reportAddresses(pools) }
            return pools
        }
    }

    private func advance(_ handover: inout AddressHandover, _ pools: inout Pools, isRound: Bool) {
        guard let throttle else { return }
        pools.node.routed = Interfaces.routedAddress
        let providers = self.nextHosts.withLock { $0.routing.providers }
        handover.advance(&pools, isRound: isRound, providers, throttle, self.judge)
    }

    private func reportAddresses(_ pools: Pools) {
        let report = ReachReport.sendsFrom(pools.node.known.map(\.description))
        self.loops[0].loop.execute { self.leaseSource.report(report) }
    }

    /// Call under the lock of `addresses`, so that the newest list is the last one announced.
    private func announce(_ pools: Pools) {
        self.loops[0].loop.execute { self.throttle?.announce(pools.list) }
        for pool in pools.all where pool.own.isEmpty && !pool.isProxied {
            self.log.warning(
                "this machine has no address of a pool: only other nodes can send its mail",
                metadata: [
                    "pool": "\(pool.name)",
                    "addresses": "\(pool.addresses.map(\.description).joined(separator: " "))",
                ])
        }
    }

    /// - Parameter retry: makes the deferred mail of these queue groups due now.
    package func onRecovery(_ retry: @escaping @Sendable ([String]) -> Void) {
        self.retryGroups.withLock { $0 = retry }
    }

    func retry(_ groups: [String]) { self.retryGroups.withLock { $0 }?(groups) }

    func learn(provider: String, of host: NextHost) {
        self.nextHosts.withLock { $0.learn(provider: provider, of: host) }
    }

    func openCircuit(for host: String) {
        self.nextHosts.withLock { $0.bypasses.passOver(host, at: NextHosts.time) }
    }

    func closeCircuit(for host: String) { self.nextHosts.withLock { $0.bypasses.returnTo(host) } }

    func firstAvailable(from host: NextHost) -> NextHost {
        self.nextHosts.withLock { $0.firstAvailable(from: host) }
    }

    /// Nil if the address is not routed to a Maildir.
    func mailbox(of address: String) -> Mailbox? {
        self.nextHosts.withLock { Mailbox(address, $0.routing) }
    }

    func checkedAddress(of question: RecipientQuestion) -> CheckedAddress {
        self.nextHosts.withLock { $0.routing.checkedAddress(of: question) }
    }

    /// Begins no more transactions, and waits at most `grace` for the answers to final dots.
    ///
    /// - Returns: done when every connection is closed.
    package func stop(within grace: Duration) -> EventLoopFuture<Void> {
        let first = self.loops[0].loop
        let deadline = first.now + TimeAmount(grace)
        self.isStopping.withLock { $0 = true }
        let checks = self.callouts.loop.makePromise(of: Void.self)
        self.callouts.loop.execute { self.callouts.stop(checks) }
        let deliveries: [EventLoopFuture<Void>] = self.loops.map { loop in
            let promise = loop.loop.makePromise(of: Void.self)
            loop.loop.execute { loop.stop(by: deadline, promise) }
            // The loop checks the deadline only while the service exists.
            return promise.futureResult.always { _ in withExtendedLifetime(self) {} }
        }
        return .andAllSucceed(deliveries + [checks.futureResult], on: first)
    }

    var routing: Routing {
        var routing = self.nextHosts.withLock { $0.routing }
        routing.pools = self.addresses.withLock { $0.pools }
        return routing
    }

    var trials: RouteTrials {
        let owner = self.loops[0]
        var routing = self.routing
        // A trial also tries the proxies that are down, and so shows why they are.
        if let local = Interfaces.addresses { routing.pools.use(local: local) }
        return RouteTrials(
            routing: routing, names: self.names, trust: owner.trust, policies: owner.policies,
            tokens: owner.tokens, loop: owner.loop)
    }

    func loop(of provider: String) -> DeliveryLoop { self.loops[self.place(of: provider)] }

    private func place(of host: NextHost) -> Int { self.place(of: host.provider) }

    private func place(of provider: String) -> Int {
        guard self.loops.count > 1 else { return 0 }
        var hash = StableHash()
        hash.add(provider)
        return Int(hash.value % UInt64(self.loops.count))
    }
}
