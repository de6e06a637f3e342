// PostmasterShares.swift - keeps one customer from flooding the postmaster.
//
// The postmaster gets a report for each bounce that cannot be delivered. A customer that sends
// 50,000 messages to dead addresses, from a sender address that takes no mail, would thus bury the
// postmaster's other mail. If the postmaster cannot be reached, that customer would also push all
// other reports out of the held reports.
//
// So each customer causes only a limited number of such reports in an hour. Each further failure
// of a bounce is only an event. When the held reports reach their limit, the largest owner loses
// its oldest report. A customer is a platform, or an account without a platform. All other
// mail is the operator's own, and has no hourly limit. Incoming mail causes no such report at all.
//
// Durable   the hourly limit is a `BounceThrottle`. A report names its customer in `receivedFrom`.
// Since     `FeatureLevel.incoming`.

import Primitives
import QueueModel
import SMTP
import Tables

/// The held reports of each owner. The operator has the empty name.
struct HeldShares {
    private struct Share {
        /// The oldest report comes first.
        var reports: [(order: UInt64, id: QueueID, message: UInt32)] = []
        var bytes: UInt64 = 0
    }

    private var shares: [String: Share] = [:]

    mutating func add(_ message: UInt32, _ row: MessageRow, _ head: StaticPart.Head) {
        var share = self.shares.removeValue(forKey: head.receivedFrom) ?? Share()
        let before = share.reports.lastIndex { ($0.order, $0.id) < (row.order, row.queueID) }
        share.reports.insert((row.order, row.queueID, message), at: before.map { $0 + 1 } ?? 0)
        share.bytes += head.storedBytes
        self.shares[head.receivedFrom] = share
    }

    mutating func remove(_ message: UInt32, _ head: StaticPart.Head) {
        guard var share = self.shares.removeValue(forKey: head.receivedFrom),
            let place = share.reports.firstIndex(where: { $0.message == message })
        else { unreachable("a held report has a share") }
        share.reports.remove(at: place)
        share.bytes -= head.storedBytes
        if !share.reports.isEmpty { self.shares[head.receivedFrom] = share }
    }

    /// The names decide between equal owners, so that all nodes choose the same report.
    func oldestOfLargest(byBytes: Bool) -> UInt32? {
        let sizes = self.shares.map { name, share in
            (size: byBytes ? share.bytes : UInt64(share.reports.count), name: name)
        }
        let largest = sizes.max { ($0.size, $0.name) < ($1.size, $1.name) }
        return largest.flatMap { self.shares[$0.name]?.reports.first?.message }
    }
}

enum PostmasterShares {
    /// A customer can cause this many reports to the postmaster at once, and then in each hour.
    static let postmasterReportsPerHour = 100

    /// Returns the customer about whose mail the message is a bounce, or nil.
    static func customer(ofBounce message: UInt32, in core: QueueCore, _ records: ClusterRecords)
        -> String?
    {
        guard records.entryLevel >= FeatureLevel.incoming,
            core.messages[message].flags.contains(.isReport),
            let name = core.messages[message].head.envelope.facts[text: .reportsOnAccount]
        else { return nil }
        let platform = records.activeAccount(named: name)?.platform ?? ""
        return platform.isEmpty ? "account:\(name)" : "platform:\(platform)"
    }

    /// Returns false if the message is a bounce whose failure the postmaster must not be told.
    static func takePostmasterTurn(
        for message: UInt32, in core: QueueCore, _ records: inout ClusterRecords
    ) -> Bool {
        guard let customer = Self.customer(ofBounce: message, in: core, records) else {
            return true
        }
        var throttle = records.bounceThrottle(StableHash.of(customer))
        let limit = Self.postmasterReportsPerHour
        guard throttle.takeTurn(every: .seconds(3600) / limit, burst: limit, at: records.time)
        else {
            return false
        }
        // There is at most one such row for each account, and a full table must not lift the limit.
        records.tables.put(throttle, ignoringLimit: true)
        return true
    }
}
