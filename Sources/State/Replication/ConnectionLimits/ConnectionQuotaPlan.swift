// ConnectionQuotaPlan.swift - target shares of a destination's connections, based on leases.
//
// The nodes share one connection limit for each destination. With equal shares, a node with a
// backlog would lack connections that idle nodes do not use. The shares therefore follow the number
// of deliveries that each node's session has leased:
// 1. Each session gets one connection if the limit allows, so that a first message need not wait.
// 2. The remaining connections are divided in proportion to the leases.
// 3. A session keeps a share that no other session needs, because lowering it closes connections. A
//    share that may be in use moves only if a session has none or lacks an eighth of the limit.
// 4. A session whose number of leases has not changed for 5 seconds lends what it does not use,
//    even the connection of rule 1 (invariant 18).
//
// For example, the limit is 20, and one of nine nodes has 100 leases. That node first gets 12
// connections. When the other eight nodes have been idle for 5 seconds, it gets all 20.
//
// ConnectionQuotaAllocator decides whether and when the targets apply, so nothing here can exceed
// the limit (invariant 11).

enum ConnectionQuotaPlan {
    /// Shortfalls below limit / `stepDivisor` take no share that may be in use, unless a session
    /// has none at all.
    private static let stepDivisor: UInt32 = 8

    /// Each session's ideal share for its leases. The sum is at most `limit`.
    ///
    /// - Parameter steady: the sessions whose lease counts have not changed for some time.
    static func targets(limit: UInt32, leases: [UInt32], steady: [Int] = []) -> [UInt32] {
        let least: UInt32 = leases.count <= Int(limit) ? 1 : 0
        let idle = steady.filter { leases[$0] == 0 }
        var targets = leases.map { _ in least }
        for index in idle { targets[index] = 0 }
        var rest = limit - targets.reduce(0, +)
        let requests = leases.map { UInt64($0 - min($0, least)) }
        let sum = requests.reduce(0, +)
        guard sum > UInt64(rest) else {
            for index in targets.indices { targets[index] += UInt32(requests[index]) }
            for index in idle.prefix(Int(rest) - Int(sum)) { targets[index] = least }
            return targets
        }
        let total = UInt64(rest)
        for index in targets.indices {
            let part = UInt32(total * requests[index] / sum)
            targets[index] += part
            rest -= part
        }
        // The rounding remainder goes to the sessions with the most leases; ties go to the first.
        let order = targets.indices.sorted {
            requests[$0] != requests[$1] ? requests[$0] > requests[$1] : $0 < $1
        }
        for index in order where rest > 0 && requests[index] > 0 {
            targets[index] += 1
            rest -= 1
        }
        return targets
    }

    /// Adjusts `shares` towards the targets.
    static func moved(limit: UInt32, leases: [UInt32], shares: [UInt32], steady: [Int] = [])
        -> [UInt32]
    {
        let targets = Self.targets(limit: limit, leases: leases, steady: steady)
        let sum = shares.reduce(UInt64(0)) { $0 + UInt64($1) }
        guard sum <= UInt64(limit) else { return targets }
        let missing = zip(targets, shares).map { target, share in target - min(target, share) }
        let needed = missing.reduce(0, +)
        guard needed > 0 else { return shares }
        let free = limit - UInt32(sum)
        let step = max(1, limit / Self.stepDivisor)
        guard
            needed <= free || missing.contains(where: { $0 >= step })
                || zip(missing, shares).contains(where: { $0 > 0 && $1 == 0 })
                || steady.contains(where: { shares[$0] > max(leases[$0], targets[$0]) })
                || free > 0 && !steady.isEmpty
        else { return shares }
        var moved = zip(shares, missing).map { $0 + $1 }
        var over = needed - min(needed, free)
        let order = moved.indices.sorted {
            let (a, b) = (moved[$0] - targets[$0], moved[$1] - targets[$1])
            return a != b ? a > b : $0 < $1
        }
        for index in order where over > 0 {
            let taken = min(over, moved[index] - targets[index])
            moved[index] -= taken
            over -= taken
        }
        return moved
    }
}
