// Pools.swift - the pools of source addresses, and the addresses that this machine has.
//
// A machine has a proxy's address for as long as the proxy lets it in.

import Primitives
import QueueModel
import Settings

struct Pools: Equatable, Sendable {
    struct Pool: Equatable, Sendable {
        let name: String
        let addresses: [IPAddress]
        let overflow: String?
        let isProxied: Bool
        /// Those that this machine has: in the pool's order, and in a list for each family.
        private(set) var own: [IPAddress] = []
        private(set) var ownByFamily: [[IPAddress]] = []
        private var ownSet: Set<IPAddress> = []

        init(_ pool: Settings.Pool) {
            self.name = pool.name
            (self.overflow, self.isProxied) = (pool.overflow, !pool.proxies.isEmpty)
            self.addresses = pool.publicAddresses.compactMap { IPAddress($0) }
        }

        func isOwn(_ address: IPAddress) -> Bool { self.ownSet.contains(address) }

        fileprivate mutating func use(where isOwn: (IPAddress) -> Bool) {
            let own = self.addresses.filter(isOwn)
            self.ownSet = Set(own)
            self.own = own
            self.ownByFamily = [own.filter(\.isV4), own.filter { !$0.isV4 }].filter { !$0.isEmpty }
        }
    }

    /// The default pool first.
    private(set) var all: [Pool]
    /// These are used if there is no pool.
    var node: NodeAddresses
    /// It has an IPv6 address that may reach other networks.
    private(set) var machineHasIPv6 = false
    /// By public address, in the order of the settings.
    private var proxies: [IPAddress: [Settings.Proxy]] = [:]
    private(set) var warmUps: [IPAddress: Settings.WarmUpSchedule] = [:]

    init(_ settings: Settings, local: [IPAddress]) {
        let pools = settings.poolsWithOwnAddresses.map(Pool.init)
        let name = settings.defaultPool
        self.node = NodeAddresses(settings)
        self.all = pools.filter { $0.name == name } + pools.filter { $0.name != name }
        for (text, proxy) in settings.pools.flatMap(\.proxied) {
            guard let address = IPAddress(text), !self.proxies(of: address).contains(proxy) else {
                continue
            }
            self.proxies[address, default: []].append(proxy)
        }
        for (text, schedule) in settings.warmUps {
            if let address = IPAddress(text) { self.warmUps[address] = schedule }
        }
        self.use(local: local)
    }

    /// - Parameter local: the addresses of this machine's interfaces.
    mutating func use(local: [IPAddress], downProxies: Set<Settings.Proxy> = []) {
        let (local, proxies) = (Set(local), self.proxies)
        for place in self.all.indices {
            self.all[place].use { address in
                proxies[address].map { !downProxies.isSuperset(of: $0) }
                    ?? (local.contains(address) || address.isV4 && address.isLoopback)
            }
        }
        // Every interface has an address of fe80::/10, which reaches only its own link.
        self.machineHasIPv6 = local.contains {
            !$0.isV4 && !$0.isLoopback && $0.high >> 54 != 0xFE80 >> 6
        }
    }

    /// An unknown name means the default pool, so that mail of a removed pool still leaves.
    subscript(name: String) -> Pool? { self.all.first { $0.name == name } ?? self.all.first }

    var hasProxies: Bool { !self.proxies.isEmpty }
    var allProxies: Set<Settings.Proxy> { Set(self.proxies.values.joined()) }

    /// Empty if mail from this address leaves directly.
    func proxies(of address: IPAddress?) -> [Settings.Proxy] {
        address.flatMap { self.proxies[$0] } ?? []
    }

    var list: SourceList {
        SourceList(
            pools: self.all.map {
                SourceList.Pool(
                    name: $0.name, addresses: $0.own.map(\.description), overflow: $0.overflow,
                    isProxied: $0.isProxied)
            })
    }
}
