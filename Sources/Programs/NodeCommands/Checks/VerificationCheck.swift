// VerificationCheck.swift - finds routes whose mail waits because their host must be verified.
//
// Release 0.6.0 accepts any certificate on some routes that do not state `tls`. This check makes a
// handshake with the hosts of those routes. A host that cannot be reached is no fault.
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
        }
    }

    static func faults(_ settings: Settings) -> [SettingsFault] {
        guard settings.delivery.enabled else { return [] }
        let suspects = Self.suspects(settings)
        let failures = Self.failures(of: suspects.map(\.host).withoutDuplicates, settings)
        return suspects.compactMap { suspect in
            failures[suspect.host].map { failure in
                SettingsFault(
                    what: "route at \(suspect.place): mail for \(suspect.host.viaText) waits in "
                        + "this release, because \(suspect.reason) requires a verified host: "
                        + failure,
                    remedy: "add ca = \"FILE\" with the host's CA to the route, or tls = "
                        + "\"encrypt\" to accept any certificate")
            }
        }
    }

    /// Adds the routes that would post a login without TLS, for which other checks only warn.
    static func faultsOfUpgrade(_ settings: Settings) -> [SettingsFault] {
        let plain = settings.routes.compactMap { route in
            route.faultOfPlainLogin.map {
                SettingsFault(what: "route at \(route.place): \($0.what)", remedy: $0.remedy)
            }
        }
        return plain + Self.faults(settings)
    }

    private static func suspects(_ settings: Settings) -> [Suspect] {
        let now = SystemClock.wallTime()
        var suspects: [Suspect] = []
        for (index, route) in settings.routes.enumerated() {
            let domain = settings.verifiedDomain(onRoute: index, at: now)
            for host in [route] + route.fallbacks + [route.hostForChecks].compactMap(\.self) {
                if host.connects, host.tls != host.comparedTLS {
                    suspects.append(Suspect(host, of: route, reason: "the route's credential"))
                } else if let domain, host.followsTLSOverrides {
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

    /// For each host that fails the verification, the reason.
    private static func failures(of hosts: [Settings.Route], _ settings: Settings)
        -> [Settings.Route: String]
    {
        var failures: [Settings.Route: String] = [:]
        guard hosts.isEmpty || SystemAuthorities.exist else {
            for host in hosts { failures[host] = "this system has no certificate authorities" }
            return failures
        }
        var trial = settings
        trial.tlsOverrides = []
        var request = RouteCheckRequest()
        request.to = "example.invalid"
        for pool in hosts.map(\.pool).withoutDuplicates {
            var rest = hosts.filter { $0.pool == pool }[...]
            while !rest.isEmpty {
                let batch = Array(rest.prefix(Self.hostsAtOnce))
                rest = rest.dropFirst(batch.count)
                // A trial tries a route and its fallbacks at the same time.
                trial.routes = [batch[0]]
                trial.routes[0].fallbacks = Array(batch.dropFirst())
                // Without a resolver, no host can be reached. The node reports that at its start.
                let report = try? CheckRouteCommand.report(request, trial)
                for (host, result) in zip(batch, report?.hosts ?? []) where !result.works {
                    failures[host] = result.failedVerification
                }
            }
        }
        return failures
    }
}
