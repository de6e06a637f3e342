// SESStatistics.swift - an account's quota and statistics, as Amazon SES shows them.

import API
import HTTPServer
import Primitives

extension SESService {
    /// The queue takes mail at any rate; an account's own rate only slows its delivery. Clients
    /// divide by `MaxSendRate`, or open so many connections. Amazon's -1 for "no limit" is
    /// avoided, since clients subtract what they have sent.
    func quota(_ call: Call) async throws -> JSON {
        let total = try await self.ownStatistics(call, since: "24h", step: nil).total
        let sent = total.accepted - total.test
        return [
            "Max24HourSend": JSON(max(86_400_000, 2 * sent)), "MaxSendRate": 1000,
            "SentLast24Hours": JSON(sent),
        ]
    }

    /// Amazon has a point for each quarter of an hour with mail, for two weeks. Ours are hours,
    /// since minutes are not kept that long.
    func sendStatistics(_ call: Call) async throws -> JSON {
        let rows = try await self.ownStatistics(call, since: "14d", step: "hour").rows
        let points: [JSON] = rows.compactMap { row in
            let sent = row.accepted - row.test
            guard sent + row.badMailboxes + row.reportedComplaints > 0 else { return nil }
            return [
                "Timestamp": JSON(row.time), "DeliveryAttempts": JSON(sent),
                "Bounces": JSON(row.badMailboxes), "Complaints": JSON(row.reportedComplaints),
                "Rejects": 0,
            ]
        }
        return ["SendDataPoints": .list(points)]
    }

    private func ownStatistics(_ call: Call, since: String, step: String?) async throws
        -> StatsDocument
    {
        // These numbers count only real mail.
        guard !call.hasTestKey else { return StatsDocument() }
        var query = StatsQuery()
        (query.account, query.since, query.step) = (call.ownAccount, since, step)
        return try await self.stats.statistics(query, isConfined: true)
    }
}
