// TLSOverrideWarnings.swift - finds overrides that cannot apply, and routes that contradict them.

package import Primitives

extension Settings {
    /// A pattern of an override with `verify` whose mail may take the route, or nil.
    package func verifiedDomain(onRoute index: Int, at now: WallTime) -> String? {
        guard !self.tlsOverrides.isEmpty, !self.routes[index].isOnlyForMoves else { return nil }
        var earlier: Set<String> = []
        var demanded: [String] = []
        for rule in self.tlsOverrides where !rule.hasEnded(at: now) {
            if rule.tls == .verify {
                demanded += rule.domains.filter {
                    earlier.isDisjoint(with: Warnings.patterns(covering: $0))
                }
            }
            earlier.formUnion(rule.domains)
        }
        let taken = Set(self.routes[..<index].filter(\.isByDomain).flatMap(\.domains))
        return Warnings.first(of: demanded, carriedBy: self.routes[index], after: taken)
    }
}

extension Warnings {
    mutating func tlsOverrides() {
        let hasDirect = self.settings.nextHosts.contains(where: \.route.isDirect)
        let routes = self.settings.routes.filter { !hasDirect && $0.isByDomain }
        // For each pattern, the place of the first route that takes all of its mail.
        var routed: [String: Int] = [:]
        for (index, route) in routes.enumerated().reversed() {
            for domain in route.domains { routed[domain] = index }
        }
        var earlier: Set<String> = []
        var demanded: [String] = []
        for (index, rule) in self.settings.tlsOverrides.enumerated() {
            let path = "tls_override[\(index)].domains"
            for domain in rule.domains {
                let covering = Self.patterns(covering: domain)
                guard earlier.isDisjoint(with: covering) else {
                    self.warn(
                        path, "an earlier override always matches \(domain)", "move this one up")
                    continue
                }
                if rule.demandsTLS { demanded.append(domain) }
                if let first = covering.compactMap({ routed[$0] }).min(),
                    !rule.demandsTLS || !routes[first].crossesNetwork
                {
                    self.warn(
                        path, "\(domain) has a route, so no override applies",
                        "set tls in the route")
                }
            }
            if rule.until.isEmpty { earlier.formUnion(rule.domains) }
        }
        guard !demanded.isEmpty else { return }
        self.routesInPlainText(for: demanded)
        self.routesOfOwnDomains(under: demanded)
    }

    /// An override such as `*` is usually meant for other people's servers, but it also stops
    /// incoming mail on its way to a mailbox server that has no TLS.
    private mutating func routesOfOwnDomains(under demanded: [String]) {
        let own = self.settings.relay.domains.filter { domain in
            demanded.contains { $0.hasPrefix("*") && domain.hasSuffix($0.dropFirst()) }
        }
        var taken: Set<String> = []
        for (index, route) in self.settings.routes.enumerated() {
            defer { if route.isByDomain { taken.formUnion(route.domains) } }
            guard route.followsTLSOverrides, !route.requiresTLS,
                let domain = Self.first(of: own, carriedBy: route, after: taken)
            else { continue }
            self.warn(
                "route[\(index)].via",
                "a tls_override also covers the incoming mail of \(domain), so that mail waits if "
                    + "this host has no TLS",
                "state tls = \"encrypt\" in this route, or tls = \"may\" to allow plain text")
        }
    }

    /// Names each next host whose own keys contradict a demand for TLS.
    private mutating func routesInPlainText(for demanded: [String]) {
        // The patterns whose mail an earlier route takes from every sender.
        var taken: Set<String> = []
        for (index, route) in self.settings.routes.enumerated() {
            defer { if route.isByDomain { taken.formUnion(route.domains) } }
            for (place, host) in ([route] + route.fallbacks).enumerated() {
                let isHidden =
                    host.followsTLSOverrides && !host.requiresTLS
                    && host.hiddenExtensions.contains("STARTTLS")
                let isStated =
                    host.crossesNetwork && host.tls == .none || host.allowsPlainTextExpressly
                guard isHidden || isStated,
                    let domain = Self.first(of: demanded, carriedBy: route, after: taken)
                else { continue }
                let path = "route[\(index)]" + (place == 0 ? "" : ".fallback[\(place - 1)]")
                if isHidden {
                    self.warn(
                        "\(path).hide_extensions",
                        "STARTTLS is hidden, but the tls_override for \(domain) requires TLS, so "
                            + "that mail cannot leave by this host",
                        "do not hide it, or state tls = \"none\" to allow plain text")
                } else {
                    self.warn(
                        "\(path).tls",
                        "tls = \"\(host.tls.rawValue)\" wins over the tls_override for \(domain), "
                            + "so that mail may leave in plain text",
                        "remove tls from this route, or give \(domain) an earlier route")
                }
            }
        }
    }

    /// The first of the patterns that has a domain whose mail may take this route.
    fileprivate static func first(
        of demanded: [String], carriedBy route: Settings.Route, after taken: Set<String>
    ) -> String? {
        var own = route.domains
        if own.isEmpty, !route.to.isOpen {
            // A regular expression may match any domain.
            own = route.to.entries.filter { !$0.isException }.map {
                let parts = $0.pattern.description.split(separator: "@")
                return $0.pattern.shape == nil ? "*" : parts.last.map(String.init) ?? "*"
            }
        }
        let patterns = Set(own.isEmpty ? ["*"] : own)
        let wider = Set(patterns.flatMap(Self.patterns(covering:)))
        return demanded.first { domain in
            let covering = Self.patterns(covering: domain)
            return taken.isDisjoint(with: covering)
                && (wider.contains(domain) || !patterns.isDisjoint(with: covering))
        }
    }

    /// The patterns that match all domains which `pattern` matches.
    fileprivate static func patterns(covering pattern: String) -> [String] {
        [pattern, "*"] + pattern.indices.filter { pattern[$0] == "." }.map { "*\(pattern[$0...])" }
    }
}
