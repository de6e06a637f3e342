// Destination.swift - one next host's waiting work, its addresses, its connections.
//
// Takes     batches of work; connection events.
// Gives     batches to idle connections; outcomes for batches that no host accepts.
// Never     opens more connections than the node's share, or than the loop has left.
// Standard  RFC 5321 §5.1 (hosts in order), §4.5.4.1 (no attempt is spent on a dead destination).
//
//   batches ─▶ fresh ──┐            ┌─▶ connection ── finished ─▶ settle, ask for more
//             moved ──┴─ next(for:)┘        └─ elsewhere ─▶ moved (with the host in `tried`)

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
        /// How long an unusable host is skipped.
        static let hostPause = TimeAmount.seconds(60)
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
    /// A guess until the MX records are known.
    var provider: ProviderQueue {
        didSet {
            oldValue.waiting -= self.waiting
            self.provider.waiting += self.waiting
        }
    }
    /// Names of its hosts that are not the provider's. Anyone can list a provider's host beside
    /// their own, so these must not speak for the provider.
    var foreignHosts: Set<String> = []
    /// Those that may carry its mail and reach one of its hosts.
    var sendingIPs: [SendingIP] = []
    /// As of the last `chooseSendingIPs`.
    var hasBothFamilies = false
    /// The name under the current routes.
    var name: String { self.key.name }
    /// As the route of its first mail gives it.
    private(set) var host: NextHost
    var domain: String { self.host.domain }
    /// A host has refused a connection with 5yz, and none has opened since: no fallback is used.
    var wasRefused = false
    /// No route led to this destination at the last reload.
    private(set) var isAbandoned = false
    private(set) var target: Target
    private(set) var hostOptions: HostOptions
    unowned let owner: DeliveryLoop
    /// Ascending by turn.
    private(set) var fresh = Deque<RecipientBatch>() { didSet { self.recount() } }
    private(set) var moved: [RecipientBatch] = [] { didSet { self.recount() } }
    private(set) var waiting = 0
    var connections: [ClientConnection] = []
    var hosts = HostList()
    private var plan = Plan.none
    /// The settings have changed since the lookup of the TLS policy began.
    private var isPolicyOutdated = false
    var growthPausedUntil = NIODeadline.uptimeNanoseconds(0)
    var lastFailure: Reply?
    var proxyTrials = ProxyTrials()
    var approach = Approach()
    /// Queue groups whose suspension this destination has already cleared.
    private var cleared: Set<String> = []
    private var isPumping = false
    /// See `Limit.fruitless`.
    var fruitless = 0
    /// Since when work has waited with neither a connection nor a share.
    var sharelessSince: NIODeadline?
    /// Index in the loop's list of destinations.
    var place = 0
    /// Whether this destination is queued for one of the loop's connection slots.
    var awaitsSlot = false
    var awaitsFirstSlot = false

    init(_ key: Key, host: NextHost, provider: ProviderQueue, owner: DeliveryLoop) {
        self.provider = provider
        self.key = key
        self.host = host
        self.owner = owner
        (self.target, self.hostOptions) = owner.routing.way(by: host.hop, to: host.domain)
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
        self.flushHostCache()
        // They may be signed in for other senders than those whose mail comes here now.
        self.retireConnections(outside: [])
    }

    /// Forgets the hosts and their failures, which may have been fixed. Closes idle connections, so
    /// the next connection resolves the hosts again.
    func flushHostCache() {
        self.hosts.forget()
        if case .hosts = self.plan { self.plan = .none }
        for connection in self.connections where connection.isIdle { connection.quit() }
    }

    private func recount() {
        let count = self.fresh.count + self.moved.count
        self.provider.waiting += count - self.waiting
        self.waiting = count
    }

    var isUnused: Bool { self.waiting == 0 && self.connections.isEmpty && !self.isFinding }
    var isFinding: Bool {
        if case .finding = self.plan { return true }
        return false
    }

    // MARK: - Work

    /// - Parameter host: has led the batch here, under the current routes.
    func add(_ batch: RecipientBatch, for host: NextHost) {
        if self.isAbandoned { self.lead(to: host) }
        if let lease = batch.lease { self.approach.opinion = lease.opinion }
        var batch = batch
        batch.turn = self.provider.takeTurn(for: batch)
        self.fresh.insertByTurn(batch, current: self.provider.turns.current)
    }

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
            if self.isPaused(batch, connection.sendingIP, connection.host),
                self.closedWay(of: batch, now) == nil
            {
                // The mail can leave from another address, which needs another connection.
                self.putBack(batch)
                continue
            }
            if let lease = batch.lease,
                let verdict = self.ruleVerdict(for: lease)
                    ?? self.owner.holdBack(lease, firstAt: batch.positions[0])
                    ?? self.admit(lease, connection.sendingIP, connection.host)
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
        let isAdmitted = self.key.family == nil || self.admits(connection.host, self.owner.now)
        return isAdmitted ? self.fresh.popFirst() : nil
    }

    /// Whether the connection may carry the batch. Its host must be untried. A batch that failed
    /// because of connection reuse also needs an unused connection.
    func fits(_ batch: RecipientBatch, _ connection: ClientConnection) -> Bool {
        self.may(batch, goTo: connection.host, self.owner.now)
            && (batch.restarts == 0 || connection.contact.transactions == 0)
            && !self.isPaused(batch, connection.sendingIP, connection.host)
    }

    func hasWork(for connection: ClientConnection) -> Bool {
        !self.fresh.isEmpty || self.moved.contains { self.fits($0, connection) }
    }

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
        batch.tried.append(host.address)
        batch.lastVerdict = verdict
        if self.owner.isStopping || batch.lease?.isRecalled == true {
            self.owner.giveBack(batch)
        } else {
            self.moved.append(batch)
        }
    }

    /// Whether the batch has another host to try if `host` refuses it.
    func hasAlternative(to host: PlannedHost, for batch: RecipientBatch) -> Bool {
        self.hosts.hasOther(than: host.address, triedBefore: batch.tried, self.owner.now)
    }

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

    // MARK: - Pump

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
        case .finding: if !self.hosts.hosts.isEmpty { self.grow(now) }
        case .none:
            if self.connections.isEmpty || now >= self.growthPausedUntil { self.find() }
        case .hosts:
            self.grow(now)
            self.giveUpWhatNoHostTakes(now)
            self.shedMisfiled()
            self.giveUpIfStuck(now)
            self.owner.forgetIfUnused(self)
        }
    }

    private func renewPlan(_ now: NIODeadline) {
        if case .hosts(let until) = self.plan, now >= until, self.waiting > 0 { self.find() }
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

    private func find() {
        self.plan = .finding
        self.owner.prepareTLSPolicy(for: self)
        HostFinder(
            self.target, routing: self.owner.routing, names: self.owner.names,
            seed: self.owner.draw(), on: self.owner.loop
        ) { [self, owner = self.owner] result in
            // A lookup may outlast the service.
            defer { withExtendedLifetime(owner) {} }
            self.isPolicyOutdated = false
            if case .hosts(let hosts) = result, !self.joinProvider(of: hosts) {
                self.plan = .none
                self.hosts.forget()
                return self.owner.forgetIfUnused(self)
            }
            self.owner.applyTLSPolicy(to: result, for: self) { [self] result in
                defer { withExtendedLifetime(owner) {} }
                if self.isPolicyOutdated { self.find() } else { self.found(result) }
            }
        }
    }

    func found(_ result: HostPlanResult) {
        let now = self.owner.now
        self.plan = .none
        self.returnRuledMail()
        let result = self.withinStatedSource(result)
        switch self.weigh(result, self.owner.judge(result, for: self)) {
        case .hosts(let planned):
            self.plan = .hosts(until: now + Limit.planAge)
            self.hosts.use(planned)
            self.chooseSendingIPs()
            self.retireConnections(outside: planned)
        case .failed(let reply): self.owner.fail(self.takeAll(), reply)
        case .deferred(let reply):
            if reply.enhanced == TLSPolicies.unmet {
                self.hosts.forget()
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

    /// Whether no existing connection can carry the batch.
    func isStranded(_ batch: RecipientBatch) -> Bool {
        !self.connections.contains { self.fits(batch, $0) }
    }

    /// Whether this connection should close so that moved work can connect to another host. It
    /// takes its own moved work first, or two batches could keep closing each other's connection.
    func wantsSlot(of connection: ClientConnection) -> Bool {
        guard self.moved.contains(where: { self.isStranded($0) }),
            self.sendingIPs.allSatisfy(\.isFull),
            !self.moved.contains(where: { self.fits($0, connection) })
        else { return false }
        return self.connections.first { !$0.isOpening } === connection
    }

    private func giveUpWhatNoHostTakes(_ now: NIODeadline) {
        guard !self.moved.isEmpty || self.connections.isEmpty else { return }
        let up = self.reachableHosts(now)
        var kept: [RecipientBatch] = []
        var given: [RecipientBatch] = []
        for batch in self.moved {
            // The other family may stay busy for as long as the batch's own is blocked.
            let hosts = batch.family == nil ? up : self.unblockedHosts(now, at: now)
            let hasHost =
                hosts.contains { self.may(batch, goTo: $0.planned, now) } || !self.isStranded(batch)
            if hasHost || (batch.tried.isEmpty && !self.connections.isEmpty) {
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
            self.fileDeferred(batch)
            self.owner.putOff(batch)
        }
        if !self.fresh.isEmpty && self.connections.isEmpty && up.isEmpty && !self.sendingIPs.isEmpty
        {
            self.suspend(self.lastFailure ?? Self.noHost)
        }
    }

    private static let noHost = Reply(451, EnhancedCode(4, 4, 1), "no host could be reached")

    /// No host is usable. Returns all waiting work to the queue, which schedules the retry.
    private func suspend(_ reply: Reply) {
        self.plan = .none
        self.hosts.forget()
        self.cleared = []
        defer { self.wasRefused = false }
        if self.asksSecondNode(after: reply) { return }
        guard self.proxyTrials.excusesHosts else { return self.owner.suspend(self, reply) }
        // A suspension would also stop the mail of other pools.
        defer { self.proxyTrials.excusesHosts = false }
        if self.owner.fallBack(from: self, reply) { return }
        for batch in self.takeAll() { self.owner.conclude(batch, Verdict(.deferred, reply)) }
    }

    // MARK: - Connections

    /// Ends the suspension of a queue group because its host works again.
    func clearSuspension(of group: String) {
        if self.cleared.insert(group).inserted {
            self.owner.leaseSource.clearSuspension(destination: group)
        }
    }
}
