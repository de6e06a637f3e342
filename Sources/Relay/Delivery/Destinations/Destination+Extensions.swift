// Destination+Extensions.swift - which offers of a destination's hosts are ignored.

import Settings
import Throttle

extension Destination {
    /// Those of its route, of its provider and of the provider "*" together.
    var hiddenExtensions: Set<String> {
        let byProvider = self.owner.routing.hiddenExtensions
        guard !byProvider.isEmpty else { return self.hostOptions.hiddenExtensions }
        var provider = self.host.provider
        // A loop without throttling, such as that of `check route`, has not joined the provider.
        if case .domain(let domain, _) = self.target {
            let exchangers = self.hosts.hosts.map {
                (preference: $0.planned.preference, host: $0.planned.name)
            }
            provider =
                self.owner.routing.providers.provider(domain: domain, exchangers: exchangers).name
        }
        let words = [Settings.Provider.allName, provider].flatMap { byProvider[$0] ?? [] }
        return self.hostOptions.hiddenExtensions.union(words)
    }
}
