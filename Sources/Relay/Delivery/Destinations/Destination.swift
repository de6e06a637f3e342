// Destination.swift - the way of leased mail to one next hop, from its arrival to its outcome.
//
// `DeliveryLoop.enqueue` divides a lease into batches, each for one SMTP transaction, and adds them
// to the destination of their next hop. The sections of this file follow a batch:
//
// 1. The batch waits in `fresh`, in the order of the provider's turns.
// 2. The destination looks up its hosts, and joins their provider.
// 3. It opens connections. `HostSelector` chooses the host, and `SourceSelector` our address. If
//    an address does not answer, an equally preferred one starts beside it.
// 4. An idle connection takes the batch, unless a pause or a rule sends it back to the queue. The
//    host's answer usually becomes the outcome, in Settlement.swift.
// 5. If the host does not take the batch, it waits in `moved` for a host that it has not tried. An
//    address to which no connection opens is not tried again in this attempt.
// 6. If no host or no time is left, the batch goes to another node or to the route's fallback, or
//    is deferred (invariant 22).
//
// For example, mx1 refuses the connection (5), so a connection opens to mx2 (3). That host answers
// 451 (4, 5). No third host exists, so the batch is deferred with that reply (6).
//
// Never     opens more connections than the node's share, or than its budget has left.
// Standard  RFC 5321 §5.1 (hosts in order), §4.5.4.1 (no attempt is spent on a dead destination).

import DequeModule
import MailPolicy
import NIOCore
import NodeAPI
import Primitives
import QueueModel
import SMTP
import Throttle

/// Confined to its loop.
final class Destination {
    enum Limit {
        /// How long a backup MX that has been silent before may take to become ready for mail.
        static let slowBackup = TimeAmount.seconds(60)
        /// An older host plan is made again, with its TLS policy. It stays in use meanwhile.
        static let planAge = TimeAmount.seconds(120)
        /// Pause in opening connections after one fails while others still work.
        static let growthPause = TimeAmount.seconds(10)
        /// All idle connections but one close after this time, to free the host for other clients.
        static let surplusAge = TimeAmount.seconds(1)
        /// A host is unusable, whatever its replies, after this many consecutive connections end
        /// without a transaction while work waits.
        static let fruitless = 3
        /// Maximum reconnects to a host, per batch and attempt, after failures caused by the
        /// previous connection.
        static let restarts = 2
        /// Maximum hosts that receive the full message in one attempt. If one host of a large
        /// provider defers it after the final dot, the others will too.
        static let wholeMessages = 2
    }
    private enum Plan {
        case none
        case finding
        case hosts(until: NIODeadline)
    }

    /// Mail that waives the domain's TLS policy has its own hosts and connections. So has mail
    /// that must come from other addresses.
    struct Key: Hashable {
        var name: String
        var waivesTLSPolicy = false
        var pool = ""
        /// The address of the last attempt, if it must be used again.
        var source: IPAddress?
        /// The same, if only its family must.
        var family: AddressFamily?
        /// The addresses of the pool that this mail may not use.
        var excluded: Set<IPAddress> = []
        /// It carries no mail; see PathProbes.swift.
        var isProbe = false
    }

    let key: Key
    unowned let owner: DeliveryLoop
    let sources: SourceSelector
    let proxies: ProxySelector
    let handover = NodeHandover()
    private let sourceWait = SourceWait()
    private(set) var hosts: HostSelector

    /// As the route of its first mail gives it.
    private(set) var host: NextHost
    private(set) var target: Target
    private(set) var hostOptions: HostOptions
    /// No route led to this destination at the last reload.
    private(set) var isAbandoned = false
    /// A guess until the MX records are known.
    private(set) var provider: ProviderQueue

    /// Ascending by turn.
    private(set) var fresh = Deque<RecipientBatch>() { didSet { self.recount() } }
    /// The batches that a connection has returned.
    private(set) var moved: [RecipientBatch] = [] { didSet { self.recount() } }
    private(set) var waiting = 0
    private(set) var connections: [ClientConnection] = []
    /// A host has refused a connection with 5yz, and none has opened since: no fallback is used.
    private(set) var wasRefused = false

    private var plan = Plan.none
    /// The settings have changed since the lookup of the TLS policy began.
    private var isPolicyOutdated = false
    private var growthPausedUntil = NIODeadline.uptimeNanoseconds(0)
    private var lastFailure: Reply?
    /// See `Limit.fruitless`.
    private var fruitless = 0
    /// Queue groups whose suspension this destination has already cleared.
    private var cleared: Set<String> = []
    /// The last number for `ClientConnection.race`.
    private var races = 0
    private var isPumping = false

    init(_ key: Key, host: NextHost, provider: ProviderQueue, owner: DeliveryLoop) {
        let way = owner.routing.way(by: host.hop, to: host.domain)
        self.provider = provider
        self.key = key
        self.host = host
        self.owner = owner
        (self.target, self.hostOptions) = way
        self.hosts = HostSelector(boundTo: key.family, owner.now)
        self.sources = SourceSelector(key, way.hostOptions, owner: owner)
        self.proxies = ProxySelector(owner: owner)
    }

    /// The name under the current routes.
    var name: String { self.key.name }
    var domain: String { self.host.domain }
    var gate: PauseGate { PauseGate(destination: self) }
    var filing: ProviderFiling { ProviderFiling(destination: self) }
    var growth: ConnectionGrowth { ConnectionGrowth(destination: self) }
    var isUnused: Bool { self.waiting == 0 && self.connections.isEmpty && !self.isFinding }
    var isFinding: Bool {
        if case .finding = self.plan { return true }
        return false
    }

    // MARK: - 1. Arrival

    /// - Parameter host: has led the batch here, under the current routes.
    func add(_ batch: RecipientBatch, for host: NextHost) {
        if self.isAbandoned { self.lead(to: host) }
        self.handover.arrived(batch)
        var batch = batch
        batch.arrivedAt = self.owner.now
        batch.turn = self.provider.takeTurn(for: batch)
        self.fresh.insertByTurn(batch, current: self.provider.turns.current)
    }

    /// Brings waiting work to idle connections, opens further ones, or gives up. Call whenever
    /// something has changed.
    func pump() {
        guard !self.isPumping, !self.owner.isStopping else { return }
        self.isPumping = true
        defer { self.isPumping = false }
        if !self.hostOptions.isRouted { self.renewPlan(self.owner.now) }
        self.serveIdle()
        self.provider.offerIdle(to: self)
        guard self.waiting > 0 else { return }
        let now = self.owner.now
        self.renewPlan(now)
        switch self.plan {
        case .finding: if !self.hosts.all.isEmpty { self.grow(now) }
        case .none:
            if self.connections.isEmpty || now >= self.growthPausedUntil { self.find() }
        case .hosts:
            self.grow(now)
            self.giveUpWhatNoHostTakes(now)
            self.filing.shedMisfiled()
            self.sourceWait.giveUpIfStuck(at: self, now)
            self.owner.forgetIfUnused(self)
        }
    }

    private func serveIdle() {
        var i = self.connections.count - 1
        while i >= 0 && self.waiting > 0 {
            // Serving a connection may close it, so check the index each time.
            if i < self.connections.count, self.connections[i].isIdle {
                self.connections[i].pull()
            }
            i -= 1
        }
    }

    /// Called by the loop's tick. A destination queued for a slot is woken when one becomes free.
    /// The tick also lets small owners pass that queue, and take a slot of the reserve.
    func tick(_ now: NIODeadline) {
        if !self.connections.isEmpty {
            for connection in self.connections { connection.check(now) }
            self.endSurplus(now)
            self.leaveSilentBackup(now)
            self.endOvertaken(now)
        }
        self.limitSearch(now)
        self.filing.fileLeases()
        self.handover.checkForStall(at: self, now)
        guard self.waiting > 0 else { return }
        if !self.owner.awaitsSlot(self) || !self.connections.isEmpty
            || self.owner.smallParty(at: self) != nil
        {
            self.pump()
        }
    }

    // MARK: - 2. Finding the hosts

    private func renewPlan(_ now: NIODeadline) {
        if case .hosts(let until) = self.plan, now >= until, self.waiting > 0 { self.find() }
    }

    private func find() {
        self.plan = .finding
        self.owner.prepareTLSPolicy(for: self)
        HostFinder(
            self.target, isAbsolute: self.hostOptions.isAbsolute, routing: self.owner.routing,
            names: self.owner.names,
            seed: self.owner.draw(), on: self.owner.loop
        ) { [self, owner = self.owner] result in
            // A lookup may outlast the service.
            defer { withExtendedLifetime(owner) {} }
            self.isPolicyOutdated = false
            if case .hosts(let hosts) = result, !self.joinProvider(of: hosts) {
                self.plan = .none
                self.hosts.forget(self.owner.now)
                return self.owner.forgetIfUnused(self)
            }
            self.owner.applyTLSPolicy(to: result, for: self) { [self] result in
                defer { withExtendedLifetime(owner) {} }
                if self.isPolicyOutdated { self.find() } else { self.found(result) }
            }
        }
    }

    /// Joins the provider of the best of these hosts.
    ///
    /// - Returns: false if that provider is on another loop, which has got the waiting mail.
    private func joinProvider(of hosts: [PlannedHost]) -> Bool {
        guard case .domain(let domain, _) = self.target, self.owner.throttle != nil else {
            return true
        }
        let directory = self.owner.routing.providers
        let provider = directory.provider(
            domain: domain, exchangers: hosts.map { ($0.preference, $0.name) })
        let names = Set(hosts.map(\.name))
        // A single host has determined the provider, so it is not foreign.
        let foreign = names.filter {
            names.count > 1 && provider.name != domain
                && directory.provider(domain: domain, exchangers: [(0, $0)]).name != provider.name
        }
        self.hosts.use(foreignNames: foreign)
        guard provider.name != self.provider.name || !self.owner.isHome(of: provider.name) else {
            return true
        }
        self.owner.service?.learn(provider: provider.name, of: self.host)
        self.retireConnections(outside: [])
        let batches = self.takeAll()
        guard self.owner.isHome(of: provider.name) else {
            self.owner.pass(batches, from: self) { $0.provider = provider.name }
            return false
        }
        // No batch waits here now, so the providers' sums of waiting mail stay right.
        self.owner.leaveProvider(self)
        self.provider = self.owner.providerQueue(provider)
        self.provider.destinations.append(self)
        self.chooseSources()
        for batch in batches { self.add(batch, for: self.host) }
        return true
    }

    private func found(_ result: HostPlanResult) {
        let now = self.owner.now
        self.plan = .none
        self.gate.returnRuledMail()
        let result = self.sources.withinStatedSource(result)
        switch self.handover.weigh(result, self.owner.judge(result, for: self), at: self) {
        case .hosts(let planned):
            self.plan = .hosts(until: now + Limit.planAge)
            self.hosts.use(planned)
            self.chooseSources()
            self.retireConnections(outside: planned)
        case .failed(let reply): self.owner.fail(self.takeAll(), reply)
        case .deferred(let reply):
            if reply.enhanced == TLSPolicies.unmet {
                self.hosts.forget(self.owner.now)
                self.retireConnections(outside: [])
            }
            if case .deferred(_, let fault) = result, fault?.label == .comesBack {
                self.owner.fail(self.take(where: \.isForPostmaster), reply)
            }
            if self.waiting > 0 { self.hostless(reply, now) }
        }
        // The result may arrive synchronously inside `pump`, which is not re-entrant.
        if self.isPumping { self.owner.pumpSoon(self) } else { self.pump() }
        self.owner.forgetIfUnused(self)
    }

    private func hostless(_ reply: Reply, _ now: NIODeadline) {
        self.lastFailure = reply
        if self.connections.isEmpty {
            self.suspend(reply)
        } else {
            self.growthPausedUntil = now + Limit.growthPause
        }
    }

    /// Call when the hosts, the provider or the settings have changed.
    func chooseSources() {
        self.sources.choose(at: self.provider, for: self.hosts.all)
        self.hosts.useSources(self.sources.families, first: self.sources.firstFamily)
        guard !self.hosts.all.isEmpty else { return }
        for connection in self.connections where !self.uses(connection.sendingIP) {
            connection.contact.isStopping = true
            connection.quit()
        }
    }

    /// Lets connections take no more work unless they meet the requirements of a new plan.
    private func retireConnections(outside planned: [PlannedHost]) {
        guard planned.isEmpty || planned.contains(where: { $0.tls != nil }) else { return }
        for connection in self.connections
        where !planned.contains(where: { $0.isEquivalent(to: connection.host) }) {
            connection.contact.isStopping = true
            connection.quit()
        }
    }

    // MARK: - 3. Opening connections

    private func grow(_ now: NIODeadline) {
        guard !self.proxies.isChecking else { return }
        self.connectBesideSlowAddress(now)
        // The connections of one race count once, or they would keep other mail from connecting.
        var opening = Set(self.connections.lazy.filter(\.isOpening).map(\.race)).count
        while true {
            let lead = self.gate.nextAdmitted(isOpening: opening > 0, now)
            guard opening < self.waiting, opening == 0 || lead?.lease?.probedCharge == nil
            else { return }
            let ready = self.sources.ready(for: self, isBesideSlow: false, now)
            guard !ready.isEmpty, !self.growth.hasEnoughConnections(now),
                let host = self.pickHost(for: lead, from: ready, now),
                self.connect(to: host, from: ready, for: lead)
            else { return }
            opening += 1
        }
    }

    /// The slow connection stays, and whichever is ready first takes the mail.
    private func connectBesideSlowAddress(_ now: NIODeadline) {
        // The report of `check route` shows one dialogue after the other.
        guard let slow = self.connections.last(where: \.isOpening), self.isSlow(slow, now),
            self.owner.trial == nil
        else { return }
        func awaitsSlow(_ batch: RecipientBatch) -> Bool {
            self.fits(batch, slow) && !self.hasReadyConnection(for: batch)
        }
        func isFree(_ address: IPAddress) -> Bool {
            self.owner.refusingHosts[address] == nil
                && !self.connections.contains { $0.host.address == address }
        }
        let batches = [
            self.moved.first(where: awaitsSlow), self.fresh.prefix(1).first(where: awaitsSlow),
        ]
        for case let batch? in batches {
            guard let host = self.hosts.pick(beside: slow.host, for: batch, now, where: isFree)
            else { continue }
            let ready = self.sources.ready(for: self, isBesideSlow: true, now)
            if self.connect(to: host, from: ready, for: batch, beside: slow) { return }
        }
    }

    private func isSlow(_ connection: ClientConnection, _ now: NIODeadline) -> Bool {
        guard connection.isOpening else { return false }
        let usual = self.growth.stallTimeout(of: connection.sendingIP)
        return now - connection.contact.openedAt >= max(usual, HostSelector.Limit.stagger)
    }

    /// Closes the slow connections once another address has taken all mail.
    private func endOvertaken(_ now: NIODeadline) {
        guard self.waiting == 0, self.connections.allSatisfy({ $0.current == nil }),
            self.connections.contains(where: { $0.host.address != self.connections[0].host.address }
            )
        else { return }
        for connection in self.connections where self.isSlow(connection, now) { connection.cut() }
    }

    /// Moved mail that no connection can carry goes first, and then fresh mail.
    private func pickHost(for lead: RecipientBatch?, from ready: [SendingIP], _ now: NIODeadline)
        -> PlannedHost?
    {
        let up = self.hosts.up(now).filter { host in
            ready.contains { $0.reaches(host.address) && !self.gate.isPaused(lead, $0, host) }
        }
        for batch in self.moved where self.fresh.isEmpty || self.isStranded(batch) {
            if let host = self.hosts.pick(for: batch, among: up, now) { return host }
        }
        if self.fresh.isEmpty { return nil }
        if now < self.growthPausedUntil && !self.connections.isEmpty { return nil }
        return self.hosts.pick(
            among: up, avoided: self.owner.refusingHosts, connected: self.connections.map(\.host),
            now)
    }

    /// - Returns: false if none of the addresses may connect, or if the node has no slot.
    private func connect(
        to host: PlannedHost, from ready: [SendingIP], for lead: RecipientBatch?,
        beside slow: ClientConnection? = nil
    ) -> Bool {
        let able = ready.filter {
            self.mayConnect($0, to: host) && !self.gate.isPaused(lead, $0, host)
        }
        guard let sendingIP = self.sources.leastUsed(self.proxies.withBestProxies(able, to: host)),
            let party = self.owner.takeSlot(for: self, quota: sendingIP.quota)
        else { return false }
        self.provider.windows[self.key.pool]?.openedConnections += 1
        self.races += 1
        let connection = ClientConnection(
            HostContact(to: host, self, from: sendingIP), party: party,
            race: slow?.race ?? self.races)
        self.connections.append(connection)
        sendingIP.connections.append(connection)
        self.owner.trial?.dials(connection)
        // If the message is a probe, no second connection must open for the paused mail.
        if let lease = lead?.lease { _ = self.gate.admit(lease, sendingIP, host) }
        connection.dial()
        return true
    }

    /// Foreign hosts get a quarter of a named provider's connections, so that they cannot block it.
    private func mayConnect(_ sendingIP: SendingIP, to host: PlannedHost) -> Bool {
        guard sendingIP.reaches(host.address) else { return false }
        return !self.provider.provider.isNamed || !self.hosts.isForeign(host)
            || sendingIP.connections.count(where: \.contact.isForeign) < max(1, sendingIP.share / 4)
    }

    /// Takes over an idle connection of another destination of the provider.
    func adopt(_ connection: ClientConnection) {
        let former = connection.destination
        former.connections.removeAll { $0 === connection }
        connection.contact.destination = self
        self.connections.append(connection)
        self.connectionOpened()
        self.owner.forgetIfUnused(former)
    }

    /// Called when a new connection is ready for mail.
    func opened(_ connection: ClientConnection) {
        self.hosts.opened(connection.host)
        self.connectionOpened()
    }

    func connectionOpened() {
        self.hosts.restartSearch(self.owner.now)
        self.handover.opened(self.owner.now)
        self.wasRefused = false
        if self.host.hop?.fallback != nil,
            self.owner.failingHosts[self.name]?.judge.defersAll != true
        {
            self.owner.service?.closeCircuit(for: self.name)
        }
        self.proxies.endExcuse()
        // A connection that ignores the domain's TLS policy proves nothing about its other mail.
        if !self.key.waivesTLSPolicy { self.clearSuspension(of: self.name) }
    }

    /// Ends the suspension of a queue group because its host works again.
    private func clearSuspension(of group: String) {
        if self.cleared.insert(group).inserted {
            self.owner.leaseSource.clearSuspension(destination: group)
        }
    }

    // MARK: - 4. A connection takes a batch

    /// The next batch for an idle connection, skipping batches that its host has refused.
    func next(for connection: ClientConnection, _ now: NIODeadline) -> RecipientBatch? {
        guard self.waiting > 0, let due = connection.sendingIP.due else { return nil }
        guard due <= now else {
            self.provider.wake(at: due)
            return nil
        }
        while var batch = self.candidate(for: connection) {
            // Race: 1 a batch is under way; 2 the routes change; 3 the batch is put back.
            let hasRoute =
                batch.lease?.host.generation == self.owner.routing.generation
                || batch.goes(to: self.host, by: self.owner.routing)
            if batch.lease?.isRecalled == true || !hasRoute {
                self.owner.giveBack(batch)
                continue
            }
            if self.owner.concludeIfLate(batch) { continue }
            if self.gate.isPaused(batch, connection.sendingIP, connection.host),
                self.gate.closedWay(of: batch, now) == nil
            {
                // The mail can leave from another address, which needs another connection.
                self.putBack(batch)
                continue
            }
            if self.awaitsProbedWay(batch, insteadOf: connection) {
                self.putBack(batch)
                continue
            }
            if let lease = batch.lease,
                let verdict = self.gate.ruleVerdict(for: lease)
                    ?? self.owner.holdBack(lease, firstAt: batch.positions[0])
                    ?? self.gate.admit(lease, connection.sendingIP, connection.host)
                    ?? connection.contact.domainVerdict(for: lease)
            {
                self.returnUntried(batch, verdict)
                continue
            }
            switch self.owner.validity(of: batch) {
            case .holds:
                if let lease = batch.lease, lease.isStray {
                    self.clearSuspension(of: lease.delivery.destination)
                }
                connection.sendingIP.begin(now)
                self.provider.serves(batch)
                batch.successBefore = self.owner.failingHosts[self.name]?.judge.lastSuccess
                return batch
            case .lapsed:
                // Keep the batch until the lease is valid again or the node session is replaced.
                self.moved.insert(batch, at: 0)
                return nil
            case .ended: self.owner.giveBack(batch)
            }
        }
        return nil
    }

    func candidate(for connection: ClientConnection) -> RecipientBatch? {
        guard !self.owner.isStopping else { return nil }
        if !self.moved.isEmpty,
            let i = self.moved.firstIndex(where: { self.fits($0, connection) })
        {
            return self.moved.remove(at: i)
        }
        let isAdmitted =
            self.key.family == nil || self.hosts.admits(connection.host, self.owner.now)
        return isAdmitted ? self.fresh.popFirst() : nil
    }

    /// Whether the connection may carry the batch. Its host must be untried. A batch that failed
    /// because of connection reuse also needs an unused connection.
    func fits(_ batch: RecipientBatch, _ connection: ClientConnection) -> Bool {
        self.hosts.may(batch, goTo: connection.host, self.owner.now)
            && (batch.restarts == 0 || connection.contact.transactions == 0)
            && !self.gate.isPaused(batch, connection.sendingIP, connection.host)
            && !self.awaitsProbedWay(batch, insteadOf: connection)
    }

    /// Whether the batch is the probe of a paused address, whose connection is about to open. If
    /// another address took the batch, the pause would go on without a test.
    private func awaitsProbedWay(_ batch: RecipientBatch, insteadOf other: ClientConnection) -> Bool
    {
        guard let lease = batch.lease, lease.probedCharge != nil,
            !self.gate.isProbed(by: lease, on: other)
        else { return false }
        return self.connections.contains {
            $0.isOpening && !self.isSlow($0, self.owner.now)
                && self.gate.isProbed(by: lease, on: $0)
        }
    }

    func hasWork(for connection: ClientConnection) -> Bool {
        !self.fresh.isEmpty || self.moved.contains { self.fits($0, connection) }
    }

    /// Whether no existing connection can carry the batch.
    func isStranded(_ batch: RecipientBatch) -> Bool {
        !self.connections.contains { self.fits(batch, $0) }
    }

    private func hasReadyConnection(for batch: RecipientBatch) -> Bool {
        self.connections.contains { !$0.isOpening && !$0.isLeaving && self.fits(batch, $0) }
    }

    /// Whether this connection should close so that moved work can connect to another host. It
    /// takes its own moved work first, or two batches could keep closing each other's connection.
    func wantsSlot(of connection: ClientConnection) -> Bool {
        guard self.moved.contains(where: { self.isStranded($0) }),
            self.sources.all.allSatisfy(\.isFull),
            !self.moved.contains(where: { self.fits($0, connection) })
        else { return false }
        return self.connections.first { !$0.isOpening } === connection
    }

    /// If another host has deferred the batch in this attempt, that reply is the result.
    func returnUntried(_ batch: RecipientBatch, _ verdict: Verdict) {
        self.filing.fileDeferred(batch)
        self.owner.conclude(
            batch, batch.lastVerdict.flatMap { $0.kind == .deferred ? $0 : nil } ?? verdict)
    }

    /// Closes surplus idle connections. Keeps the last one, which gets work first.
    private func endSurplus(_ now: NIODeadline) {
        guard let last = self.connections.last(where: { $0.isIdle }) else { return }
        for connection in self.connections where connection !== last {
            if connection.isIdle(since: now - Limit.surplusAge) { connection.quit() }
        }
    }

    // MARK: - 5. A host fails

    /// Requeues a batch without marking any host as tried.
    func putBack(_ batch: RecipientBatch) {
        if self.owner.isStopping || batch.lease?.isRecalled == true {
            self.owner.giveBack(batch)
        } else {
            self.moved.insert(batch, at: 0)
        }
    }

    /// Requeues a batch that `host` did not accept, for another host.
    ///
    /// - Parameter verdict: the result if no other host can be tried.
    func move(_ batch: RecipientBatch, from host: PlannedHost, _ verdict: Verdict) {
        var batch = batch
        if batch.tried.isEmpty {
            // Mail that has waited long for its turn still gets time for another host.
            batch.deadline = max(
                batch.arrivedAt + HostSelector.Limit.attempt,
                self.owner.now + HostSelector.Limit.reserve)
        }
        batch.tried.append(host.address)
        batch.lastVerdict = verdict
        if self.owner.isStopping || batch.lease?.isRecalled == true {
            self.owner.giveBack(batch)
        } else {
            self.moved.append(batch)
        }
    }

    /// Whether a better MX host answers, and is avoided after a reply about a rate or a block.
    /// A backup MX gets little mail, so it is often misconfigured without anybody noticing.
    ///
    /// - Parameter forAnyCause: the better host need only be reachable, and need not be avoided.
    func standsIn(_ host: PlannedHost, forAnyCause: Bool = false) -> Bool {
        !self.provider.provider.isNamed
            && self.hosts.reachable(self.owner.now).contains {
                $0.preference < host.preference
                    && (forAnyCause || self.owner.refusingHosts[$0.address] != nil)
            }
    }

    /// See `wasRefused`.
    func noteRefusal() { self.wasRefused = true }

    /// Called when a connection has ended and has settled or requeued its batch.
    func connectionEnded(_ connection: ClientConnection, _ remedy: HostRemedy, _ reply: Reply) {
        self.owner.trial?.failed(reply)
        self.connections.removeAll { $0 === connection }
        connection.sendingIP.connections.removeAll { $0 === connection }
        self.owner.giveSlotBack(of: connection)
        let host = connection.host
        if connection.hasReachedOwnCluster { self.keepHosts(betterThan: host) }
        if connection.contact.transactions > 0 {
            self.fruitless = 0
        } else if reply.code >= 400 && self.waiting > 0 {
            self.fruitless += 1
        }
        switch remedy {
        case .reconnect where self.fruitless < Limit.fruitless, .sameHostInPlain: break
        case .reconnect, .nextHost:
            self.fruitless = 0
            self.proxies.blameHost(of: connection) { self.leaveAlone(host, reply, self.owner.now) }
        }
        self.provider.pump(after: self)
        self.owner.forgetIfUnused(self)
    }

    /// A relay that is one of a domain's MX hosts may use only the better ones (RFC 5321 §5.1).
    private func keepHosts(betterThan own: PlannedHost) {
        let planned = self.hosts.all
        guard planned.contains(own) else { return }
        let better = planned.filter { $0.preference < own.preference }
        if self.isFinding { return self.hosts.use(better) }
        let loop = HostPlan.comesBack(self.domain, isRoute: self.hostOptions.isRouted)
        self.found(better.isEmpty ? loop : .hosts(better))
    }

    private func leaveAlone(_ host: PlannedHost, _ reply: Reply, _ now: NIODeadline) {
        self.lastFailure = reply
        let working = self.connections.count { !$0.isOpening && $0.host.isEquivalent(to: host) }
        if working > 0 {
            self.growthPausedUntil = now + Limit.growthPause
        } else {
            self.hosts.failed(host, now)
            if !self.hosts.reachable(now).contains(where: { $0.name == host.name }) {
                self.owner.names.forgetHost(host.name)
            }
        }
    }

    /// Ends the connections to hosts that have had their part of the attempt's time.
    private func limitSearch(_ now: NIODeadline) {
        guard self.waiting > 0, self.connections.allSatisfy(\.isOpening) else {
            return self.hosts.restartSearch(now)
        }
        guard !self.connections.isEmpty else { return }
        self.hosts.countSearchTime(now)
        for connection in self.connections.filter({ self.hosts.isOutOfTime($0.host) }) {
            let text = "no answer from \(connection.host.place) in the time of one attempt"
            connection.leave(.nextHost, Reply(451, EnhancedCode(4, 4, 1), text))
        }
    }

    /// Closes the connections to a backup MX that does not greet, so that new mail tries the better
    /// host. The backup may only be slow, so it gets more time when it is next needed.
    private func leaveSilentBackup(_ now: NIODeadline) {
        let silent = self.connections.first {
            let isKnown = self.owner.refusingHosts[$0.host.address] != nil
            return $0.isOpening
                && now - $0.contact.begunAt
                    >= (isKnown ? Limit.slowBackup : NodeHandover.Limit.opening)
                && self.standsIn($0.host)
        }
        guard let host = silent?.host else { return }
        self.owner.refusingHosts[host.address] = now + .hours(3)
        self.hosts.failed(host, now)
        // The host counts as tried. Otherwise mail could wait for two silent backups in turn.
        for batch in self.take(where: { $0.lastVerdict != nil }) {
            if let verdict = batch.lastVerdict { self.move(batch, from: host, verdict) }
        }
        for connection in self.connections where connection.isOpening && connection.host == host {
            connection.cut()
        }
    }

    // MARK: - 6. No host or no time is left

    private func giveUpWhatNoHostTakes(_ now: NIODeadline) {
        guard !self.moved.isEmpty || self.connections.isEmpty else { return }
        let up = self.hosts.reachable(now)
        var kept: [RecipientBatch] = []
        var given: [RecipientBatch] = []
        for var batch in self.moved {
            // The other family may stay busy for as long as the batch's own is blocked.
            let hosts = batch.family == nil ? up : self.sources.unblocked(up, at: now)
            let hasHost =
                hosts.contains { self.hosts.isLeft($0, for: batch, now) } || !self.isStranded(batch)
            if hasHost, now >= batch.deadline, !self.hasReadyConnection(for: batch) {
                // The mail must not fail for what one host lacks, while another host is untried.
                if batch.lastVerdict?.kind == .failed { batch.lastVerdict = nil }
                given.append(batch)
            } else if hasHost || (batch.tried.isEmpty && !self.connections.isEmpty) {
                kept.append(batch)
            } else if batch.tried.isEmpty {
                // No host was tried, so treat the batch as fresh.
                self.fresh.append(batch)
            } else {
                given.append(batch)
            }
        }
        self.moved = kept
        for batch in given {
            if let last = batch.lastVerdict, self.owner.fallBack(batch, after: [last], from: self) {
                continue
            }
            self.filing.fileDeferred(batch)
            self.owner.putOff(batch)
        }
        if !self.fresh.isEmpty && self.connections.isEmpty && up.isEmpty
            && !self.sources.all.isEmpty
        {
            self.suspend(self.lastFailure ?? Self.noHost)
        }
    }

    private static let noHost = Reply(451, EnhancedCode(4, 4, 1), "no host could be reached")

    /// No host is usable. Returns all waiting work to the queue, which schedules the retry.
    private func suspend(_ reply: Reply) {
        self.plan = .none
        self.hosts.forget(self.owner.now)
        self.cleared = []
        defer { self.wasRefused = false }
        if self.handover.asksSecondNode(after: reply, at: self) { return }
        guard self.proxies.excusesHosts else { return self.owner.suspend(self, reply) }
        // A suspension would also stop the mail of other pools.
        defer { self.proxies.endExcuse() }
        if self.owner.fallBack(from: self, reply) { return }
        for batch in self.takeAll() { self.owner.conclude(batch, Verdict(.deferred, reply)) }
    }

    // MARK: - Removing waiting mail

    /// Removes and returns all waiting batches.
    func takeAll() -> [RecipientBatch] {
        var all = self.moved
        self.moved = []
        while let batch = self.fresh.popFirst() { all.append(batch) }
        return all
    }

    /// Removes and returns the waiting batches that match.
    func take(where isWanted: (RecipientBatch) -> Bool) -> [RecipientBatch] {
        var taken = self.moved.filter(isWanted)
        self.moved.removeAll(where: isWanted)
        for _ in 0..<self.fresh.count {
            guard let batch = self.fresh.popFirst() else { break }
            if isWanted(batch) { taken.append(batch) } else { self.fresh.append(batch) }
        }
        return taken
    }

    /// Marks these deliveries as recalled and removes their waiting batches. Running ones finish.
    func take(recalled deliveries: Set<DeliveryID>) -> [RecipientBatch] {
        for connection in self.connections {
            connection.current?.lease?.recall(ifAmong: deliveries)
        }
        return self.take { $0.lease?.recall(ifAmong: deliveries) == true }
    }

    /// Removes those of these leases of which all batches wait for their first host.
    func take(untried deliveries: Set<DeliveryID>) -> [RecipientBatch] {
        guard !self.hosts.all.isEmpty else { return [] }
        var untried: [DeliveryID: Int] = [:]
        for batch in self.fresh {
            guard let lease = batch.lease, !lease.isShared, deliveries.contains(lease.delivery.id)
            else { continue }
            untried[lease.delivery.id, default: 0] += 1
        }
        guard !untried.isEmpty else { return [] }
        return self.take { $0.lease.map { untried[$0.delivery.id] == $0.batches } ?? false }
    }

    private func recount() {
        let count = self.fresh.count + self.moved.count
        self.provider.waiting += count - self.waiting
        self.waiting = count
    }

    // MARK: - Settings

    /// Applies new settings. Gives back rerouted batches. The next connection resolves
    /// the hosts again.
    func reload() {
        let routing = self.owner.routing
        self.flushHostCache()
        self.isPolicyOutdated = true
        // The new settings may demand more of TLS than these connections have proven.
        if !self.hostOptions.isRouted || self.name.contains(TLSOverrides.mark) {
            self.retireConnections(outside: [])
        }
        // The plain name of a domain means its MX hosts under any settings.
        let hop = self.host.hop.flatMap { routing.table.hop(named: $0.name) }
        let host = routing.nextHost(by: hop, to: self.domain)
        if host.name == self.name { self.lead(to: host) } else { self.isAbandoned = true }
        for batch in self.takeAll() {
            if !self.isAbandoned, batch.goes(to: self.host, by: routing) {
                self.fresh.append(batch)
            } else {
                self.owner.giveBack(batch)
            }
        }
    }

    /// - Parameter host: what this destination's name means under the current routes.
    private func lead(to host: NextHost) {
        // While it was abandoned, its hosts may have been planned for a domain without an override.
        if self.isAbandoned, self.name.contains(TLSOverrides.mark) {
            self.flushHostCache()
            self.retireConnections(outside: [])
        }
        self.isAbandoned = false
        self.host = host
        let way = self.owner.routing.way(by: host.hop, to: host.domain)
        guard way.target != self.target || way.hostOptions != self.hostOptions else { return }
        (self.target, self.hostOptions) = way
        self.sources.use(way.hostOptions)
        self.flushHostCache()
        // They may be signed in for other senders than those whose mail comes here now.
        self.retireConnections(outside: [])
    }

    /// Forgets the hosts and their failures, which may have been fixed. Closes idle connections, so
    /// the next connection resolves the hosts again.
    func flushHostCache() {
        self.hosts.forget(self.owner.now)
        if case .hosts = self.plan { self.plan = .none }
        for connection in self.connections where connection.isIdle { connection.quit() }
    }
}
