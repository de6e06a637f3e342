// Destination+Families.swift - chooses between IPv4 and IPv6 for a destination's mail.
//
// A machine with both families has two source addresses, and a provider may block only one of them.
// Among equally preferred MX hosts, new mail without an IP pool uses the first family of
// `delivery.source`, or else IPv4. Refused mail keeps its family, unless that family cannot connect
// or lacks a reverse name.
//
// For example, a provider blocks the node's IPv6 address. The pause covers only that family, so new
// mail still leaves over IPv4.
//
// Standard  RFC 5321 §5.1: the preference of MX records comes before that of a family.
// See       AddressFamily; Docs/Guides/Throttling.md#throttling.

import NIOCore
import Primitives
import SMTP

extension Destination {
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
        let why = "\(self.name) has only \(family.rawValue) addresses, and delivery.source has none"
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

    /// Returns whether there are hosts of both families, and this node has an address of both.
    func findBothFamilies() -> Bool {
        let hosts = self.hosts.hosts.lazy.map(\.planned)
        guard hosts.contains(where: { $0.family == .v4 }),
            let v6 = hosts.first(where: { $0.family == .v6 })
        else { return false }
        if let pool = self.pool { return pool.ownByFamily.count == AddressFamily.allCases.count }
        return v6.address.isLoopback || self.owner.routing.pools.machineHasIPv6
    }

    // MARK: Hosts.

    /// Returns whether mail that this attempt has not bound to a family may go to `host`. Mail
    /// leaves the family of its last attempt only if that family cannot connect.
    func admits(_ host: PlannedHost, _ now: NIODeadline) -> Bool {
        guard let family = self.key.family, host.family != family else { return true }
        return !self.reachableHosts(now).contains { $0.planned.family == family }
    }

    /// Returns whether the batch has yet to try `host`, and may use the host's family.
    func may(_ batch: RecipientBatch, goTo host: PlannedHost, _ now: NIODeadline) -> Bool {
        !batch.tried.contains(host.address)
            && batch.family.map { $0 == host.family } ?? self.admits(host, now)
    }

    /// Returns only the first family's hosts, if a most preferred host is among them. The first
    /// family is IPv4 by default, since IPv6 often lacks a reverse name and SPF. A pool's addresses
    /// are all equal.
    func preferred(_ hosts: [HostList.Host]) -> [HostList.Host] {
        guard hosts.count > 1, self.pool == nil else { return hosts }
        let family = self.statedFamilies?.first ?? .v4
        let first = hosts.filter { $0.planned.family == family }
        return first.first?.planned.preference == hosts[0].planned.preference ? first : hosts
    }

    /// Returns the hosts that no block excludes at `time`. The best host comes first.
    func unblockedHosts(_ now: NIODeadline, at time: NIODeadline) -> [HostList.Host] {
        self.reachableHosts(now, from: self.sendingIPs.filter { !$0.isStopped(at: time) })
    }

    /// Returns whether fresh mail would choose the family of `host` for a new connection.
    func wouldChooseFamily(of host: PlannedHost) -> Bool {
        guard self.hasBothFamilies else { return true }
        let now = self.owner.now
        let hosts = self.unblockedHosts(now, at: now).filter { self.admits($0.planned, now) }
        return self.preferred(hosts).contains { $0.planned.family == host.family }
    }

    func isOpen(_ family: AddressFamily, _ now: NIODeadline) -> Bool {
        self.hasBothFamilies
            && self.hosts.hosts.contains { $0.planned.family == family && $0.downUntil <= now }
            && (self.key.source != nil
                || self.sendingIPs.contains { $0.carries(family) && !$0.isStopped(at: now) })
    }
}
