// SourceLists.swift - which addresses of each pool a node has, so that it gets only their mail.

package import Primitives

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
    package subscript(pool: String) -> Pool? {
        self.pools.first { $0.name == pool } ?? self.pools.first
    }

    /// The `ThrottleKey.source` values for mail of `pool`.
    package func sources(of pool: String) -> [String] { self[pool]?.addresses ?? [""] }

    package var hasOverflow: Bool { self.pools.contains { $0.overflow != nil } }

    /// Stands between a pool's name and that of its overflow. No name has it.
    private static let overflowMark: Character = ">"
    /// Stands before the name of a pool with proxies. No name has it.
    private static let proxyMark: Character = "<"

    package func encode(into writer: inout ByteWriter) {
        writer.varint(self.pools.count)
        for pool in self.pools {
            let name = pool.isProxied ? "\(Self.proxyMark)\(pool.name)" : pool.name
            writer.string(pool.overflow.map { "\(name)\(Self.overflowMark)\($0)" } ?? name)
            writer.list(pool.addresses)
        }
    }

    package init(from reader: inout ByteReader) throws(CodecError) {
        self.pools = []
        for _ in 0..<(try reader.count(atMost: Self.itemsMax)) {
            var pool = Pool(name: try reader.string(), addresses: [])
            pool.isProxied = pool.name.first == Self.proxyMark
            if pool.isProxied { pool.name.removeFirst() }
            if let mark = pool.name.firstIndex(of: Self.overflowMark) {
                pool.overflow = String(pool.name[mark...].dropFirst())
                pool.name.removeSubrange(mark...)
            }
            pool.addresses = try reader.list(atMost: Self.itemsMax)
            self.pools.append(pool)
        }
    }
}
