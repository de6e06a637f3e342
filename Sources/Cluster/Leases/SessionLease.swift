// SessionLease.swift - how long the leases of the own session hold, for all threads.
//
// Takes     the times of the session that is open, the leader's answers to its renewals.
// Gives     whether a transaction may begin, whether a final dot may be sent; when the next renewal
//           is due.
// Threads   confined to the node's loop, but for what says otherwise: that is read of
//           `NodeContext.shared`.
// See       LeaseClock (the rules), invariant 6.

import MailQueue
import Networking
import Primitives
import Synchronization

/// `@unchecked Sendable`: mutable state is touched on the node's loop only.
final class SessionLease: @unchecked Sendable {
    private let context: NodeContext
    private(set) var clock = LeaseClock()
    private var sentLast = Instant.zero

    init(_ context: NodeContext) { self.context = context }

    /// The own session is open: what this node reckons with is of its times.
    func begin(_ timing: SessionTiming) {
        self.clock.begin(timing)
        self.sentLast = .zero
        self.context.shared.sessionTimeout.store(timing.timeout.inNanoseconds, ordering: .relaxed)
        self.context.shared.guardTime.store(
            min(self.context.options.guardTime, timing.guardMax).inNanoseconds, ordering: .relaxed)
    }

    /// Whether a renewal is to be sent now.
    ///
    /// - Parameter pace: between two of these questions.
    func isDue(_ now: Instant, pace: Duration) -> Bool {
        let pause = min(self.context.options.renewal, self.clock.timing.renewalMax)
        // Half a turn early rather than half a turn late.
        guard now - self.sentLast + pace / 2 >= pause else { return false }
        self.sentLast = now
        return true
    }

    /// - Parameter hasOthers: what lapses here may be leased elsewhere.
    func renewed(sentAt instant: Instant, hasOthers: Bool) {
        self.clock.renewed(sentAt: instant)
        // With the permission for final dots comes how they are to be sent.
        self.context.shared.hasOthers.store(hasOthers, ordering: .relaxed)
        self.publish()
    }

    /// The session is closed.
    func end() {
        self.clock.end()
        self.context.shared.lapsesAt.store(0, ordering: .relaxed)
    }

    /// Read on any thread, right before a final dot. The time is of one session only: 1 The session
    /// that has leased the delivery expires; another is opened, and renewed. 2 The delivery is
    /// leased to another node. 3 Here the attempt comes to its dot: it must not go (invariant 6).
    func mayFinish(of session: SessionID) -> Bool {
        // The time first: with it comes the session that it is of, or a later one.
        let lapses = Instant(nanoseconds: self.context.shared.lapsesAt.load(ordering: .acquiring))
        guard self.context.shared.renewedSession.load(ordering: .relaxed) == session.raw else {
            return false
        }
        return SystemClock.bootTime() + self.dotTime <= lapses
    }

    /// Read on any thread, when a transaction is about to begin: there is no use in one that could
    /// not end.
    func standing(of session: SessionID) -> LeaseStanding {
        guard self.context.options.isSeveral else { return .holds }
        let lapses = Instant(nanoseconds: self.context.shared.lapsesAt.load(ordering: .acquiring))
        guard SystemClock.bootTime() < lapses else { return .lapsed }
        let isOwn = self.context.shared.renewedSession.load(ordering: .relaxed) == session.raw
        return isOwn ? .holds : .ended
    }

    /// The own session's leases hold as `clock` has it.
    private func publish() {
        self.context.shared.renewedSession.store(
            self.context.machine.session.raw, ordering: .relaxed)
        self.context.shared.lapsesAt.store(
            self.clock.lapsesAt?.nanoseconds ?? 0, ordering: .releasing)
    }

    /// Read on any thread; see `DeliveryLeases`.
    var dotGuard: Duration? {
        self.context.shared.hasOthers.load(ordering: .relaxed) ? self.dotTime : nil
    }

    /// G.
    private var dotTime: Duration {
        .nanoseconds(self.context.shared.guardTime.load(ordering: .relaxed))
    }

    /// T of the own session, or of the last one. Read on any thread.
    var timeout: Duration {
        .nanoseconds(self.context.shared.sessionTimeout.load(ordering: .relaxed))
    }
}
