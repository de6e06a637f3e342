// PoolSettings.swift - the tables `[[pool]]`: addresses that mail is sent from.

package import Primitives

extension Settings {
    package struct Pool: SettingsTable {
        package static let addressesMax = 1024
        package static let warmUpDaysMax = 365
        package static let warmUpAllowances = 1...1_000_000

        package var name = ""
        /// Each in its usual spelling.
        package var addresses: [String] = []
        /// The first day of the warm-up, as "2026-12-20"; "": none.
        package var warmUpDay = ""
        /// The addresses that warm up. An empty list means all addresses.
        package var warmUpAddresses: [String] = []
        /// The allowance of each day. An empty list means the default steps.
        package var warmUpDaily: [Int] = []
        /// The pool for mail beyond the warm-up's allowance; nil: that mail waits.
        package var overflow: String?
        package var proxies: [Endpoint] = []
        package var proxyUser = ""
        /// Given as such, or the first line of `proxyPasswordFile`.
        package var proxyPassword = ""
        package var proxyPasswordFile = ""
        package init() {}

        /// The start of that day in UTC.
        package var warmUp: WallTime? {
            get { WallTime(day: self.warmUpDay) }
            set { self.warmUpDay = newValue.map { String($0.rfc3339.prefix(10)) } ?? "" }
        }

        /// Returns the warm-up of one of the pool's addresses, or nil if the address has none.
        package func warmUp(of address: String) -> WarmUpSchedule? {
            guard self.warmUpAddresses.isEmpty || self.warmUpAddresses.contains(address) else {
                return nil
            }
            return self.warmUp.map { WarmUpSchedule(start: $0, steps: self.warmUpDaily) }
        }
    }

    package struct WarmUpSchedule: Hashable, Sendable {
        package var start: WallTime
        /// An empty list means the default steps.
        package var steps: [Int]
    }

    /// The warm-up of each address that has one.
    package var warmUps: [String: WarmUpSchedule] {
        var schedules: [String: WarmUpSchedule] = [:]
        for pool in self.poolsWithOwnAddresses where !pool.warmUpDay.isEmpty {
            for address in pool.publicAddresses + pool.warmUpAddresses {
                schedules[address] = pool.warmUp(of: address) ?? schedules[address]
            }
        }
        return schedules
    }

    /// The pool for mail whose route and account name none; "": there are no pools.
    ///
    /// Release 0.7.0 also chose a pool that a route names. An upgraded cluster keeps that choice,
    /// because another pool may be cold, or missing from the senders' SPF records.
    package var defaultPool: String {
        let routed = self.isUpgraded ? [] : self.routes.compactMap(\.pool)
        let named = Set(self.accounts.map(\.options.pool) + routed)
        let pool =
            self.pools.first { $0.name == "default" }
            ?? self.pools.first { !named.contains($0.name) } ?? self.pools.first
        return pool?.name ?? ""
    }

    /// Says why a route, an account or a platform cannot name one of these pools.
    ///
    /// - Parameter user: such as "a route".
    package func fault(ofDedicating pools: [String], to user: String) -> String? {
        let pool = self.defaultPool
        guard !pool.isEmpty, pool != "default", pools.contains(pool) else { return nil }
        return "the pool \(pool) of \(user) also carries all other mail, because no pool is named "
            + "default; give that name to a pool for such mail, which may have the same addresses"
    }

    /// The faults of the pools that the routes and the declared accounts name.
    package var dedicationFaults: [String] {
        [
            self.fault(ofDedicating: self.routes.compactMap(\.pool), to: "a route"),
            self.fault(ofDedicating: self.accounts.map(\.options.pool), to: "an account"),
        ].compactMap(\.self)
    }

    /// The pools, with the addresses that this node adds by `delivery.source_pool`.
    package var poolsWithOwnAddresses: [Pool] {
        var pools = self.pools
        guard let index = pools.firstIndex(where: { $0.name == self.delivery.sourcePool }) else {
            return pools
        }
        let own = self.delivery.source.compactMap { IPAddress($0)?.description }
        pools[index].addresses += own.filter { !self.pools[index].addresses.contains($0) }
        return pools
    }
}

extension WallTime {
    /// Nil unless `day` is a day of the calendar from 1970 on, as "2026-12-20".
    fileprivate init?(day: String) {
        let parts = day.split(separator: "-").compactMap { Int64($0) }
        guard day.utf8.count == 10, parts.count == 3, parts[0] >= 1970 else { return nil }
        // Years begin in March, so that the leap day comes last.
        let (year, month) = parts[1] > 2 ? (parts[0], parts[1] - 3) : (parts[0] - 1, parts[1] + 9)
        let days = year * 365 + year / 4 - year / 100 + year / 400 + (153 * month + 2) / 5
        self.init(milliseconds: (days + parts[2] - 719_469) * 86_400_000)
        guard self.rfc3339.hasPrefix(day) else { return nil }
    }
}

extension Catalogue {
    static let pool = Section<Settings.Pool>(
        name: "pool", storage: .many(\.pools), identity: ["name"], check: { $0.pools(&$1.pools) },
        text: "A named set of source IP addresses. Each node uses the addresses that are "
            + "assigned to its machine. Mail whose route and account have no pool uses the pool "
            + "named \"default\", or else the first pool that no [[route]] or [[account]] "
            + "names. Pools replace delivery.source.",
        keys: poolKeys + proxyKeys,
        synonyms: [
            "ips": "addresses", "source": "addresses", "proxy": "proxies", "user": "proxy_user",
            "password": "proxy_password", "password_file": "proxy_password_file",
        ])

    private static var poolKeys: [Key<Settings.Pool>] {
        let address = Kind<String>.text(
            "address", like: "\"198.51.100.10\"", rule: "the IP address of one interface",
            { IPAddress($0).flatMap { $0.isUnspecified ? nil : $0.description } })
        return [
            Key(
                "name", .throttleName(), \.name, required: "\"main\"",
                "The name by which accounts and routes refer to the pool."),
            Key(
                "addresses",
                .list(of: address, limit: Settings.Pool.addressesMax, name: "list of addresses"),
                \.addresses,
                "The IP addresses of all nodes, or the public address of each proxy. The list "
                    + "may be omitted only for proxies that send from the address in their URL."
            ).shown(as: "[\"198.51.100.10\"]"),
            Key(
                "warm_up", .day, \.warmUpDay,
                "The first day (UTC) of the warm-up of new addresses, such as 2026-12-20. The "
                    + "addresses start with a low daily limit. If empty, there is no warm-up."),
            Key(
                "warm_up_addresses",
                .list(of: address, limit: Settings.Pool.addressesMax, name: "list of addresses"),
                \.warmUpAddresses,
                "The addresses to warm up, if the pool's other addresses are already "
                    + "established. An empty list means all addresses."
            ),
            Key(
                "warm_up_daily",
                .list(
                    of: Kind<Int>.integer(Settings.Pool.warmUpAllowances),
                    limit: Settings.Pool.warmUpDaysMax, name: "list of integers"),
                \.warmUpDaily,
                "How many messages an address may send to one provider on each day of its "
                    + "warm-up, such as [50, 100, 500]. If empty, the limit starts at 100 and "
                    + "doubles 13 times."
            ),
            Key(
                "overflow", .optional(.throttleName()), \.overflow,
                "The [[pool]] for mail that exceeds the warm-up limit, and for transactional "
                    + "mail while a provider pauses the new addresses. If empty, such mail "
                    + "waits."),
        ]
    }
}

extension Check {
    mutating func pools(_ pools: inout [Settings.Pool]) {
        self.uniqueNames(pools.map(\.name), of: "pool")
        var first: [String: (pool: Settings.Pool, proxies: [Settings.Proxy])] = [:]
        for index in pools.indices {
            let path = "pool[\(index)]"
            self.proxies(of: &pools[index], path)
            let pool = pools[index]
            if pool.addresses.isEmpty, pool.proxies.isEmpty,
                self.faulty.isDisjoint(with: [path, "\(path).proxies"])
            {
                self.fault("\(path).addresses", "the pool has no addresses", "add one")
            }
            if pool.proxies.isEmpty { self.duplicates(pool.addresses, "\(path).addresses") }
            if !pool.warmUpDay.isEmpty, pool.warmUp == nil {
                self.fault(
                    "\(path).warm_up", "there is no day \(pool.warmUpDay)",
                    "write it like 2026-12-20")
            }
            self.warmUpLists(of: pool, path)
            self.overflow(of: pool, among: pools, "\(path).overflow")
            let proxied = Dictionary(grouping: pool.proxied, by: \.address)
            for address in pool.publicAddresses {
                let proxies = proxied[address]?.map(\.proxy) ?? []
                let other = first[address] ?? (pool, proxies)
                first[address] = other
                let isSameDay = other.pool.warmUp(of: address) == pool.warmUp(of: address)
                guard !isSameDay || other.proxies != proxies else { continue }
                let key = isSameDay ? "proxy" : "warm_up"
                self.fault(
                    "\(path).addresses",
                    "\(address) is also in the pool \(other.pool.name), whose \(key) differs",
                    "give both the same \(key), or remove the address from one")
            }
        }
    }

    private mutating func warmUpLists(of pool: Settings.Pool, _ path: String) {
        if pool.warmUpDay.isEmpty, !pool.warmUpAddresses.isEmpty || !pool.warmUpDaily.isEmpty,
            !self.faulty.contains("\(path).warm_up")
        {
            let key = pool.warmUpDaily.isEmpty ? "warm_up_addresses" : "warm_up_daily"
            self.fault(
                "\(path).\(key)", "the warm-up has no first day",
                "add warm_up with a date like 2026-12-20")
        }
        let steps = pool.warmUpDaily
        if let (higher, lower) = zip(steps, steps.dropFirst()).first(where: { $0 > $1 }) {
            self.fault(
                "\(path).warm_up_daily", "the allowance falls from \(higher) to \(lower)",
                "list the numbers in ascending order")
        }
    }

    mutating func sourcePool(_ settings: Settings) {
        guard let name = settings.delivery.sourcePool else { return }
        let path = "delivery.source_pool"
        let own = settings.delivery.source.compactMap { IPAddress($0) }
        if own.isEmpty || own.contains(where: \.isUnspecified) {
            self.fault(
                path, "this node has no address to add to the pool \(name)",
                "list the addresses of its interfaces in delivery.source")
        }
        // A node that joins has no pools until it gets the cluster's settings.
        guard !settings.pools.isEmpty else { return }
        guard let pool = settings.pools.first(where: { $0.name == name }) else {
            return self.fault(
                path, "no [[pool]] is named \(name)",
                nearest(name, among: settings.pools.map(\.name)).map { "did you mean \"\($0)\"?" }
                    ?? "add that pool, or remove source_pool")
        }
        if !pool.proxies.isEmpty {
            self.fault(path, "the pool \(name) sends only through proxies", "name another pool")
        }
    }

    private mutating func overflow(
        of pool: Settings.Pool, among pools: [Settings.Pool], _ path: String
    ) {
        guard let name = pool.overflow else { return }
        var next = pools.first { $0.name == name }
        guard next != nil else {
            return self.fault(
                path, "no [[pool]] is named \(name)",
                nearest(name, among: pools.map(\.name)).map { "did you mean \"\($0)\"?" }
                    ?? "add that pool, or remove overflow")
        }
        for _ in pools {
            guard next?.name != pool.name else {
                return self.fault(
                    path, "the overflow of the pool \(pool.name) leads back to it",
                    "name a pool whose addresses are warm")
            }
            next = next?.overflow.flatMap { name in pools.first { $0.name == name } }
        }
    }
}

extension Warnings {
    mutating func pools() {
        let settings = self.settings
        if let name = settings.delivery.sourcePool {
            if settings.pools.isEmpty {
                self.warn(
                    "delivery.source_pool", "source_pool is not used, because there is no [[pool]]",
                    "add a pool named \(name)")
            }
        } else if !settings.pools.isEmpty, !settings.delivery.source.isEmpty {
            self.warn(
                "delivery.source", "delivery.source is not used, because there is a [[pool]]",
                "move its addresses to a pool named \"default\"")
        }
        for (index, pool) in settings.pools.enumerated() {
            self.proxies(of: pool, "pool[\(index)]")
            let known = settings.poolsWithOwnAddresses[index].publicAddresses
            if let stray = pool.warmUpAddresses.first(where: { !known.contains($0) }) {
                self.warn(
                    "pool[\(index)].warm_up_addresses",
                    "\(stray) is not among the addresses of the pool \(pool.name) on this node",
                    "correct the address, unless another node adds it to the pool")
            }
            guard pool.overflow != nil, pool.warmUpDay.isEmpty else { continue }
            self.warn(
                "pool[\(index)].overflow", "overflow is not used, because there is no warm_up",
                "add warm_up, or remove overflow")
        }
    }
}
