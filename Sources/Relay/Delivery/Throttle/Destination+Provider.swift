// Destination+Provider.swift - a destination's provider, source addresses and stopped mail.
//
// Takes     the hosts; the state of the provider's sending IPs.
// Gives     to the queue: the provider of waiting or deferred mail; leases that this node cannot
//           use.
// Order     the provider is proposed BEFORE leases are given back. Otherwise the leader would not
//           know that they must wait, and would grant them again.

import DequeModule
import NIOCore
import NodeAPI
import Primitives
import QueueModel
import SMTP
import Throttle

extension Destination {
    private enum WaitLimit {
        /// No address may send.
        static let stopped = TimeAmount.milliseconds(50)
        /// Other nodes hold the few connections.
        static let scarce = TimeAmount.milliseconds(500)
        /// A pause that ends this soon is waited for.
        static let pause = TimeAmount.seconds(1)
    }

    var nextTurn: UInt64 { self.moved.isEmpty ? self.fresh.first?.turn ?? .max : 0 }

    /// Differs for each sender and stream.
    var nextSender: UInt64? {
        self.fresh.first?.lease.map {
            UInt64($0.delivery.throttling.sender) << 1 | ($0.delivery.throttling.isBulk ? 1 : 0)
        }
    }

    /// Joins the provider of the best of these hosts.
    ///
    /// - Returns: false if that provider is on another loop, which has got the waiting mail.
    func joinProvider(of hosts: [PlannedHost]) -> Bool {
        guard case .domain(let domain, _) = self.target, self.owner.throttle != nil else {
            return true
        }
        let directory = self.owner.routing.providers
        let provider = directory.provider(
            domain: domain, exchangers: hosts.map { ($0.preference, $0.name) })
        let names = Set(hosts.map(\.name))
        // A single host has determined the provider, so it is not foreign.
        self.foreignHosts = names.filter {
            names.count > 1 && provider.name != domain
                && directory.provider(domain: domain, exchangers: [(0, $0)]).name != provider.name
        }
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
        self.owner.move(self, to: provider)
        for batch in batches { self.add(batch, for: self.host) }
        return true
    }

    /// Call when the hosts, the provider or the settings have changed.
    func chooseSendingIPs() {
        self.hasBothFamilies = self.findBothFamilies()
        self.sendingIPs = self.sources.map { self.provider.sendingIP($0) }.filter { sendingIP in
            self.hosts.hosts.contains { sendingIP.reaches($0.planned.address) }
        }
        guard !self.hosts.hosts.isEmpty else { return }
        for connection in self.connections where !self.uses(connection.sendingIP) {
            connection.contact.isStopping = true
            connection.quit()
        }
    }

    private var sources: [SendingIP.Source] {
        if let pool = self.pool {
            return (self.boundAddresses(in: pool) ?? self.usableAddresses(in: pool)).map {
                .pool($0)
            }
        }
        let node = self.owner.routing.pools.node
        guard node.hasOwnLimits, let address = node.publicAddress, !self.hostOptions.isRouted,
            !self.provider.provider.isShared
        else { return [.cluster] }
        return [.node(address)]
    }

    /// If only excluded addresses reach the hosts, they are used after all. The judge then decides
    /// for each message whether it is sent or waits.
    private func usableAddresses(in pool: Pools.Pool) -> [IPAddress] {
        let window = self.provider.addresses(of: pool)
        guard !self.key.excluded.isEmpty else { return window }
        let families = Set(self.hosts.hosts.map(\.planned.family))
        let isUsable = { (address: IPAddress) in
            !self.key.excluded.contains(address) && families.contains(AddressFamily(of: address))
        }
        var usable = window.filter(isUsable)
        if usable.isEmpty {
            usable = Array(pool.own.filter(isUsable).prefix(PoolWindow.leastWidth))
        }
        return usable.isEmpty ? window : usable
    }

    /// Nil if any address of the pool may carry its mail.
    private func boundAddresses(in pool: Pools.Pool) -> [IPAddress]? {
        self.key.source.flatMap { pool.isOwn($0) ? [$0] : nil }
    }

    /// Whether the IP may carry the mail. A connection outlasts its place in a `PoolWindow`.
    func uses(_ sendingIP: SendingIP) -> Bool {
        guard self.sendingIPs.count >= PoolWindow.leastWidth, let pool = self.pool,
            let address = sendingIP.address, !self.key.excluded.contains(address)
        else { return self.sendingIPs.contains { $0 === sendingIP } }
        return pool.isOwn(address) && sendingIP.key.provider == self.provider.name
            && self.hosts.hosts.contains { sendingIP.reaches($0.planned.address) }
    }

    var pool: Pools.Pool? {
        self.hostOptions.dialect == .lmtp ? nil : self.owner.routing.pools[self.key.pool]
    }

    /// Whether another destination's connection is as good as one that this would open.
    func canUse(_ connection: ClientConnection) -> Bool {
        let other = connection.destination
        guard self.hostOptions == other.hostOptions, !self.isFinding, !connection.contact.isForeign,
            !self.key.isProbe,
            !self.hostOptions.isRouted || self.target == other.target,
            let best = self.hosts.hosts.first?.planned.preference
        else { return false }
        return self.hosts.hosts.contains {
            $0.planned.preference == best && $0.planned.isEquivalent(to: connection.host)
        } && self.wouldChooseFamily(of: connection.host)
    }

    // MARK: The queue.

    /// Whether the queue should count the lease under another provider or with a larger window.
    private func isMisfiled(_ lease: Lease) -> Bool {
        let throttling = lease.delivery.throttling
        return
            (throttling.provider != self.provider.name || throttling.window < self.provider.window)
            && self.isOwnGroup(lease)
    }

    /// Rerouted mail is in a group that may have other providers' mail, too.
    private func isOwnGroup(_ lease: Lease) -> Bool {
        !lease.isShared && lease.delivery.group.host == self.name
    }

    private func assignProvider(of lease: Lease) {
        self.owner.throttle?.assign(
            ProviderAssignment(
                destination: lease.delivery.destination, provider: self.provider.name,
                window: self.provider.window))
    }

    /// With each tick: tells the queue the provider of mail that waits or is busy.
    func fileLeases() {
        guard self.owner.throttle != nil, !self.sendingIPs.isEmpty,
            let lease = self.fresh.last?.lease ?? self.busyLease, self.isMisfiled(lease)
        else { return }
        self.assignProvider(of: lease)
    }

    /// Call before a deferral. The mail may never have waited here, but it will wait in the queue,
    /// where it belongs to the provider's backlog.
    func fileDeferred(_ batch: RecipientBatch) {
        guard let lease = batch.lease, lease.delivery.throttling.provider != self.provider.name,
            self.isOwnGroup(lease)
        else { return }
        self.assignProvider(of: lease)
    }

    /// A lease under way, if the provider's window may be what keeps connections unused.
    private var busyLease: Lease? {
        let lease = self.connections.first?.current?.lease
        return lease.flatMap {
            self.connections.count * 8 > $0.delivery.throttling.window ? $0 : nil
        }
    }

    /// Gives back leases beyond the provider's window that the leader took for another provider's.
    /// Many domains of one slow provider must not use up the node's credit.
    func shedMisfiled() {
        guard let lease = self.fresh.last?.lease,
            lease.delivery.throttling.provider != self.provider.name,
            self.provider.waiting > max(lease.delivery.throttling.window, self.provider.window),
            self.owner.throttle != nil, self.isOwnGroup(lease)
        else { return }
        self.assignProvider(of: lease)
        let (group, provider) = (lease.delivery.destination, self.provider.name)
        self.owner.giveBack(
            self.take {
                $0.lease?.delivery.destination == group
                    && $0.lease?.delivery.throttling.provider != provider
            })
    }

    /// Removes those of these leases of which all batches wait for their first host.
    func take(untried deliveries: Set<DeliveryID>) -> [RecipientBatch] {
        guard !self.hosts.hosts.isEmpty else { return [] }
        var untried: [DeliveryID: Int] = [:]
        for batch in self.fresh {
            guard let lease = batch.lease, !lease.isShared, deliveries.contains(lease.delivery.id)
            else { continue }
            untried[lease.delivery.id, default: 0] += 1
        }
        guard !untried.isEmpty else { return [] }
        return self.take { $0.lease.map { untried[$0.delivery.id] == $0.batches } ?? false }
    }

    /// Gives back or defers mail that has waited too long without an address or a share.
    func giveUpIfStuck(_ now: NIODeadline) {
        guard self.waiting > 0, self.connections.isEmpty, !self.hosts.hosts.isEmpty,
            case let open = self.openSendingIPs(now), open.allSatisfy({ $0.share == 0 })
        else {
            self.sharelessSince = nil
            return
        }
        let isStopped = open.isEmpty
        if isStopped, let pool = self.pool, self.boundAddresses(in: pool) == nil,
            self.provider.widen(pool)
        {
            return
        }
        var waitLimit = TimeAmount(self.owner.leaseSource.sessionTimeout)
        if self.sendingIPs.contains(where: \.isScarce) { waitLimit = WaitLimit.scarce }
        if isStopped, self.owner.throttle != nil { waitLimit = WaitLimit.stopped }
        let since = self.sharelessSince ?? now
        self.sharelessSince = since
        guard now - since >= waitLimit else { return self.provider.wake(at: since + waitLimit) }
        self.sharelessSince = nil
        self.giveUp(self.takeAll(), isStopped: isStopped, now)
        self.owner.forgetIfUnused(self)
    }

    /// Those that are not paused for long, and reach a host that the waiting mail may go to.
    private func openSendingIPs(_ now: NIODeadline) -> [SendingIP] {
        let hosts = self.unblockedHosts(now, at: now + WaitLimit.pause).map(\.planned).filter {
            host in
            self.admits(host, now) || self.moved.contains { self.may($0, goTo: host, now) }
        }
        return self.sendingIPs.filter { sendingIP in
            !sendingIP.isStopped(at: now + WaitLimit.pause)
                && hosts.contains { sendingIP.reaches($0.address) }
        }
    }

    /// The leader holds back mail only if it can see that none of the node's addresses may send.
    private func giveUp(_ batches: [RecipientBatch], isStopped: Bool, _ now: NIODeadline) {
        let own = self.pool?.own.count ?? 1
        let leaderSees = self.sendingIPs.count { $0.isStopped(at: now) } == own
        var given: [RecipientBatch] = []
        var assigned: String?
        for batch in batches {
            guard let lease = batch.lease else {
                self.owner.giveBack(batch)
                continue
            }
            // Mail that is bound to this node would come back at once.
            let isBound =
                (lease.keepsAddress || lease.opinion.isBound) && !lease.opinion.isAlone
                && self.pool != nil
                || lease.isConfined
            let mayReturn = !isBound && leaderSees
            if isStopped, own > 0, !mayReturn || !self.isOwnGroup(lease) {
                self.fileDeferred(batch)
                self.owner.conclude(batch, self.stopVerdict(lease, now))
                continue
            }
            if assigned != lease.delivery.destination, self.isMisfiled(lease) {
                assigned = lease.delivery.destination
                self.assignProvider(of: lease)
            }
            given.append(batch)
        }
        self.owner.giveBack(given)
    }

    private func stopVerdict(_ lease: Lease, _ now: NIODeadline) -> Verdict {
        let stops = self.sendingIPs.filter { sendingIP in
            sendingIP.isStopped(at: now)
                && self.hosts.hosts.contains {
                    sendingIP.reaches($0.planned.address) && self.admits($0.planned, now)
                }
        }
        let stopped = stops.min { $0.tuner.stop ?? .zero < $1.tuner.stop ?? .zero }
        guard let record = stopped?.tuner.record
        else {
            let why =
                "pool \(self.pool?.name ?? "") has no local address that reaches \(self.name)"
            return Verdict(.deferred, Reply(451, EnhancedCode(4, 4, 4), why))
        }
        return self.verdict(for: lease, stoppedBy: record)
    }

    func verdict(for lease: Lease, stoppedBy record: ThrottleRecord) -> Verdict {
        if let waiting = self.waitingVerdict(for: lease, stoppedBy: record) { return waiting }
        var verdict = record.verdict
        if self.key.source != nil || self.key.family != nil || lease.keepsAddress
            || lease.opinion.isBound
        {
            verdict.facts = lease.delivery.throttling.earlier
            verdict.facts[number: .nextNode] = nil
        }
        return verdict
    }
}

extension ThrottleRecord {
    /// For mail that is not attempted because of this record.
    var verdict: Verdict {
        let who = self.key.senderDomain.map(String.init) ?? self.key.source
        let why =
            self.reason.map { "is paused after: \($0.summary)" }
            ?? "has used today's warm-up allowance"
        let text = "mail \(who.isEmpty ? "" : "from \(who) ")to \(self.key.provider) \(why)"
        return Verdict(.deferred, Reply(451, EnhancedCode(4, 7, 0), text))
    }
}
