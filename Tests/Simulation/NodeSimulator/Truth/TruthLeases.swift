// TruthLeases.swift - who may deliver, by its own belief and by the committed state (invariant 6),
// and for how long (invariant 22).

import Cluster
import MailQueue
import Primitives
import QueueModel
import Replication
import SMTP
import Settings
import Spool

extension Truth {
    /// An attempt has ten minutes at each next hop. The simulated transactions need less than one.
    static let leaseTime = Duration.seconds(660)

    /// Every lease ends in time: with an outcome, or by its return to the queue.
    func checkLeaseTimes() {
        let (now, earlier) = (self.world.timeline.now, self.leases)
        self.leases = [:]
        for session in self.queue.roster.openSessions {
            for delivery in self.queue.leases(of: session) {
                let since =
                    earlier[delivery].flatMap { $0.holder == session ? $0.since : nil } ?? now
                self.leases[delivery] = (session, since)
                self.check(
                    22, now - since <= Self.leaseTime * self.hops,
                    "the lease of \(delivery.message.text) has no outcome after \(now - since)")
            }
        }
    }

    /// A node's leases hold only while its session is open for all. The holder's time must be over
    /// before the leader's, however fast or slow their clocks are.
    func checkLease(of node: SimulatedNode) {
        // A single node is its own leader. A removed node need not know: its leases wait for that.
        guard let product = node.running, node.settings.isClustered, !node.hasStaleClock,
            !self.queue.roster.isRetired(node.name, product.disk.incarnation)
        else { return }
        // It has asked to close its session, so it must send nothing more.
        if node.isClosing {
            let isConnected = self.connections.contains { $0.node == node.name }
            return self.check(6, !isConnected, "\(node.name) stops and delivers")
        }
        let current = node.holdsLeases ? [product.look { $0.session }] : []
        for session in current + node.finishingSessions where session != .none {
            self.check(
                6, self.queue.roster.isOpen(session),
                "\(node.name)'s leases hold, and its session \(session.raw) is closed")
        }
    }

    /// A leader that was replaced before the renewal was sent must not answer it.
    func renewed(_ answer: RenewalAnswer, by product: Node) {
        let node = self.node(product)
        let term = product.look { $0.term }
        if let later = self.firstCommits.first(where: { $0.term > term }), !node.hasStaleClock {
            self.check(
                6, node.clock.reading(at: later.time) >= answer.sentAt,
                "\(node.name) is renewed in term \(term) after term \(later.term) has begun")
        }
        if !self.queue.roster.isOpen(answer.session) { self.checkLease(of: node) }
        node.renewalSentAt = max(answer.sentAt, node.renewalSentAt ?? .zero)
    }

    /// Leases lapse 0.95 T after the node sent the last renewal that was answered.
    func checkLapse(of node: SimulatedNode, within time: Duration) {
        guard let sentAt = node.renewalSentAt else { return }
        let lapse = node.clock.time(at: sentAt + self.scenario.sessionTime.scaled(permille: 950))
        guard lapse < self.world.timeline.now + time else { return }
        self.world.timeline.plan(at: lapse) {
            self.check(
                6, node.renewalSentAt != sentAt || !node.holdsLeases || node.hasStaleClock,
                "\(node.name)'s leases outlast its last renewal")
        }
    }

    /// The lease that this command must leave alone: only its holder may defer or fail a delivery.
    func foreignLease(_ command: Command) -> (delivery: DeliveryID, holder: SessionID)? {
        guard case .outcome(let outcome) = command.action,
            !outcome.lines.contains(where: { $0.verdict.kind == .delivered }),
            let holder = self.queue.holder(of: outcome.delivery),
            holder != command.origin?.session, self.queue.roster.isOpen(holder)
        else { return nil }
        return (outcome.delivery, holder)
    }

    /// A CloseSession frees the leases uncounted, so all outcomes must be in the log before it.
    func checkClosing(_ command: Command, _ result: CommandResult) {
        guard let session = command.origin?.session else { return }
        if command.action.kind == .closeSession, result == .done {
            self.closedInOrder.insert(session)
        }
        self.check(
            6, command.action.kind != .outcome || !self.closedInOrder.contains(session),
            "session \(session.raw) was closed before one of its outcomes")
    }
}
