// Pools.swift - the pools of source addresses, and which of their addresses this machine has.

import MailQueue
import Primitives
import Settings

struct Pools: Equatable, Sendable {
    struct Pool: Equatable, Sendable {
        let name: String
        let addresses: [IPAddress]
        let warmUp: WallTime?
        var own: [IPAddress] = []
    }

    /// The default pool first.
    private(set) var all: [Pool]

    init(_ settings: Settings, local: [IPAddress]) {
        let pools = settings.pools.map {
            Pool(
                name: $0.name, addresses: $0.addresses.compactMap { IPAddress($0) },
                warmUp: $0.warmUp)
        }
        let name = settings.defaultPool
        self.all = pools.filter { $0.name == name } + pools.filter { $0.name != name }
        self.use(local: local)
    }

    /// - Parameter local: the addresses of this machine's interfaces.
    mutating func use(local: [IPAddress]) {
        for place in self.all.indices {
            self.all[place].own = self.all[place].addresses.filter {
                local.contains($0) || $0.isV4 && $0.isLoopback
            }
        }
    }

    /// An unknown name means the default pool, so that mail of a removed pool still leaves.
    subscript(name: String) -> Pool? { self.all.first { $0.name == name } ?? self.all.first }

    func warmUp(of address: IPAddress) -> WallTime? {
        self.all.lazy.filter { $0.addresses.contains(address) }.compactMap(\.warmUp).max()
    }

    var list: SourceList {
        SourceList(
            pools: self.all.map {
                SourceList.Pool(name: $0.name, addresses: $0.own.map(\.description))
            })
    }
}
