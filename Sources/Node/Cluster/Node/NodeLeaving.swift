// NodeLeaving.swift - graceful shutdown: tell peers and balancers before refusing mail.
//
// A load balancer keeps sending clients to a node until several health checks have failed. If the
// node stopped at once, those clients would be refused. So SIGTERM starts three steps:
// 1. `leave` makes /readyz fail and transfers the leadership. The node gets no new work, but still
//    accepts mail.
// 2. `waitForBalancers` waits for up to 6.5 seconds. That is enough for HAProxy's default of three
//    failed checks, for example. The wait ends early if nobody has polled /readyz for 2.5 seconds.
// 3. New SMTP sessions get 421, open transactions end, and the node closes its cluster session.
//
// A drain is similar. Ten seconds after the operator's command, new SMTP sessions get 421 and idle
// sessions are closed. Otherwise an idle client would delay the drain for its whole idle timeout.
// The node then returns the leases of mail that still waits, such as for a provider's rate limit.
//
// See       Server.stop, NodeMembers (choice of successor),
//           Docs/Guides/LoadBalancers.md.

import NIOCore
import Networking
import Primitives
import QueueModel
import Raft
import Replication
import Storage
import Synchronization

/// Decides whether load balancers have had time to notice the shutdown.
struct BalancerWatch: Sendable {
    /// The longest expected gap between health checks. HAProxy's `inter` is 2 s by default.
    static let interval = Duration.milliseconds(2500)
    /// Three checks of HAProxy's default (`fall 3`), and one that was under way.
    static let noticed = Duration.milliseconds(6500)
    /// How often `isOver` is polled.
    static let look = Duration.milliseconds(50)

    let start: Instant

    /// - Parameter asked: time of the last readiness check; nil if there was none.
    func isOver(_ now: Instant, asked: Instant?) -> Bool {
        guard let asked, now - asked < Self.interval else { return true }
        return now - self.start >= Self.noticed
    }
}

extension RunningNode {
    /// Fails readiness checks and moves work and leadership to other nodes. Mail is still accepted.
    package func leave() {
        self.node.shared.isLeaving.store(true, ordering: .relaxed)
        self.node.storage.stopWaitingForSpace()
        self.node.onLoop {
            $0.sendStatus()
            $0.context.vitals.tellCondition()
            $0.handOverSoon(until: SystemClock.bootTime() + Node.handoverMax)
        }
    }

    /// Returns when balancers have had time to notice, or immediately if none is polling.
    package func waitForBalancers() async {
        let watch = BalancerWatch(start: SystemClock.bootTime())
        await withCheckedContinuation { (continuation: CheckedContinuation<Void, Never>) in
            self.node.onLoop { $0.waitForBalancers(watch) { continuation.resume() } }
        }
    }

    /// - Parameter told: called each time the node becomes drained, to close idle SMTP sessions.
    package func whenDrained(_ told: @escaping @Sendable () -> Void) {
        self.node.onLoop { $0.leaving.whenDrained = told }
    }
}

struct Leaving {
    var whenDrained: (@Sendable () -> Void)?
    var saidDrained = false
}

extension Node {
    /// Time limit for the leadership transfer at shutdown.
    static let handoverMax = Duration.seconds(1)
    private static let handoverLook = Duration.milliseconds(20)

    fileprivate func waitForBalancers(
        _ watch: BalancerWatch, _ then: @escaping @Sendable () -> Void
    ) {
        let at = self.shared.checkedAt.load(ordering: .relaxed)
        let asked = at == 0 ? nil : Instant(nanoseconds: at)
        if watch.isOver(SystemClock.bootTime(), asked: asked) { return then() }
        self.loop.scheduleTask(in: TimeAmount(BalancerWatch.look)) {
            self.waitForBalancers(watch, then)
        }
    }

    /// Transfers leadership if there is a successor. Retries until `end`.
    func handOverSoon(until end: Instant) {
        guard self.canHandOver, SystemClock.bootTime() < end, let successor = self.members.successor
        else {
            return
        }
        self.context.machine.transferLeadership(to: successor)
        self.planTurn()
        self.loop.scheduleTask(in: .milliseconds(500)) { self.handOverSoon(until: end) }
    }

    private var canHandOver: Bool {
        self.mesh != nil && self.phase != .stopped
            && self.context.machine.replica.raft.role == .leader
    }

    /// Calls `then` once another node leads, no successor exists, or the transfer times out.
    func handOverFirst(_ then: @escaping () -> Void) {
        let end = SystemClock.bootTime() + Self.handoverMax
        self.waitForSuccessor(until: end, led: false, then)
    }

    /// The leader was just lost, and the open node session needs one for its last commands.
    private var isBetweenLeaders: Bool {
        guard let since = self.leaderlessSince, self.context.machine.session != .none else {
            return false
        }
        return SystemClock.bootTime() - since < Self.handoverMax
    }

    /// Closes the node session after all other commands have results.
    func closeSession(_ closed: @escaping () -> Void) {
        self.reportReplies(at: SystemClock.bootTime())
        guard self.context.machine.session != .none else { return self.waitForResults(closed) }
        self.propose(
            .closeSession,
            .answer { result in
                // If the session was already closed, outcomes and Cancels are still sent.
                result == .done ? closed() : self.waitForResults(closed)
            })
    }

    private func waitForResults(_ then: @escaping () -> Void) {
        guard self.context.machine.awaitsResults, self.phase != .stopped else { return then() }
        self.loop.assumeIsolated().scheduleTask(in: TimeAmount(Self.handoverLook)) {
            self.waitForResults(then)
        }
    }

    private func waitForSuccessor(until end: Instant, led: Bool, _ then: @escaping () -> Void) {
        // This node may itself be elected while it waits.
        let leads = self.canHandOver
        if leads, !led { self.handOverSoon(until: end) }
        let mayHandOver = self.canHandOver && self.members.successor != nil
        guard mayHandOver || self.isBetweenLeaders, SystemClock.bootTime() < end else {
            return then()
        }
        self.loop.assumeIsolated().scheduleTask(in: TimeAmount(Self.handoverLook)) {
            self.waitForSuccessor(until: end, led: leads, then)
        }
    }

    /// Calls `whenDrained` when the node becomes drained. Runs once a second.
    func tellDrained(_ isDrained: Bool) {
        guard isDrained else {
            self.leaving.saidDrained = false
            return
        }
        guard !self.leaving.saidDrained else { return }
        self.leaving.saidDrained = true
        self.leaving.whenDrained?()
    }
}
