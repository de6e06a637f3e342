// ConnectionQuotaTable.swift - a node's share of each destination's connection limit.
//
// See       ConnectionQuotaClient (the node's half), ConnectionQuotaAllocator (the leader's),
//           Docs/Internals/Delivery.md#shared-limits.

import Primitives
import Throttle

/// One node's shares: rows for named destinations, and a base share for all others.
package struct ConnectionQuotaTable: Equatable, Sendable {
    /// Maximum rows. Further destinations use the base share.
    package static let rowsMax = 4096

    /// Connections to each destination without a row.
    package var base: UInt32 = 0
    /// Strictly ascending by destination; at most `rowsMax`.
    package var rows: [AllocatedShare] = []

    package init(base: UInt32 = 0, rows: [AllocatedShare] = []) {
        self.base = base
        self.rows = rows
    }

    /// Validates a peer's table; nil if its rows are unsorted or too many.
    init?(checked base: UInt32, _ rows: [AllocatedShare]) {
        guard rows.count <= Self.rowsMax,
            zip(rows, rows.dropFirst()).allSatisfy({ $0.destination < $1.destination })
        else { return nil }
        self.init(base: base, rows: rows)
    }

    package func share(of destination: String) -> UInt32 {
        var (low, high) = (0, self.rows.count)
        while low < high {
            let middle = (low + high) / 2
            if self.rows[middle].destination < destination {
                low = middle + 1
            } else {
                high = middle
            }
        }
        guard low < self.rows.count, self.rows[low].destination == destination else {
            return ThrottleShare.isOwn(destination) ? 0 : self.base
        }
        return self.rows[low].share
    }
}

package enum ShareTiming {
    /// A destination returns to the base share after no session has needed more for this long.
    package static let quiet = Duration.seconds(5)
    /// For a `ThrottleShare`: how long a request counts, and how long its session counts as a user.
    static let request = Duration.milliseconds(2500)
    static let user = Duration.seconds(3600)
}
