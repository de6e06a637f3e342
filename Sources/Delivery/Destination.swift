// Destination.swift - one next host's waiting work, its addresses, its connections.
//
// Takes     pieces of work; connection events.
// Gives     pieces to idle connections; outcomes for pieces that no host accepts.
// Never     opens more connections than the node's share, or than the loop has left.
// Standard  RFC 5321 §5.1 (hosts in order), §4.5.4.1 (no attempt is spent on a dead destination).
//
//   pieces ─▶ fresh ──┐            ┌─▶ connection ── finished ─▶ settle, ask for more
//             moved ──┴─ next(for:)┘        └─ elsewhere ─▶ moved (with the host in `tried`)

import Cluster
import DequeModule
import MailQueue
import NIOCore
import Primitives
import SMTP

/// Confined to its loop.
final class Destination {
    enum Limit {
        /// How long an unusable host is skipped.
        static let hostPause = TimeAmount.seconds(60)
        /// An older host plan is made again, with its TLS policy. It stays in use meanwhile.
        static let planAge = TimeAmount.seconds(120)
        /// Pause in opening connections after one fails while others still work.
        static let growthPause = TimeAmount.seconds(10)
        /// All idle connections but one close after this time, to free the host for other clients.
        static let surplusAge = TimeAmount.seconds(1)
        /// Minimum interval between requests to the leader for a larger connection share.
        static let requestPause = TimeAmount.seconds(1)
        /// A host is unusable, whatever its replies, after this many consecutive connections end
        /// without a transaction while work waits.
        static let fruitless = 3
        /// Maximum reconnects to a host, per piece and attempt, after failures caused by the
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

    /// Mail that waives the domain's TLS policy has its own hosts and connections.
    struct Key: Hashable {
        var name: String
        var waivesTLSPolicy: Bool
    }

    let key: Key
    /// The domain's other destination. Both count against one connection share.
    weak var twin: Destination?
    /// The name under the current routes; the key for connection limits.
    var name: String { self.key.name }
    /// The domain used for route lookups.
    private(set) var domain: String
    /// No route led to this destination at the last reload.
    private(set) var isAbandoned = false
    private(set) var target: Target
    private(set) var manners: HostManners
    unowned let owner: DeliveryLoop
    private(set) var fresh = Deque<Piece>()
    private(set) var moved: [Piece] = []
    private(set) var connections: [ClientConnection] = []
    var hosts = HostList()
    private var plan = Plan.none
    /// The settings have changed since the lookup of the TLS policy began.
    private var isPolicyOutdated = false
    var growthPausedUntil = NIODeadline.uptimeNanoseconds(0)
    var lastFailure: Reply?
    /// Queue groups whose suspension this destination has already cleared.
    private var cleared: Set<String> = []
    private var isPumping = false
    private var requestsFrom = NIODeadline.uptimeNanoseconds(0)
    /// See `Limit.fruitless`.
    var fruitless = 0
    /// The connection share at its last change. A single node never gets an update.
    var share = Int.max
    /// Since when work has waited with neither a connection nor a share.
    var sharelessSince: NIODeadline?
    /// Index in the loop's list of destinations.
    var place = 0
    /// Whether this destination is queued for one of the loop's connection slots.
    var awaitsSlot = false

    init(_ key: Key, domain: String, owner: DeliveryLoop) {
        self.key = key
        self.domain = domain
        self.owner = owner
        (self.target, self.manners) = owner.routing.way(to: domain)
    }

    // MARK: - Settings

    /// Applies new settings. Gives back rerouted pieces. The next connection resolves
    /// the hosts again.
    func reload() {
        let table = self.owner.routing.table
        self.lookAnew()
        self.isPolicyOutdated = true
        // The new settings may demand more of TLS than these connections have proven.
        if !self.manners.isRouted { self.retireConnections(outside: []) }
        for piece in self.takeAll() {
            if piece.goes(to: self.name, by: table) {
                self.fresh.append(piece)
            } else {
                self.owner.giveBack(piece)
            }
        }
        if table.destination(for: self.domain) == self.name {
            self.lead(by: self.domain)
        } else if let piece = self.fresh.first {
            self.lead(by: table.domain(piece.domain))
        } else {
            self.isAbandoned = true
        }
    }

    /// - Parameter domain: a domain that currently routes to this destination.
    private func lead(by domain: String) {
        self.isAbandoned = false
        self.domain = domain
        let way = self.owner.routing.way(to: domain)
        guard way.target != self.target || way.manners != self.manners else { return }
        (self.target, self.manners) = way
        self.lookAnew()
    }

    /// Forgets the hosts and their failures, which may have been fixed. Closes idle connections, so
    /// the next connection resolves the hosts again.
    func lookAnew() {
        self.hosts.forget()
        if case .hosts = self.plan { self.plan = .none }
        for connection in self.connections where connection.isIdle { connection.quit() }
    }

    var waiting: Int { self.fresh.count + self.moved.count }
    var isUnused: Bool { self.waiting == 0 && self.connections.isEmpty && !self.isFinding }
    private var isFinding: Bool {
        if case .finding = self.plan { return true }
        return false
    }

    // MARK: - Work

    /// - Parameter domain: a recipient domain of the piece that routes to this destination.
    func add(_ piece: Piece, domain: String) {
        if self.isAbandoned { self.lead(by: domain) }
        self.fresh.append(piece)
    }

    /// The next piece for an idle connection, skipping pieces that its host has refused.
    func next(for connection: ClientConnection) -> Piece? {
        while let piece = self.candidate(for: connection) {
            if piece.lease?.isRecalled == true {
                self.owner.giveBack(piece)
                continue
            }
            switch self.owner.standing(of: piece) {
            case .holds:
                if let lease = piece.lease, lease.isStray {
                    self.clearSuspension(of: lease.delivery.destination)
                }
                return piece
            case .lapsed:
                // Keep the piece until the lease is valid again or the node session is replaced.
                self.moved.insert(piece, at: 0)
                return nil
            case .ended: self.owner.giveBack(piece)
            }
        }
        return nil
    }

    private func candidate(for connection: ClientConnection) -> Piece? {
        guard !self.owner.isStopping else { return nil }
        if !self.moved.isEmpty,
            let i = self.moved.firstIndex(where: { Self.fits($0, connection) })
        {
            return self.moved.remove(at: i)
        }
        return self.fresh.popFirst()
    }

    /// Whether the connection may carry the piece. Its host must be untried. A piece that failed
    /// because of connection reuse also needs an unused connection.
    private static func fits(_ piece: Piece, _ connection: ClientConnection) -> Bool {
        !piece.tried.contains(connection.host.address)
            && (piece.restarts == 0 || connection.transactions == 0)
    }

    /// Requeues a piece without marking any host as tried.
    func putBack(_ piece: Piece) {
        if self.owner.isStopping || piece.lease?.isRecalled == true {
            self.owner.giveBack(piece)
        } else {
            self.moved.insert(piece, at: 0)
        }
    }

    /// Requeues a piece that `host` did not accept, for another host.
    ///
    /// - Parameter verdict: the result if no other host can be tried.
    func move(_ piece: Piece, from host: PlannedHost, _ verdict: Verdict) {
        var piece = piece
        piece.tried.append(host.address)
        piece.lastVerdict = verdict
        if self.owner.isStopping || piece.lease?.isRecalled == true {
            self.owner.giveBack(piece)
        } else {
            self.moved.append(piece)
        }
    }

    /// Whether the piece has another host to try if `host` refuses it.
    func hasAlternative(to host: PlannedHost, for piece: Piece) -> Bool {
        self.hosts.hasOther(than: host.address, triedBefore: piece.tried, .now())
    }

    /// Removes and returns all waiting pieces.
    func takeAll() -> [Piece] {
        var all = self.moved
        self.moved = []
        while let piece = self.fresh.popFirst() { all.append(piece) }
        return all
    }

    /// Removes and returns the waiting pieces that match.
    func take(where isWanted: (Piece) -> Bool) -> [Piece] {
        var taken = self.moved.filter(isWanted)
        self.moved.removeAll(where: isWanted)
        for _ in 0..<self.fresh.count {
            guard let piece = self.fresh.popFirst() else { break }
            if isWanted(piece) { taken.append(piece) } else { self.fresh.append(piece) }
        }
        return taken
    }

    /// Marks these deliveries as recalled and removes their waiting pieces. Running ones finish.
    func take(recalled deliveries: Set<DeliveryID>) -> [Piece] {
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
        if !self.manners.isRouted { self.renewPlan(.now()) }
        self.serveIdle()
        guard self.waiting > 0 else { return }
        let now = NIODeadline.now()
        self.renewPlan(now)
        switch self.plan {
        case .finding: if !self.hosts.hosts.isEmpty { self.grow(now) }
        case .none:
            if self.connections.isEmpty || now >= self.growthPausedUntil { self.find() }
        case .hosts:
            self.grow(now)
            self.giveUpWhatNoHostTakes(now)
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
        HostFinder(
            self.target, routing: self.owner.routing, names: self.owner.names,
            seed: self.owner.draw(), on: self.owner.loop
        ) { [self] result in
            self.isPolicyOutdated = false
            self.owner.applyTLSPolicy(to: result, for: self) { [self] result in
                if self.isPolicyOutdated { self.find() } else { self.found(result) }
            }
        }
    }

    private func found(_ result: HostPlanResult) {
        let now = NIODeadline.now()
        self.plan = .none
        switch self.owner.judge(result, for: self) {
        case .hosts(let planned):
            self.plan = .hosts(until: now + Limit.planAge)
            self.hosts.use(planned)
            self.retireConnections(outside: planned)
        case .failed(let reply): self.owner.fail(self.takeAll(), reply)
        case .deferred(let reply):
            if reply.enhanced == TLSPolicies.unmet {
                self.hosts.forget()
                self.retireConnections(outside: [])
            }
            if case .deferred(_, .comesBack?) = result {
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

    private func grow(_ now: NIODeadline) {
        var opening = self.connections.reduce(0) { $0 + ($1.isOpening ? 1 : 0) }
        let restraint = self.owner.restraint(of: self, now)
        let openingMax = restraint == nil ? self.waiting : min(1, self.waiting)
        guard opening < openingMax else { return }
        let share = self.owner.share(of: self)
        let beside = self.twin?.connections.count ?? 0
        if self.connections.count + beside >= share { self.requestShare(now) }
        let limit = min(share, restraint?.connections ?? Int.max) - beside
        while opening < openingMax && self.connections.count < limit {
            guard let host = self.pick(now), self.owner.takeSlot(for: self) else { return }
            opening += 1
            self.connections.append(ClientConnection(to: host.planned, self))
            self.connections[self.connections.count - 1].dial()
        }
    }

    /// The leader allocates shares by the destination name in each lease. Rerouted work has a
    /// different name, so it must request a share explicitly.
    private func requestShare(_ now: NIODeadline) {
        guard now >= self.requestsFrom,
            (self.fresh.first ?? self.moved.first)?.lease?.isStray == true
        else { return }
        self.requestsFrom = now + Limit.requestPause
        self.owner.leaseSource.requestConnections(to: self.name)
    }

    /// Picks the host for a new connection. Fresh work gets the most preferred usable host, the
    /// least used among equals. Moved work gets a host that it has not tried.
    private func pick(_ now: NIODeadline) -> HostList.Host? {
        let up = self.hosts.up(now)
        for piece in self.moved where self.fresh.isEmpty || self.isStranded(piece) {
            let untried = up.first { !piece.tried.contains($0.planned.address) }
            if let untried { return untried }
        }
        if self.fresh.isEmpty { return nil }
        if now < self.growthPausedUntil && !self.connections.isEmpty { return nil }
        guard let best = up.first else { return nil }
        var choice: (host: HostList.Host, used: Int)?
        for host in up where host.planned.preference == best.planned.preference {
            let used = self.connections.reduce(0) {
                $0 + ($1.host.address == host.planned.address ? 1 : 0)
            }
            if used < choice?.used ?? Int.max { choice = (host, used) }
        }
        return choice?.host
    }

    /// Whether no existing connection can carry the piece.
    private func isStranded(_ piece: Piece) -> Bool {
        !self.connections.contains { Self.fits(piece, $0) }
    }

    /// Whether this connection should close so that moved work can connect to another host.
    func wantsSlot(of connection: ClientConnection) -> Bool {
        guard self.moved.contains(where: { self.isStranded($0) }),
            self.connections.count >= self.owner.share(of: self)
        else { return false }
        return self.connections.first { !$0.isOpening } === connection
    }

    private func giveUpWhatNoHostTakes(_ now: NIODeadline) {
        guard !self.moved.isEmpty || self.connections.isEmpty else { return }
        let up = self.hosts.up(now).map { $0.planned.address }
        var kept: [Piece] = []
        var given: [Piece] = []
        for piece in self.moved {
            let hasHost =
                up.contains { !piece.tried.contains($0) } || !self.isStranded(piece)
            if hasHost || (piece.tried.isEmpty && !self.connections.isEmpty) {
                kept.append(piece)
            } else if piece.tried.isEmpty {
                // No host was tried, so treat the piece as fresh.
                self.fresh.append(piece)
            } else {
                given.append(piece)
            }
        }
        self.moved = kept
        for piece in given { self.owner.putOff(piece) }
        if !self.fresh.isEmpty && self.connections.isEmpty && up.isEmpty {
            self.suspend(self.lastFailure ?? Self.noHost)
        }
    }

    private static let noHost = Reply(451, EnhancedCode(4, 4, 1), "no host could be reached")

    /// No host is usable. Returns all waiting work to the queue, which schedules the retry.
    private func suspend(_ reply: Reply) {
        self.plan = .none
        self.hosts.forget()
        self.cleared = []
        self.owner.suspend(self, reply)
    }

    // MARK: - Connections

    func remove(_ connection: ClientConnection) {
        self.connections.removeAll { $0 === connection }
    }

    /// Ends the suspension of a queue group because its host works again.
    func clearSuspension(of group: String) {
        if self.cleared.insert(group).inserted {
            self.owner.leaseSource.clearSuspension(destination: group)
        }
    }
}
