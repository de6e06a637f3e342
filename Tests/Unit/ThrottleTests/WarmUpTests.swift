// WarmUpTests.swift - a warm-up advances by accepted mail, and keeps its progress.

import Primitives
import Tables
import Testing

@testable import Charges
@testable import MailQueue
@testable import QueueModel
@testable import Throttle

@Suite("Warm-up")
struct WarmUpTests {
    private var provider = TunedProvider()
    private var plan = WarmUp.Plan(age: .zero)

    /// Lets one day pass, and returns that day's allowance, or nil if there was none.
    private mutating func day(accepting share: Double = 1, deferring: Double = 0) -> UInt64? {
        // An inherited record needs one change for its memory and one for the new day.
        for _ in 0..<2 { self.provider.set(self.provider.tuner.warmingUp(self.plan)) }
        #expect(self.provider.tuner.warmingUp(self.plan) == nil)
        let warmUp = self.provider.tuner.state.warmUp
        self.provider.record?.sent += max(1, UInt64(Double(warmUp.daily) * share))
        self.provider.record?.deferred += UInt64(Double(warmUp.daily) * deferring)
        #expect((self.provider.tuner.stop != nil) == (share == 1 && !warmUp.isOver))
        self.idle(days: 1)
        return warmUp.isOver ? nil : warmUp.daily
    }

    private mutating func days(_ count: Int, accepting share: Double = 1) -> [UInt64?] {
        (0..<count).map { _ in self.day(accepting: share) }
    }

    private mutating func idle(days: Int) {
        self.provider.wait(days * 86_400)
        self.plan.age += .seconds(days * 86_400)
    }

    /// Lets one day pass under a record as it was stored below feature level 6.
    private mutating func dayByCalendar(daily: UInt64, accepting share: Double) {
        let now = self.provider.now
        var state = self.provider.tuner.state
        state.warmUp.daily = daily
        var record = self.provider.tuner.record
        record.state = state.bytes
        record.sent = max(1, UInt64(Double(daily) * share))
        record.allowance = daily
        record.allowanceUntil = state.warmUp.isOver ? .zero : now + WarmUp.day
        record.forgetAt = now + ThrottleTuner.Limit.namedMemory
        self.provider.set(record)
        self.idle(days: 1)
    }

    @Test mutating func `it rises after clean days, holds or falls after deferrals, and ends`() {
        let daily = (0..<20).map { self.day(deferring: $0 == 2 ? 0.1 : $0 == 4 ? 1 : 0) }
        #expect(daily[..<7] == [100, 200, 400, 400, 800, 400, 800])
        #expect(daily[19] == nil)
    }

    @Test mutating func `it starts low on any date, and waits for accepted mail`() {
        self.idle(days: 30)
        let daily = self.days(3, accepting: 0) + self.days(1, accepting: 0.74)
        #expect(daily == [100, 100, 100, 100])
        let later = self.days(2, accepting: 0.75)
        #expect(later == [100, 200])
    }

    @Test mutating func `it follows a list, and begins again after a new date`() {
        self.plan.steps = [5, 5, 30]
        let daily = self.days(5)
        #expect(daily == [5, 5, 30, nil, nil])
        self.plan.age = .zero
        let again = self.days(1)
        #expect(again == [5])
    }

    @Test mutating func `its progress outlasts an idle year, but a learnt rate does not`() {
        _ = self.days(3)
        self.provider.refuse(.slower)
        self.idle(days: 365)
        #expect(self.provider.perSecond == 10)
        let daily = self.days(1)
        #expect(daily == [800])
    }

    @Test(arguments: [(1.0, 25_600), (0.4, 12_800), (0.0, 100)])
    mutating func `an upgrade keeps the allowance of an address that uses it`(
        share: Double, expected: Int
    ) {
        self.idle(days: 7)
        self.dayByCalendar(daily: 12_800, accepting: share)
        let after = self.days(1)
        #expect(after == [UInt64(expected)])
    }

    @Test mutating func `a warm-up that the calendar has ended stays over`() {
        self.idle(days: 20)
        self.dayByCalendar(daily: 100 << 14, accepting: 0)
        self.idle(days: 30)
        let known = self.days(1, accepting: 0)
        #expect(known == [nil] && self.provider.tuner.state.warmUp.hasEndedByCalendar)
        self.provider.record = nil
        self.plan.hasEndedElsewhere = true
        let other = self.days(1, accepting: 0)
        #expect(other == [nil])
    }

    @Test mutating func `its progress outlasts a backup, but a pause and a learnt rate do not`()
        throws
    {
        _ = self.days(3)
        self.provider.refuse(.slower)
        let record = try #require(self.provider.record)
        func emptyQueue() -> MailQueue {
            MailQueue(level: FeatureLevel.newest, secret: .known)
        }
        var queue = emptyQueue()
        queue.throttle.adopt(record)
        queue.finishAdopting(index: 1000, time: self.provider.now)
        let saved = queue.throttle.savedWarmUps(time: queue.time)
        let view = try #require(saved)
        var restored = emptyQueue()
        var batch = RowBatch()
        for row in view.page(prefix: RowKey(), after: nil, limit: .max).rows {
            try restored.adopt(table: view.table.id, key: row.key, value: row.value, into: &batch)
        }
        self.provider.record = restored.throttle[record.key]
        #expect(self.provider.record?.sent == record.sent)
        #expect(self.provider.tuner.stop == nil)
        #expect(self.provider.perSecond == 10)
        let daily = self.days(1)
        #expect(daily == [800])
    }
}
