// SourceMap.swift - the source addresses of all nodes, which the choice of an address compares.
//
// See       SourceChoice.swift.

package import Primitives
package import QueueModel

/// One source address on one node. Several nodes can have the same address.
package struct SourcePlace: Equatable, Sendable {
    /// The value of `Attribute.node`.
    package var node: String
    /// The value of `Attribute.source`.
    package var source: String
    /// The node is not known to fail on the way to the mail's destination.
    package var isSound = true
    /// A pause or a spent allowance stops this address at the mail's provider.
    package var isStopped = false

    package init(node: String, source: String) {
        self.node = node
        self.source = source
    }

    /// A charge can name the address or the node.
    package var names: [String] { [self.source, self.node] }

    /// A node that states no address counts as IPv4.
    package var isV4: Bool { !self.source.utf8.contains(UInt8(ascii: ":")) }
}

extension [SourcePlace] {
    /// Notes what a provider's throttle records and the failures of nodes say about each place.
    package mutating func mark(
        _ records: [ThrottleRecord], unsoundNodes: [String], at now: QueueTime
    ) {
        for index in self.indices {
            self[index].isSound = !unsoundNodes.contains(self[index].node)
            guard let record = records[source: self[index].source] else { continue }
            self[index].isStopped = record.stop(at: now) != nil
        }
    }
}

package struct SourceMap: Sendable {
    package struct Member: Sendable {
        package var name: NodeName
        package var list: SourceList
        /// The addresses from which the node sends without a pool, as far as it knows them.
        package var stated: [String]
        package var delivers: Bool

        package init(name: NodeName, list: SourceList, stated: [String], delivers: Bool = true) {
            self.name = name
            self.list = list
            self.stated = stated
            self.delivers = delivers
        }

        /// This address has limits of its own.
        package var publicAddress: String? {
            guard self.list.pools.isEmpty else { return nil }
            return self.stated.compactMap { IPAddress($0) }.publicAddress?.description
        }

        /// Returns the addresses from which this node sends the mail of a pool.
        package func places(of pool: String) -> [SourcePlace] {
            let node = ThrottleKey.source(ofNode: self.name)
            let sources = self.list[pool]?.addresses ?? (self.stated.isEmpty ? [node] : self.stated)
            return sources.map { SourcePlace(node: node, source: $0) }
        }

        /// Returns the addresses of all the node's pools, or else its own addresses.
        package var sources: [String] {
            guard self.list.pools.isEmpty else { return self.list.pools.flatMap(\.addresses) }
            return self.places(of: "").map(\.source)
        }

        /// A charge on one of these names concerns the node.
        package var names: [String] { self.sources + [ThrottleKey.source(ofNode: self.name)] }
    }

    package var members: [Member]

    package init(members: [Member] = []) { self.members = members }

    /// Returns the places of the delivering nodes for the mail of a pool. As in
    /// `NodeRoster.sources(ofNode:in:)`, a pool with proxies needs a node that knows the pool.
    package func places(of pool: String) -> [SourcePlace] {
        let isProxied = self.members.contains {
            $0.list.pools.contains { $0.isProxied && $0.name == pool }
        }
        return self.members
            .filter { $0.delivers && (!isProxied || $0.list.pools.contains { $0.name == pool }) }
            .flatMap { $0.places(of: pool) }
    }
}
