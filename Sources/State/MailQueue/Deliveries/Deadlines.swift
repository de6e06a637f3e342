// Deadlines.swift - timed events for waiting mail: retry, delay notice, expiry.
//
// Takes     queue time, the retry schedule, the state of destinations.
// Gives     lists of ready deliveries; delay notices; expiry.
// Order     a retry that would fall after the expiry time is moved to that time. So mail gets a
//           last attempt, however long it was held or no node delivered. If a destination stays
//           unreachable, that counts as the last attempt for all its waiting mail.
// Since     `FeatureLevel.lastAttempts`. At lower levels a delivery expires without a last attempt,
//           and only an attempt triggers a delay notice.
// Standard  RFC 5321 §4.5.4.1 (retries, expiry).

import Primitives
import QueueModel

extension MailQueue {
    /// The longest interval for rechecking an expired delivery that still awaits its last attempt.
    private static let lateness = Duration.seconds(30)
    /// The same for an account's pause or rate, which may hold a million of them.
    private static let latenessInPause = Duration.seconds(3600)
    private static let attemptsAsAsked: UInt32 = 3

    /// Moves due deliveries to the ready lists. Does not change replicated state.
    ///
    /// - Parameter mayReturn: whether the absent node with this number may only be restarting.
    mutating func promote(now: QueueTime, limit: Int, mayReturn: (Int) -> Bool) {
        self.promoteReports(now: now)
        self.core.unpark(upTo: now.milliseconds)
        while let wake = self.core.destinations.resumes.popFirst(upTo: now.milliseconds) {
            if self.core.destinations[wake.slot].suspendedUntil <= now.milliseconds {
                self.core.setSuspended(wake.slot, false)
            }
        }
        guard let first = self.core.due.first, first.key <= now.milliseconds else { return }
        for slot in self.core.due.slots(upTo: now.milliseconds, limit: limit) {
            let row = self.core[slot]
            let isDue = row.state == .deferred && row.payload <= now.milliseconds
            let isOver = self.isToExpire(slot, now, mayReturn: mayReturn)
            if isDue, !row.flags.contains(.ready), !isOver {
                self.core.linkReady(slot)
                self.core.updateRings(row.lane)
            }
            // Deliveries that need an `expire` command stay at the top of the heap.
            if isOver || self.isLate(slot, now, self.level) { continue }
            let wake = self.core.wake(of: slot)
            if self.isOver(slot, now, self.level) { self.outbox.add(.expiryPostponed(slot)) }
            let waitsLong = self.core.isPaused(slot) || self.waitsOnlyForRate(slot, self.level)
            let most = waitsLong ? Self.latenessInPause : Self.lateness
            let pause = min(most, max(self.settings.lastingOutage, .seconds(1)))
            let next = wake > now.milliseconds ? wake : (now + pause).milliseconds
            self.core.recheck(slot, at: next)
        }
    }

    /// Whether the delivery ends now: it has expired, and its destination has long been
    /// unreachable.
    private func isOver(_ slot: UInt32, _ now: QueueTime, _ level: UInt8) -> Bool {
        let row = self.core[slot]
        guard self.core.expiry(of: slot) <= now.milliseconds else { return false }
        if self.core.isPaused(slot) { return false }
        // A limit must not cost the mail its only attempt.
        if row.attempts == 0, self.isLimited(slot) { return false }
        return level < FeatureLevel.lastAttempts
            || self.core.isDead(row.destination, at: now)
            || self.isBlocked(slot, at: now, level: level)
    }

    /// Whether the leader proposes the delivery's end now. Implies `isOver`.
    func isToExpire(_ slot: UInt32, _ now: QueueTime, mayReturn: (Int) -> Bool) -> Bool {
        guard self.isOver(slot, now, self.level) else { return false }
        // The rule of the earlier level counts the addresses of absent members too.
        return self.isOver(slot, now, FeatureLevel.throttling)
            || !self.awaitsNode(slot, mayReturn: mayReturn)
    }

    /// Whether this is a double bounce. Its expiry would erase the last trace of the original mail,
    /// so it is held for an operator instead.
    func isLastWord(_ slot: UInt32) -> Bool {
        self.entryLevel >= FeatureLevel.lastAttempts
            && self.core.message(of: slot).isPostmasterReport
    }

    /// Whether a delay notice is due now.
    func isLate(_ slot: UInt32, _ now: QueueTime, _ level: UInt8) -> Bool {
        guard level >= FeatureLevel.lastAttempts, let time = self.core.noticeTime(slot) else {
            return false
        }
        return time <= now.milliseconds && !self.core.isPaused(slot)
            && self.core.expiry(of: slot) > now.milliseconds
            && !self.waitsOnlyForRate(slot, level)
    }

    /// Rechecks each delivery that the leader listed. Leased ones are left to their holder's
    /// outcome.
    mutating func expire(_ ids: [DeliveryID]) -> CommandResult {
        var changed: UInt32 = 0
        var collector = ReportCollector()
        for id in ids {
            let slot = self.core.slot(of: id)
            guard slot != Slot.none else { continue }
            let state = self.core[slot].state
            guard state == .queued || state == .deferred else { continue }
            if self.isOver(slot, self.time, self.entryLevel) {
                self.leave(slot)
                changed += 1
                if self.isLastWord(slot) {
                    self.enter(slot, .held)
                } else {
                    self.endOnAccount(slot, .expired, &collector, from: .none)
                }
            } else if self.isLate(slot, self.time, self.entryLevel) {
                self.oweNotice(slot)
            }
        }
        self.settle(&collector, from: .none)
        return .changed(deliveries: changed, inFlight: 0)
    }

    /// When a delivery is due after attempt number `attempt` was deferred. The schedule has ± 10 %
    /// jitter, derived from the delivery and attempt so that all nodes agree.
    ///
    /// - Parameter asked: the wait that the reply calls for.
    func retryTime(_ slot: UInt32, attempt: UInt32, asked: Duration? = nil) -> QueueTime {
        let row = self.core[slot]
        let queueID = self.core.messages[row.message].queueID
        var dice = StableHash()
        dice.add(queueID.session.raw)
        dice.add(queueID.sequence)
        dice.add(UInt64(row.index) << 32 | UInt64(attempt))
        var step = min(Int(max(1, attempt)), self.settings.retry.count) - 1
        if self.entryLevel >= FeatureLevel.lastAttempts {
            step = min(step, self.stepByAge(row.message))
        }
        let permille = 900 + Int64(dice.value % 201)
        var wait = self.settings.retry[step].inMilliseconds * permille / 1000
        if let asked, let longest = self.settings.retry.max() {
            // Never early. After some attempts it only lengthens the schedule's wait.
            let least = min(asked, longest).inMilliseconds * (1100 + permille) / 2000
            wait = attempt <= Self.attemptsAsAsked ? least : max(least, wait)
        }
        let until = self.time + .milliseconds(wait)
        let expiry = QueueTime(milliseconds: self.core.expiry(of: slot))
        guard self.entryLevel >= FeatureLevel.lastAttempts, expiry > self.time else { return until }
        return min(until, expiry)
    }

    /// The highest retry step that the message's age allows. An operator's retry therefore shortens
    /// one wait without lengthening later ones.
    private func stepByAge(_ message: UInt32) -> Int {
        let age = (self.time - QueueTime(milliseconds: self.core.messages[message].stamp))
            .inMilliseconds
        var (step, passed) = (0, Int64(0))
        while step < self.settings.retry.count - 1 {
            passed += self.settings.retry[step].inMilliseconds * 9 / 10
            guard passed <= age else { break }
            step += 1
        }
        return step
    }
}

extension QueueCore {
    /// The delivery's expiry, when its last attempt is due. Queue time in ms.
    func expiry(of slot: UInt32) -> UInt64 {
        let stamp = QueueTime(milliseconds: self.message(of: slot).stamp)
        return (stamp + self.lifetime(of: slot)).milliseconds
    }

    /// The next timed event of a queued or deferred delivery. Queue time in ms.
    func wake(of slot: UInt32) -> UInt64 {
        let row = self.deliveries[slot]
        let expiry = self.expiry(of: slot)
        let waits = row.state == .deferred && !row.flags.contains(.ready)
        guard self.level >= FeatureLevel.lastAttempts else {
            return waits ? min(row.payload, expiry) : expiry
        }
        return min(waits ? row.payload : expiry, self.noticeTime(slot) ?? .max)
    }

    /// When the delay notice is due; nil if it was already issued, or if there is none.
    fileprivate func noticeTime(_ slot: UInt32) -> UInt64? {
        let notice = self.settings.delayNotice
        let row = self.deliveries[slot]
        guard notice > .zero, notice < self.lifetime(of: slot), !row.flags.contains(.noticed),
            !self.isBulk(slot)
        else {
            return nil
        }
        return (QueueTime(milliseconds: self.messages[row.message].stamp) + notice).milliseconds
    }
}
