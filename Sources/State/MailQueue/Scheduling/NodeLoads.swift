// NodeLoads.swift - what each node has to do now, and has lately done.
//
// State     every node counts this as it applies the log. None of it is stored, and `apply` never
//           reads it, so the nodes need not agree.
// See       LeaseNodeChoice.swift, which reads it.

import Primitives

/// How many leases each node holds of each site.
struct SiteLeases {
    private struct Counts {
        var ofDestination = 0
        var ofSite = 0
    }

    /// By row of the destinations and node. Never iterated.
    private var counts: [UInt64: Counts] = [:]

    subscript(site: UInt32, node: UInt16) -> Int {
        self.counts[Turns.key(site, UInt32(node))]?.ofSite ?? 0
    }

    mutating func add(_ change: Int, destination: UInt32, site: UInt32, node: UInt16) {
        let isOwnSite = destination == site
        self.add(Counts(ofDestination: change, ofSite: isOwnSite ? change : 0), destination, node)
        if !isOwnSite { self.add(Counts(ofSite: change), site, node) }
    }

    mutating func move(_ destination: UInt32, from old: UInt32, to new: UInt32, nodes: Int) {
        for node in 0..<UInt16(clamping: nodes) {
            guard let own = self.counts[Turns.key(destination, UInt32(node))] else { continue }
            self.add(Counts(ofSite: -own.ofDestination), old, node)
            self.add(Counts(ofSite: own.ofDestination), new, node)
        }
    }

    private mutating func add(_ change: Counts, _ row: UInt32, _ node: UInt16) {
        func update(_ counts: inout Counts?) {
            var sum = counts ?? Counts()
            sum.ofDestination += change.ofDestination
            sum.ofSite += change.ofSite
            counts = sum.ofDestination == 0 && sum.ofSite == 0 ? nil : sum
        }
        update(&self.counts[Turns.key(row, UInt32(node))])
    }
}

/// Counts that halve every five seconds. So each is worth five to ten seconds of a steady rate.
struct RecentWork {
    /// Accepting a message adds 1 to a node's load. These are for a leased recipient, and for a
    /// lease that has not ended, by which a slow node gets less.
    static let recipientLoad = 2
    static let openLeaseLoad = 2
    private static let halfLifeMilliseconds: UInt64 = 5000
    /// Destinations that share a bucket only seem larger than they are.
    private static let buckets: UInt64 = 4096

    private struct Count {
        private var count = 0
        private var period: UInt64 = 0

        func value(at now: QueueTime) -> Int {
            let period = now.milliseconds / RecentWork.halfLifeMilliseconds
            return self.count >> (period - min(period, self.period))
        }

        mutating func add(_ amount: Int, at now: QueueTime) {
            self.count = self.value(at: now) + amount
            self.period = now.milliseconds / RecentWork.halfLifeMilliseconds
        }
    }

    private var all = Count()
    private var byNode: [Count] = []
    /// Empty until the first lease.
    private var byDestination: [Count] = []

    static func key(of name: String) -> UInt64 {
        var hash = StableHash()
        hash.add(name)
        return hash.value
    }

    func recipients(at now: QueueTime) -> Int { self.all.value(at: now) }

    func recipients(of key: UInt64, at now: QueueTime) -> Int {
        self.byDestination.isEmpty ? 0 : self.byDestination[Int(key % Self.buckets)].value(at: now)
    }

    func load(of node: UInt16, at now: QueueTime) -> Int {
        node < self.byNode.count ? self.byNode[Int(node)].value(at: now) : 0
    }

    mutating func accepted(by node: UInt16, at now: QueueTime) { self.add(1, to: node, now) }

    mutating func leased(_ recipients: Int, of name: String, to node: UInt16, at now: QueueTime) {
        if self.byDestination.isEmpty {
            self.byDestination = Array(repeating: Count(), count: Int(Self.buckets))
        }
        self.byDestination[Int(Self.key(of: name) % Self.buckets)].add(recipients, at: now)
        self.all.add(recipients, at: now)
        self.add(recipients * Self.recipientLoad, to: node, now)
    }

    private mutating func add(_ load: Int, to node: UInt16, _ now: QueueTime) {
        while self.byNode.count <= node { self.byNode.append(Count()) }
        self.byNode[Int(node)].add(load, at: now)
    }
}

extension MailQueue {
    /// Counts a lease of the session at `index` that begins (1) or ends (-1).
    mutating func countSiteLease(_ slot: UInt32, of index: Int, _ change: Int) {
        let destination = self.deliveries[slot].destination
        self.turns.siteLeases.add(
            change, destination: destination, site: self.destinations[destination].site,
            node: self.sessions[index].node)
    }

    mutating func countRecentLease(_ slot: UInt32, of index: Int) {
        guard self.sessions.count > 1 else { return }
        let row = self.deliveries[slot]
        self.turns.recent.leased(
            Int(row.pending), of: self.destinations[row.destination].name,
            to: self.sessions[index].node, at: self.time)
    }
}
