// AuthorityWarning.swift - warns if certificates are verified but no authority is trusted.

extension Settings {
    /// The warning for a system without certificate authorities; nil if it needs none.
    ///
    /// - Parameter remedy: how to install them.
    package func warningWithoutAuthorities(remedy: String) -> SettingsFault? {
        let verifies = { (route: Route) in
            ([route] + route.fallbacks).contains {
                $0.connects && $0.tls == .verify && $0.ca.isEmpty
            }
        }
        guard let route = self.routes.first(where: verifies) else {
            guard self.followsTLSPolicies else { return nil }
            return SettingsFault(
                line: 0, what: "this system has no certificate authorities, which MTA-STS needs",
                remedy: remedy)
        }
        let name =
            route.isByDomain ? "for \(route.domains.joined(separator: ", "))" : "at \(route.place)"
        return SettingsFault(
            line: 0,
            what: "route \(name): tls = \"verify\", but this "
                + "system has no certificate authorities, so that all its mail waits",
            remedy: remedy)
    }
}
