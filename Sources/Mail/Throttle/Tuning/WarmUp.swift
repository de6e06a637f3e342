// WarmUp.swift - how many messages a new address may send to one provider in a day.
//
// A provider trusts an address only for the volume that the provider has seen from it. The
// allowance therefore moves to the next step only after a day on which the provider has accepted
// most of the allowance. For example, an address that sends one message on each of four days still
// has the first day's allowance on the fifth day.
//
// Durable   in the address's `ThrottleRecord`, which the cluster keeps for years.

import Primitives
import QueueModel

package struct WarmUp: Hashable, Sendable {
    /// What the settings and the cluster say about the warm-up of one address.
    package struct Plan: Sendable {
        /// The time since the pool's `warm_up` date.
        package var age: Duration
        package var steps: [Int]
        /// An earlier release has ended this address's warm-up at another provider.
        package var hasEndedElsewhere = false

        /// - Parameter steps: an empty list stands for the default steps.
        package init(age: Duration, steps: [Int] = []) {
            self.age = age
            self.steps = steps.isEmpty ? WarmUp.defaultSteps : steps
        }

        var days: Int { Int(max(0, self.age.inMilliseconds) / WarmUp.day.inMilliseconds) }
    }

    /// The raw values are stored.
    enum Basis: UInt8 {
        /// The record has no warm-up, or one that was stored below feature level 6.
        case calendar
        /// The allowance comes from the calendar, and the record is now kept for years.
        case inherited
        case earned
    }

    static let day = Duration.seconds(86_400)
    private static let first = 100
    private static let doublings = 14
    /// This allowance marks the end of the warm-up. No step of the settings can reach it.
    private static let end = UInt64(Self.first << Self.doublings)

    package static let defaultSteps = (0..<Self.doublings).map { Self.first << $0 }

    /// Today's allowance. Zero means that the warm-up has not begun.
    package internal(set) var daily: UInt64 = 0
    /// The record's counts when the day began.
    package internal(set) var sentAtStart: UInt64 = 0
    var deferredAtStart: UInt64 = 0
    var wasBlocked = false
    var basis = Basis.calendar
    /// The index of today's step, if the allowance is earned.
    var step = 0

    package var isOver: Bool { self.daily >= Self.end }
    package var hasEndedByCalendar: Bool { self.isOver && self.basis != .earned }

    /// Returns whether the operator has set a later date since this warm-up ended.
    func isOutdated(by plan: Plan) -> Bool {
        let length = self.basis == .earned ? self.step : Self.doublings
        // One day allows for the clocks of the nodes.
        return self.isOver && plan.days + 1 < length
    }

    /// Begins a day, with an allowance that follows from the results of the last day.
    mutating func beginDay(_ record: ThrottleRecord, _ plan: Plan) {
        let accepted = record.sent &- self.sentAtStart
        let deferred = record.deferred &- self.deferredAtStart
        var change = 0
        if self.wasBlocked || deferred * 5 > accepted &+ deferred {
            change = -1
        } else if deferred * 20 <= accepted &+ deferred {
            change = 1
        }
        if self.daily == 0, plan.hasEndedElsewhere, plan.days >= Self.doublings {
            self.daily = Self.end
            self.basis = .inherited
        } else {
            let isUsed = accepted * 4 >= self.daily * 3
            self.move(by: isUsed ? change : min(change, 0), total: record.sent, plan)
        }
        self.sentAtStart = record.sent
        self.deferredAtStart = record.deferred
        self.wasBlocked = false
    }

    private mutating func move(by change: Int, total: UInt64, _ plan: Plan) {
        if self.basis != .earned {
            // The calendar's allowance stays as far as the address has sent a comparable volume.
            let deserved = min(self.daily, 4 * total)
            let last = plan.steps.count - 1
            self.step = plan.steps.firstIndex { $0 >= deserved } ?? last
            if deserved < self.daily, plan.steps[self.step] > deserved { self.step -= 1 }
        }
        let next = self.daily == 0 ? 0 : self.step + change
        self.step = max(0, min(next, plan.days, plan.steps.count))
        self.daily = self.step < plan.steps.count ? UInt64(plan.steps[self.step]) : Self.end
        self.basis = .earned
    }
}
