// ConnectionQuotaCounter.swift - counts outbound connections against this node's shares.
//
// Takes     the current table; connections acquired and released.
// Gives     whether another connection may open; reports for renewals.
// Limits    as many destinations as there are connections, and `ConnectionQuotaTable.rowsMax` rows.
// See       ConnectionQuotaClient (which table), ConnectionQuotaBoard (for several threads),
//           invariant 11.

import Primitives
import Throttle

package struct ConnectionQuotaCounter: Sendable {
    private var table = ConnectionQuotaTable()
    /// Nonzero connection counts by destination. Its order never matters.
    private var open: [String: UInt32] = [:]
    /// Destinations that need a larger share; sent with the next report.
    private var requests: Set<String> = []

    package init() {}

    /// Switches to a new table. Open connections may exceed its shares.
    package mutating func use(_ table: ConnectionQuotaTable) { self.table = table }

    package func share(of destination: String) -> UInt32 { self.table.share(of: destination) }

    /// All open connections.
    package var total: Int { Int(self.open.values.reduce(0, +)) }

    /// Acquires a connection slot, if the share has one left.
    package mutating func acquire(_ destination: String) -> Bool {
        let open = self.open[destination] ?? 0
        guard open < self.table.share(of: destination) else { return false }
        self.open[destination] = open + 1
        return true
    }

    /// Requests a larger share for work that the queue's leases do not reflect.
    package mutating func request(for destination: String) {
        if self.requests.count < ConnectionQuotaTable.rowsMax { self.requests.insert(destination) }
    }

    /// Releases a connection slot.
    package mutating func giveBack(_ destination: String) {
        guard let open = self.open[destination] else {
            unreachable("a connection is given back that was not taken")
        }
        self.open[destination] = open == 1 ? nil : open - 1
    }

    /// For tests: sets the open counts.
    mutating func restore(_ open: [String: UInt32]) {
        self.open = open.filter { $0.value > 0 }
    }

    /// Reports shares and open counts.
    ///
    /// - Parameter isFull: report all rows, not only those over their share or with a request.
    /// - Parameter nodeLimit: with this many connections in all, unused shares are reported too.
    package mutating func report(
        isFull: Bool, nodeLimit: Int = .max
    ) -> (base: UInt32, baseOpen: UInt32, rows: [HeldShare]) {
        var rest = self.open
        var rows: [HeldShare] = []
        let total = self.total
        for row in self.table.rows {
            let open = rest.removeValue(forKey: row.destination) ?? 0
            let isSaid = isFull || open > row.share || self.requests.contains(row.destination)
            let isUnusable =
                total >= nodeLimit && open < row.share && !ThrottleShare.isOwn(row.destination)
            guard isSaid || isUnusable else { continue }
            let share = isSaid ? row.share : HeldShare.unusable
            rows.append(HeldShare(destination: row.destination, share: share, open: open))
        }
        // No base covers these, so they are named even after their row is gone.
        for name in rest.keys where ThrottleShare.isOwn(name) {
            rest[name] = nil
            self.requests.insert(name)
        }
        if !self.requests.isEmpty {
            let said = Set(rows.map(\.destination))
            let others = self.requests.subtracting(said).sorted()
            for name in others.prefix(ConnectionQuotaTable.rowsMax - rows.count) {
                rows.append(
                    HeldShare(
                        destination: name, share: self.table.share(of: name),
                        open: self.open[name] ?? 0))
            }
            rows.sort { $0.destination < $1.destination }
            self.requests = []
        }
        return (self.table.base, rest.values.max() ?? 0, rows)
    }
}
