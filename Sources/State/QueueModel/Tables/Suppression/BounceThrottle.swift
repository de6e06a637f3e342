// BounceThrottle.swift - the table that limits how fast one sender causes reports.
//
// A row throttles either a sender's bounces about suppressed mail, or a customer's reports to the
// postmaster.
//
// Key       a hash of account and sender, or of the customer. Two senders with one hash only share
//           their times.
// See       Deliveries/SuppressionBounces; Deliveries/PostmasterShares.

package import Primitives
import Tables

package struct BounceThrottle: TableRow {
    static let table = Table(
        id: 130, name: "pace of bounces for suppressed mail", level: FeatureLevel.narrowComplaints,
        rowsMax: 20_000, kind: .resident(bytesMax: 8 << 20), expires: true, backup: .omitted)
    package static let shortestWait = Duration.seconds(5)
    private static let backoff = Backoff(from: Self.shortestWait, to: .seconds(300))
    /// So many bounces have the shortest wait. Each further one waits twice as long as the last.
    static let quickBounces = 4
    /// A sender without such mail for this long begins again with the shortest wait.
    static let memory = Duration.seconds(600)
    /// An account can state any number of sender addresses, which share this many rows.
    static let rowsPerAccount: UInt64 = 256

    /// Returns the number of the row that throttles a sender's bounces.
    package static func number(of sender: String, _ account: AccountID) -> UInt64 {
        var address = StableHash()
        address.add(sender)
        var hash = StableHash()
        hash.add(account.name)
        hash.add(account.storedIndex)
        hash.add(address.value % Self.rowsPerAccount)
        return hash.value
    }

    let sender: UInt64
    /// When the sender's newest bounce is written.
    package private(set) var dueAt = QueueTime.zero
    private var bounces = 0

    init(sender: UInt64) { self.sender = sender }

    var key: RowKey { RowKey(number: self.sender) }
    var expiry: QueueTime? { self.dueAt + Self.memory }

    package mutating func beginBounce(at now: QueueTime) {
        let wait = Self.backoff.wait(doubled: self.bounces + 1 - Self.quickBounces)
        if wait < Self.backoff.longest { self.bounces += 1 }
        self.dueAt = now + wait
    }

    /// Allows `burst` reports at once, and then one report in each `interval`.
    ///
    /// - Returns: whether a report is allowed now. The report is then counted.
    package mutating func takeTurn(every interval: Duration, burst: Int, at now: QueueTime) -> Bool
    {
        let next = max(self.dueAt, now) + interval
        guard next <= now + interval * burst else { return false }
        self.dueAt = next
        return true
    }

    func encode(into writer: inout ByteWriter) {
        writer.time(self.dueAt)
        writer.varint(self.bounces)
    }

    init(key: inout KeyReader, from reader: inout ByteReader) throws(CodecError) {
        self.sender = try key.number()
        self.dueAt = try reader.time()
        self.bounces = try reader.count(atMost: 64)
    }
}

extension ClusterRecords {
    package func bounceThrottle(_ number: UInt64) -> BounceThrottle {
        self.row(BounceThrottle.self, RowKey(number: number))
            ?? BounceThrottle(sender: number)
    }
}
