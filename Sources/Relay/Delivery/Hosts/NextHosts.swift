// NextHosts.swift - groups recipients by next host under the current routes.
//
// Takes     leased deliveries; the routes.
// Gives     lease parts: those recipients of a delivery that go to the same next host.
// Why       a queue row names the next host at the time of acceptance, and routes can change.

import Charges
import MailPolicy
import Networking
import NodeAPI
import Primitives
import QueueModel
import SMTP
import Synchronization
import Throttle

/// A routed next host, or a domain to resolve by MX.
struct NextHost: Sendable {
    /// The name that the routes give it.
    var name: String
    /// In lower case: a domain whose mail goes there.
    var domain: String
    /// The name of its provider as far as it is known, else `name`. It selects the loop.
    var provider: String
    /// Nil: no route leads there.
    var hop: RouteTable.Hop?
    /// A fallback has here the name of its route's first next host, which the queue knows the mail
    /// by.
    var standsInFor: String?
    /// The generation of the `Routing` that has made this value.
    var generation: Int

    /// Equal for recipients that may travel together, whichever fallback they come to.
    fileprivate var partKey: String {
        guard let hop else { return self.name }
        let key = hop.hasDirectFallback ? "\(self.name) \(self.domain)" : self.name
        return hop.addedFields.isEmpty ? key : key + hop.addedFields
    }
}

extension Routing {
    /// - Parameter domain: in lower case.
    func nextHost(by hop: RouteTable.Hop?, to domain: String) -> NextHost {
        let name = self.table.destination(by: hop, to: domain)
        let provider = hop.flatMap { self.table.provider(of: domain, $0.settings) }
        // Mail under a TLS override shares the host's limits and pauses with all other mail.
        // The search for a substring is slow, and most names have no mark.
        let hasMark = name.utf8.contains(UInt8(ascii: ";"))
        let mark = hasMark ? name.firstRange(of: TLSOverrides.mark) : nil
        let plain = mark.map { String(name[..<$0.lowerBound]) }
        return NextHost(
            name: name, domain: domain, provider: provider?.name ?? Self.short(plain ?? name),
            hop: hop,
            generation: self.generation)
    }

    func fallback(of host: NextHost) -> NextHost? {
        guard let hop = host.hop?.fallback else { return nil }
        var fallback = self.nextHost(by: hop, to: host.domain)
        fallback.standsInFor = host.standsInFor ?? host.name
        return fallback
    }

    /// A route's name may be longer than the peer protocol allows for a share's.
    private static func short(_ name: String) -> String {
        guard name.utf8.count > 255 else { return name }
        var hash = StableHash()
        hash.add(name)
        return "\(name.utf8.prefix(200).utf8Text)#\(hash.value)"
    }
}

/// The recipients of one lease that share a next host.
struct LeasePart: Sendable {
    var delivery: LeasedDelivery
    var nextHost: NextHost
    var positions: RecipientBatch.Positions
    /// Shared by all parts of the lease; nil: there is only this one.
    var parts: LeasePartCounter?
    /// The route is not known yet. `nextHost` only names the domain whose provider decides.
    var awaitsProvider = false
    /// What the lookups of `recipientProviders` have found so far, by domain.
    var foundProviders: [String: String] = [:]
    var hasFailedLookup = false
}

/// Counts the open parts of a lease that spans several destinations, possibly on different loops.
final class LeasePartCounter: Sendable {
    private let open: Atomic<Int>

    init(_ count: Int) { self.open = Atomic(count) }

    /// Call after all outcomes of this part have been submitted.
    ///
    /// - Returns: true if this was the last part.
    func leave() -> Bool {
        self.open.wrappingSubtract(1, ordering: .acquiringAndReleasing).newValue == 0
    }
}

/// Groups recipients by next host and caches route lookups.
struct NextHosts {
    /// Maximum cached domains. A full cache is cleared.
    static let domainsMax = 4096

    private struct Key: Hashable {
        var domain: Substring
        /// Nil while the domain alone decides.
        var hop: ObjectIdentifier?
    }

    let routing: Routing
    /// The hosts whose mail this node sends directly to their fallbacks.
    var bypasses = ChargeBook()
    private var known: [Key: NextHost] = [:]

    init(_ routing: Routing) { self.routing = routing }

    /// The clock of `bypasses`. Those charges never leave the node, so they need no queue time.
    static var time: QueueTime { .zero + (SystemClock.bootTime() - .zero) }

    /// The first next host of the recipient's route.
    mutating func host(for recipient: Recipient, from client: RouteClient) -> NextHost {
        var key = Key(domain: recipient.domain)
        let isByDomain = self.routing.table.isByDomain && client.move == nil
        if isByDomain, let host = self.known[key] { return host }
        let hop = self.routing.table.hop(for: recipient, from: client)
        if !isByDomain { key.hop = hop.map { .init($0) } }
        if let host = self.known[key] { return host }
        let host = self.routing.nextHost(by: hop, to: self.routing.table.domain(key.domain))
        if self.known.count >= Self.domainsMax { self.known = [:] }
        // Copy the domain: a substring would retain the whole address.
        key.domain = Substring(String(key.domain))
        self.known[key] = host
        return host
    }

    mutating func learn(provider: String, of host: NextHost) {
        for hop in [nil, host.hop.map { ObjectIdentifier($0) }] {
            let key = Key(domain: host.domain[...], hop: hop)
            if self.known[key]?.name == host.name { self.known[key]?.provider = provider }
        }
    }

    /// `host`, or the first of its fallbacks that is not passed over.
    mutating func firstAvailable(from host: NextHost) -> NextHost {
        guard host.hop?.fallback != nil, host.generation == self.routing.generation,
            self.bypasses.skips(host.name, at: Self.time),
            let fallback = self.routing.fallback(of: host)
        else { return host }
        return self.firstAvailable(from: fallback)
    }

    /// The whole delivery as one lease part if it has one next host, as is usual. With routes by
    /// domain alone, it allocates nothing.
    mutating func wholeLease(of delivery: LeasedDelivery) -> LeasePart? {
        let (recipients, isByDomain) = (delivery.recipients, self.routing.table.isByDomain)
        guard let first = recipients.first?.recipient else { return nil }
        if self.routing.table.selectsByProvider, let whole = self.undecided(delivery) {
            return whole
        }
        let host = self.host(for: first, from: delivery.client)
        let isWhole = recipients.dropFirst().allSatisfy { _, recipient in
            isByDomain && recipient.domain == first.domain
                || self.host(for: recipient, from: delivery.client).partKey == host.partKey
        }
        guard isWhole else { return nil }
        return LeasePart(
            delivery: delivery, nextHost: self.firstAvailable(from: host),
            positions: .range(0..<recipients.count))
    }

    /// The whole delivery as one lease part, if some recipient's provider must be looked up first.
    private func undecided(_ delivery: LeasedDelivery) -> LeasePart? {
        let table = self.routing.table
        let found = delivery.recipients.first {
            table.awaitsProvider(for: $0.recipient, from: delivery.client)
        }
        guard let domain = found?.recipient.domain else { return nil }
        return LeasePart(
            delivery: delivery, nextHost: self.routing.nextHost(by: nil, to: table.domain(domain)),
            positions: .range(0..<delivery.recipients.count), awaitsProvider: true)
    }

    /// One lease part for each next host, in the order of their first recipients.
    mutating func leaseParts(of delivery: LeasedDelivery) -> [LeasePart] {
        if let whole = self.wholeLease(of: delivery) { return [whole] }
        var hosts: [NextHost] = []
        var positions: [[Int]] = []
        var places: [String: Int] = [:]
        for (position, entry) in delivery.recipients.enumerated() {
            let host = self.host(for: entry.recipient, from: delivery.client)
            if let place = places[host.partKey] {
                positions[place].append(position)
            } else {
                places[host.partKey] = hosts.count
                hosts.append(host)
                positions.append([position])
            }
        }
        let parts = LeasePartCounter(hosts.count)
        return zip(hosts, positions).map {
            LeasePart(
                delivery: delivery, nextHost: self.firstAvailable(from: $0), positions: .list($1),
                parts: parts)
        }
    }
}
