// SiteFinding.swift - which site an operator means, by the same rules as delivery.
//
// Order     a site's name; a route; a site that the queue has assigned; a name that has records;
//           the DNS; the well-known domains.

import Cluster
import MailPolicy
import MailQueue
import Networking
import Pace
import SMTP
import Settings

struct FoundSite: Sendable {
    var site: Site
    /// For people.
    var how: String
    /// Nil if the site itself is meant.
    var domain: String?
    /// The group of deliveries that new mail for the domain joins.
    var group: String?
    var route: Settings.Route?
}

extension SiteService {
    /// The sites of all routes to a next host, whatever their `tls` and `user`. Those with mail
    /// come first, then those with a record.
    func sites(ofHop hop: String, _ pace: PaceSnapshot, _ loads: [GroupLoad]) -> [Site] {
        let queued = loads.filter { QueueFilter.names($0.name, hop) }.map(\.site)
        let known = pace.table.records.map(\.key.site) + self.routes.groups
        var seen: Set<String> = []
        return (queued + known.filter { QueueFilter.names($0, hop) })
            .map(pace.settings.site(ofQueued:)).filter { seen.insert($0).inserted }
            .map(pace.settings.directory.site(named:))
    }

    /// - Parameter name: as `QueueFilter.domain` gives it.
    func findSite(
        _ name: String, _ pace: PaceSnapshot, _ loads: [GroupLoad]
    ) async throws(NodeError) -> FoundSite {
        let (directory, routes) = (pace.settings.directory, self.routes)
        let names = [name, Settings.Site.aliases[name] ?? name]
        let group = routes.destination(for: name)
        let own = loads.first { QueueGroup.host(of: $0.name) == group }
        if QueueFilter.isHop(name) {
            guard let site = self.sites(ofHop: name, pace, loads).first else {
                throw .noSuchSite(name)
            }
            return FoundSite(site: site, how: "a route's next hop")
        }
        if !name.contains("."), let site = names.map(directory.site(named:)).first(where: \.isNamed)
        {
            return FoundSite(site: site, how: "its name")
        }
        func found(_ site: Site, _ how: String) -> FoundSite {
            let route = routes.route(for: name)
            guard pace.isActive else {
                let site = directory.site(named: group)
                return FoundSite(
                    site: site, how: "its own", domain: name, group: group, route: route)
            }
            return FoundSite(site: site, how: how, domain: name, group: group, route: route)
        }
        // A route for all domains must not make a mistyped site's name look like one.
        let isDomain = name.contains(".") || name.hasPrefix("[")
        if let route = routes.route(for: name), !route.isDirect {
            guard isDomain || route.domains.contains(name) else { throw .noSuchSite(name) }
            return found(
                routes.site(of: name, route) ?? directory.site(named: group), "a [[route]]")
        }
        if let site = directory.site(ofRouteHost: "", domain: name) {
            return found(site, "the domains of a [[provider]]")
        }
        if let own, own.site != own.name || !pace.table[site: own.site].isEmpty {
            return found(directory.site(named: own.site), "its MX hosts, as found during delivery")
        }
        if own == nil, !pace.table[site: name].isEmpty {
            return found(directory.site(named: name), "its name")
        }
        switch await self.node.exchangers(of: name) {
        case .records(let records, _):
            let hosts = records.map { (preference: $0.preference, host: $0.host) }
            let first = hosts.min { ($0.preference, $0.host) < ($1.preference, $1.host) }
            return found(
                directory.site(domain: name, exchangers: hosts), "its MX host \(first?.host ?? "")")
        case .noDomain where own == nil && !isDomain:
            throw .noSuchSite(name)
        case .noDomain: return found(directory.site(named: name), "the DNS has no such domain")
        case .noRecords, .null:
            return found(directory.site(domain: name, exchangers: []), "it has no MX hosts")
        case .failed, nil:
            let site = directory.site(ofDomain: name) ?? directory.site(named: name)
            return found(site, "a guess: the lookup of its MX hosts timed out")
        }
    }
}
