// PoolWindow.swift - the addresses of a large pool that one site uses at present.
//
// Takes     opened connections, mail that finds no free address, the loop's tick.
// Gives     a range of the pool that moves on with each connection and grows with the demand.
// Why       each address in use costs work at each site, every second. With all of 1,024 addresses
//           at thousands of sites, a node would do nothing else.

import Primitives

struct PoolWindow {
    /// Addresses of each family. A pool of this size is always used whole.
    static let leastWidth = 16

    private var start: Int
    private(set) var width = Self.leastWidth
    /// Since the last tick.
    var openedConnections = 0
    var lacksAddress = false

    /// - Parameter start: random, so that sites with little mail use different addresses.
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

    /// - Returns: false if it has the whole pool already.
    mutating func widen(in pool: Pools.Pool) -> Bool {
        guard !self.covers(pool) else { return false }
        self.width *= 2
        return true
    }

    /// - Returns: whether its addresses have changed.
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
