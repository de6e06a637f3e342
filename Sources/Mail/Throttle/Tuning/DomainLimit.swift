// DomainLimit.swift - the pause and the learnt rate of one sender's domain at one provider.
//
// Takes     the replicated record and the queue time; refusals, successes and waiting mail.
// Gives     the limit in force, and the record that should replace this one.
// See       NodeJudge+Domains.swift, which applies the limit; LimitSearch.

package import MailQueue
package import Primitives
import SMTP

package struct DomainLimit: Sendable {
    package let record: ThrottleRecord
    package let state: ThrottleState
    private let now: QueueTime

    package init(_ key: ThrottleKey, _ stored: ThrottleRecord?, now: QueueTime) {
        var record = stored ?? ThrottleRecord(key)
        if record.forgetAt <= now {
            record.state = []
            record.reason = nil
        }
        self.record = record
        self.state = ThrottleState(record)
        self.now = now
    }

    /// The messages per hour that all nodes together may send, or nil if there is no limit.
    package var hourlyRate: UInt32? { self.state.rate.value == 0 ? nil : self.state.rate.value }

    /// Returns when the pause ends for a message. Mail that was refused before comes later, so that
    /// one bad message cannot prolong the pause.
    func endOfPause(wasRefused: Bool) -> QueueTime {
        let yields = wasRefused && self.state.isProbing
        return self.record.pausedUntil + (yields ? Threshold.Limit.probeTurn : .zero)
    }

    /// Returns the paused record, or nil if the record already answers the refusal.
    ///
    /// - Parameter firstRate: the rate to start from if the domain has none yet.
    func reacting(to refusal: ThrottleTuner.Refusal, firstRate: UInt32) -> ThrottleRecord? {
        guard self.record.pausedUntil <= self.now, refusal.begunAt > self.state.reactedAt else {
            return nil
        }
        var state = self.state
        var record = self.record
        if let rate = self.hourlyRate {
            // A refused probe says nothing about the rate.
            if !state.isProbing {
                state.rate.halve(from: rate, used: rate, least: ThrottleTuner.Limit.leastRate)
            }
        } else {
            state.rate.set(firstRate)
        }
        record.pausedUntil = self.now + ThrottleTuner.rest(afterStrikes: state.strikes)
        if case .pause(let time) = refusal.judgement.action { record.pausedUntil = self.now + time }
        record.reason = Verdict(.deferred, refusal.reply).asKept.reply
        state.isProbing = true
        state.strikes += 1
        state.reactedAt = self.now
        state.note(refusal.reply, refusal.judgement, at: self.now)
        return self.proposal(record, state)
    }

    /// Returns the record after a success, or nil if the success was not the probe.
    func afterSuccess(begunAt: QueueTime) -> ThrottleRecord? {
        guard self.state.isProbing, begunAt >= self.record.pausedUntil else { return nil }
        var state = self.state
        var record = self.record
        state.isProbing = false
        state.alerts = false
        state.strikes = 0
        state.steppedAt = self.now
        record.reason = nil
        return self.proposal(record, state)
    }

    /// Returns the record with a higher rate, or nil if no step is due.
    ///
    /// - Parameter busySince: since when mail has waited for the rate without a break.
    func stepping(busySince: QueueTime) -> ThrottleRecord? {
        guard let rate = self.hourlyRate, !self.state.isProbing else { return nil }
        let step = self.state.rate.step(from: rate)
        guard self.now - max(busySince, self.state.steppedAt) >= step.wait else { return nil }
        var state = self.state
        state.rate.rise(from: rate, to: step.next)
        state.steppedAt = self.now
        return self.proposal(self.record, state)
    }

    private func proposal(_ record: ThrottleRecord, _ state: ThrottleState) -> ThrottleRecord {
        var record = record
        record.state = state.bytes
        record.forgetAt = max(self.now, record.pausedUntil) + Threshold.Limit.domainMemory
        return record
    }
}
