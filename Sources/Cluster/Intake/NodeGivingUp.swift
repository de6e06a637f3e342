// NodeGivingUp.swift - clients that are told no while their messages are on the way.
//
// Takes     waiters whose time is over; sessions that were cut before their verdict.
// Gives     451 4.4.5 (the others were told 421), and a Cancel for each: it goes on the same way,
//           behind the Enqueue, so that what becomes of this node then is of no matter.
// Durable   among others the Cancel is noted in the journal with the same turn: written, not
//           synced. A process that dies while its disk hangs, or in the instant between, has not
//           said it.
// See       MailQueue's Cancels, Acknowledgements, OutcomeNotes, Docs/Design/Leases.md.

import MailQueue
import NIOCore
import Primitives

extension Node {
    /// Clients that have waited `commit_timeout` for their result are told 451 4.4.5, and will send
    /// their messages again.
    func giveUpOverdue(_ now: Instant) {
        for number in self.waiters.numbers {
            guard let waiter = self.waiters[number] else { continue }
            // One whose body took its time has a number below those that wait longer.
            guard now - waiter.proposedAt >= self.options.commitTimeout else { continue }
            guard let submission = self.giveUp(number), let bound = submission.body,
                let loop = submission.loop
            else { continue }
            loop.execute { bound.value.decide(.refused(.timedOut)) }
        }
    }

    /// - Parameter asked: nil: of whatever session.
    /// - Returns: what was given up; nil: nobody waits for a verdict under this number.
    private func giveUp(_ number: UInt64, of asked: QueueID? = nil) -> Submission? {
        guard var waiter = self.waiters[number],
            case .submission(let submission, _, let queueID) = waiter.purpose,
            asked.map({ $0 == queueID }) ?? true
        else { return nil }
        waiter.purpose = .givenUp(queueID)
        self.waiters.update(number, waiter)
        self.cancel(queueID)
        return submission
    }

    /// What is leased here is not attempted, until the Cancel has ended it or is too late for it.
    func cancel(_ queueID: QueueID) {
        guard queueID.session == self.context.machine.session,
            let own = self.context.machine.drawQueueID()
        else {
            // The session is over: a fact.
            let own = self.context.machine.submitFact(.cancel(queueID))
            if self.mesh != nil {
                self.note(own, .cancel(queueID))
                self.flushSoon()
            }
            return self.planTurn()
        }
        self.withheld.begin(queueID)
        if self.mesh != nil {
            self.note(own, .cancel(queueID))
            self.flushSoon()
        }
        self.propose(own, .cancel(queueID), .cancel(queueID))
    }

    /// Before the session is closed: sessions that were cut have told their clients no. Those whose
    /// clients went by themselves stay accepted.
    func giveUpRefused(_ then: @escaping () -> Void) {
        var waiting: [(queueID: QueueID, submission: Submission)] = self.waiters.numbers.compactMap
        {
            guard case .submission(let submission, _, let queueID)? = self.waiters[$0]?.purpose
            else {
                return nil
            }
            return (queueID, submission)
        }
        waiting += self.bodies.placements.ofClients
        let asked = waiting.compactMap { queueID, submission -> EventLoopFuture<QueueID?>? in
            guard let bound = submission.body, let loop = submission.loop else { return nil }
            return loop.submit { bound.value.isRefused ? queueID : nil }
        }
        guard !asked.isEmpty else { return then() }
        EventLoopFuture.whenAllComplete(asked, on: self.loop).assumeIsolated().whenSuccess {
            for case .success(let queueID?) in $0 where !self.bodies.placements.giveUp(queueID) {
                // It may have found its disks meanwhile.
                guard let submission = self.giveUp(queueID.sequence, of: queueID),
                    let bound = submission.body
                else { continue }
                submission.loop?.execute { bound.value.decide(.refused(.timedOut)) }
            }
            then()
        }
    }
}
