// ProxySelector.swift - chooses a connection's SOCKS5 proxy, and handles its failures.
//
// A broken proxy looks like a broken mail host, but must not stop the mail for that host. Each
// connection takes the healthiest proxy of its source address. An address with proxies never
// connects directly, even if all its proxies are down. Three kinds of failure are handled here:
//
// - If a proxy cannot reach the host, up to three proxies are tried in all. Then the host is
//   paused. A destination without hosts is suspended, unless the proxy itself is in doubt. A
//   suspension stops the mail of all pools, so a doubted proxy's mail is deferred message by
//   message instead.
// - If a connection ends without a refusal by the host, the node checks the proxy before it pauses
//   the host.
// - If a connection has waited 5 seconds for a reply, the node checks the proxy too. If the check
//   fails, the node closes the connection and takes the message back, unless the final dot was
//   sent.
//
// For example, a proxy crashes while it carries connections to 50 destinations. The check of the
// proxy fails, so none of the 50 hosts is paused.
//
// See       ProxyHealth; Docs/Internals/Delivery.md#proxies.

import NIOCore
import Networking
import Primitives
import Settings

/// Each destination has one, with the recent failures of its proxies. Confined to its loop.
final class ProxySelector {
    /// This many proxies try a host before the host counts as unreachable.
    private static let perHost = 3

    /// A standing says how good a proxy is for one host. The best standing comes first.
    private enum Standing: Comparable { case sound, avoided, missed, down }

    private unowned let owner: DeliveryLoop
    private var misses: [(proxy: Settings.Proxy, host: IPAddress, until: NIODeadline)] = []
    private var checks = 0
    /// Since the last connection, a host was given up through a proxy that is doubted.
    private(set) var excusesHosts = false

    init(owner: DeliveryLoop) { self.owner = owner }

    /// A check of a proxy is under way to decide about a host. No connection opens meanwhile.
    var isChecking: Bool { self.checks > 0 }

    func excuseHosts() { self.excusesHosts = true }

    func endExcuse() { self.excusesHosts = false }

    private func hasMissed(_ host: PlannedHost, _ proxy: Settings.Proxy, _ now: NIODeadline) -> Bool
    {
        self.misses.contains { $0.proxy == proxy && $0.host == host.address && $0.until > now }
    }

    /// Returns the best proxy of the sending IP's address, or nil if the address has no proxy.
    private func way(
        from sendingIP: SendingIP, to host: PlannedHost
    ) -> (proxy: Settings.Proxy, standing: Standing)? {
        self.owner.routing.pools.proxies(of: sendingIP.address).map { proxy in
            let health = self.owner.proxies.health(of: proxy)
            if health.outage != nil { return (proxy, .down) }
            if self.hasMissed(host, proxy, self.owner.now) { return (proxy, .missed) }
            return (proxy, health.isAvoided(at: SystemClock.bootTime()) ? .avoided : .sound)
        }.min { $0.standing < $1.standing }
    }

    func proxy(of sendingIP: SendingIP, to host: PlannedHost) -> Settings.Proxy? {
        self.way(from: sendingIP, to: host)?.proxy
    }

    /// Returns the sending IPs with the best proxies for the host, if any proxy is worth trying.
    func withBestProxies(_ sendingIPs: [SendingIP], to host: PlannedHost) -> [SendingIP] {
        guard self.owner.routing.pools.hasProxies else { return sendingIPs }
        let standings = sendingIPs.map { self.way(from: $0, to: host)?.standing ?? .sound }
        guard let best = standings.min(), best < .missed else { return [] }
        return zip(sendingIPs, standings).filter { $1 == best }.map(\.0)
    }

    /// - Returns: whether another proxy should try the host.
    func miss(_ host: PlannedHost, through proxy: Settings.Proxy, at destination: Destination)
        -> Bool
    {
        let now = self.owner.now
        // The misses of this search count even if they are old, or slow proxies would take turns.
        let expiry = min(now, destination.hosts.searchBegan + HostSelector.Limit.pause)
        self.misses.removeAll {
            $0.until <= expiry || $0.proxy == proxy && $0.host == host.address
        }
        self.misses.append((proxy, host.address, now + HostSelector.Limit.pause))
        let open = destination.sources.all.filter {
            $0.reaches(host.address) && !$0.isStopped(at: now)
        }
        if self.misses.count(where: { $0.host == host.address }) < Self.perHost,
            !self.withBestProxies(open, to: host).isEmpty
        {
            return true
        }
        // From here on the host's pause decides, and an operator's retry can end that.
        self.misses.removeAll { $0.host == host.address }
        return false
    }

    /// Runs `blame`, unless the connection has ended because its proxy is down.
    func blameHost(of connection: ClientConnection, _ blame: @escaping () -> Void) {
        guard let proxy = connection.contact.proxy, !connection.wasRefusedByHost,
            self.owner.trial == nil
        else { return blame() }
        self.checks += 1
        let (owner, destination) = (self.owner, connection.destination)
        owner.proxies.check(proxy).hop(to: owner.loop).assumeIsolated().whenSuccess { works in
            self.checks -= 1
            if works { blame() }
            owner.pumpSoon(destination)
        }
    }
}

extension Settings.Proxy {
    var isOnThisMachine: Bool {
        self.endpoint.host == "localhost" || IPAddress(self.endpoint.host)?.isLoopback == true
    }
}
