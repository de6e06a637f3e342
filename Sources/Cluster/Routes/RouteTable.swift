// RouteTable.swift - which way a recipient's mail goes: the first route that matches, else MX.

package import SMTP
package import Settings

/// The routes of the settings, asked by domain. A value: a reload makes another.
package struct RouteTable: Sendable {
    private let routes: [Settings.Route]
    /// What addresses of clients that may relay become.
    package let rewriting: AddressRewriting
    /// The first route by domain, by parent domain ("*.example.org"), and for all.
    private var exact: [Substring: Int] = [:]
    private var below: [Substring: Int] = [:]
    private var all: Int?
    /// Where mail for `postmaster` without a domain goes.
    private let postmasterDomain: String

    package init(_ settings: Settings) {
        self.routes = settings.routes
        self.rewriting = AddressRewriting(
            local: LocalAddresses(
                hostname: settings.node.hostname, domain: settings.relay.defaultDomain,
                routes: settings.routes.flatMap(\.domains)),
            rules: settings.rewrites.map { ($0.from, $0.to) })
        let domain = Recipient(address: settings.delivery.postmaster).domain
        self.postmasterDomain = (domain.isEmpty ? settings.node.hostname[...] : domain).lowercased()
        for (place, route) in self.routes.enumerated().reversed() {
            for pattern in route.domains {
                let name = pattern.lowercased()
                if name == "*" {
                    self.all = place
                } else if name.hasPrefix("*.") {
                    self.below[name.dropFirst(2)] = place
                } else {
                    self.exact[name[...]] = place
                }
            }
        }
    }

    /// What this machine's own addresses become.
    package var local: LocalAddresses { self.rewriting.local }

    /// Some route asks the next host about each recipient (`verify = "rcpt"`).
    package var verifies: Bool { self.routes.contains { $0.verify == .rcpt } }

    /// The first route for `domain` (any case); nil: MX.
    package func route(for domain: some StringProtocol) -> Settings.Route? {
        var name = domain.lowercased()[...]
        var first = min(self.all ?? .max, self.exact[name] ?? .max)
        while let dot = name.firstIndex(of: "."), !self.below.isEmpty {
            name = name[name.index(after: dot)...]
            first = min(first, self.below[name] ?? .max)
        }
        return first == .max ? nil : self.routes[first]
    }

    /// The domain whose way mail takes, in lower case: that of the postmaster for an address
    /// without one.
    package func domain(_ domain: some StringProtocol) -> String {
        domain.isEmpty ? self.postmasterDomain : domain.lowercased()
    }

    /// What groups deliveries: the route's next hop ("smtp:10.1.1.1:25"), else the domain.
    package func destination(for domain: some StringProtocol) -> String {
        let name = self.domain(domain)
        return self.route(for: name).map { Self.hop($0) } ?? name
    }

    private static func hop(_ route: Settings.Route) -> String {
        var hop = "\(route.scheme.rawValue):\(route.via)"
        // Two routes to one host that differ in manners do not share connections.
        if route.tls != .may { hop += ";tls=\(route.tls.rawValue)" }
        if !route.user.isEmpty { hop += ";user=\(route.user)" }
        if !route.certificate.isEmpty { hop += ";certificate=\(route.certificate)" }
        return hop
    }

    /// Where everything goes that was once grouped under `group`, as far as its name tells; nil: it
    /// names a next hop, and mail for several domains may have been meant for that.
    package func destination(ofGroup group: String) -> String? {
        if self.all == 0 { return Self.hop(self.routes[0]) }
        let isHop = Settings.Route.Scheme.allCases.contains { group.hasPrefix("\($0.rawValue):") }
        return isHop ? nil : self.destination(for: group)
    }
}
