// Destination+Extensions.swift - which offers of a destination's hosts are ignored.

import Pace
import Settings

extension Destination {
    /// Those of its route, of its site and of the site "*" together.
    var hiddenExtensions: Set<String> {
        let bySite = self.owner.routing.hiddenExtensions
        guard !bySite.isEmpty else { return self.hostOptions.hiddenExtensions }
        var site = self.host.site
        // A loop without pacing, such as that of `check route`, has not joined the site.
        if case .domain(let domain, _) = self.target {
            let exchangers = self.hosts.hosts.map {
                (preference: $0.planned.preference, host: $0.planned.name)
            }
            site = self.owner.routing.sites.site(domain: domain, exchangers: exchangers).name
        }
        let words = [Settings.Site.allName, site].flatMap { bySite[$0] ?? [] }
        return self.hostOptions.hiddenExtensions.union(words)
    }
}
