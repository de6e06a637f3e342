// RouteCredentials.swift - a route's credentials go only to a host that has proven its name.
//
// TLS with any certificate does not protect a password, because whoever intercepts the connection
// can present a certificate too. So a route that has a password, an OAuth token, a client
// certificate or a login in its URL gets `tls = "verify"`. There are two exceptions: the host is
// this machine, or the route states another `tls`. An http URL has no TLS, so its mail waits.
//
// Code that gives a route another host or another credential must call `protectCredentials` again.
//
// See       Docs/Guides/OutgoingTLS.md#require-or-disable-tls-for-a-route.

extension Settings.Route {
    /// Whether a credential goes to another machine, and only `tls` can protect it. An https URL
    /// is always verified.
    var exposesCredentials: Bool {
        let hasCredentials =
            !self.user.isEmpty || !self.certificate.isEmpty || self.posting.url?.userInfo != nil
        return hasCredentials && (self.crossesNetwork || self.posting.isExposed)
    }

    /// Chooses `tls` for the route's present host and credentials, unless the route states it.
    package mutating func protectCredentials() {
        guard self.verifiesForLogin || self.tls == .may && !self.statesOptionalTLS else { return }
        self.verifiesForLogin = self.exposesCredentials
        self.tls = self.verifiesForLogin ? .verify : .may
    }

    /// Whether only MX hosts inside the domain of `via` may get the login. Whoever forges an MX
    /// record can have a valid certificate for another name. A client certificate is no secret.
    package var keepsLoginInDomain: Bool {
        self.scheme == .mx && self.verifiesForLogin
            && (self.certificate.isEmpty || !self.user.isEmpty)
    }

    /// `tls` as it appears in the names of next hops. The queue stores those names, so they must
    /// equal those of release 0.6.0. That release verifies by default only for OAuth, and for a
    /// password that would otherwise allow plain text.
    package var comparedTLS: TLS {
        guard self.verifiesForLogin, self.oauth.tokenURL == nil else { return self.tls }
        return self.scheme == .smtps || !self.certificate.isEmpty || !self.connects ? .may : .verify
    }

    /// The fault of a route whose mail waits, because its login would be posted in plain text.
    package var faultOfPlainLogin: (what: String, remedy: String)? {
        guard self.posting.isExposed, self.verifiesForLogin else { return nil }
        return (
            "mail for \(self.viaText) waits, because its login would be sent without TLS",
            "use https://, or add tls = \"may\" to the route if you trust the network"
        )
    }
}

extension Check {
    mutating func credentials(of route: inout Settings.Route, _ path: String) {
        if route.tls == .may, self.places.written["\(path).tls"] != nil {
            route.statesOptionalTLS =
                route.exposesCredentials || route.hostForChecks?.exposesCredentials == true
        }
        route.protectCredentials()
        guard route.crossesNetwork, !route.user.isEmpty, route.tls == .none || route.tls == .may,
            route.scheme != .smtps, route.certificate.isEmpty
        else { return }
        let secret = route.oauth.tokenURL == nil ? "password" : "token"
        self.fault(
            "\(path).user", "the \(secret) could be sent in the clear",
            "set tls = \"encrypt\" or \"verify\"")
    }
}
