// NodeWork.swift - leases out, outcomes in; the leader's search for more work.

import MailQueue
import NIOCore
import Networking
import Primitives
import SMTP
import Spool
import Synchronization

extension Node {
    /// Deliveries of one batch of grants.
    private static let grantBatch = 1000

    // MARK: Out

    func leasedDelivery(_ id: DeliveryID) -> LeasedDelivery? {
        guard let work = self.context.machine.queue.work(id) else { return nil }
        let envelope = work.envelope
        return LeasedDelivery(
            id: id, session: self.context.machine.session, attempt: work.attempt,
            destination: work.destination, sender: envelope.sender,
            eightBit: envelope.eightBit, utf8: envelope.utf8, ret: envelope.ret,
            envid: envelope.envid, recipients: work.recipients.map { ($0.index, $0.recipient) },
            originalBytes: work.originalBytes, acceptedAt: work.acceptedAt,
            body: self.bodies.recent[id.message])
    }

    func leasedReport(_ id: ReportID) -> LeasedReport? {
        guard let work = self.context.machine.queue.reportWork(id) else { return nil }
        return LeasedReport(
            id: id, content: work.content, original: work.original, acceptedAt: work.acceptedAt,
            originalBytes: work.originalBytes, expiresAt: work.expiresAt)
    }

    /// The leader looks for what is due and proposes grants; sleeps until the next thing is due.
    /// One batch at a time: none is computed from a state that the last is about to change.
    func dispatch() {
        guard self.phase == .ready, self.context.machine.mayLookForWork else { return }
        let clocks = self.clocks
        let peers = self.memberPeers
        let commands = self.context.machine.nextWork(at: clocks.now, limit: Self.grantBatch) {
            peers.takesWork($0.node, $0.incarnation)
        }
        guard !commands.isEmpty else {
            self.sleepUntilDue(clocks.now)
            return
        }
        self.context.machine.propose(work: commands, at: clocks)
        self.planTurn()
    }

    private func sleepUntilDue(_ now: Instant) {
        guard let due = self.context.machine.queue.nextWake else { return }
        let wait = max(.milliseconds(1), due - self.context.machine.queueTime(at: now))
        guard !self.workTimer.isSoonEnough(for: now + wait) else { return }
        self.workTimer.set(wait, from: now, on: self.loop) {
            self.workTimer.fired()
            self.dispatch()
        }
    }

    // MARK: In

    func settle(_ outcome: DeliveryOutcome) {
        for (_, verdict) in outcome.verdicts {
            switch verdict.kind {
            case .delivered, .relayed, .stored: self.rates.delivered.add()
            case .deferred: self.rates.deferred.add()
            case .failed: self.rates.bounced.add()
            }
        }
        // Of a reply no more than the queue keeps: how long it is, is the other host's choice.
        let lines = outcome.verdicts.map {
            Outcome.Line(recipient: $0.index, verdict: $0.verdict.asKept)
        }
        let action = Command.Action.outcome(
            Outcome(
                delivery: outcome.delivery, attempt: outcome.attempt, lines: lines,
                endsLease: outcome.endsLease))
        if outcome.session != self.context.machine.session {
            // Of a session that is closed: what was delivered is believed all the same. Never under
            // the one that was opened since: it may have leased the delivery, too.
            self.context.machine.submitFact(action)
            self.planTurn()
        } else if self.mesh != nil, let queueID = self.context.machine.drawQueueID() {
            self.note(queueID, action)
            self.propose(queueID, action, .nothing)
        } else {
            self.propose(action, .nothing)
        }
    }

    func clearSuspension(of destination: String) {
        guard self.context.machine.queue.remembersSuspension(of: destination) else { return }
        self.propose(.clearSuspension(destination: destination), .nothing)
    }

    /// At most; those with the largest backlogs. The others wait for a quarter of an hour at most.
    private static let restsEnded = 1000

    /// Destinations need not rest any longer: what nobody answered to may have been mended.
    func endRests() {
        for destination in self.context.machine.queue.destinationViews(limit: Self.restsEnded)
        where destination.suspendedUntil != nil { self.clearSuspension(of: destination.name) }
    }

    /// What a closed session held is given back already.
    func release(_ deliveries: [LeasedDelivery]) {
        let own = deliveries.filter { $0.session == self.context.machine.session }.map(\.id)
        if !own.isEmpty { self.propose(.release(deliveries: own, reports: []), .nothing) }
    }
}
