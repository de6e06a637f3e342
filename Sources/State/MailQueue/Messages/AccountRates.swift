// AccountRates.swift - the leader's token buckets for accounts that have a rate.
//
// Never     replicated: a new leader starts each account with one token.

import Primitives

/// Recipients per time.
package struct AccountRate: Equatable, Sendable {
    package var count: Int
    package var per: Duration

    package init(count: Int, per: Duration) {
        self.count = count
        self.per = per
    }
}

struct AccountRates {
    /// In milliseconds.
    private static let waitMax = 3_600_000.0

    private var term: UInt64 = 0
    /// Never iterated.
    private var buckets: [String: (tokens: Double, at: QueueTime)] = [:]

    /// When the account may get its next lease; nil: now.
    mutating func wait(
        of account: String, _ rate: AccountRate, term: UInt64, now: QueueTime
    ) -> QueueTime? {
        if term != self.term { (self.term, self.buckets) = (term, [:]) }
        // A fiftieth of the count may go at once. The refill leaves room for that.
        let burst = Double(max(1, rate.count / 50))
        let refill = (Double(rate.count) - burst + 1) / Double(max(1, rate.per.inMilliseconds))
        var bucket = self.buckets[account] ?? (1, now)
        let passed = Double(max(0, (now - bucket.at).inMilliseconds))
        bucket = (min(burst, bucket.tokens + passed * refill), max(now, bucket.at))
        self.buckets[account] = bucket
        guard bucket.tokens < 1 else { return nil }
        return now + .milliseconds(Int64(min(Self.waitMax, (1 - bucket.tokens) / refill)) + 1)
    }

    mutating func spend(_ recipients: UInt16, of account: String) {
        self.buckets[account]?.tokens -= Double(recipients)
    }
}
