// SendingSources.swift - the public addresses that mail leaves from, and their EHLO names.
//
// The DNS plan needs each node's public address for the SPF and PTR records, but a node behind NAT
// cannot see that address. The plan tries these sources for each node, in this order:
// 1. The addresses that the settings tell the node to use, or state as its addresses after NAT.
// 2. The source address of the node's route to the Internet, if it is public.
// 3. The addresses of the node's EHLO name. These are marked as assumed.
//
// For example, a node has only 10.0.0.5, and its EHLO name resolves to 203.0.113.25. The plan
// assumes that mail leaves from 203.0.113.25. If the name has no address, or may belong to another
// machine, the plan asks the operator instead.

import DKIM
package import Primitives
import Settings

package struct SendingSources {
    /// What a node knows about itself.
    package struct Node: Equatable, Sendable {
        package var name: String
        package var helo: String
        /// The addresses that its settings name.
        package var stated: [IPAddress] = []
        /// The stated addresses belong to pools, so each says its own reverse name in EHLO.
        package var isPooled = false
        /// The addresses of its interfaces; empty if they are not known.
        package var local: [IPAddress] = []
        /// The source addresses of its routes to the Internet, as far as they are known.
        package var routed: [IPAddress] = []
        package var usesIPv6 = true

        package init(name: String, helo: String) {
            self.name = name
            self.helo = helo
        }

        /// For each family, the address that mail leaves from if the settings name none. Without a
        /// known route, that is the first public address.
        package var systemSources: [IPAddress] {
            (self.usesIPv6 ? [true, false] : [true]).compactMap { isV4 in
                let family = self.local.filter { $0.isV4 == isV4 && !$0.isLoopback }
                return family.first(where: self.routed.contains) ?? family.first(where: \.isPublic)
                    ?? family.first
            }
        }
    }

    package struct Source: Hashable, Sendable {
        package let node: String
        package let address: IPAddress
        package let helo: String
        /// Only the DNS says that the node has this address.
        package let isAssumed: Bool
        /// The node's addresses that `delivery.source` could choose instead.
        var alternatives: [IPAddress] = []
    }

    package private(set) var all: [Source] = []
    /// The entries that say why `all` may lack addresses.
    package private(set) var gaps: [DNSPlan.Entry] = []
    /// The public host names of the nodes behind NAT whose addresses are not known.
    private(set) var unresolvedNames: [String] = []
    /// Every address that is known to belong to a node.
    private(set) var own: Set<IPAddress> = []
    /// The public addresses that a node was said to have until a moment ago.
    package var former: Set<IPAddress> = []
    /// The nodes that have not told their interfaces.
    private var undescribed: Set<String> = []

    /// - Parameters:
    ///   - silent: why some nodes are missing from `nodes`; nil if none is.
    ///   - domain: the domain that the proposed commands name.
    package init(_ nodes: [Node], silent: String? = nil, domain: String, _ zone: Zone) {
        if let silent {
            self.gaps.append(
                DNSPlan.Entry(.nodes, "", "").ask(
                    silent, .unknown,
                    advice: "start every node that posthouse cluster status shows as down, or run "
                        + "posthouse check sender \(domain) with --from for each node's address"))
        }
        self.undescribed = Set(nodes.filter(\.local.isEmpty).map(\.name))
        var assuming: [Node] = []
        for node in nodes {
            do {
                if try self.add(node, domain, zone) { assuming.append(node) }
            } catch {
                self.gaps.append(DNSPlan.Entry(.ehlo, node.helo, "A").unknown(error))
            }
        }
        self.checkSharedNames(assuming, domain)
        self.all = self.all.withoutDuplicates { "\($0.address) \($0.helo)" }
        self.own = Set(self.all.map(\.address) + nodes.flatMap(\.local))
    }

    package var addresses: [IPAddress] {
        return self.all.map(\.address).withoutDuplicates
    }

    /// - Returns: whether the node's addresses are assumed from its name.
    private mutating func add(_ node: Node, _ domain: String, _ zone: Zone) throws(Zone.Failure)
        -> Bool
    {
        var known = node.stated.filter { !$0.isPrivate }
        var isBehindNAT = known.count < node.stated.count
        if node.stated.isEmpty {
            let chosen = node.systemSources
            known = chosen.filter { !$0.isPrivate }
            isBehindNAT = known.isEmpty || chosen.contains { $0.isV4 && $0.isPrivate }
        }
        for address in known {
            let own = node.isPooled ? try zone.confirmedName(of: address) : nil
            let others = node.local.filter { $0.isPublic && $0.isV4 == address.isV4 }
            self.all.append(
                Source(
                    node: node.name, address: address, helo: own ?? node.helo, isAssumed: false,
                    alternatives: node.stated.isEmpty ? others : []))
        }
        guard isBehindNAT else { return false }
        let isPublic = Settings.isPublic(hostname: node.helo)
        // A wildcard gives the name the address of some other machine.
        let isOwn = isPublic ? try !zone.isWildcard(node.helo, Zone.Question.addresses) : false
        let named = (isOwn ? try zone.addresses(node.helo) : []).filter {
            !$0.isPrivate && ($0.isV4 || node.usesIPv6 && node.local.isEmpty)
        }
        let doubt = named.isEmpty ? nil : try Self.doubt(about: node.helo, domain, zone)
        if !named.isEmpty, doubt == nil {
            self.all += named.map {
                Source(node: node.name, address: $0, helo: node.helo, isAssumed: true)
            }
            return true
        }
        let state = self.state(of: node.name)
        let option = isPublic || node.local.isEmpty ? "" : " --hostname NAME"
        var entry = DNSPlan.Entry(.ehlo, node.helo, "A").ask(
            "the public address of \(node.name) is not known: the node \(state), and "
                + "\(node.helo) \(doubt ?? "has no address that is public")",
            doubt == nil ? .error : .warning,
            advice: self.question(for: node.name, domain) + option)
        entry.node = node.name
        self.gaps.append(entry)
        if isPublic, doubt == nil { self.unresolvedNames.append(node.helo) }
        return false
    }

    /// Returns the public address of a machine behind NAT, if the forward and the reverse DNS of
    /// its host name agree on one, and nothing suggests that the name belongs to another machine.
    package static func confirmedAddress(of name: String, domain: String, _ zone: Zone)
        throws(Zone.Failure) -> IPAddress?
    {
        guard let address = try zone.addresses(name).filter(\.isV4).only, address.isPublic,
            try zone.confirmedName(of: address) == name,
            try Self.doubt(about: name, domain, zone) == nil
        else { return nil }
        return address
    }

    /// Why the name's addresses may belong to a load balancer or to another mail server.
    private static func doubt(about helo: String, _ domain: String, _ zone: Zone)
        throws(Zone.Failure) -> String?
    {
        if let target = try zone.alias(of: helo) { return "is an alias of \(target)" }
        for owner in [domain, PublicSuffixes.organization(of: helo) ?? ""] where !owner.isEmpty {
            if try zone.exchangers(owner).contains(helo) {
                return "is the mail server of \(owner), which may be another machine"
            }
        }
        return nil
    }

    /// Why the node's address is not known for certain.
    func state(of node: String) -> String {
        self.undescribed.contains(node) ? "is down or runs an older release" : "is behind NAT"
    }

    /// How the operator makes the node's address known.
    func question(for node: String, _ domain: String) -> String {
        self.undescribed.contains(node)
            ? "start or upgrade \(node), and then run posthouse dns"
            : "on \(node), run posthouse setup \(domain) --public-address ADDRESS"
    }

    /// Nodes that share a name with fewer addresses than nodes may send from further addresses.
    private mutating func checkSharedNames(_ nodes: [Node], _ domain: String) {
        let groups = Dictionary(grouping: nodes, by: \.helo).sorted { $0.key < $1.key }
        for (helo, group) in groups {
            let addresses = Set(self.all.filter { $0.helo == helo }.map(\.address))
            let count = max(addresses.count(where: \.isV4), addresses.count { !$0.isV4 })
            guard count < group.count else { continue }
            let names = group.map(\.name).joined(separator: ", ")
            let advice = self.question(for: "each of these nodes", domain)
            self.gaps.append(
                DNSPlan.Entry(.nodes, helo, "A").ask(
                    "\(names) all say EHLO \(helo), which has fewer addresses", .unknown,
                    advice: advice))
        }
    }
}

extension Zone {
    /// PTR names that are tried, as many as a node tries for its EHLO name.
    private static let reverseNamesMax = 4

    /// The reverse name that leads back to the address (RFC 8601 §3).
    func confirmedName(of address: IPAddress) throws(Failure) -> String? {
        for name in try self.names(of: address).prefix(Self.reverseNamesMax) {
            if try self.addresses(name).contains(address) { return name }
        }
        return nil
    }
}
