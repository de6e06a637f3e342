// HopNames.swift - names the next hops of routes, for queue groups and connections.
//
// A name comes from the keys that the operator wrote. So two hosts with equal keys can still
// inherit different TLS from their routes. Only then does a name get a mark, which keeps their
// connections apart while they share the host's limits and pauses.

import Primitives
import Settings

/// Gives routes one name only if they may share connections and a queue group. A name shows no
/// secret, so routes that differ only in a password are numbered.
struct HopNames {
    private typealias Inheritance = [Settings.Route.InheritedTLS?]

    private var known: [Settings.Route: String] = [:]
    private var counts: [String: Int] = [:]
    /// What the hosts with equal keys inherit. The first entry has the name without a mark.
    private var inheritances: [Settings.Route: [Inheritance]] = [:]

    /// Mail without a route has the plain name of its domain.
    init(_ routes: [Settings.Route]) {
        var direct = Settings.Route()
        direct.scheme = .mx
        _ = self.name(of: direct)
        guard routes.contains(where: { $0.fallbacks.contains { $0.inheritedTLS != nil } }) else {
            return
        }
        // The queue stores the names of the first hosts, so those come first.
        let first = [direct] + routes + routes.flatMap(\.weightedHosts)
        let later = first.flatMap { sequence(first: $0, next: \.nextFallback).dropFirst() }
        for host in first + later {
            let (handover, own) = (Self.handover(of: host), Self.inheritance(of: host))
            if self.inheritances[handover]?.contains(own) != true {
                self.inheritances[handover, default: []].append(own)
            }
        }
    }

    mutating func name(of route: Settings.Route) -> String {
        let handover = Self.handover(of: route)
        let name = self.numberedName(of: route, handover: handover)
        let place = self.inheritances[handover]?.firstIndex(of: Self.inheritance(of: route)) ?? 0
        return place == 0 ? name : "\(name)\(TLSOverrides.mark)route-\(place)"
    }

    private static func handover(of route: Settings.Route) -> Settings.Route {
        var handover = route.handover
        if !route.namesHost { handover.via.port = 0 }
        return handover
    }

    private static func inheritance(of route: Settings.Route) -> Inheritance {
        ([route] + route.fallbacks).map(\.inheritedTLS)
    }

    private mutating func numberedName(of route: Settings.Route, handover: Settings.Route) -> String
    {
        if let name = self.known[handover] { return name }
        let plain = Self.plainName(of: route)
        let number = self.counts[plain, default: 0] + 1
        self.counts[plain] = number
        let name = number == 1 ? plain : "\(plain);route=\(number)"
        self.known[handover] = name
        return name
    }

    private static func plainName(of route: Settings.Route) -> String {
        if route.isDirect { return "" }
        var name = route.namesHost ? "\(route.scheme.rawValue):\(route.via)" : route.viaText
        if let url = route.posting.url { name = "\(route.scheme.rawValue):\(url.server)" }
        if route.scheme == .refuse || route.scheme == .discard { name += ":route" }
        if route.comparedTLS != .may { name += ";tls=\(route.comparedTLS.rawValue)" }
        if !route.user.isEmpty { name += ";user=\(route.user)" }
        if !route.certificate.isEmpty { name += ";certificate=\(route.certificatePath)" }
        return name
    }
}

extension Settings.Route {
    /// The first fallback, with the later ones as its own fallbacks.
    var nextFallback: Settings.Route? {
        var next = self.fallbacks.first
        next?.fallbacks = Array(self.fallbacks.dropFirst())
        return next
    }

    /// Each host that has a share of the mail, with the other hosts as its fallbacks.
    var weightedHosts: [Settings.Route] {
        guard self.weight != nil else { return [] }
        var hosts = [self] + self.fallbacks
        hosts[0].fallbacks = []
        return hosts.indices.filter { hosts[$0].weight ?? 0 > 0 }.map { index in
            var head = hosts[index]
            head.fallbacks = hosts
            head.fallbacks.remove(at: index)
            head.pool = self.pool
            head.expire = self.expire
            return head
        }
    }
}
