// WarmUp.swift - how many messages a new address may send to one site in a day.

import MailQueue
import Primitives

package struct WarmUp: Hashable, Sendable {
    static let day = Duration.seconds(86_400)
    static let first: UInt64 = 100
    /// The warm-up is over after this many doublings.
    static let doublings: UInt64 = 14

    /// The allowances that it passes through.
    package static var steps: [Int] { (0..<Self.doublings).map { Int(Self.first << $0) } }

    /// Today's allowance; 0: the warm-up has not begun.
    package internal(set) var daily: UInt64 = 0
    /// The record's counts when the day began.
    package internal(set) var sentAtStart: UInt64 = 0
    var deferredAtStart: UInt64 = 0
    var wasBlocked = false

    package var isOver: Bool { self.daily >= Self.first << Self.doublings }

    /// Begins a day. The allowance doubles after a day with under 5 % deferrals, and halves after
    /// one with a block or over 20 %. It never runs ahead of the calendar.
    ///
    /// - Parameter age: the time since the pool's `warm_up` date.
    mutating func beginDay(_ record: PaceRecord, age: Duration) {
        let days = UInt64(max(0, age.inMilliseconds) / Self.day.inMilliseconds)
        let byCalendar = Self.first << min(days, Self.doublings)
        let deferred = record.deferred &- self.deferredAtStart
        let all = record.sent &- self.sentAtStart &+ deferred
        if self.daily == 0 {
            self.daily = byCalendar
        } else if self.wasBlocked || deferred * 5 > all {
            self.daily = max(Self.first, self.daily / 2)
        } else if deferred * 20 <= all {
            self.daily = min(2 * self.daily, byCalendar)
        }
        (self.sentAtStart, self.deferredAtStart) = (record.sent, record.deferred)
        self.wasBlocked = false
    }
}
