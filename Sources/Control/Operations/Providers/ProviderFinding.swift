// ProviderFinding.swift - which provider an operator means, by the same rules as delivery.
//
// Order     a provider's name; a route; a provider that the queue has assigned; a name that has
//           records; the DNS; the well-known domains.

import Charges
import Cluster
import MailPolicy
import MailQueue
import Networking
import NodeAPI
import Primitives
import QueueModel
import Settings
import Throttle

struct FoundProvider: Sendable {
    var provider: Provider
    /// For people.
    var how: String
    /// Nil if the provider itself is meant.
    var domain: String?
    /// The group of deliveries that new mail for the domain joins.
    var group: String?
    var route: Settings.Route?
}

extension ProviderService {
    /// The providers of all routes to a next host, whatever their `tls` and `user`. Those with mail
    /// come first, then those with a record.
    func providers(ofHop hop: String, _ throttle: ThrottleSnapshot, _ loads: [GroupLoad])
        -> [Provider]
    {
        let queued = loads.filter { QueueFilter.names($0.name, hop) }.map(\.provider)
        let known = throttle.table.records.map(\.key.provider) + self.routes.groups
        return (queued + known.filter { QueueFilter.names($0, hop) })
            .map(throttle.settings.provider(ofQueued:)).withoutDuplicates
            .map(throttle.settings.directory.provider(named:))
    }

    /// - Parameter name: as `QueueFilter.domain` gives it.
    func findProvider(
        _ name: String, _ throttle: ThrottleSnapshot, _ loads: [GroupLoad]
    ) async throws(NodeError) -> FoundProvider {
        let (directory, routes) = (throttle.settings.directory, self.routes)
        let names = [name, Settings.Provider.aliases[name] ?? name]
        let group = routes.destination(for: name)
        let own = loads.first { QueueGroup($0.name).host == group }
        if QueueGroup.isHop(name) {
            guard let provider = self.providers(ofHop: name, throttle, loads).first else {
                throw .noSuchProvider(name)
            }
            return FoundProvider(provider: provider, how: "a route's next hop")
        }
        if !name.contains("."),
            let provider = names.map(directory.provider(named:)).first(where: \.isNamed)
        {
            return FoundProvider(provider: provider, how: "its name")
        }
        func found(_ provider: Provider, _ how: String) -> FoundProvider {
            FoundProvider(
                provider: provider, how: how, domain: name, group: group,
                route: routes.route(for: name))
        }
        // A route for all domains must not make a mistyped provider's name look like one.
        let isDomain = name.contains(".") || name.hasPrefix("[")
        if let route = routes.route(for: name), !route.isDirect {
            guard isDomain || route.domains.contains(name) else { throw .noSuchProvider(name) }
            return found(
                routes.provider(of: name, route) ?? directory.provider(named: group), "a [[route]]")
        }
        if let provider = directory.provider(ofRouteHost: "", domain: name) {
            return found(provider, "the domains of a [[provider]]")
        }
        if let own, own.provider != own.name || !throttle.table[provider: own.provider].isEmpty {
            return found(
                directory.provider(named: own.provider), "its MX hosts, as found during delivery")
        }
        if own == nil, !throttle.table[provider: name].isEmpty {
            return found(directory.provider(named: name), "its name")
        }
        switch await self.node.exchangers(of: name) {
        case .records(let records, _):
            let hosts = records.map { (preference: $0.preference, host: $0.host) }
            let first = hosts.min { ($0.preference, $0.host) < ($1.preference, $1.host) }
            return found(
                directory.provider(domain: name, exchangers: hosts),
                "its MX host \(first?.host ?? "")")
        case .noDomain where own == nil && !isDomain:
            throw .noSuchProvider(name)
        case .noDomain: return found(directory.provider(named: name), "the DNS has no such domain")
        case .noRecords, .null:
            return found(directory.provider(domain: name, exchangers: []), "it has no MX hosts")
        case .failed, nil:
            let provider = directory.provider(ofDomain: name) ?? directory.provider(named: name)
            return found(provider, "a guess: the lookup of its MX hosts failed")
        }
    }
}
