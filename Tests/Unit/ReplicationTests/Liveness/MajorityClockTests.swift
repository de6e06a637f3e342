// MajorityClockTests.swift - whose time of day counts.

import Primitives
import Replication
import Testing

@Suite("The majority's clock")
struct MajorityClockTests {
    private var clock = MajorityClock()
    private var seconds: Int64? { self.clock.epoch.map { $0.milliseconds / 1000 } }

    private mutating func compare(_ own: Int64, _ others: Int64?..., at second: Int = 0) {
        self.clock.compare(
            own: WallTime(milliseconds: own * 1000),
            voters: ([own] + others).map { $0.map { WallTime(milliseconds: $0 * 1000) } },
            at: Instant.zero + .seconds(second))
    }

    @Test mutating func `a clock counts up to 60 s from the majority`() {
        self.compare(61, 0, 0)
        #expect(self.seconds == 0 && self.clock.isConfirmed)
        self.compare(60, 0, 0)
        #expect(self.seconds == 60)
    }

    @Test mutating func `it is remembered until all voters are heard to disagree`() {
        self.compare(900, 0, nil)
        #expect(self.seconds == nil)
        self.compare(900, 0, 0)
        self.compare(900, 0, nil)
        #expect(self.seconds == 0 && !self.clock.isConfirmed)
        self.compare(900, 0, 400)
        #expect(self.seconds == nil)
    }

    @Test mutating func `old reports do not move a right clock, but lasting ones do`() {
        self.compare(900, 900, 900)
        self.compare(900, 0, 0, at: 1)
        self.compare(900, 0, 0, at: 3)
        #expect(self.seconds == 900)
        self.compare(900, 0, 0, at: 4)
        #expect(self.seconds == 0)
    }

    @Test mutating func `a voter that reaches nobody is no majority`() {
        self.compare(900, nil, nil)
        #expect(self.seconds == nil && !self.clock.isConfirmed)
    }
}
