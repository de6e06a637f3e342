// NodeAddresses.swift - the addresses from which providers see this node's mail without a pool.
//
// Providers count and block by the public address of a connection. The node takes that address from
// `delivery.public_address`, from `delivery.source`, or from the system's route to the Internet. It
// is only a name for limits, charges and statistics, and changes no binding, EHLO name or family.
//
// For example, a node binds 10.0.0.5 and states the public address 203.0.113.5. Its connections
// still come from 10.0.0.5, but they count against the limits of 203.0.113.5. Without the public
// address, the node would share one set of limits with all other such nodes.
//
// See       AddressHandover.swift, which moves a node to its own address.

import NodeAPI
import Primitives
import QueueModel
import Settings

struct NodeAddresses: Equatable, Sendable {
    /// Stands for the node's address while that is neither bound nor known.
    let nodeName: String
    /// The first address of each family in `delivery.source`.
    private let bound: [IPAddress]
    private let stated: [IPAddress]
    /// The system sends from this address if the node binds none.
    var routed: IPAddress?
    /// The node has had a session, and sends without pools.
    var usesPublicAddress = false
    /// The node has stopped sharing the limits of the whole cluster.
    var hasOwnLimits = false

    init(_ settings: Settings) {
        self.nodeName = ThrottleKey.source(ofNode: settings.node.name)
        self.bound = settings.delivery.source.compactMap { IPAddress($0) }
            .withoutDuplicates(by: \.isV4)
        // Nodes that list the same addresses in another order must get the same name.
        self.stated = settings.delivery.publicAddresses.sorted().compactMap { IPAddress($0) }
    }

    /// The addresses that the node reports to the cluster. The list is empty if none is known.
    var known: [IPAddress] {
        guard self.usesPublicAddress else { return self.bound }
        guard self.bound.isEmpty else { return self.bound.map(self.translated) }
        let routed = self.routed.flatMap { $0.isPublic ? $0 : nil }
        return (self.stated.first(where: \.isV4) ?? routed ?? self.stated.first).asArray
    }

    /// The values of `Attribute.source` for this node.
    var sources: [String] {
        let known = self.known
        return known.isEmpty ? [self.nodeName] : known.map(\.description)
    }

    /// Returns the `Attribute.source` of a connection. Unless the node binds its addresses, one
    /// source stands for both families.
    func source(for host: IPAddress) -> String {
        let known = self.known
        return (known.first { $0.isV4 == host.isV4 } ?? known.first)?.description ?? self.nodeName
    }

    /// The bound addresses that a public address replaces. Other nodes may share that address, so
    /// the charges that concern only this node use `nodeName`.
    var hidden: [String] { self.bound.filter { !self.known.contains($0) }.map(\.description) }

    /// IPv4 and IPv6 share the limits of this address.
    var publicAddress: IPAddress? { self.usesPublicAddress ? self.known.publicAddress : nil }

    private func translated(_ address: IPAddress) -> IPAddress {
        self.stated.first { $0.isV4 == address.isV4 } ?? address
    }
}
