// NodeCancels.swift - cancels pending messages whose clients got a temporary failure.
//
// A client gets 451 4.4.5 when its message has not committed within `commit_timeout`, or 421 when
// the node stops. For example, the cluster loses its quorum just after a message was proposed. The
// client gets 451 and sends again later. When the quorum returns, the first proposal may commit
// too, and the recipient would get the message twice.
//
// So the node proposes a Cancel at once; a postponed Cancel could be lost with the node. In a
// cluster, it also notes the Cancel in its journal, and the next start resends it. The reply does
// not wait for the note's sync, since a hanging disk may have caused the timeout. A crash can
// therefore lose the note.
//
// A message with an idempotency key is not cancelled, because the key identifies the repetition. A
// message whose client merely disconnects is not cancelled either.
//
// See       MailQueue's Cancels, Acknowledgements, OutcomeNotes,
//           Docs/Internals/Consensus.md#leases.

import MailPolicy
import NIOCore
import NodeAPI
import Primitives
import QueueModel
import Replication

extension Node {
    /// Answers 451 4.4.5 to clients that have waited `commit_timeout`. They will resend.
    func giveUpOverdue(_ now: Instant) {
        for number in self.waiters.numbers {
            guard let waiter = self.waiters[number] else { continue }
            // Scan all waiters: a slowly stored body has a low number but a recent proposal.
            guard now - waiter.proposedAt >= self.options.commitTimeout else { continue }
            guard let client = self.giveUp(number), let bound = client.body,
                let loop = client.loop
            else { continue }
            loop.execute { bound.value.decide(.refused(.timedOut)) }
        }
    }

    /// Answers 451 4.4.5 for a proposed message that cannot get its copies, and cancels it.
    func timeOut(_ queueID: QueueID) {
        self.giveUp(queueID.sequence, of: queueID)?.refuse(.timedOut)
    }

    /// - Parameter asked: the expected queue id; nil matches any node session.
    /// - Returns: the client of the cancelled message; nil if none waits under this number.
    private func giveUp(_ number: UInt64, of asked: QueueID? = nil) -> IncomingMessage.Client? {
        guard var waiter = self.waiters[number],
            case .submission(let client, _, let queueID) = waiter.purpose,
            asked.map({ $0 == queueID }) ?? true
        else { return nil }
        // The client of a message with a key asks again, and must get the answer that holds.
        guard !client.hasKey else {
            waiter.purpose = .nothing
            self.waiters.update(number, waiter)
            return client
        }
        waiter.purpose = .givenUp(queueID)
        self.waiters.update(number, waiter)
        // An Enqueue that only waited for its copies has had its result.
        if self.endOverlap(queueID) { _ = self.waiters.remove(number) }
        self.cancel(queueID)
        return client
    }

    /// Proposes a Cancel. Local leases of the message are withheld until its result is known.
    func cancel(_ queueID: QueueID) {
        self.replies.noteUnanswered(queueID)
        guard queueID.session == self.context.machine.session,
            let own = self.context.machine.allocateQueueID()
        else {
            // The node session is closed, so send the Cancel as a late command.
            let own = self.context.machine.submitLate(.cancel(queueID))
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

    /// Cancels messages whose SMTP sessions were closed with a refusal. Runs before the node
    /// session closes. Messages whose clients disconnected on their own stay accepted.
    func giveUpRefused(_ then: @escaping () -> Void) {
        var waiting: [(queueID: QueueID, client: IncomingMessage.Client)] = self.waiters.numbers
            .compactMap {
                guard case .submission(let client, _, let queueID)? = self.waiters[$0]?.purpose
                else {
                    return nil
                }
                return (queueID, client)
            }
        waiting += self.bodies.placements.ofClients
        let asked = waiting.compactMap { queueID, client -> EventLoopFuture<QueueID?>? in
            guard let bound = client.body, let loop = client.loop else { return nil }
            return loop.submit { bound.value.isRefused ? queueID : nil }
        }
        guard !asked.isEmpty else { return then() }
        EventLoopFuture.whenAllComplete(asked, on: self.loop).assumeIsolated().whenSuccess {
            for case .success(let queueID?) in $0 where !self.bodies.placements.giveUp(queueID) {
                // The body may have reached R disks and been proposed meanwhile.
                guard let client = self.giveUp(queueID.sequence, of: queueID),
                    let bound = client.body
                else { continue }
                client.loop?.execute { bound.value.decide(.refused(.timedOut)) }
            }
            then()
        }
    }
}
