// FallbackTLS.swift - a fallback that states no `tls` inherits its route's requirement.
//
// A host that fails the route's requirement causes the switch to the fallback. Without inheritance,
// the mail would then leave in plain text. The requirement is the one that moved mail keeps.
//
// Never     changes the fallback's own keys. The names of next hops come from those keys, and must
//           equal those of release 0.6.0.
// See       Docs/Guides/Routes.md#tls-for-a-fallback.

extension Settings.Route {
    /// Encryption, and what else a route requires of one of its fallbacks.
    package struct InheritedTLS: Hashable, Sendable {
        var verifies = false
        var needsTLS13 = false
        var ca = ""
    }

    /// This host with the TLS that its connections require. Its own requirement is never lowered.
    package var withInheritedTLS: Settings.Route {
        guard let inherited = self.inheritedTLS else { return self }
        var host = self
        if host.tls == .may {
            host.tls = inherited.verifies ? .verify : .encrypt
            host.hasInheritedLevel = true
        }
        if inherited.needsTLS13 { host.minimumTLS = .tls13 }
        if host.ca.isEmpty { host.ca = inherited.ca }
        return host
    }
}

extension Check {
    func inheritTLS(in route: inout Settings.Route, _ path: String) {
        guard let level = route.tlsOfMovedMail else { return }
        for (index, var host) in route.fallbacks.enumerated() where host.socket == nil {
            let stated = ["tls", "min_tls"].filter {
                self.places.written["\(path).fallback[\(index)].\($0)"] != nil
            }
            if !stated.contains("tls") {
                // A private CA signs neither for the recipient's MX hosts nor for a provider at
                // which the fallback signs in.
                let sharesCA = level == .verify && host.namesHost && host.tls == .may
                host.inheritedTLS = Settings.Route.InheritedTLS(
                    verifies: level == .verify,
                    needsTLS13: route.minimumTLS == .tls13 && stated.isEmpty,
                    ca: sharesCA ? route.ca : "")
            }
            route.fallbacks[index] = host
        }
    }
}
