// PoolWindow.swift - chooses the addresses of a large IP pool that one provider's mail uses now.
//
// Each source address in use costs work at each provider, every second. With all of
// 1,024 addresses at thousands of providers, a node would do nothing else. A provider's mail
// therefore uses only a window of the pool, at first 16 addresses of each family from a random
// start.
//
// At each tick, the window advances by one address for each connection that was opened, so all
// addresses are used over time. The window doubles if waiting mail has found no free address, and
// halves, down to 16, if no mail waits.
//
// For example, a window covers the addresses 100 to 115. After three new connections it covers 103
// to 118. If a newsletter then exhausts those addresses, the window grows to 32.

import Primitives

struct PoolWindow {
    /// A window has at least this many addresses of each family, so a pool of this size is always
    /// used whole.
    static let leastWidth = 16

    private var start: Int
    private(set) var width = Self.leastWidth
    /// These two values describe the time since the last tick.
    var openedConnections = 0
    var lacksAddress = false

    /// - Parameter start: a random number, so that providers with little mail use different
    ///   addresses.
    init(start: UInt16) { self.start = Int(start) }

    func addresses(of pool: Pools.Pool) -> [IPAddress] {
        pool.ownByFamily.flatMap { all in
            all.count <= self.width
                ? all : (0..<self.width).map { all[(self.start + $0) % all.count] }
        }
    }

    private func covers(_ pool: Pools.Pool) -> Bool {
        pool.ownByFamily.allSatisfy { $0.count <= self.width }
    }

    /// - Returns: false if the window already covers the whole pool.
    mutating func widen(in pool: Pools.Pool) -> Bool {
        guard !self.covers(pool) else { return false }
        self.width *= 2
        return true
    }

    /// - Returns: whether the window's addresses have changed.
    mutating func tick(in pool: Pools.Pool, hasWaitingMail: Bool) -> Bool {
        let before = (self.start, self.width)
        if !hasWaitingMail {
            self.width = max(Self.leastWidth, self.width / 2)
        } else if self.lacksAddress {
            _ = self.widen(in: pool)
        }
        if !self.covers(pool) { self.start += min(self.openedConnections, self.width) }
        (self.openedConnections, self.lacksAddress) = (0, false)
        return before != (self.start, self.width)
    }
}
