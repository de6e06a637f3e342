// SendingIP.swift - one source address at one provider, on this node: its connections and its turn.
//
// Takes     the node's shares, the replicated record; refusals and successes; the loop's tick.
// Gives     whether a connection may open or a message begin; records to propose.
// Order     after a refusal nothing begins here until the record answers it, whoever changed it.
// Families  without a pool, IPv4 and IPv6 share one sending IP and its limits.
// Threads   confined to the provider's loop.
// See       ThrottleTuner (decisions), Throttler (spacing), ProviderQueue (whose message is next).

import NIOCore
import Networking
import NodeAPI
import Primitives
import QueueModel
import Settings
import Throttle

final class SendingIP {
    private enum Limit {
        /// A connection opens this long before its first message is due.
        static let lead = Duration.seconds(1)
        /// Under a rate, unused connections are opened for the messages of this time.
        static let spare = Duration.milliseconds(250)
        /// Between requests for a share: without one, and for a larger one.
        static let firstRequests = TimeAmount.milliseconds(200)
        static let requests = TimeAmount.seconds(1)
        /// Ticks in a row with waiting mail: for a backlog, and for more connections.
        static let backlogTicks = 2
        static let lackingTicks = 5
        /// Until an outcome has surely been counted in the record.
        static let counting = TimeAmount.seconds(3)
        /// Bulk mail and incoming mail leave one of this many parts of a warm-up's allowance.
        static let allowanceParts: UInt64 = 10
    }

    /// Whose limits the connections count against.
    enum Source: Hashable {
        /// The connections are bound to this address of a pool.
        case pool(IPAddress)
        /// This is the node's public address, which no connection is bound to.
        case node(IPAddress)
        /// All nodes count as one sender.
        case cluster

        var description: String {
            switch self {
            case .pool(let address), .node(let address): address.description
            case .cluster: ""
            }
        }
    }

    let key: ThrottleKey
    let source: Source
    /// Nil: no pool is used.
    let address: IPAddress?
    private unowned let owner: DeliveryLoop
    private var provider: Provider
    var connections: [ClientConnection] = []
    var times = ConnectionTimes()
    var refusedMail = RefusedMail()
    /// As of the last `refresh`.
    private(set) var tuner: ThrottleTuner
    /// Under this name connections count against the node's share.
    private(set) var quota = ""
    private(set) var share = 0
    /// Nil while it is looked up.
    private(set) var helo: String?
    private var throttler = Throttler()
    /// This node's parts of the rate.
    private var parts = 0
    private(set) var acceptedMail = AcceptedMail()
    private var stoppedUntil = NIODeadline.uptimeNanoseconds(0)
    var opensFrom = NIODeadline.uptimeNanoseconds(0)
    private var requestsFrom = NIODeadline.uptimeNanoseconds(0)

    /// Events that the record does not answer yet.
    private var refusal: ThrottleTuner.Refusal?
    private var acceptedAt: QueueTime?
    private var awaitsAllowance = false
    /// The record's `sent`, with this node's messages that it does not count yet.
    private var sent: (count: UInt64, at: NIODeadline) = (0, .uptimeNanoseconds(0))
    private var allowanceShare: AllowanceShare = AllowanceShare()
    private var ticks = (waiting: 0, lacking: 0)
    /// Since this time, mail has been waiting at every tick.
    private var busySince = NIODeadline.uptimeNanoseconds(0)
    private var lacksConnection = false

    init(_ source: Source, at provider: Provider, owner: DeliveryLoop) {
        self.key = ThrottleKey(provider: provider.name, source: source.description)
        self.source = source
        self.address = if case .pool(let address) = source { address } else { nil }
        self.owner = owner
        self.provider = provider
        self.tuner = ThrottleTuner(provider, self.key, nil, now: .zero)
        self.refresh(provider, self.owner.now)
    }

    // MARK: The limits.

    /// Reads shares and record again, and proposes what the record still lacks.
    func refresh(_ provider: Provider, _ now: NIODeadline) {
        self.provider = provider
        self.helo = self.address.map { self.owner.helo(of: $0, now) } ?? self.owner.routing.helo
        self.quota = self.source == .cluster ? provider.name : "\(provider.name)|\(self.key.source)"
        if let throttle = self.owner.throttle {
            let time = throttle.now
            self.tuner = self.owner.tuner(provider, self.key, throttle, now: time)
            self.stoppedUntil =
                self.tuner.stop.map { now + .milliseconds(($0 - time).inMilliseconds + 1) }
                ?? min(self.stoppedUntil, now)
            if self.tuner.usesOwnShares { self.quota = ThrottleShare.connections(self.key) }
            let rate = self.tuner.rate
            self.parts =
                rate == nil ? 0 : self.owner.leaseSource.share(of: ThrottleShare.rate(self.key))
            self.throttler.use(
                rate, stated: self.tuner.statedRate, parts: self.parts,
                nodes: throttle.nodes(sharing: self.key.source),
                at: Instant(now))
            let counted = self.tuner.record.sent
            self.sent.count =
                now - self.sent.at > Limit.counting ? counted : max(counted, self.sent.count)
            self.allowanceShare.recordWasRead(at: Instant(now))
            self.proposeWhatIsDue(throttle)
            self.updateReserve()
        }
        self.readShare()
    }

    private func readShare() {
        self.share = self.owner.leaseSource.share(of: self.quota)
        if ThrottleShare.isOwn(self.quota) { self.share = min(self.share, self.tuner.connections) }
    }

    private func proposeWhatIsDue(_ throttle: any ThrottleSource) {
        let reaction = self.refusal.flatMap { self.tuner.reacting(to: $0) }
        let resumed = self.acceptedAt.flatMap { self.tuner.afterSuccess(begunAt: $0) }
        let allowance = self.tuner.warmingUp(self.warmUpPlan(throttle))
        if reaction == nil { self.refusal = nil }
        if resumed == nil { self.acceptedAt = nil }
        self.awaitsAllowance = allowance != nil
        if let record = reaction ?? resumed ?? allowance { throttle.propose(record) }
    }

    private func warmUpPlan(_ throttle: any ThrottleSource) -> WarmUp.Plan? {
        guard let address, let schedule = self.owner.routing.pools.warmUps[address] else {
            return nil
        }
        var plan = WarmUp.Plan(age: SystemClock.wallTime() - schedule.start, steps: schedule.steps)
        if self.provider.isNamed, self.tuner.state.warmUp.daily == 0 {
            plan.hasEndedElsewhere = self.owner.routing.providers.names.contains {
                ThrottleState(throttle.records(of: $0)[source: self.key.source]).warmUp
                    .hasEndedByCalendar
            }
        }
        return plan
    }

    /// The messages per second that this node may send, or nil if there is no rate.
    var allowedPerSecond: Double? {
        if let interval = self.throttler.interval, interval > .zero {
            return 1 / interval.inSeconds
        }
        return self.tuner.rate.map { Double($0.count) / $0.per.inSeconds }
    }

    /// Messages per hour that the provider has lately accepted.
    var reachedRate: UInt32 {
        UInt32(min(4e9, self.acceptedMail.hourly(at: Instant(self.owner.now))))
    }

    func reaches(_ host: IPAddress) -> Bool { self.carries(AddressFamily(of: host)) }

    func carries(_ family: AddressFamily) -> Bool {
        (self.address.map(AddressFamily.init(of:)) ?? family) == family
    }

    /// A pause, or a spent allowance, lasts beyond `time`.
    func isStopped(at time: NIODeadline) -> Bool { time < self.stoppedUntil }

    var isFull: Bool { self.connections.count >= self.share }

    /// Connections that have sent QUIT do not count.
    func isOverShare(_ now: NIODeadline) -> Bool {
        let share = self.isStopped(at: now) ? 0 : self.share
        return self.connections.count > share && self.connections.count { !$0.isLeaving } > share
    }

    /// Nothing would be lost with this object. The accepted mail is worth keeping only at a
    /// provider that has a rate, because a mailing may reach very many others.
    func isUnused(_ now: NIODeadline) -> Bool {
        self.connections.isEmpty && self.refusal == nil && self.acceptedAt == nil
            && self.throttler.mayForget(at: Instant(now))
            && !self.allowanceShare.hasRecentMessages
            && (self.tuner.rate == nil || self.acceptedMail.isEmpty(at: Instant(now)))
    }

    // MARK: Beginning.

    /// When the next message may begin; nil: not before something else has happened.
    var due: NIODeadline? {
        guard self.refusal == nil, self.acceptedAt == nil, !self.awaitsAllowance,
            self.helo != nil, let due = self.throttler.due
        else { return nil }
        let isWarming = self.tuner.record.allowanceUntil != .zero && self.tuner.stop == nil
        if isWarming, self.lacksAllowance { return nil }
        return max(NIODeadline(due), self.stoppedUntil)
    }

    /// Whether the warm-up's allowance, or this node's share of the allowance, is used up.
    private var lacksAllowance: Bool {
        let running = UInt64(self.connections.count { $0.current != nil })
        // All mail stops at the reserve until `updateReserve` has kept bulk mail from the reserve.
        let limit =
            self.sent.count < self.reserveStart ? self.reserveStart : self.tuner.record.allowance
        guard self.sent.count + running < limit else { return true }
        return self.allowanceShare.isUsedUp(
            rest: limit - min(limit, self.tuner.record.sent),
            nodes: self.owner.throttle?.nodes(sharing: self.key.source) ?? 1, running: running)
    }

    /// Whether another pool takes the mail that a warm-up keeps from this address.
    var hasOverflow: Bool {
        guard let address, self.tuner.record.allowanceUntil != .zero else { return false }
        return self.owner.routing.pools.all.contains { $0.overflow != nil && $0.isOwn(address) }
    }

    /// From this count on, the allowance is kept for transactional mail, unless mail can overflow.
    private var reserveStart: UInt64 {
        self.tuner.record.allowance &- self.tuner.state.warmUp.daily / Limit.allowanceParts
    }

    private func updateReserve() {
        let (end, time) = (self.tuner.record.allowanceUntil, self.owner.judge.time)
        guard end > time, self.sent.count >= self.reserveStart else { return }
        let isOver = self.hasOverflow || self.awaitsAllowance
        self.owner.judge.with {
            $0.reserveAllowance(of: self.key, until: isOver ? nil : end, at: time)
        }
    }

    func begin(_ now: NIODeadline) { self.throttler.begin(at: Instant(now)) }

    func cancelBeginning() { self.throttler.cancel() }

    /// When another connection may open; nil: not before something else has happened.
    ///
    /// - Parameter isBesideSlow: the mail has a connection, but its host does not answer.
    func nextOpening(for destination: Destination, isBesideSlow: Bool, _ now: NIODeadline)
        -> NIODeadline?
    {
        let isFirst = destination.connections.isEmpty
        self.readShare()
        guard let due = self.due else { return nil }
        guard !self.isFull else {
            if due <= now { self.lacksConnection = true }
            return nil
        }
        let earliest = max(self.opensFrom, self.stoppedUntil)
        guard let interval = self.throttler.interval, interval > .zero else { return earliest }
        let unused = self.connections.count {
            // A host that hangs must not keep the provider's other domains from connecting.
            let mayServe =
                $0.destination === destination
                || now - $0.contact.begunAt < NodeHandover.Limit.silence
            return $0.isOpening && mayServe || $0.isIdle && $0.destination.hasWork(for: $0)
        }
        guard
            isBesideSlow || unused < max(1, Int(Limit.spare / interval))
                || isFirst && destination.provider.isNext(destination)
        else { return nil }
        let lead = Instant(due) - (isFirst ? Limit.lead : .zero)
        return max(earliest, NIODeadline(lead))
    }

    /// Asks the leader for a share that it cannot foresee from the leases.
    ///
    /// - Parameter counted: the name under which the leader counts the waiting lease; nil for a
    ///   probe.
    func requestShare(counted: String?, _ now: NIODeadline) {
        guard now >= self.requestsFrom, !self.isStopped(at: now) else { return }
        if ThrottleShare.isOwn(self.quota) {
            guard self.share == 0 || self.throttler.interval == nil else { return }
            self.requestsFrom = now + Limit.firstRequests
            self.requestOwnShares()
        } else if self.isFull, counted != self.quota, counted != nil || self.share == 0 {
            self.requestsFrom = now + Limit.requests
            self.owner.leaseSource.requestConnections(to: self.quota)
        }
    }

    /// There are fewer connections than nodes.
    var isScarce: Bool {
        ThrottleShare.isOwn(self.quota)
            && self.tuner.connections < self.owner.throttle?.nodes(sharing: self.key.source) ?? 1
    }

    private func requestOwnShares() {
        self.owner.leaseSource.requestConnections(to: self.quota)
        // A part of the rate is wasted on a node that gets no connection.
        guard self.tuner.rate != nil, self.share > 0 || !self.isScarce else { return }
        self.owner.leaseSource.requestConnections(to: ThrottleShare.rate(self.key))
    }

    /// Call after `refresh`.
    ///
    /// - Parameter mayStepUp: the provider has not just paused one of our addresses.
    func tick(hasWaitingMail: Bool, mayStepUp: Bool, _ now: NIODeadline) {
        if self.ticks.waiting == 0 { self.busySince = now }
        self.ticks.waiting = hasWaitingMail ? self.ticks.waiting + 1 : 0
        self.ticks.lacking = hasWaitingMail && self.lacksConnection ? self.ticks.lacking + 1 : 0
        self.lacksConnection = false
        guard self.ticks.waiting >= Limit.backlogTicks, ThrottleShare.isOwn(self.quota),
            self.tuner.stop == nil
        else { return }
        self.requestOwnShares()
        let lacks = self.ticks.lacking >= Limit.lackingTicks
        let busy = Instant(now) - Instant(self.busySince)
        if mayStepUp, let record = self.tuner.stepping(lacksConnections: lacks, busyFor: busy) {
            self.owner.throttle?.propose(record)
            // Old refusals of several clients must not make one client's refusals count for ever.
            if !self.refusedMail.isException { self.refusedMail = RefusedMail() }
        }
    }

    // MARK: Replies.

    func accepted(_ lease: Lease, begunAt: @autoclosure () -> QueueTime, _ now: NIODeadline) {
        var message = AcceptedMail.Message(
            at: Instant(now), client: lease.delivery.work.throttling.sender)
        message.isBulk = lease.delivery.work.throttling.isBulk
        message.route = lease.nextHost
        message.sender = lease.delivery.sender
        if lease.signedWith != nil {
            message.signingDomains = self.owner.signingDomains(of: lease) ?? []
        }
        self.acceptedMail.add(message)
        self.sent = (self.sent.count + 1, now)
        if self.tuner.record.allowanceUntil != .zero {
            self.allowanceShare.countAcceptedMessage(at: Instant(now))
            self.updateReserve()
        }
        guard self.tuner.record.stoppedSince != .zero else { return }
        self.acceptedAt = begunAt()
        self.refresh(self.provider, now)
    }

    /// - Returns: whether the record must change for it.
    func react(to heard: ThrottleTuner.Refusal, nodes: Int, _ now: NIODeadline) -> Bool {
        var refusal = heard
        refusal.connections = max(1, self.connections.count) * nodes
        // The nodes that share this address have sent in proportion to their parts of the rate.
        // The share of a node without a cluster is unlimited.
        let parts = min(self.parts, Throttler.parts)
        let scale = parts > 0 ? Double(Throttler.parts) / Double(parts) : Double(nodes)
        refusal.rate = UInt32(min(4e9, self.acceptedMail.hourly(at: Instant(now)) * scale))
        refusal.pause?.acceptedRate *= scale
        let isFirst = self.refusal == nil
        if refusal.pause != nil { self.refusal = nil }
        self.refusal = self.refusal ?? refusal
        self.refresh(self.provider, now)
        return isFirst && self.refusal != nil
    }
}
