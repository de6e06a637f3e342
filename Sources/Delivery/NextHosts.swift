// NextHosts.swift - groups recipients by next host under the current routes.
//
// Takes     leased deliveries; the routes.
// Gives     parcels: those recipients of a delivery that go to the same next host.
// Why       a queue row names the next host at the time of acceptance, and routes can change.

import Cluster
import Primitives
import SMTP
import Settings
import Synchronization

/// A routed next host, or a domain to resolve by MX.
struct NextHost: Hashable, Sendable {
    /// The name that the routes give it; the key for connection limits.
    var name: String
    /// In lower case: a domain whose mail goes there.
    var domain: String
    var isMaildir = false
}

/// The recipients of one lease that share a next host.
struct Parcel: Sendable {
    var delivery: LeasedDelivery
    var nextHost: NextHost
    var positions: Piece.Positions
    /// Shared by all parcels of the lease; nil: there is only this one.
    var parts: LeaseParts?
}

/// Counts the open parts of a lease that spans several destinations, possibly on different loops.
final class LeaseParts: Sendable {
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

    let routing: Routing
    private var known: [Substring: NextHost] = [:]

    init(_ routing: Routing) { self.routing = routing }

    mutating func host(for domain: Substring) -> NextHost {
        if let host = self.known[domain] { return host }
        let table = self.routing.table
        let host = NextHost(
            name: table.destination(for: domain),
            domain: table.domain(domain),
            isMaildir: table.route(for: table.domain(domain))?.maildir != nil)
        if self.known.count >= Self.domainsMax { self.known = [:] }
        // Copy the domain: a substring would retain the whole address.
        self.known[Substring(String(domain))] = host
        return host
    }

    /// The whole delivery as one parcel if it has one next host, as is usual. Allocates nothing.
    mutating func wholeParcel(of delivery: LeasedDelivery) -> Parcel? {
        let recipients = delivery.recipients
        guard let first = recipients.first?.recipient.domain else { return nil }
        let host = self.host(for: first)
        let isWhole = recipients.allSatisfy { entry in
            let domain = entry.recipient.domain
            return domain == first || self.host(for: domain).name == host.name
        }
        guard isWhole else { return nil }
        return Parcel(delivery: delivery, nextHost: host, positions: .range(0..<recipients.count))
    }

    /// One parcel for each next host, in the order of their first recipients.
    mutating func parcels(of delivery: LeasedDelivery) -> [Parcel] {
        if let whole = self.wholeParcel(of: delivery) { return [whole] }
        var hosts: [NextHost] = []
        var positions: [[Int]] = []
        var places: [String: Int] = [:]
        for (position, entry) in delivery.recipients.enumerated() {
            let host = self.host(for: entry.recipient.domain)
            if let place = places[host.name] {
                positions[place].append(position)
            } else {
                places[host.name] = hosts.count
                hosts.append(host)
                positions.append([position])
            }
        }
        let parts = LeaseParts(hosts.count)
        return zip(hosts, positions).map {
            Parcel(delivery: delivery, nextHost: $0, positions: .list($1), parts: parts)
        }
    }
}
