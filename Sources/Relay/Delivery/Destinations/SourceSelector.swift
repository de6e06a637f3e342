// SourceSelector.swift - chooses which of this node's addresses a destination's mail leaves from.
//
// Mail without an IP pool has one `SendingIP`. Mail of a pool has one for each address that is on
// this node, reaches one of the hosts, and is not excluded by the destination's key. A new
// connection takes the least used of them.
//
// For example, a pool has two addresses, and a provider has greylisted a message from the first.
// The key of the retry's destination names that address, so the retry does not use the second.
//
// See       SourceSelection.swift, which makes the key; PoolWindow (large pools).

import MailPolicy
import NIOCore
import NodeAPI
import Primitives
import QueueModel
import SMTP
import Throttle

/// Confined to its loop.
final class SourceSelector {
    private let key: Destination.Key
    private unowned let owner: DeliveryLoop
    private var hostOptions: HostOptions
    /// Those that may carry the mail and reach one of its hosts, as of the last `choose`.
    private(set) var all: [SendingIP] = []
    /// The hosts and this node have both IPv4 and IPv6, as of the last `choose`.
    private(set) var hasBothFamilies = false

    init(_ key: Destination.Key, _ hostOptions: HostOptions, owner: DeliveryLoop) {
        self.key = key
        self.hostOptions = hostOptions
        self.owner = owner
    }

    func use(_ hostOptions: HostOptions) { self.hostOptions = hostOptions }

    var pool: Pools.Pool? {
        self.hostOptions.dialect == .lmtp ? nil : self.owner.routing.pools[self.key.pool]
    }

    // MARK: - Families

    /// Leaves out the hosts that no permitted source address reaches.
    func withinStatedSource(_ result: HostPlanResult) -> HostPlanResult {
        if self.owner.routing.needsPool, !self.hostOptions.isRouted, self.pool == nil {
            let why = "delivery.needs_pool is set: add a [[route]], or a [[pool]] to send from"
            return .deferred(Reply(451, EnhancedCode(4, 3, 5), why))
        }
        guard case .hosts(let hosts) = result, let stated = self.statedFamilies else {
            return result
        }
        let reached = hosts.filter { stated.contains($0.family) }
        guard reached.isEmpty, let family = hosts.first?.family else { return .hosts(reached) }
        let why =
            "\(self.key.name) has only \(family.rawValue) addresses, and delivery.source has none"
        return .deferred(Reply(451, EnhancedCode(4, 4, 4), why))
    }

    /// These are the families of `delivery.source`, in its order. The value is nil if that setting
    /// does not restrict this destination.
    private var statedFamilies: [AddressFamily]? {
        let source = self.owner.routing.source
        guard !source.isEmpty, self.pool == nil, self.hostOptions.dialect != .lmtp else {
            return nil
        }
        return source.map(AddressFamily.init(of:))
    }

    var families: [AddressFamily] {
        AddressFamily.allCases.filter { family in self.all.contains { $0.carries(family) } }
    }

    /// The family that new mail prefers. A pool's addresses are all equal.
    var firstFamily: AddressFamily? { self.pool == nil ? self.statedFamilies?.first ?? .v4 : nil }

    /// Returns whether there are hosts of both families, and this node has an address of both.
    private func findBothFamilies(_ hosts: [PlannedHost]) -> Bool {
        guard hosts.contains(where: { $0.family == .v4 }),
            let v6 = hosts.first(where: { $0.family == .v6 })
        else { return false }
        if let pool = self.pool { return pool.ownByFamily.count == AddressFamily.allCases.count }
        return v6.address.isLoopback || self.owner.routing.pools.machineHasIPv6
    }

    /// Returns whether the mail could change to this family, and reach one of these hosts.
    func isOpen(_ family: AddressFamily, to hosts: [PlannedHost], _ now: NIODeadline) -> Bool {
        self.hasBothFamilies && hosts.contains { $0.family == family }
            && (self.key.source != nil
                || self.all.contains { $0.carries(family) && !$0.isStopped(at: now) })
    }

    /// Returns the hosts that no block excludes at `time`.
    func unblocked(_ hosts: [PlannedHost], at time: NIODeadline) -> [PlannedHost] {
        hosts.filter { host in
            self.all.contains { $0.reaches(host.address) && !$0.isStopped(at: time) }
        }
    }

    // MARK: - The addresses of the mail

    func choose(at provider: ProviderQueue, for hosts: [PlannedHost]) {
        self.hasBothFamilies = self.findBothFamilies(hosts)
        self.all = self.sources(at: provider, for: hosts).map(provider.sendingIP).filter { ip in
            hosts.contains { ip.reaches($0.address) }
        }
    }

    private func sources(at provider: ProviderQueue, for hosts: [PlannedHost]) -> [SendingIP.Source]
    {
        if let pool = self.pool {
            let addresses =
                self.boundAddresses(in: pool)
                ?? self.usableAddresses(in: pool, at: provider, for: hosts)
            return addresses.map { .pool($0) }
        }
        let node = self.owner.routing.pools.node
        guard node.hasOwnLimits, let address = node.publicAddress, !self.hostOptions.isRouted,
            !provider.provider.isShared
        else { return [.cluster] }
        return [.node(address)]
    }

    /// If only excluded addresses reach the hosts, they are used after all. The judge then decides
    /// for each message whether it is sent or waits.
    private func usableAddresses(
        in pool: Pools.Pool, at provider: ProviderQueue, for hosts: [PlannedHost]
    ) -> [IPAddress] {
        let window = provider.addresses(of: pool)
        guard !self.key.excluded.isEmpty else { return window }
        let families = Set(hosts.map(\.family))
        let isUsable = { (address: IPAddress) in
            !self.key.excluded.contains(address) && families.contains(AddressFamily(of: address))
        }
        var usable = window.filter(isUsable)
        if usable.isEmpty {
            usable = Array(pool.own.filter(isUsable).prefix(PoolWindow.leastWidth))
        }
        return usable.isEmpty ? window : usable
    }

    /// Returns nil if any address of the pool may carry this destination's mail.
    private func boundAddresses(in pool: Pools.Pool) -> [IPAddress]? {
        self.key.source.flatMap { pool.isOwn($0) ? [$0] : nil }
    }

    /// Lets the mail use further addresses of its pool. Returns false if there are none.
    func widen(at provider: ProviderQueue) -> Bool {
        guard let pool = self.pool, self.boundAddresses(in: pool) == nil else { return false }
        return provider.widen(pool)
    }

    /// Whether the IP may carry the mail. A connection outlasts its place in a `PoolWindow`.
    func allows(_ sendingIP: SendingIP, at provider: ProviderQueue, to hosts: [PlannedHost]) -> Bool
    {
        guard self.all.count >= PoolWindow.leastWidth, let pool = self.pool,
            let address = sendingIP.address, !self.key.excluded.contains(address)
        else { return self.all.contains { $0 === sendingIP } }
        return pool.isOwn(address) && sendingIP.key.provider == provider.name
            && hosts.contains { sendingIP.reaches($0.address) }
    }

    // MARK: - The address of a connection

    /// Those that may open a connection now. The others ask for a share, or set the provider's
    /// timer.
    func ready(for destination: Destination, isBesideSlow: Bool, _ now: NIODeadline) -> [SendingIP]
    {
        var ready: [SendingIP] = []
        for sendingIP in self.all {
            guard
                let time = sendingIP.nextOpening(for: destination, isBesideSlow: isBesideSlow, now)
            else {
                let lease = (destination.fresh.first ?? destination.moved.first)?.lease
                sendingIP.requestShare(counted: lease?.delivery.quotaName, now)
                continue
            }
            if time <= now { ready.append(sendingIP) } else { destination.provider.wake(at: time) }
        }
        if ready.isEmpty { destination.provider.windows[self.key.pool]?.lacksAddress = true }
        return ready
    }

    /// Ties are broken at random, so that sparse mail uses all addresses.
    func leastUsed(_ sendingIPs: [SendingIP]) -> SendingIP? {
        let least = sendingIPs.map(\.connections.count).min()
        let equals = sendingIPs.filter { $0.connections.count == least }
        return equals.count < 2
            ? equals.first : equals[Int(self.owner.draw() % UInt64(equals.count))]
    }
}
