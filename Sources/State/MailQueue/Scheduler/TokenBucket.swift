// TokenBucket.swift - spaces the leader's grants to a rate. One token stands for one recipient.

import Primitives
import QueueModel

struct TokenBucket {
    /// In milliseconds.
    private static let waitMax = 3_600_000.0

    private(set) var tokens = 1.0
    private var filledAt: QueueTime
    /// The bucket holds the rate's whole count, so it limits the volume and not the pace.
    private var holdsWholeCount = false

    init(at now: QueueTime) { self.filledAt = now }

    /// Creates a bucket that lets the whole count of `rate` go at once.
    init(filledWith rate: AccountRate, at now: QueueTime) {
        self.filledAt = now
        self.tokens = Double(rate.count)
        self.holdsWholeCount = true
    }

    /// Refills the bucket, and returns when it has a whole token; nil means now.
    mutating func wait(_ rate: AccountRate, now: QueueTime) -> QueueTime? {
        let passed = Double(max(0, (now - self.filledAt).inMilliseconds))
        self.tokens = min(self.burst(rate), self.tokens + passed * self.refill(rate))
        self.filledAt = max(now, self.filledAt)
        guard self.tokens < 1 else { return nil }
        let missing = (1 - self.tokens) / self.refill(rate)
        return now + .milliseconds(Int64(min(Self.waitMax, missing)) + 1)
    }

    /// The most recipients of the next lease. It may borrow the tokens of one second, so that a
    /// high rate does not give each recipient a transaction of its own.
    func allowance(_ rate: AccountRate) -> UInt16 {
        let available = min(self.tokens + 1000 * self.refill(rate), self.burst(rate))
        return UInt16(max(1, min(available, Double(UInt16.max))))
    }

    mutating func add(_ count: Int) { self.tokens += Double(count) }

    /// Usually a fiftieth of the count may go at once.
    private func burst(_ rate: AccountRate) -> Double {
        Double(self.holdsWholeCount ? rate.count : max(1, rate.count / 50))
    }

    /// Tokens per millisecond. Usually it leaves room for the burst.
    private func refill(_ rate: AccountRate) -> Double {
        let count = Double(rate.count)
        return (self.holdsWholeCount ? count : count - self.burst(rate) + 1)
            / Double(max(1, rate.per.inMilliseconds))
    }
}
