// VerificationCheck.swift - finds routes whose mail waits because a host lacks the required TLS.
//
// A route can require TLS without stating `tls`: through its credential, a `tls_override`, or as a
// fallback of a route that does. This check makes a handshake with those hosts. A host that cannot
// be reached is no fault.
//
// Never     sends a credential: the trial uses a copy of the host that has none.

import API
import MailPolicy
import Networking
import NodeAPI
import OpenSSL
import Primitives
import SMTP
import Settings

enum VerificationCheck {
    /// This many hosts are tried at the same time.
    private static let hostsAtOnce = 32

    private struct Suspect {
        let place: String
        /// Only the keys that decide about the handshake.
        var host = Settings.Route()
        /// Says what demands the verification.
        let reason: String
        /// The requirement is the route's, and the host is one of its fallbacks.
        var inherits = false
        /// The host may break the handshake off, because the trial shows no client certificate.
        let wantsCertificate: Bool

        init(_ host: Settings.Route, of route: Settings.Route, reason: String) {
            self.place = host.place
            self.reason = reason
            self.host.domains = ["*"]
            self.host.scheme = host.scheme
            self.host.via = host.via
            self.host.tls = .verify
            self.host.minimumTLS = host.minimumTLS
            self.host.hiddenExtensions = host.hiddenExtensions
            self.host.pool = route.pool
            self.host.verifiesForLogin = host.keepsLoginInDomain
            self.wantsCertificate = !host.certificate.isEmpty
        }

        /// Returns nil unless the fallback inherits more than its own keys require.
        init?(fallback: Settings.Route, of route: Settings.Route) {
            let host = fallback.withInheritedTLS
            let isRaised =
                host.tls != fallback.tls && (host.tls == .verify || !fallback.requiresTLS)
            guard isRaised || host.minimumTLS != fallback.minimumTLS else { return nil }
            self.init(host, of: route, reason: "the route at \(route.place)")
            self.host.tls = host.tls
            self.host.ca = host.ca
            self.inherits = true
        }

        func fault(after trial: HostReport) -> SettingsFault? {
            let other = self.inherits && !self.wantsCertificate ? trial.failedTLS : nil
            guard let failure = trial.failedVerification ?? other else { return nil }
            let start =
                "route at \(self.place): mail for \(self.host.viaText) waits in this release, "
                + "because \(self.reason) requires"
            guard self.inherits else {
                let remedy = self.host.keepsLoginInDomain ? "name the host itself in via, or " : ""
                return SettingsFault(
                    what: "\(start) a verified host: \(failure)",
                    remedy: remedy + "add ca = \"FILE\" with the host's CA to the route, or tls = "
                        + "\"encrypt\" to accept any certificate")
            }
            return SettingsFault(
                what: "\(start) its TLS from this fallback too: \(failure)",
                remedy: "give the fallback its own tls, such as tls = \"encrypt\" to accept any "
                    + "certificate, or tls = \"may\" to allow plain text")
        }
    }

    static func faults(_ settings: Settings) -> [SettingsFault] {
        guard settings.delivery.enabled else { return [] }
        let suspects = Self.suspects(settings)
        let failures = Self.failures(of: suspects.map(\.host).withoutDuplicates, settings)
        return suspects.compactMap { suspect in
            failures[suspect.host].flatMap { suspect.fault(after: $0) }
        }
    }

    private static func suspects(_ settings: Settings) -> [Suspect] {
        let now = SystemClock.wallTime()
        var suspects: [Suspect] = []
        for (index, route) in settings.routes.enumerated() {
            let domain = settings.verifiedDomain(onRoute: index, at: now)
            suspects += route.fallbacks.filter(\.namesHost).compactMap {
                Suspect(fallback: $0, of: route)
            }
            for host in [route] + route.fallbacks + [route.hostForChecks].compactMap(\.self) {
                if host.connects, host.tls != host.comparedTLS || host.keepsLoginInDomain {
                    suspects.append(Suspect(host, of: route, reason: "the route's credential"))
                } else if let domain, host.followsTLSOverrides, host.withInheritedTLS.tls != .verify
                {
                    let reason = "the tls_override for \(domain)"
                    suspects.append(Suspect(host, of: route, reason: reason))
                }
            }
        }
        return suspects + Self.suspectsInTables(settings, at: now)
    }

    /// The hosts that the running node's lookup tables name for the domains of the overrides.
    private static func suspectsInTables(_ settings: Settings, at now: WallTime) -> [Suspect] {
        guard settings.routes.contains(where: { $0.viaTable != nil }) else { return [] }
        let table = RouteTable(settings)
        return settings.tlsOverrides.flatMap(\.domains).compactMap { pattern -> Suspect? in
            let domain = pattern.replacing("*", with: "any")
            let recipient = Recipient(address: "postmaster@\(domain)")
            guard table.tlsOverrides.rule(for: domain, at: now)?.tls == .verify,
                let host = table.route(for: recipient, from: .stranger), host.followsTLSOverrides,
                settings.routes.contains(where: { $0.viaTable != nil && $0.place == host.place })
            else { return nil }
            return Suspect(host, of: host, reason: "the tls_override for \(pattern)")
        }
    }

    /// For each host that fails, the report of its trial.
    private static func failures(of hosts: [Settings.Route], _ settings: Settings)
        -> [Settings.Route: HostReport]
    {
        var failures: [Settings.Route: HostReport] = [:]
        for host in hosts where host.tls == .verify && host.ca.isEmpty && !SystemAuthorities.exist {
            var report = HostReport(via: host.viaText)
            report.failedVerification = "this system has no certificate authorities"
            failures[host] = report
        }
        var trial = settings
        trial.tlsOverrides = []
        var request = RouteCheckRequest()
        request.to = "example.invalid"
        for pool in hosts.map(\.pool).withoutDuplicates {
            var rest = hosts.filter { $0.pool == pool && failures[$0] == nil }[...]
            while !rest.isEmpty {
                let batch = Array(rest.prefix(Self.hostsAtOnce))
                rest = rest.dropFirst(batch.count)
                // A trial tries a route and its fallbacks at the same time.
                trial.routes = [batch[0]]
                trial.routes[0].fallbacks = Array(batch.dropFirst())
                // Without a resolver, no host can be reached. The node reports that at its start.
                let report = try? CheckRouteCommand.report(request, trial)
                for (host, result) in zip(batch, report?.hosts ?? []) where !result.works {
                    failures[host] = result
                }
            }
        }
        return failures
    }
}
