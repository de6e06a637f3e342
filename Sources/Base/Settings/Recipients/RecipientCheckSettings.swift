// RecipientCheckSettings.swift - the keys `verify_via` and `unverified` of a route.

import Primitives

extension Settings.Route {
    /// What happens to an address that is not known, while the next host is slow or down.
    package enum Unverified: String, Hashable, Sendable, CaseIterable { case `defer`, accept }

    /// The route with `verify_via` in place of `via`, or nil if it has no such key.
    package var hostForChecks: Settings.Route? {
        guard let url = self.verifyVia else { return nil }
        var route = self
        route.url = url
        route.fallbacks = []
        route.protectCredentials()
        return route
    }
}

extension Catalogue {
    static let recipientCheckKeys: [Key<Settings.Route>] = [
        Key(
            "verify_via", .optional(.via), \.verifyVia,
            "The host that verifies whether a recipient exists. If empty, the host in `via` is "
                + "used. The route's TLS and AUTH settings apply to this host too."
        ),
        Key(
            "unverified", .choice, \.unverified,
            "How to handle a recipient that has not been verified while the next hop is slow or "
                + "down. \"defer\" replies with 450. \"accept\" queues the mail, which may "
                + "bounce later."
        ),
    ]
}

extension Check {
    mutating func recipientChecks(of route: Settings.Route, _ path: String) {
        guard !self.faulty.contains("\(path).via") else { return }
        let isChecked =
            route.connects && !route.isDirect && !route.isByClient && route.verify != .some(.none)
        for key in Catalogue.recipientCheckKeys where !isChecked && key.print(route) != key.preset {
            self.fault(
                "\(path).\(key.name)",
                "\(key.name) does not apply, because this route asks no host about recipients",
                "remove it")
        }
        guard isChecked, let other = route.hostForChecks else { return }
        let key = "\(path).verify_via"
        let schemes: [Settings.Route.Scheme] = [.smtp, .smtps, .lmtp, .mx]
        if !schemes.contains(other.scheme) || other.isDirect {
            self.fault(
                key, "verify_via needs an SMTP or LMTP host",
                "write it like \"smtp://10.1.1.1:2525\"")
        } else if !route.user.isEmpty,
            other.via.host != route.via.host || other.scheme != route.scheme
        {
            self.fault(
                key, "verify_via would get the password that is meant for via",
                "let it differ from via only in the port")
        } else if other.scheme == .smtps && other.tls == .none
            || other.socket != nil && other.tls == .verify
        {
            self.fault(
                key, "tls = \"\(route.tls.rawValue)\" cannot apply to \(other.viaText)",
                "change one of the two")
        }
    }
}

extension Warnings {
    /// A backup MX whose route names no host asks nobody about its recipients. Only the first such
    /// domain is reported, and none if a table or a rule may know the recipients.
    mutating func uncheckedDomains() {
        let settings = self.settings
        let exceptions = Set(settings.relay.recipientTablesExcept)
        guard !settings.access.contains(where: { $0.to.isStated || $0.toTable != nil }),
            settings.routes.allSatisfy({ $0.isByDomain || $0.isDirect || $0.isByClient })
        else { return }
        let routed = Set(settings.routedDomains)
        guard !routed.contains("*") else { return }
        for (index, domain) in settings.relay.domains.enumerated()
        where settings.relay.recipientTables.isEmpty
            || AliasTable.Surroundings.has(exceptions, domain)
        {
            guard !domain.hasPrefix("*"), domain != settings.node.hostname,
                !Self.isRegistry(domain), !AliasTable.Surroundings.has(routed, domain),
                settings.aliasTable?.expand("anyone@\(domain)") == nil
            else { continue }
            return self.warn(
                "relay.domains[\(index)]",
                "no route names a host for \(domain), so mail for unknown recipients is accepted "
                    + "and bounces later",
                "add a route to its mailbox server; on a backup MX, via = \"mx://\(domain)\"")
        }
    }
}
