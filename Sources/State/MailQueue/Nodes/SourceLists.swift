// SourceLists.swift - which addresses of each pool a node has, so that it gets only their mail.

package import Primitives
import SMTP

/// One node's pools; empty if its settings have none.
package struct SourceList: Hashable, Sendable {
    package static let itemsMax = 4096

    package struct Pool: Hashable, Sendable {
        package var name: String
        /// Those that the node has; may be empty.
        package var addresses: [String]
        /// See `MailQueue.sendingPool`.
        package var overflow: String?
        package var isProxied: Bool

        package init(
            name: String, addresses: [String], overflow: String? = nil, isProxied: Bool = false
        ) {
            self.isProxied = isProxied
            self.name = name
            self.addresses = addresses
            self.overflow = overflow
        }
    }

    /// The default pool first.
    package var pools: [Pool]

    package init(pools: [Pool] = []) { self.pools = pools }

    /// An unknown pool means the default one.
    subscript(pool: String) -> Pool? { self.pools.first { $0.name == pool } ?? self.pools.first }

    /// The `ThrottleKey.source` values for mail of `pool`.
    package func sources(of pool: String) -> [String] { self[pool]?.addresses ?? [""] }

    var hasOverflow: Bool { self.pools.contains { $0.overflow != nil } }

    /// What a node may announce at this level.
    package func limited(to level: UInt8) -> SourceList {
        guard level < FeatureLevel.poolOverflow else { return self }
        return SourceList(pools: self.pools.map { Pool(name: $0.name, addresses: $0.addresses) })
    }

    /// Whether a next host gets its mail from a pool. Mailboxes and URLs do not, nor do routes that
    /// refuse or discard, nor the simulator.
    ///
    /// - Parameter knowsURLs: false where `apply` must agree with release 0.4.0, which takes the
    ///   group of a URL for that of a smart host.
    package static func applies(to destination: String, knowsURLs: Bool = true) -> Bool {
        if knowsURLs, destination.utf8.first == UInt8(ascii: "h") {
            return !destination.hasPrefix("https:") && !destination.hasPrefix("http:")
        }
        return !destination.hasPrefix("maildir:") && !destination.hasPrefix("lmtp:")
            && !destination.hasPrefix("refuse:route") && !destination.hasPrefix("discard:route")
            && destination != Simulation.destination
    }

    /// Stands between a pool's name and that of its overflow. No name has it.
    private static let overflowMark: Character = ">"
    /// Stands before the name of a pool with proxies. No name has it.
    private static let proxyMark: Character = "<"

    func encode(into writer: inout ByteWriter) {
        writer.varint(self.pools.count)
        for pool in self.pools {
            let name = pool.isProxied ? "\(Self.proxyMark)\(pool.name)" : pool.name
            writer.string(pool.overflow.map { "\(name)\(Self.overflowMark)\($0)" } ?? name)
            writer.varint(pool.addresses.count)
            for address in pool.addresses { writer.string(address) }
        }
    }

    init(from reader: inout ByteReader) throws(CodecError) {
        self.pools = []
        for _ in 0..<(try reader.count(atMost: Self.itemsMax)) {
            var pool = Pool(name: try reader.string(), addresses: [])
            pool.isProxied = pool.name.first == Self.proxyMark
            if pool.isProxied { pool.name.removeFirst() }
            if let mark = pool.name.firstIndex(of: Self.overflowMark) {
                pool.overflow = String(pool.name[mark...].dropFirst())
                pool.name.removeSubrange(mark...)
            }
            for _ in 0..<(try reader.count(atMost: Self.itemsMax)) {
                pool.addresses.append(try reader.string())
            }
            self.pools.append(pool)
        }
    }
}

extension MailQueue {
    package func sources(of node: NodeName) -> SourceList {
        self.nodes.first { $0.name == node }?.sources ?? SourceList()
    }

    /// The lists of all members, also of those that are down.
    package var memberSources: [SourceList] { self.nodes.filter(\.isMember).map(\.sources) }

    /// The pools that have queued mail and lack an address on some member, in the order of their
    /// names, each with the members that have an address.
    package var unevenPools: [(pool: String, nodes: [NodeName])] {
        let members = self.nodes.indices.filter { self.nodes[$0].isMember }
        func holders(of pool: String) -> [NodeName] {
            members.filter { !self.sources(ofNode: $0, in: pool).isEmpty }.map {
                self.nodes[$0].name
            }
        }
        let names = Set(members.flatMap { self.nodes[$0].sources.pools.map(\.name) } + [""])
        guard names.contains(where: { holders(of: $0).count < members.count }) else { return [] }
        var used: Set<String> = []
        for slot in self.turns.lanes.unordered {
            let lane = self.turns.lanes[slot]
            let pool = self.pool(ofLane: slot)
            guard lane.live > 0, !used.contains(pool),
                SourceList.applies(to: self.destinations[lane.destination].name)
            else { continue }
            used.insert(pool)
        }
        return used.sorted().map { (pool: $0, nodes: holders(of: $0)) }
            .filter { $0.nodes.count < members.count }
    }

    /// The `ThrottleKey.source` values of this node for mail of `pool`.
    ///
    /// A node that does not know a pool would use its default one. So it gets no mail of a pool
    /// that has proxies on any member: that mail must not leave directly.
    func sources(ofNode node: Int, in pool: String) -> [String] {
        let list = self.nodes[node].sources
        guard !pool.isEmpty, !list.pools.contains(where: { $0.name == pool }),
            self.nodes.contains(where: { other in
                other.isMember && other.sources.pools.contains { $0.isProxied && $0.name == pool }
            })
        else { return list.sources(of: pool) }
        return []
    }

    mutating func announce(_ list: SourceList, by session: SessionID) -> CommandResult {
        guard let index = self.openSessionIndex(of: session) else {
            return .refused(.sessionClosed)
        }
        self.nodes[Int(self.sessions[index].node)].sources = list
        self.unpark(upTo: .max)
        return .done
    }

    /// Format: to the end, the number of a node and its list.
    func encodeSources(into writer: inout ByteWriter) {
        for (number, node) in self.nodes.enumerated() where !node.sources.pools.isEmpty {
            writer.varint(number)
            node.sources.encode(into: &writer)
        }
    }

    mutating func restoreSources(from reader: inout ByteReader) throws(CodecError) {
        while reader.remaining > 0 {
            let number = try reader.count(atMost: self.nodes.count)
            guard number < self.nodes.count else { throw .outOfRange("node") }
            self.nodes[number].sources = try SourceList(from: &reader)
        }
    }
}
