// HostPlan.swift - which hosts a destination's mail goes to, and in which order.
//
// Takes     the MX answer, then the addresses of its hosts; a random generator.
// Gives     what to look up, then the hosts in order, or why there are none.
// Never     queries the DNS: HostFinder does.
// Standard  RFC 5321 §5.1; RFC 7505 §3, §4.2; RFC 3463 §3.5 (x.4.x); RFC 1035 §3.3.9.

package import Networking
package import NodeAPI
package import Primitives
package import SMTP

/// A host to try: one address of one exchanger.
package struct PlannedHost: Hashable, Sendable {
    package var name: String
    package var address: IPAddress
    package var port: Int
    package var preference: UInt16
    /// Nil: as the route says, or opportunistic.
    package var tls: TLSRequirement?
    /// The path of a Unix socket, which is dialled instead of the address.
    package var socket: String?

    package init(name: String, address: IPAddress, port: Int, preference: UInt16 = 0) {
        self.name = name
        self.address = address
        self.port = port
        self.preference = preference
    }

    /// For replies: "mx.example.org[192.0.2.1]:25".
    var place: String {
        if let socket { return socket }
        let address = "[\(self.address)]"
        return "\(self.name == address ? "" : self.name)\(address):\(self.port)"
    }

    /// Whether a connection to one is as good as a connection to the other.
    func isEquivalent(to other: PlannedHost) -> Bool {
        self.address == other.address && self.port == other.port && self.tls == other.tls
            && self.socket == other.socket
            && (self.tls?.level != .verify || self.name == other.name)
    }
}

/// The result of resolving a destination.
package enum HostPlanResult: Hashable, Sendable {
    /// At least one, best first.
    case hosts([PlannedHost])
    /// Temporary failure, with the fault if an operator can fix the cause.
    indirect case deferred(Reply, StatusReason? = nil)
    /// One DNS server reports no host. Permanent only if the others agree, now and again later.
    case absent(Reply, [Absence])
    /// The recipient's domain says that it takes no mail.
    case failed(Reply)
}

/// A DNS record that was reported not to exist.
package struct Absence: Hashable, Sendable {
    package var what: Resolver.Absent
    package var name: String
    package init(_ what: Resolver.Absent, _ name: String) {
        self.what = what
        self.name = name
    }
}

/// A plan for one destination, made in two steps: `init` with the MX answer, `result` with the
/// addresses of `exchangers`.
package struct HostPlan: Sendable {
    package enum Limit {
        /// Exchangers whose addresses are looked up; RFC 5321 §5.1 allows to limit them.
        package static let exchangers = 10
        /// Addresses that one attempt tries.
        package static let addresses = 20
        /// Addresses of one exchanger.
        package static let addressesPerExchanger = 6
    }

    package let domain: String
    package let port: Int
    /// In the order to try. Excludes this relay and all equally or less preferred exchangers.
    package private(set) var exchangers: [MXRecord] = []
    /// The result, if it is known without address lookups.
    package private(set) var verdict: HostPlanResult?
    /// Records that were left out, for the log: "10.0.0.1: an address, not a name".
    package private(set) var ignored: [String] = []
    private let origin: Origin
    /// One of the exchangers is this relay.
    private var foundOurselves = false
    /// The exchangers come from the MX records of a domain that this relay does not serve.
    private var hasForeignRecords = false

    private enum Origin {
        case mx
        /// The domain itself, as it has no MX.
        case domain
        /// A route.
        case route
    }

    /// - Parameter isServed: the domain is one of `relay.domains`.
    package init(
        domain: String, port: Int, answer: MXAnswer, isServed: Bool = false,
        relayIdentity: RelayIdentity,
        generator: inout Generator
    ) {
        self.domain = domain
        self.port = port
        switch answer {
        case .records(let records, _):
            self.origin = .mx
            self.hasForeignRecords = !isServed
            self.order(records, relayIdentity, &generator)
        case .noRecords:
            self.origin = .domain
            self.order([MXRecord(preference: 0, host: domain)], relayIdentity, &generator)
        case .null:
            self.origin = .mx
            self.verdict = .failed(
                Reply(556, EnhancedCode(5, 1, 10), "\(domain) accepts no mail (null MX)"))
        case .noDomain:
            self.origin = .mx
            self.verdict = .absent(
                Reply(550, EnhancedCode(5, 1, 2), "the domain \(domain) does not exist"),
                [Absence(.mx, domain), Absence(.addresses, domain)])
        case .failed(let failure):
            self.origin = .mx
            self.verdict = .deferred(
                Reply(451, EnhancedCode(4, 4, 3), "MX of \(domain): \(failure.reason)"))
        }
    }

    /// A plan for a host that is named by a route: its addresses only.
    package init(host: String, port: Int) {
        self.domain = host
        self.port = port
        self.origin = .route
        self.exchangers = [MXRecord(preference: 0, host: host)]
    }

    /// A plan for the MX hosts of a domain that a route names. No answer of the DNS fails the mail,
    /// since the recipient is not the cause.
    package init(
        routed domain: String, port: Int, records: [MXRecord], relayIdentity: RelayIdentity,
        generator: inout Generator
    ) {
        self.init(host: domain, port: port)
        self.order(records, relayIdentity, &generator)
    }

    private mutating func order(
        _ records: [MXRecord], _ relayIdentity: RelayIdentity, _ generator: inout Generator
    ) {
        var usable: [MXRecord] = []
        for record in records {
            if record.host.isEmpty || record.host == "." {
                self.ignored.append("\"\(record.host)\": no name")
            } else if IPAddress(record.host) != nil {
                self.ignored.append("\(record.host): an address, not a name")
            } else {
                usable.append(record)
            }
        }
        // Shuffle, then sort stably, so equal preferences stay in random order.
        generator.mix(&usable)
        usable = usable.enumerated()
            .sorted { ($0.element.preference, $0.offset) < ($1.element.preference, $1.offset) }
            .map { $0.element }
        if let own = usable.first(where: { relayIdentity.isName($0.host) }) {
            self.foundOurselves = true
            usable.removeAll { $0.preference >= own.preference }
        }
        self.exchangers = Array(usable.prefix(Limit.exchangers))
        if usable.isEmpty { self.verdict = self.nothing(temporary: nil) }
    }

    /// - Parameter answers: for each of `exchangers`, in their order.
    package func result(
        _ answers: [AddressAnswer], relayIdentity: RelayIdentity, ipv6: Bool,
        generator: inout Generator
    ) -> HostPlanResult {
        if let verdict { return verdict }
        var plan = self
        var hosts: [PlannedHost] = []
        var temporary: Reply?
        for (record, answer) in zip(self.exchangers, answers) {
            switch answer {
            case .addresses(let all, _):
                let own = all.filter { relayIdentity.isEndpoint($0, port: self.port) }
                // Parked domains publish such a host to refuse mail. It does not mean this relay.
                if self.hasForeignRecords,
                    own.contains(where: { $0.isLoopback || $0.isUnspecified })
                {
                    plan.ignored.append("\(record.host): a loopback address")
                    plan.exchangers.removeAll { $0.host == record.host }
                    continue
                }
                if !own.isEmpty {
                    plan.foundOurselves = true
                    hosts.removeAll { $0.preference >= record.preference }
                    return hosts.isEmpty
                        ? plan.nothing(temporary: temporary)
                        : .hosts(Self.limited(hosts))
                }
                for address in Self.alternating(all, ipv6: ipv6, generator: &generator) {
                    hosts.append(
                        PlannedHost(
                            name: record.host, address: address, port: self.port,
                            preference: record.preference))
                }
            case .noRecords, .noDomain: continue
            case .failed(let failure):
                temporary = Reply(
                    451, EnhancedCode(4, 4, 3), "address of \(record.host): \(failure.reason)")
            }
        }
        return hosts.isEmpty
            ? plan.nothing(temporary: temporary) : .hosts(Self.limited(hosts))
    }

    /// Shuffles each family, then alternates, IPv4 first (RFC 5321 §5.1: any order among equals).
    private static func alternating(
        _ all: [IPAddress], ipv6: Bool, generator: inout Generator
    ) -> [IPAddress] {
        var v6 = ipv6 ? all.filter { !$0.isV4 } : []
        var v4 = all.filter { $0.isV4 }
        generator.mix(&v6)
        generator.mix(&v4)
        return Networking.Resolver.alternatingFamilies(v4 + v6, limit: Limit.addressesPerExchanger)
    }

    /// The best hosts. If all of those have one family, the last gives way to the other family.
    private static func limited(_ hosts: [PlannedHost]) -> [PlannedHost] {
        var kept = Array(hosts.prefix(Limit.addresses))
        let other = hosts.firstIndex { $0.address.isV4 != hosts[0].address.isV4 }
        if let other, other >= kept.count { kept[kept.count - 1] = hosts[other] }
        return kept
    }

    private func nothing(temporary: Reply?) -> HostPlanResult {
        if self.foundOurselves {
            return Self.comesBack(self.domain, isRoute: self.origin == .route)
        }
        if let temporary { return .deferred(temporary) }
        if self.origin == .route {
            return .deferred(
                Reply(
                    451, EnhancedCode(4, 4, 4), "the next host \(self.domain) is not found"),
                StatusReason(
                    .hostNotFound, "mail waits: the next hop \(self.domain) of a route is not found"
                ).about(.host, self.domain))
        }
        let why = self.ignored.isEmpty ? "" : " (\(self.ignored.joined(separator: "; ")))"
        var absences = self.exchangers.map { Absence(.addresses, $0.host) }
        if self.origin == .domain { absences.insert(Absence(.mx, self.domain), at: 0) }
        return .absent(
            Reply(550, EnhancedCode(5, 4, 4), "\(self.domain) has no host that takes mail\(why)"),
            absences)
    }

    /// A mail loop is only deferred, because an operator can fix or add the route.
    static func comesBack(_ host: String, isRoute: Bool) -> HostPlanResult {
        // Anybody can point the MX record of a domain at this node, so that case wakes nobody.
        let problem =
            isRoute
            ? StatusReason(.comesBack, "mail waits: the route to \(host) leads back to this node")
            : StatusReason(
                .comesBack,
                "mail waits: according to the DNS, \(host) is this node, which has no route for it",
                remedy: "add a [[route]] for \(host), or correct its MX; then run "
                    + "posthouse queue retry --all"
            ).unconfirmed
        return .deferred(
            Reply(451, EnhancedCode(4, 4, 6), "mail for \(host) would come back to this system"),
            problem.about(.host, host))
    }
}
