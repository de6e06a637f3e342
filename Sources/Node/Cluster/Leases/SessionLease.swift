// SessionLease.swift - publishes the validity of this node session's leases to all threads.
//
// Takes     the open node session's timing; the leader's answers to its renewals.
// Gives     whether a transaction may begin, whether a final dot may be sent; when the next renewal
//           is due.
// Threads   confined to the node's loop. Members marked otherwise read `NodeContext.shared`.
// See       LeaseClock (the rules), invariant 6.

import Networking
import NodeAPI
import Primitives
import QueueModel
import Replication
import Synchronization

/// `@unchecked Sendable`: mutable state is touched on the node's loop only.
final class SessionLease: @unchecked Sendable {
    private let context: NodeContext
    private(set) var clock = LeaseClock()
    private var sentLast = Instant.zero

    init(_ context: NodeContext) { self.context = context }

    /// Adopts the timing of a newly opened node session.
    func begin(_ timing: SessionTiming) {
        self.clock.begin(timing)
        self.sentLast = .zero
        self.context.shared.sessionTimeout.store(timing.timeout.inNanoseconds, ordering: .relaxed)
        self.context.shared.guardTime.store(
            min(self.context.options.guardTime, timing.guardMax).inNanoseconds, ordering: .relaxed)
    }

    /// Whether a renewal is to be sent now.
    ///
    /// - Parameter interval: the time between calls.
    func isDue(_ now: Instant, interval: Duration) -> Bool {
        let pause = min(self.context.options.renewal, self.clock.timing.renewalMax)
        // Round to the nearest timer tick, so that a renewal is not a whole tick late.
        guard now - self.sentLast + interval / 2 >= pause else { return false }
        self.sentLast = now
        return true
    }

    /// - Parameter hasOthers: a lapsed lease may be granted to another node.
    func renewed(sentAt instant: Instant, hasOthers: Bool) {
        self.clock.renewed(sentAt: instant)
        // Store this first: a thread that may send a final dot must also see `dotGuard`.
        self.context.shared.hasOthers.store(hasOthers, ordering: .relaxed)
        self.publish()
    }

    /// See `LeaseClock.doubt`.
    func doubt() {
        self.clock.doubt(at: SystemClock.bootTime())
        self.context.shared.lapsesAt.store(0, ordering: .relaxed)
    }

    /// The node session is closed.
    func end() {
        self.clock.end()
        self.context.shared.lapsesAt.store(0, ordering: .relaxed)
    }

    /// Called on any thread just before a final dot.
    func mayFinish(of session: SessionID) -> Bool {
        let left = self.timeLeft(of: session)
        return left > .zero && left >= self.dotTime
    }

    /// Called on any thread. The session is checked to prevent this race:
    /// 1 The node session that leased the delivery expires; a new one is opened and renewed.
    /// 2 The delivery is leased to another node.
    /// 3 The local attempt reaches its final dot, which must not be sent (invariant 6).
    func timeLeft(of session: SessionID) -> Duration {
        // Load the deadline first: the session read next is then the matching one or a later one.
        let lapses = Instant(nanoseconds: self.context.shared.lapsesAt.load(ordering: .acquiring))
        guard self.context.shared.renewedSession.load(ordering: .relaxed) == session.raw else {
            return .zero
        }
        return max(.zero, lapses - SystemClock.bootTime())
    }

    /// Called on any thread before a transaction, to avoid starting one that could not finish.
    func validity(of session: SessionID) -> LeaseValidity {
        guard self.context.options.isClustered else { return .holds }
        let lapses = Instant(nanoseconds: self.context.shared.lapsesAt.load(ordering: .acquiring))
        guard SystemClock.bootTime() < lapses else { return .lapsed }
        let isOwn = self.context.shared.renewedSession.load(ordering: .relaxed) == session.raw
        return isOwn ? .holds : .ended
    }

    /// Publishes the node session and its lease deadline to other threads.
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

    /// Lease time that must remain before the final dot is sent (G).
    private var dotTime: Duration {
        .nanoseconds(self.context.shared.guardTime.load(ordering: .relaxed))
    }

    /// Timeout (T) of the current or last node session. Readable on any thread.
    var timeout: Duration {
        .nanoseconds(self.context.shared.sessionTimeout.load(ordering: .relaxed))
    }
}
