// DeferralStreak.swift - when a host that answers, but defers all mail, gives way to its fallback.
//
// Takes     the transactions that a host has deferred since it last accepted one; the time.
// Gives     whether the deferred mail goes to the fallback, and whether other mail follows it.
//           Without a fallback, `bypass` has the cluster compare this node with the others.
// Durable   nothing: every node finds out for itself.

import Pace
import Primitives

struct DeferralStreak {
    enum Limit {
        /// Deferrals in a row after which the fallback is used.
        static let deferrals = 3
        /// How long a host that asks for less mail must have accepted none. Slowing down may do.
        static let rateAge = Duration.seconds(60)
    }

    enum Step: Equatable {
        case wait
        /// Only this mail goes to the fallback.
        case pass
        /// Other mail skips the host too; see `HostCircuitBreaker`.
        case bypass
    }

    private let since: Instant
    private var count = 0
    private var deferred: Set<SmartHostWatch.Mail> = []
    private(set) var isBypassed = false

    init(since: Instant) { self.since = since }

    /// - Parameter isAtMail: the host has deferred MAIL, so no recipient or content is the cause.
    mutating func add(
        _ mail: SmartHostWatch.Mail, isAtMail: Bool, isRateLimit: Bool, at now: Instant
    ) -> Step {
        self.count += 1
        if self.deferred.count < Limit.deferrals { self.deferred.insert(mail) }
        if isRateLimit, now - self.since < Limit.rateAge { return .wait }
        self.isBypassed = self.deferred.count >= Limit.deferrals
        if self.isBypassed { return .bypass }
        return isAtMail || self.count >= Limit.deferrals ? .pass : .wait
    }
}
