// ConnectionQuotaBoard.swift - the thread-safe connection counter that all loops share.
//
// Takes     the current table (from the node); connections acquired and released (from Delivery).
// Gives     whether another connection may open; reports for renewals.
// Threads   any; a short lock. Reports and new connections are serialised, so a report stays valid
//           until the table changes.
// See       ConnectionQuotaCounter, ConnectionQuotaClient (which table), invariant 11.

import Replication
import Synchronization

final class ConnectionQuotaBoard: Sendable {
    private let counter = Mutex(ConnectionQuotaCounter())

    func use(_ table: ConnectionQuotaTable) { self.counter.withLock { $0.use(table) } }

    func share(of destination: String) -> Int {
        self.counter.withLock { Int($0.share(of: destination)) }
    }

    func acquire(_ destination: String) -> Bool {
        self.counter.withLock { $0.acquire(destination) }
    }

    func request(for destination: String) { self.counter.withLock { $0.request(for: destination) } }

    func giveBack(_ destination: String) { self.counter.withLock { $0.giveBack(destination) } }

    var total: Int { self.counter.withLock { $0.total } }

    func report(isFull: Bool, nodeLimit: Int) -> (base: UInt32, baseOpen: UInt32, rows: [HeldShare])
    {
        self.counter.withLock { $0.report(isFull: isFull, nodeLimit: nodeLimit) }
    }
}
