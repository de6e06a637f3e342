// DeliveryLoop.swift - all destinations of one event loop.
//
// Takes     leased work and probes, on its loop.
// Gives     outcomes to the node, and leases that are given back.
// Threads   confined to `loop`; DeliveryService assigns destinations to loops.
// Cost      a tick visits each destination once; per-message work never scans them all.

import Logging
import MailPolicy
import Metrics
import NIOCore
import Networking
import NodeAPI
import Primitives
import QueueModel
import SMTP
import Settings
import Throttle

/// `@unchecked Sendable`: every function is called on `loop`.
final class DeliveryLoop: @unchecked Sendable {
    /// At a stop, a transaction has this long to reach its final dot.
    private static let dotTime = TimeAmount.seconds(8)
    /// This is the reason of an attempt that was cut after its final dot.
    static let noLongerWaits = "this node has stopped waiting for the answer"

    let loop: any EventLoop  // existential: any group's loop; no call per message goes through it
    let leaseSource: any LeaseSource  // existential: tests have their own
    let throttle: (any ThrottleSource)?  // existential: as above
    /// Nil while the process is exiting.
    weak var service: DeliveryService?
    /// Gives timers this loop without keeping it alive. A weak reference would slow down every
    /// retain of the loop, so the service replaces this with a lookup through itself.
    lazy var weakSelf: @Sendable () -> DeliveryLoop? = { [weak self] in self }
    let names: NameService
    let trust: ClientTrust
    var signer: (any MessageSigner)?  // existential: a simulation has its own
    let policies: TLSPolicies?
    var tokens: (any OAuthTokenSource)?  // existential: as above
    /// Set if the loop serves only `check route`.
    var trial: RouteTrial?
    let log: Logger
    let messageLog: MessageLog
    let transcripts: TranscriptRecorder?
    let meters: DeliveryMeters
    let proxies: ProxyWatch
    /// The service replaces this judge with the one that all its loops share.
    var judge = SharedJudge(throttle: nil)
    private(set) var routing: Routing
    private(set) var isStopping = false
    /// The destinations, in a deterministic order.
    private var list: [Destination] = []
    /// The index of each destination in `list`.
    private var places: [Destination.Key: Int] = [:]
    /// The keys are names.
    var providers: [String: ProviderQueue] = [:]
    var heloNames: [IPAddress: HeloName] = [:]
    /// Until when each is tried last. A destination would forget that during its provider's pause.
    var refusingHosts: [IPAddress: NIODeadline] = [:]
    /// Domains that seem to have no host.
    var absences = MissingHostCache()
    /// Faults reported to the node, by destination.
    var faults: [String: StatusReason] = [:]
    /// Routed next hosts that have accepted a message from us.
    var relaying: Set<String> = []
    /// Hosts that have deferred mail, and smart hosts that have refused mail, by destination.
    var failingHosts: [String: FailingHost] = [:]
    var resting = GroupRouteCache()
    /// Leases that wait for the lookup of a provider, by domain.
    var awaitingProvider: [String: [LeasePart]] = [:]
    var providerLookupsResume = NIODeadline.distantPast
    var maildirs = MaildirWork()
    var posts: [String: PostQueue] = [:]
    var feedbackCache = FeedbackCache()
    private var slots = ConnectionSlots()
    private let budget: ConnectionBudget
    private(set) var surge = ConnectionSurge()
    /// Hosts at which opportunistic TLS failed.
    var plaintextFallback = PlaintextFallback<IPAddress>()
    var tlsSessions = TLSSessionCache()
    var hostQuirks = HostQuirks()
    private var ticker: RepeatedTask?
    private var generator: Generator
    private var stopped: EventLoopPromise<Void>?
    private var stopDeadlines = (
        dots: NIODeadline.distantFuture, verdicts: NIODeadline.distantFuture
    )
    /// This loop's index in the service's `loops`.
    private let place: Int

    init(
        on loop: any EventLoop, place: Int, budget: ConnectionBudget, leaseSource: any LeaseSource,
        throttle: (any ThrottleSource)?, routing: Routing,
        names: NameService, trust: ClientTrust, signer: (any MessageSigner)?,
        policies: TLSPolicies?,
        seed: UInt64, log: Logger, meters: DeliveryMeters, proxies: ProxyWatch
    ) {
        self.loop = loop
        self.place = place
        self.budget = budget
        self.leaseSource = leaseSource
        self.transcripts = leaseSource.transcripts
        self.throttle = throttle
        self.routing = routing
        self.names = names
        self.trust = trust
        self.signer = signer
        self.policies = policies
        self.generator = Generator(seed: seed)
        self.log = log
        self.messageLog = MessageLog(log)
        self.meters = meters
        self.proxies = proxies
    }

    /// The loop has the only clock that deadlines use, so that a simulation can replace it.
    var now: NIODeadline { self.loop.now }

    func draw() -> UInt64 { self.generator.next() }

    /// Starts checking deadlines every `tick`.
    func start(tick: Duration) {
        self.ticker = self.loop.every(tick) { [weakSelf] _ in weakSelf()?.tick() }
    }

    /// Applies new settings to connections opened from now on.
    func use(_ routing: Routing) {
        self.routing = routing
        self.resting.forget()
        self.tlsSessions.forgetSessions()
        self.faults = [:]
        self.relaying = []
        self.forgetFailingHosts()
        self.endPostOutages(retries: true)
        for address in self.heloNames.keys { self.heloNames[address]?.nextLookup = self.now }
        for provider in self.providers.values {
            provider.provider = routing.providers.provider(named: provider.name)
        }
        self.forEachDestination { destination in
            destination.reload()
            self.forgetIfUnused(destination)
        }
        for provider in self.orderedProviders { provider.refresh(self.now) }
    }

    /// The machine has gained or lost addresses.
    func use(_ pools: Pools) {
        self.routing.pools = pools
        self.forEachDestination { $0.chooseSources() }
        self.sharesChanged()
    }

    /// Whether a pool's address is not on this machine any more.
    func lacks(_ address: IPAddress?) -> Bool {
        guard let address, let service else { return false }
        return !service.checkAddresses().all.contains { $0.isOwn(address) }
    }

    /// An operator wants mail tried now: see `LeaseConsumer`.
    func flushHostCache() {
        for host in self.failingHosts.values { host.judge.admitAll() }
        self.endPostOutages(retries: false)
        self.tlsSessions.forgetSessions()
        self.forEachDestination { destination in
            destination.flushHostCache()
            self.forgetIfUnused(destination)
        }
    }

    // MARK: - Work

    func enqueue(_ leasePart: LeasePart) {
        let lease = Lease(leasePart)
        let positions = leasePart.positions
        let host = leasePart.nextHost
        // Race: 1 the lease part is made; 2 the routes change, and its host's name means another
        // sign-in; 3 it arrives here.
        guard !self.isStopping, host.generation == self.routing.generation else {
            lease.batches = 1
            self.giveBack(RecipientBatch(.mail(lease), positions))
            return
        }
        if leasePart.awaitsProvider { return self.lookUpProvider(of: host.domain, for: leasePart) }
        if self.returnsForPool(leasePart) { return }
        if let hop = host.hop, !hop.settings.connects {
            if hop.settings.maildir != nil { return self.store(lease, positions) }
            if hop.settings.posting.url != nil { return self.post(lease, positions) }
            return self.loop.execute { self.end(leasePart, by: hop.settings) }
        }
        guard let providers = self.recipientProviders(of: leasePart) else { return }
        lease.providers = providers
        if positions.count > 0, let verdict = self.holdBack(lease, firstAt: positions[0]) {
            return self.loop.execute { self.end(leasePart, verdict) }
        }
        var key = Destination.Key(name: host.name)
        key.waivesTLSPolicy =
            leasePart.delivery.work.envelope.waivesTLSPolicy && host.hop?.settings.isDirect != false
        let source = leasePart.delivery.work.throttling.earlier[text: .source]
        key.family = source.flatMap(AddressFamily.init(rawValue:))
        if let pool = self.routing.pools[leasePart.delivery.work.throttling.pool] {
            key.pool = pool.name
            key.source = source.flatMap { IPAddress($0) }
        }
        if !lease.delivery.work.throttling.ruledProviders.isEmpty,
            self.returnsForRule(
                leasePart, providers, at: self.destination(key)?.provider.name ?? host.provider)
        {
            return
        }
        guard self.confine(lease, leasePart, &key) else { return }
        let destination = self.destination(key, host)
        let step = lease.plan == nil ? self.routing.recipientsPerTransaction : 1
        var at = 0
        while at < positions.count {
            let end = min(positions.count, at + step)
            lease.batches += 1
            destination.add(RecipientBatch(.mail(lease), positions.part(at..<end)), for: host)
            at = end
        }
        destination.pump()
    }

    /// Gives back these deliveries so that an operator's action can apply: see `LeaseConsumer`.
    func recall(_ deliveries: Set<DeliveryID>) {
        self.abandonProviderLookups { deliveries.contains($0) }
        var batches = self.resting.take(recalled: deliveries)
        batches += self.maildirs.take { $0.lease?.recall(ifAmong: deliveries) == true }
        batches += self.takePosts { $0.lease?.recall(ifAmong: deliveries) == true }
        self.forEachDestination { destination in
            batches += destination.take(recalled: deliveries)
            self.forgetIfUnused(destination)
        }
        self.giveBack(batches)
    }

    /// See `LeaseConsumer`.
    func shed(_ deliveries: Set<DeliveryID>) {
        var batches: [RecipientBatch] = []
        self.forEachDestination { destination in
            batches += destination.take(untried: deliveries)
            self.forgetIfUnused(destination)
        }
        self.giveBack(batches)
    }

    func probe(_ probe: Probe, _ host: NextHost, from pool: String = "") {
        guard !self.isStopping, host.generation == self.routing.generation,
            host.hop?.settings.connects != false
        else {
            probe.answer(.unknown)
            return
        }
        var probe = probe
        probe.generation = host.generation
        var key = Destination.Key(name: host.name, pool: pool)
        if let path = probe.run?.probe.path {
            key.isProbe = true
            key.pool = self.routing.pools[path.pool]?.name ?? ""
            key.waivesTLSPolicy = QueueGroup(path.destination).isTLSOptional
        }
        let destination = self.destination(key, host)
        destination.add(RecipientBatch(.probe(probe), .range(0..<1)), for: host)
        destination.pump()
    }

    private func destination(_ key: Destination.Key) -> Destination? {
        self.places[key].map { self.list[$0] }
    }

    private func destination(_ key: Destination.Key, _ host: NextHost) -> Destination {
        if let known = self.destination(key) { return known }
        let provider = self.providerQueue(self.routing.providers.provider(named: host.provider))
        let destination = Destination(key, host: host, provider: provider, owner: self)
        provider.destinations.append(destination)
        self.places[key] = self.list.count
        self.list.append(destination)
        return destination
    }

    func forgetIfUnused(_ destination: Destination) {
        guard destination.isUnused, let place = self.places[destination.key],
            self.list[place] === destination
        else { return }
        self.places[destination.key] = nil
        self.leaveProvider(destination)
        // Move the last destination into the gap.
        let last = self.list.removeLast()
        guard last !== destination else { return }
        self.places[last.key] = place
        self.list[place] = last
    }

    func pumpSoon(_ destination: Destination) {
        let key = destination.key
        self.loop.execute { [self] in self.destination(key)?.pump() }
    }

    /// Iterates backwards, so removing a destination during the loop skips no other.
    private func forEachDestination(_ body: (Destination) -> Void) {
        var place = self.list.count - 1
        while place >= 0 {
            if place < self.list.count { body(self.list[place]) }
            place -= 1
        }
    }

    // MARK: - Connections

    private var waitingBatches: Int { self.list.reduce(0) { $0 + $1.waiting } }

    /// Takes a connection from the node's budget and from its share of `quota`. If the budget has
    /// no slot, queues the destination and closes an idle connection.
    ///
    /// - Returns: the party to which the connection is charged, or nil if none may be opened.
    func takeSlot(for destination: Destination, quota: String) -> UInt64? {
        let isReserved = exchange(&self.slots.hasReservation, with: false)
        guard let party = self.budget.take(for: destination.waitingParties, isReserved: isReserved)
        else {
            let isNew = self.slots.wait(destination)
            self.offerSlot()
            if isNew { self.closeIdleConnection(for: self.place) }
            return nil
        }
        guard self.leaseSource.takeConnection(to: quota) else {
            self.budget.giveBack(of: party)
            self.offerSlot()
            return nil
        }
        self.slots.taken += 1
        self.surge.dial(waiting: self.waitingBatches)
        return party
    }

    func awaitsSlot(_ destination: Destination) -> Bool { self.slots.isWaiting(destination) }

    /// Returns a party with mail for the destination that may take another slot, even one of the
    /// reserve.
    func smallParty(at destination: Destination) -> UInt64? {
        self.budget.firstAdmitted(of: destination.waitingParties)
    }

    func giveSlotBack(of connection: ClientConnection) {
        self.leaseSource.returnConnection(to: connection.quota)
        self.budget.giveBack(of: connection.party)
        self.slots.taken -= 1
        self.endIfDone()
        self.offerSlot()
    }

    /// Reports this loop's demand, and wakes the loop that may use a free slot. That loop calls
    /// this again, so the turns go on until no slot is free or no destination waits.
    private func offerSlot() {
        guard !self.isStopping else { return }
        switch self.budget.nextTurn(after: self.slots.demand(), of: self.place) {
        case .starved(let place): self.onLoop(at: place) { $0.serveStarved() }
        case .waiting(let place): self.onLoop(at: place) { $0.serveWaiting() }
        case nil: break
        }
    }

    private func serveStarved() {
        self.slots.hasReservation = true
        self.slots.nextStarved()?.pump()
        if exchange(&self.slots.hasReservation, with: false) { self.budget.cancelReservation() }
        self.offerSlot()
    }

    private func serveWaiting() {
        self.slots.nextWaiting()?.pump()
        self.offerSlot()
    }

    /// Asks each loop in turn, beginning with `first`, until one has an idle connection.
    private func closeIdleConnection(for first: Int) {
        if let idle = self.slots.nextIdle() { return idle.quit() }
        let next = (self.place + 1) % (self.service?.loops.count ?? 1)
        if next != first { self.onLoop(at: next) { $0.closeIdleConnection(for: first) } }
    }

    private func onLoop(at place: Int, _ body: @escaping @Sendable (DeliveryLoop) -> Void) {
        guard let other = place == self.place ? self : self.service?.loops[place] else { return }
        other.loop.execute { body(other) }
    }

    /// Whether a connection without a transaction must close for a provider that has none: if it
    /// has no more work, or is one of several at a slow provider.
    func needsSlot(of connection: ClientConnection, _ now: NIODeadline) -> Bool {
        guard self.budget.isStarving else { return false }
        let provider = connection.destination.provider
        let isSlow = connection.contact.transactions > 0 && now - connection.takenAt >= .seconds(1)
        return provider.waiting == 0 || isSlow && provider.connectionCount > 1
    }

    func noteIdle(_ connection: ClientConnection) { self.slots.noteIdle(connection) }

    /// Whether the batch's lease permits a new transaction. A probe needs no lease.
    func validity(of batch: RecipientBatch) -> LeaseValidity {
        batch.lease.map { self.leaseSource.validity(of: $0.delivery) } ?? .holds
    }

    /// Shares have changed: see `LeaseConsumer`.
    func sharesChanged() {
        guard !self.isStopping else { return }
        for provider in self.orderedProviders {
            provider.refresh(self.now)
            if provider.waiting > 0 { provider.pump() }
        }
    }

    /// The leases have lapsed: see `LeaseConsumer`.
    func cutConnections(sparesVerdicts: Bool) {
        self.cutPosts(sparesVerdicts: sparesVerdicts)
        self.forEachDestination { destination in
            for connection in destination.connections {
                if sparesVerdicts, connection.session.stage == .finalDot {
                    connection.contact.isStopping = true
                } else {
                    connection.cut()
                }
            }
        }
    }

    /// See `LeaseConsumer.findRunning`.
    var runningDeliveries: [DeliveryID] {
        let batches =
            self.list.flatMap(\.connections).compactMap(\.current) + self.maildirs.running.values
            + self.posts.values.flatMap(\.running).map(\.batch)
        return batches.compactMap { $0.lease?.delivery.id }
    }

    // MARK: - Time

    private func tick() {
        self.surge.tick(waiting: self.waitingBatches)
        let now = self.now
        if !self.refusingHosts.isEmpty {
            self.refusingHosts = self.refusingHosts.filter { $0.value > now }
        }
        self.tlsSessions.expire(now)
        self.tickProviders(now)
        if !self.failingHosts.isEmpty { self.tickSmartHosts(now) }
        self.forEachDestination { $0.tick(now) }
        self.pumpMaildirs()
        self.tickPosts(now)
        self.slots.dropBusy()
        // The limit may have risen, or this loop's demand may have ended.
        self.offerSlot()
        if !(self.leaseSource is NoLeases) {
            let sum = self.meters.connections(self.slots, on: self.loop)
            self.leaseSource.note(connections: sum.open, idle: sum.idle)
        }
        if now >= self.stopDeadlines.dots {
            let awaitsVerdicts = now < self.stopDeadlines.verdicts
            self.cutConnections(sparesVerdicts: awaitsVerdicts)
            if !awaitsVerdicts { self.abandonMaildirs() }
            self.endIfDone()
        }
    }

    // MARK: - Shutdown

    /// Starts no more transactions and gives back waiting work. The answers to final dots are
    /// awaited until `deadline`.
    func stop(by deadline: NIODeadline, _ promise: EventLoopPromise<Void>) {
        self.stopped = promise
        self.stopDeadlines = (min(deadline, self.now + Self.dotTime), deadline)
        self.isStopping = true
        self.abandonProviderLookups { _ in true }
        self.giveBack(self.maildirs.take { _ in true } + self.takePosts { _ in true })
        for batch in self.resting.takeAll() { self.giveBack(batch) }
        self.forEachDestination { destination in
            for batch in destination.takeAll() { self.giveBack(batch) }
            for connection in destination.connections { connection.stop() }
        }
        self.endIfDone()
    }

    func endIfDone() {
        guard self.isStopping, self.slots.taken == 0, self.maildirs.running.isEmpty,
            !self.isPosting,
            let stopped
        else { return }
        self.stopped = nil
        self.ticker?.cancel()
        self.ticker = nil
        self.places = [:]
        self.list = []
        for provider in self.providers.values { provider.destinations = [] }
        self.providers = [:]
        stopped.succeed()
    }
}
