// SharedSettings.swift - the settings that all nodes should share, as TOML for a node that joins.

import Primitives

extension Settings {
    package static func isName(_ text: String) -> Bool { Syntax.isName(text) }

    /// A host and optional peer port; nil if `text` is not one.
    package static func peerEndpoint(_ text: String) -> Endpoint? {
        let port = Cluster().listen.port
        if IPAddress(text) != nil { return Endpoint(host: text, port: port) }
        return Syntax.endpoint(text, defaultPort: port).flatMap { $0.port > 0 ? $0 : nil }
    }

    /// `key = "text"`. TOML knows every escape that our JSON uses.
    package static func line(_ key: String, _ text: String) -> String {
        "\(key) = \(String(decoding: JSON.text(text).bytes, as: UTF8.self))"
    }

    package static func line(_ key: String, _ list: [String]) -> String {
        "\(key) = \(String(decoding: JSON.list(list.map { .text($0) }).bytes, as: UTF8.self))"
    }

    /// The cluster-wide keys of `[cluster]`, and the two that must fit `session_time`.
    package var sharedClusterLines: [String] {
        let cluster = self.cluster ?? Cluster()
        let times = [
            ("session_time", cluster.sessionTime), ("hold_down", cluster.holdDown),
            ("renewal", cluster.renewal), ("dot_guard", cluster.dotGuard),
        ]
        var lines = times.map { Self.line($0, Quantity.print($1)) }
        lines.append("clock_drift = \(cluster.clockDrift)")
        if let copies = cluster.copies { lines.append("copies = \(copies)") }
        return lines
    }

    /// The cluster-wide keys of `[delivery]`.
    package var sharedDeliveryLines: [String] {
        let delivery = self.delivery
        var lines = [
            Self.line("retry", delivery.retry.map { Quantity.print($0) }),
            Self.line("expire", Quantity.print(delivery.expire)),
        ]
        if let count = delivery.statedConnections {
            lines.append("connections_per_destination = \(count)")
        }
        if delivery.cells > 1 { lines.append("cells = \(delivery.cells)") }
        // Only the default may exceed `expire`, and only while it is not written out.
        guard delivery.delayNotice <= delivery.expire else { return lines }
        return lines + [Self.line("delay_notice", Quantity.print(delivery.delayNotice))]
    }

    /// Equal on nodes that send mail the same way. Credentials may differ between them.
    package var routeSummary: String {
        let routes = self.routes.map { ($0.domains, $0.summary) }
        let overrides = self.tlsOverrides.map { ($0.domains, "\($0.tls.rawValue) \($0.until)") }
        return (routes + overrides).map { $0.sorted().joined(separator: ",") + " \($1)\n" }.joined()
            + self.throttleLines(withCredentials: false).map { $0 + "\n" }.joined()
            + (self.delivery.cells > 1 ? "cells = \(self.delivery.cells)\n" : "")
    }

    /// The routes that state optional TLS in spite of an override. Nodes compare the digest of
    /// `routeSummary` followed by this text.
    package var optionalTLSSummary: String {
        self.nextHosts.filter(\.route.allowsPlainTextExpressly).map { "\($0.path).tls\n" }.joined()
    }

    /// All that `routeSummary` covers, with passwords; nil if a route needs local files.
    package var portableRoutes: String? {
        var lines: [String] = []
        for route in self.routes {
            for (index, var host) in ([route] + route.fallbacks).enumerated() {
                host.passwordFile = ""
                // If it were written, the default would become a demand for moved mail.
                if host.verifiesForLogin { host.tls = .may }
                let section = index == 0 ? Catalogue.route : Catalogue.routeFallback
                let hasFile = section.keys.contains {
                    $0.content == .file && $0.print(host) != $0.preset
                }
                guard !hasFile, host.maildir == nil, host.socket == nil else { return nil }
                lines += section.lines(host)
                // These defaults have a meaning only if they are written.
                let stated = host.statedTLSKeys + (host.statesOptionalTLS ? ["tls"] : [])
                for key in section.keys
                where stated.contains(key.name) && key.print(host) == key.preset {
                    lines.append("\(key.name) = \(key.print(host))")
                }
            }
        }
        for rule in self.tlsOverrides {
            lines += [
                "", "[[tls_override]]", Self.line("domains", rule.domains),
                Self.line("tls", rule.tls.rawValue), Self.line("until", rule.until),
            ]
        }
        return (lines + self.throttleLines(withCredentials: true)).map { $0 + "\n" }.joined()
    }

    /// Providers, pools and accounts as TOML.
    private func throttleLines(withCredentials: Bool) -> [String] {
        var pools = self.pools
        for index in pools.indices {
            pools[index].proxyPasswordFile = ""
            if !withCredentials { (pools[index].proxyUser, pools[index].proxyPassword) = ("", "") }
        }
        return self.providers.flatMap {
            Catalogue.provider.lines($0)
                + $0.rules.flatMap { Catalogue.providerRule.lines($0) }
        } + pools.flatMap { Catalogue.pool.lines($0) }
            + self.accounts.flatMap { Catalogue.account.lines($0) }
    }
}

extension Settings.Route {
    /// All but `domains`. A route without newer keys has the text that earlier releases give it.
    fileprivate var summary: String {
        let names =
            ["reply", "min_tls", "hide_extensions", "to_table"] + Catalogue.laterRouteKeyNames
        let keys = Catalogue.signingKeys + Catalogue.route.keys.filter { names.contains($0.name) }
        let lists = [
            ("to", self.to.entries.map(\.description)),
            ("from", self.from.entries.map(\.description)), ("accounts", self.accounts),
            ("fallback", [self.fallbacks.map(\.summary).joined(separator: "; ")]),
        ]
        let words =
            [self.viaText, self.comparedTLS.rawValue]
            + keys.filter { $0.print(self) != $0.preset }.map { "\($0.name)=\($0.print(self))" }
            + lists.filter { $1.contains { !$0.isEmpty } }.map { Settings.line($0, $1.sorted()) }
        return words.joined(separator: " ")
    }
}

extension Section {
    /// One repeated table as TOML, without the keys that have their default.
    fileprivate func lines(_ table: Table) -> [String] {
        ["", "[[\(StoredNames.stored(self.name))]]"]
            + self.keys.filter { $0.print(table) != $0.preset }.map {
                "\($0.name) = \($0.print(table))"
            }
    }
}
