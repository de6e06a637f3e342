// ThrottleTuner.swift - decides the throttle of one source address at one provider.
//
// Takes     the replicated record, queue time; refusals, a probe's success, waiting mail.
// Gives     the limits in force, and the record that should replace this one.
// Order     any node may propose a record. One made from an outdated version is refused, and its
//           node decides again from the newer one.
// See       LimitSearch, WarmUp; Docs/Internals/Delivery.md#throttling.

package import MailQueue
package import Primitives
package import SMTP
package import Settings

package struct ThrottleTuner: Sendable {
    enum Limit {
        /// The pause after "slower". It doubles while probes fail.
        static let firstRest = Duration.seconds(5)
        static let longestRest = Duration.seconds(900)
        /// Until all nodes have given up connections, more refusals are no news.
        static let settling = Duration.seconds(3)
        /// Between two notes of an alert.
        static let alertPause = Duration.seconds(60)
        /// Messages per hour: the lowest rate, and the least that a first refusal halves.
        static let leastRate: UInt32 = 60
        static let assumedRate: UInt32 = 36_000
        static let doublings: UInt64 = 6
        /// After this time without a refusal, messages per connection are as configured again.
        static let messagesMemory = Duration.seconds(3600)
        /// How long an unchanged record is kept.
        static let namedMemory = Duration.seconds(7 * 86_400)
        static let unnamedMemory = Duration.seconds(86_400)
    }

    /// A reply that calls for a reaction, with what its node knows.
    package struct Refusal: Sendable {
        package var reply: Reply
        package var judgement: Judgement
        /// When its transaction or connection began.
        package var begunAt: QueueTime
        /// Estimates for the whole cluster: open connections, and messages per hour.
        package var connections = 0
        package var rate: UInt32 = 0
        /// Messages that its connection had carried.
        package var messages = 0

        package init(_ reply: Reply, _ judgement: Judgement, begunAt: QueueTime) {
            self.reply = reply
            self.judgement = judgement
            self.begunAt = begunAt
        }
    }

    package let provider: Provider
    package private(set) var record: ThrottleRecord
    package private(set) var state: ThrottleState
    /// The cluster has a record that is not forgotten.
    package let isKnown: Bool
    private let now: QueueTime
    /// The stored warm-up, even if an earlier release has let its record lapse.
    private let keptWarmUp: WarmUp

    package init(
        _ provider: Provider, _ key: ThrottleKey, _ stored: ThrottleRecord?, now: QueueTime
    ) {
        self.provider = provider
        self.now = now
        let kept = ThrottleState(stored)
        self.isKnown = stored?.isCurrent(at: now) ?? false
        self.record = stored ?? ThrottleRecord(key)
        self.state = self.isKnown ? kept : ThrottleState(nil)
        self.keptWarmUp = kept.warmUp
        if kept.warmUp.basis != .calendar { self.state.warmUp = kept.warmUp }
        if !self.isKnown { (self.record.stoppedSince, self.record.reason) = (.zero, nil) }
        if let last = self.state.replies.last, now - last.at >= Limit.messagesMemory {
            (self.state.messagesMax, self.state.doublings) = (0, 0)
        }
        // Other refusals of a busy provider must not keep this limit low for ever.
        if self.state.messagesMax > 0,
            self.state.replies.allSatisfy({
                now - $0.at >= Limit.messagesMemory || Self.unrelatedRules.contains($0.rule)
            })
        {
            self.state.messagesMax = 0
        }
    }

    /// The built-in rules that say nothing about the messages on one connection.
    private static let unrelatedRules = Set(
        BuiltInRules.all.filter { $0.action != .fewerMessages }.map(\.rule))

    // MARK: The limits in force.

    /// Over all nodes. During a pause it is already that of the probe.
    package var connections: Int { self.state.isProbing ? 1 : Int(self.connectionLimit) }

    /// Over all nodes; nil: no limit.
    package var rate: Settings.Rate? {
        let learnt = self.state.rate.value
        guard learnt != 0 else { return self.provider.rate?.start }
        guard learnt < self.rateCeiling else { return self.statedRate ?? self.provider.rate?.start }
        return Settings.Rate(count: Int(learnt), per: .seconds(3600))
    }

    /// The operator's, which must never be exceeded.
    package var statedRate: Settings.Rate? {
        self.provider.rate?.ceiling
    }

    /// Until when no message may go; nil: one may.
    package var stop: QueueTime? { self.record.stop(at: self.now) }

    /// The provider refuses this address, as far as is known.
    package var isBlocked: Bool {
        self.state.isProbing && self.state.alerts && self.record.key.senderDomain == nil
            && self.now < self.record.pausedUntil + .seconds(3600)
    }

    /// Whether the next message is the probe after a pause for this cause.
    package func isProbing(after cause: Judgement) -> Bool {
        self.state.isProbing
            && self.state.replies.contains { $0.rule == ThrottleState.kept(cause.rule) }
    }

    /// - Parameter usual: the route's number, or that of `[delivery]`.
    package func messagesPerConnection(usual: Int) -> Int {
        let wanted =
            self.provider.messagesPerConnection ?? usual
            << min(self.state.doublings, Limit.doublings)
        return self.state.messagesMax == 0
            ? wanted : min(wanted, Int(clamping: self.state.messagesMax))
    }

    private var connectionLimit: UInt32 {
        let learnt = self.state.connections.value
        let limit = self.provider.connections
        return UInt32(clamping: min(learnt == 0 ? limit.start : Int(learnt), limit.most))
    }

    private var hourlyRate: UInt32? { self.rate.map(Self.hourly) }

    private var rateCeiling: UInt32 { self.statedRate.map(Self.hourly) ?? .max }

    private static func hourly(_ rate: Settings.Rate) -> UInt32 {
        UInt32(max(1, min(4e9, Double(rate.count) * 3600 / rate.per.inSeconds)))
    }

    // MARK: Down.

    /// Nil if the record already answers the refusal.
    package func reacting(to refusal: Refusal) -> ThrottleRecord? {
        var next = self
        let isNews = self.stop == nil && refusal.begunAt > self.state.reactedAt
        switch refusal.judgement.action {
        case .nothing, .defer:
            let last = self.state.replies.last?.at
            guard refusal.judgement.alerts, last.map({ self.now - $0 >= Limit.alertPause }) ?? true
            else { return nil }
        case .slower:
            guard isNews else { return nil }
            if !self.state.isProbing { next.halveRate(used: refusal.rate) }
            next.pause(for: self.rest, refusal.reply)
        case .fewerConnections:
            let isSettled = !self.isKnown || self.now - self.state.reactedAt >= Limit.settling
            guard isNews, isSettled else { return nil }
            next.halveConnections(refusal)
        case .fewerMessages:
            let known = self.state.messagesMax
            guard refusal.messages > 0, known == 0 || refusal.messages < known else { return nil }
            next.state.messagesMax = UInt64(refusal.messages)
        case .pause(let time):
            guard isNews || self.record.pausedUntil < refusal.begunAt + time / 2 else { return nil }
            if !self.state.isProbing { next.beginGently() }
            next.state.warmUp.wasBlocked = true
            next.pause(for: time, refusal.reply)
        }
        next.state.note(refusal.reply, refusal.judgement, at: self.now)
        return next.proposal
    }

    private var rest: Duration { Self.rest(afterStrikes: self.state.strikes) }

    static func rest(afterStrikes strikes: UInt64) -> Duration {
        min(Limit.firstRest * (1 << Int(min(strikes, 10))), Limit.longestRest)
    }

    private mutating func halveRate(used: UInt32) {
        guard let current = self.hourlyRate else {
            return self.state.rate.set(max(used, Limit.assumedRate) / 2)
        }
        self.state.rate.halve(from: current, used: used, least: Limit.leastRate)
    }

    private mutating func halveConnections(_ refusal: Refusal) {
        guard self.connections == 1 else {
            self.state.connections.halve(
                from: self.connectionLimit, used: UInt32(clamping: refusal.connections), least: 1)
            self.state.reactedAt = self.now
            return self.beginStep()
        }
        // Even one is refused, so the provider may count new connections and not open ones.
        self.state.doublings = min(self.state.doublings + 1, Limit.doublings)
        self.pause(for: self.rest, refusal.reply)
    }

    /// The backlog of a long pause must not arrive at the old speed.
    private mutating func beginGently() {
        self.state.connections.set(max(1, self.connectionLimit / 2))
        if let current = self.hourlyRate {
            self.state.rate.set(max(min(current, Limit.leastRate), current / 2))
        }
    }

    private mutating func pause(for time: Duration, _ reply: Reply) {
        self.record.pausedUntil = self.now + time
        self.record.reason = Verdict(.deferred, reply).asKept.reply
        self.state.reactedAt = self.now
        guard self.record.key.senderDomain == nil else { return }
        if self.record.stoppedSince == .zero { self.record.stoppedSince = self.now }
        self.state.isProbing = true
        self.state.strikes += 1
    }

    // MARK: Up.

    /// The provider has answered a transaction without a refusal of this address.
    package func afterProbe(begunAt: QueueTime) -> ThrottleRecord? {
        guard self.state.isProbing, begunAt >= self.record.pausedUntil else { return nil }
        var next = self
        (next.state.isProbing, next.state.alerts, next.state.strikes) = (false, false, 0)
        (next.record.stoppedSince, next.record.reason) = (.zero, nil)
        next.beginStep()
        return next.proposal
    }

    /// For an operator: ends a pause or an alert. The probe goes at once.
    package func resuming() -> ThrottleRecord? {
        guard self.record.pausedUntil > self.now || self.state.alerts else { return nil }
        var next = self
        next.record.pausedUntil = min(self.record.pausedUntil, self.now)
        (next.state.alerts, next.state.strikes) = (false, 0)
        return next.proposal
    }

    /// Call while mail waits. Nil if no step is due.
    ///
    /// - Parameter lacksConnections: mail has waited for a connection, not only for its time.
    package func stepping(lacksConnections: Bool) -> ThrottleRecord? {
        let rate = self.hourlyRate
        let mayAddConnections =
            lacksConnections && self.connectionLimit < self.provider.connections.most
        guard self.stop == nil, !self.state.isProbing,
            mayAddConnections || rate.map({ $0 < self.rateCeiling }) == true
        else { return nil }
        var next = self
        next.beginStep()
        guard self.isKnown else { return next.proposal }
        let passed = self.now - self.state.steppedAt
        let used =
            Double(self.record.sent &- self.state.sentAtStep) * 3600 / max(1, passed.inSeconds)
        if let rate, used >= 0.8 * Double(rate) {
            let step = self.state.rate.step(from: rate)
            guard rate < self.rateCeiling, passed >= step.wait else { return nil }
            next.state.rate.rise(from: rate, to: min(step.next, self.rateCeiling))
        } else if mayAddConnections {
            let step = self.state.connections.step(from: self.connectionLimit)
            guard passed >= step.wait else { return nil }
            next.state.connections.rise(from: self.connectionLimit, to: step.next)
        } else if passed < .seconds(30) {
            return nil
        }
        return next.proposal
    }

    /// Nil if the record's allowance is right for now.
    ///
    /// - Parameter plan: nil if the address has no warm-up.
    package func warmingUp(_ plan: WarmUp.Plan?) -> ThrottleRecord? {
        var next = self
        guard let plan, self.provider.isNamed else {
            guard self.state.warmUp.daily > 0 else { return nil }
            (next.state.warmUp, next.record.allowanceUntil) = (WarmUp(), .zero)
            return next.proposal
        }
        if !plan.followsCalendar, self.keptWarmUp.daily > 0, self.keptWarmUp.basis == .calendar {
            next.state.warmUp = self.keptWarmUp
            next.state.warmUp.basis = .inherited
            return next.proposal
        }
        if self.state.warmUp.isOutdated(by: plan) { next.state.warmUp = WarmUp() }
        guard !next.state.warmUp.isOver, self.record.allowanceUntil <= self.now else { return nil }
        next.state.warmUp.beginDay(self.record, plan)
        next.record.allowance = self.record.sent + next.state.warmUp.daily
        next.record.allowanceUntil = next.state.warmUp.isOver ? .zero : self.now + WarmUp.day
        return next.proposal
    }

    private mutating func beginStep() {
        (self.state.steppedAt, self.state.sentAtStep) = (self.now, self.record.sent)
    }

    private var proposal: ThrottleRecord {
        var record = self.record
        record.state = self.state.bytes
        var memory = self.provider.isNamed ? Limit.namedMemory : Limit.unnamedMemory
        if self.state.warmUp.basis != .calendar { memory += ThrottleRecord.lastingMemory }
        record.forgetAt = max(self.now, record.pausedUntil) + memory
        return record
    }
}
