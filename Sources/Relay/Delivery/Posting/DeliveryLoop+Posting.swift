// DeliveryLoop+Posting.swift - delivers mail to an application by HTTP.
//
// A web application wants the replies to its mail, but has no mail server. With the route
//
//     domains = ["reply.example.com"]
//     via = "https://app.example.com/inbound"
//
// each recipient becomes one POST. The request runs under an ordinary lease and ends in an ordinary
// outcome, so retries, traces, bounces and takeovers work as they do for SMTP.
//
// Never     suspends the queue group. A sender could otherwise stop all mail with one message on
//           which the application fails.
// See       PostQueue (the order); PostAttempt; PostResult; Docs/Internals/Delivery.md#posting.

import DequeModule
import MailPolicy
import NIOCore
import Networking
import NodeAPI
import QueueModel
import SMTP
import Settings

extension DeliveryLoop {
    var isPosting: Bool { self.posts.values.contains { !$0.running.isEmpty } }

    private var orderedPosts: [(key: String, value: PostQueue)] {
        self.posts.isEmpty ? [] : self.posts.sortedByKey
    }

    func post(_ lease: Lease, _ positions: RecipientBatch.Positions) {
        let queue = self.posts[lease.nextHost] ?? PostQueue()
        self.posts[lease.nextHost] = queue
        // The postmaster's mail has its own rules for a refusal; see `spared`.
        let isJoined =
            lease.host.hop?.settings.posting.joinsRecipients == true
            && !lease.delivery.recipients.contains { $0.recipient.domain.isEmpty }
        lease.batches = isJoined ? 1 : positions.count
        for at in 0..<lease.batches {
            let batch = RecipientBatch(
                .mail(lease), isJoined ? positions : positions.part(at..<at + 1))
            queue.waiting.insertByTurn(batch, current: .max)
        }
        self.pump(queue)
    }

    func takePosts(where isWanted: (RecipientBatch) -> Bool) -> [RecipientBatch] {
        self.orderedPosts.flatMap { $0.value.take(where: isWanted) }
    }

    func tickPosts(_ now: NIODeadline) {
        for (name, queue) in self.orderedPosts {
            self.pump(queue)
            let groups = queue.takeRecoveredGroups(at: now)
            if !groups.isEmpty { self.service?.retry(groups) }
            if queue.isUnused(at: now) { self.posts[name] = nil }
        }
    }

    /// The next attempts show whether the applications are still down.
    func endPostOutages(retries: Bool) {
        for (name, queue) in self.orderedPosts {
            if queue.isDown { self.leaseSource.note(nil, of: name) }
            queue.endOutage(retries: retries)
        }
    }

    /// See `LeaseConsumer.cutConnections`.
    func cutPosts(sparesVerdicts: Bool) {
        for (_, queue) in self.orderedPosts {
            for request in queue.running {
                let isUnsent = request.attempt.withdraw()
                guard isUnsent || !sparesVerdicts else { continue }
                queue.running.removeAll { $0.attempt === request.attempt }
                request.task.cancel()
                if isUnsent {
                    self.giveBack(request.batch)
                } else {
                    self.abandon(request.batch)
                }
            }
        }
    }

    private func pump(_ queue: PostQueue) {
        while let place = queue.next {
            let batch = queue.waiting[place]
            let validity = self.validity(of: batch)
            // A renewal may still succeed; the next tick looks again.
            if validity == .lapsed { return }
            queue.waiting.remove(at: place)
            if self.concludeIfLate(batch) { continue }
            guard validity == .holds, let lease = batch.lease,
                lease.host.generation == self.routing.generation,
                let route = lease.host.hop?.settings, let url = route.posting.url
            else {
                self.giveBack(batch)
                continue
            }
            let mail = FinalCopy(
                delivery: lease.delivery,
                recipient: batch.recipient(0, of: lease, self.routing.postmaster),
                index: lease.delivery.recipients[batch.positions[0]].index,
                signing: lease.signing, owner: self)
            let addresses = (0..<batch.positions.count).map {
                batch.recipient($0, of: lease, self.routing.postmaster).address
            }
            let attempt = PostAttempt(
                mail, to: addresses, by: PostClient(route: route, url: url, owner: self))
            let name = lease.nextHost
            let task = Task {
                let ending = await attempt.run()
                self.loop.execute { self.settle(attempt, of: name, at: url, ending) }
            }
            queue.running.append(.init(batch: batch, lease: lease, attempt: attempt, task: task))
        }
    }

    private func settle(
        _ attempt: PostAttempt, of name: String, at url: WebURL, _ ending: PostAttempt.Ending
    ) {
        // A request that was cut is already settled.
        guard let queue = self.posts[name],
            let place = queue.running.firstIndex(where: { $0.attempt === attempt })
        else { return }
        let request = queue.running.remove(at: place)
        let batch = request.batch
        let lease = request.lease
        switch ending {
        case .tried(let result):
            self.noteHealth(result, of: lease, at: url, queue)
            let verdict = result.verdict(
                of: url.server.host, attempt: lease.delivery.attempt,
                isAlone: lease.opinion.isAlone, at: SystemClock.wallTime())
            self.conclude(batch, self.spared(verdict, lease, batch.positions[0], isRefusal: true))
        case .unread(let failure): self.settle(batch, unread: failure)
        case .leaseOver: if !self.concludeIfLate(batch) { self.giveBack(batch) }
        }
        self.pump(queue)
        self.endIfDone()
    }

    private func noteHealth(
        _ result: PostResult, of lease: Lease, at url: WebURL, _ queue: PostQueue
    ) {
        guard lease.host.generation == self.routing.generation else { return }
        guard result.reply.isTransient else {
            if queue.isDown { self.leaseSource.note(nil, of: lease.nextHost) }
            return queue.endOutage(retries: true)
        }
        queue.noteDeferral(of: lease.delivery, concernsAllMail: result.concernsAllMail)
        guard queue.isDown else { return }
        let fault = Self.problem(at: url.origin, result.reply, .application)
        self.leaseSource.note(fault, of: lease.nextHost)
    }
}
