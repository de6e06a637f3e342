// ThrottleTuner.swift - learns the limits of one source address or sender domain at one provider.
//
// Takes     the replicated record, queue time; refusals, successes, waiting mail.
// Gives     the limits in force, and the record that should replace this one.
// Never     decides about a pause; NodeJudge+Pauses.swift does that.
// Order     any node may propose a record. One made from an outdated version is refused, and its
//           node decides again from the newer one.
// See       LearntLimit, WarmUp; Docs/Internals/Delivery.md#throttling.

package import Charges
package import Primitives
package import QueueModel
package import SMTP
package import Settings

package struct ThrottleTuner: Sendable {
    enum Limit {
        /// A limit rises after it has been in use for this long without a refusal.
        static let cleanPeriod = Duration.seconds(15)
        /// Providers count by the minute, so no limit rises in the first minute or after a refusal.
        static let calm = Duration.seconds(60)
        /// The shortest time between two steps down, and between two reactions to a block.
        static let stepTime = Duration.seconds(1)
        static let blockTime = Duration.seconds(30)
        /// Until all nodes have given up connections, more refusals are no news.
        static let settling = Duration.seconds(3)
        /// Between two notes of an alert.
        static let alertPause = Duration.seconds(60)
        /// Messages per hour: the lowest rate, and the start value of a provider that has none.
        static let leastRate: UInt32 = 240
        static let assumedRate: UInt32 = 36_000
        /// After this time without a refusal, messages per connection are as configured again.
        static let messagesMemory = Duration.seconds(3600)
        /// A connection carries this many messages if its host has earned them, or counts
        /// connections.
        static let longConnection = Settings.Delivery().messagesPerConnection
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
        /// Estimates for the whole cluster: open connections, and accepted messages per hour.
        package var connections = 0
        package var rate: UInt32 = 0
        /// Messages that its connection had carried.
        package var messages = 0
        /// The pause that the refusal has begun or prolonged.
        package var pause: Pause?
        /// The record itself must stop all mail until then, because `apply` reads no charges.
        package var stop = QueueTime.zero

        package init(_ reply: Reply, _ judgement: Judgement, begunAt: QueueTime) {
            self.reply = reply
            self.judgement = judgement
            self.begunAt = begunAt
        }
    }

    package let provider: Provider
    package private(set) var record: ThrottleRecord
    package private(set) var state: ThrottleState
    /// The charge that `showing` has added.
    package private(set) var pause: Charge?
    /// The cluster has a record that is not forgotten.
    package let isKnown: Bool
    private let now: QueueTime
    /// The stored warm-up, even if an earlier release has let its record lapse.
    private let keptWarmUp: WarmUp

    package init(
        _ provider: Provider, _ key: ThrottleKey, _ stored: ThrottleRecord?, now: QueueTime
    ) {
        var provider = provider
        // A provider's stated rate is that of an address.
        if key.senderDomain != nil { provider.rate = nil }
        self.provider = provider
        self.now = now
        let kept = ThrottleState(stored)
        self.isKnown = stored?.isCurrent(at: now) ?? false
        self.record = stored ?? ThrottleRecord(key)
        self.state = self.isKnown ? kept : ThrottleState(nil)
        self.keptWarmUp = kept.warmUp
        if kept.warmUp.basis != .calendar { self.state.warmUp = kept.warmUp }
        if !self.isKnown { (self.record.stoppedSince, self.record.reason) = (.zero, nil) }
        // Other refusals of a busy provider must not keep this limit low for ever.
        if self.state.messagesMax > 0,
            self.state.replies.allSatisfy({
                now - $0.at >= Limit.messagesMemory || Self.unrelatedRules.contains($0.rule)
            })
        {
            self.state.messagesMax = 0
        }
    }

    /// Every host takes this many messages on one connection.
    package static let usualMessages = 10

    /// The built-in rules that say nothing about the messages on one connection.
    private static let unrelatedRules = Set(
        BuiltInRules.all.filter { $0.action != .fewerMessages }.map(\.rule))

    // MARK: The limits in force.

    /// Over all nodes. After a pause in the record, one connection goes first.
    package var connections: Int { self.state.isProbing ? 1 : Int(self.connectionLimit) }

    /// Over all nodes; nil: no limit.
    package var rate: Settings.Rate? {
        let learnt = self.state.rate.value
        guard learnt != 0 else { return self.provider.rate?.start }
        guard learnt < self.rateCeiling else { return self.statedRate ?? self.provider.rate?.start }
        return Settings.Rate(count: Int(learnt), per: .seconds(3600))
    }

    /// Whether the nodes divide this provider's limits instead of the general limit. Connections
    /// that are open when this changes do not count against the new shares of other nodes.
    package var usesOwnShares: Bool {
        self.provider.isNamed || self.rate != nil || self.state.isProbing
            || self.state.connections.value != 0
    }

    /// The operator's, which must never be exceeded.
    package var statedRate: Settings.Rate? {
        self.provider.rate?.ceiling
    }

    /// Until when no message may go; nil: one may.
    package var stop: QueueTime? { self.record.stop(at: self.now) }

    /// The provider refuses this address, as far as is known.
    package var isBlocked: Bool {
        if let pause { return pause.rule == .blocked }
        return self.state.isProbing && self.state.alerts && self.record.key.senderDomain == nil
            && self.now < self.record.pausedUntil + Threshold.Limit.lapse
    }

    /// Whether mail has just been waiting for a rate that refusals have lowered.
    package var isSlowed: Bool {
        self.isRateLowered && self.stop == nil
            && self.now - self.state.steppedAt < Limit.cleanPeriod * 3
    }

    private var isRateLowered: Bool {
        (1..<(self.provider.rate.map { Self.hourly($0.start) } ?? .max)).contains(
            self.state.rate.value)
    }

    /// Returns the tuner as operators see it, with a pause that is stored as a charge.
    package func showing(_ pause: Charge) -> ThrottleTuner {
        var shown = self
        shown.pause = pause
        shown.record.pausedUntil = max(self.record.pausedUntil, pause.until)
        shown.record.stoppedSince = pause.since
        shown.record.reason = pause.reason
        if let reply = pause.reason, self.state.replies.last?.at ?? .zero < pause.since {
            let judgement = Judgement(of: MaskedReply(reply), at: .unknown)
            shown.state.note(reply, judgement, at: pause.refusedAt)
        }
        return shown
    }

    /// - Parameters:
    ///   - stated: the limit of the route or of `[delivery]`.
    ///   - isEarned: the host will say so if it wants fewer messages.
    package func messagesPerConnection(stated: Int?, isEarned: Bool) -> Int {
        // A host that refuses even a single connection probably counts new ones, not open ones.
        let isLong = isEarned || self.state.connections.value == 1 && self.isRateLowered
        let wanted =
            self.provider.messagesPerConnection ?? stated
            ?? (isLong ? Limit.longConnection : Self.usualMessages)
        return self.state.messagesMax == 0
            ? wanted : min(wanted, Int(clamping: self.state.messagesMax))
    }

    private var connectionLimit: UInt32 {
        let learnt = self.state.connections.value
        let limit = self.provider.connections
        return UInt32(clamping: min(learnt == 0 ? limit.start : Int(learnt), limit.most))
    }

    package var hourlyRate: UInt32? { self.rate.map(Self.hourly) }

    private var startRate: UInt32 {
        self.provider.rate.map { Self.hourly($0.start) } ?? Limit.assumedRate
    }

    private var rateCeiling: UInt32 { self.statedRate.map(Self.hourly) ?? .max }

    private static func hourly(_ rate: Settings.Rate) -> UInt32 {
        UInt32(max(1, min(4e9, Double(rate.count) * 3600 / rate.per.inSeconds)))
    }

    // MARK: Down.

    /// Nil if the record already answers the refusal.
    package func reacting(to refusal: Refusal) -> ThrottleRecord? {
        var next = self
        switch refusal.judgement.action {
        case .nothing, .defer:
            let last = self.state.replies.last?.at
            guard refusal.judgement.alerts, last.map({ self.now - $0 >= Limit.alertPause }) ?? true
            else { return nil }
        case .slower, .pause:
            if let pause = refusal.pause {
                next.follow(pause, refusal)
            } else {
                next.stepDown(refusal)
            }
            guard next.state != self.state || next.record != self.record else { return nil }
        case .fewerConnections:
            guard self.isNews(refusal, after: self.state.reactedAt, Limit.settling) else {
                return nil
            }
            next.halveConnections(used: UInt32(clamping: refusal.connections))
        case .fewerMessages:
            let known = self.state.messagesMax
            guard refusal.messages > 0, known == 0 || refusal.messages < known else { return nil }
            next.state.messagesMax = UInt64(refusal.messages)
        }
        if refusal.judgement.alerts, refusal.pause == nil { next.state.alerts = true }
        next.state.note(refusal.reply, refusal.judgement, at: self.now)
        return next.proposal
    }

    /// Returns whether the refused attempt began after a change, and the change has had its time.
    private func isNews(_ refusal: Refusal, after change: QueueTime, _ time: Duration) -> Bool {
        change == .zero || refusal.begunAt > change && self.now - change >= time
    }

    private mutating func stepDown(_ refusal: Refusal) {
        guard self.hourlyRate != nil || refusal.rate >= Limit.assumedRate,
            self.isNews(refusal, after: self.state.steppedAt, Limit.stepTime)
        else { return }
        let before = self.state.rate
        self.state.rate.stepDown(from: self.hourlyRate ?? refusal.rate, accepted: refusal.rate)
        if self.state.rate != before { self.beginStep() }
    }

    private mutating func follow(_ pause: Pause, _ refusal: Refusal) {
        let isOfAddress = self.record.key.senderDomain == nil
        // `apply` suppresses no recipient of a provider that has this mark.
        if isOfAddress, self.record.stoppedSince == .zero { self.record.stoppedSince = self.now }
        if refusal.stop > self.record.pausedUntil {
            self.record.pausedUntil = refusal.stop
            self.record.reason = pause.charge.reason
            self.state.isProbing = isOfAddress
            self.state.alerts = refusal.judgement.alerts
        }
        let isAboutRate = refusal.judgement.action == .slower || !isOfAddress
        if isAboutRate, pause.acceptedRate > 0 { return self.learn(accepted: pause.acceptedRate) }
        guard pause.lowersLimits,
            self.isNews(refusal, after: self.state.reactedAt, Limit.blockTime)
        else { return }
        self.state.reactedAt = self.now
        self.beginStep()
        // A block says nothing about the speed, and neither does a limit that lets nothing pass.
        // But the backlog must not arrive at full speed.
        let least = max(Limit.leastRate, self.startRate / 2)
        let current = self.hourlyRate ?? max(refusal.rate, Limit.assumedRate)
        if isAboutRate || self.provider.rate != nil, current > least {
            self.state.rate.halve(from: current, least: least)
        }
        guard !isAboutRate else { return }
        self.state.warmUp.wasBlocked = true
        self.state.connections.halve(
            from: self.connectionLimit, least: UInt32(clamping: self.provider.connections.start / 2)
        )
    }

    /// The new rate depends only on `accepted`, so it does not fall again if a second node reports
    /// the same refusal.
    private mutating func learn(accepted: Double) {
        let before = self.state.rate
        self.state.rate.learn(
            accepted: UInt32(min(4e9, accepted)), from: self.hourlyRate ?? .max,
            least: Limit.leastRate)
        guard self.state.rate != before else { return }
        self.state.reactedAt = self.now
        self.beginStep()
    }

    private mutating func halveConnections(used: UInt32) {
        let limit = self.connectionLimit
        self.state.connections.halve(
            from: used >= limit / 2 ? limit : max(used, limit / 4), least: 1)
        self.state.reactedAt = self.now
        self.beginStep()
    }

    // MARK: Up.

    /// Returns the record after an accepted message, or nil if the record shows no pause.
    package func afterSuccess(begunAt: QueueTime) -> ThrottleRecord? {
        guard self.record.stoppedSince != .zero,
            begunAt >= max(self.record.pausedUntil, self.record.stoppedSince)
        else { return nil }
        var next = self
        if self.state.isProbing { next.state.alerts = false }
        next.state.isProbing = false
        next.record.stoppedSince = .zero
        next.record.reason = nil
        next.beginStep()
        return next.proposal
    }

    /// For an operator: ends a pause or an alert, and forgets limits that refusals have lowered.
    package func resuming() -> ThrottleRecord? {
        var next = self
        next.record.pausedUntil = min(self.record.pausedUntil, self.now)
        next.state.alerts = false
        if self.isRateLowered { next.state.rate = LearntLimit() }
        if self.connectionLimit < self.provider.connections.start {
            next.state.connections = LearntLimit()
        }
        return next.state == self.state && next.record == self.record ? nil : next.proposal
    }

    /// Call while mail waits. Nil if no step is due.
    ///
    /// - Parameters:
    ///   - lacksConnections: mail has waited for a connection, not only for its time.
    ///   - busyFor: mail has been waiting without a break for this long.
    package func stepping(lacksConnections: Bool, busyFor: Duration) -> ThrottleRecord? {
        let most = UInt32(clamping: self.provider.connections.most)
        let mayAddConnections = lacksConnections && self.connectionLimit < most
        let passed = self.now - self.state.steppedAt
        let isFirst = self.state.rate.value == 0 && self.state.connections.value == 0
        guard self.stop == nil, !self.state.isProbing,
            !self.isKnown || passed >= (isFirst ? Limit.calm : Limit.cleanPeriod),
            mayAddConnections || self.hourlyRate.map({ $0 < self.rateCeiling }) == true
        else { return nil }
        var next = self
        next.beginStep()
        let refusedAt = self.state.replies.last { $0.replyClass == .rateLimited }?.at ?? .zero
        guard self.isKnown, self.now - refusedAt >= Limit.calm else {
            return next.proposal
        }
        // One more message allows for a period that has ended just before a turn.
        let used = Double(self.record.sent &- self.state.sentAtStep &+ 1) * 3600 / passed.inSeconds
        // The queue does not count a domain's messages, so the caller knows whether they wait.
        if let rate = self.hourlyRate,
            used >= 0.8 * Double(rate) || self.record.key.senderDomain != nil
        {
            if self.state.rate.hasOutgrownRefusal, rate < self.startRate {
                next.state.rate.double(from: rate, most: self.startRate)
            } else if busyFor >= Limit.calm || !self.state.rate.isNearRefusal {
                // After a break, a provider accepts any rate until its minute is full. It then
                // refuses several messages in a row, so an earlier rise would end in a pause.
                next.state.rate.stepUp(from: rate, most: max(rate, self.rateCeiling))
            }
        } else if mayAddConnections {
            let start = UInt32(clamping: self.provider.connections.start)
            // One clean step has shown that the refusals were not about a lasting limit.
            let clean = self.now - max(refusedAt, self.state.reactedAt)
            if self.connectionLimit < start, clean >= Limit.calm + Limit.cleanPeriod {
                next.state.connections.double(from: self.connectionLimit, most: start)
            } else {
                next.state.connections.stepUp(from: self.connectionLimit, most: most)
            }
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
        if self.keptWarmUp.daily > 0, self.keptWarmUp.basis == .calendar {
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

    /// Returns this address's part of the limits that several addresses have learnt together. The
    /// result is nil if the address has a record of its own, or if nothing has been learnt.
    package func inheriting(from shared: ThrottleRecord, among addresses: Int) -> ThrottleRecord? {
        let state = ThrottleState(shared)
        guard !self.isKnown, shared.isCurrent(at: self.now),
            state.rate.value > 0 || state.connections.value > 0 || !state.replies.isEmpty
        else { return nil }
        var next = self
        next.state = state
        next.state.warmUp = self.state.warmUp
        next.state.rate.divide(by: addresses, least: Limit.leastRate)
        next.state.connections.divide(by: addresses, least: 1)
        next.record.pausedUntil = shared.pausedUntil
        next.record.stoppedSince = shared.stoppedSince
        next.record.reason = shared.reason
        next.beginStep()
        return next.proposal
    }

    private mutating func beginStep() {
        (self.state.steppedAt, self.state.sentAtStep) = (self.now, self.record.sent)
    }

    private var proposal: ThrottleRecord {
        var record = self.record
        record.state = self.state.bytes
        var memory =
            self.provider.isNamed && record.key.senderDomain == nil
            ? Limit.namedMemory : Limit.unnamedMemory
        if self.state.warmUp.basis != .calendar { memory += ThrottleRecord.lastingMemory }
        record.forgetAt = max(self.now, record.pausedUntil) + memory
        return record
    }
}
