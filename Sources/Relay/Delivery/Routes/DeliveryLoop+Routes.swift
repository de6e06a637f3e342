// DeliveryLoop+Routes.swift - passes mail to a route's fallback, or refuses or discards it.
//
// A route can have a fallback, so that mail still leaves while the first host is down. The fallback
// is a destination of its own, with its own login, provider and signatures. Where a destination
// would be suspended, `fallBack` passes its waiting mail on instead, within the same attempt. It
// also passes on mail that a host keeps deferring.
//
// For example, smtp.a.example refuses connections, and its route has the fallback smtp.b.example.
// The waiting mail goes to the second host at once, and this node's next messages skip the first
// host for a while.
//
// Mail never goes to the fallback after a 5xx reply in this attempt, or after an unanswered final
// dot. No transaction is open when mail is passed on, so a fallback causes no duplicate. None of
// this is stored: if the node dies, the next node begins with the first host.
//
// A route may also refuse or discard mail instead of naming a host. Such mail gets an ordinary
// outcome without a connection. A discard is the verdict `delivered` with the fact `discarded`.
//
// See       RouteJudge; Docs/Internals/Delivery.md#routes.

import Logging
import MailPolicy
import NIOCore
import NodeAPI
import Primitives
import QueueModel
import SMTP
import Settings
import Throttle

extension DeliveryLoop {
    /// Settles a lease part whose route refuses or discards it.
    func end(_ leasePart: LeasePart, by route: Settings.Route) {
        let lease = Lease(leasePart)
        lease.batches = 1
        let batch = RecipientBatch(.mail(lease), leasePart.positions)
        guard let refusal = route.refusal else {
            let reason = route.reply.map { ": \($0.text)" } ?? ""
            var verdict = Verdict(
                .delivered, Reply(250, EnhancedCode(2, 0, 0), "discarded by a route\(reason)"))
            verdict.facts[number: .discarded] = 1
            return self.conclude(batch, verdict)
        }
        if refusal.isPermanent { return self.fail([batch], refusal) }
        self.conclude(batch, Verdict(.deferred, refusal))
    }

    /// A move files new mail under the pool that its route had when the move began. If the route
    /// has another pool now, this gives the lease back with the right groups, and returns true.
    func returnsForPool(_ leasePart: LeasePart) -> Bool {
        guard case .route? = leasePart.delivery.client.move, leasePart.parts == nil else {
            return false
        }
        let delivery = leasePart.delivery
        let pool = delivery.group.pool
        var groups: [String: [UInt16]] = [:]
        for (index, recipient) in delivery.recipients {
            let name = self.routing.table.destination(for: recipient, from: delivery.client)
            if QueueGroup(name).pool != pool { groups[name, default: []].append(index) }
        }
        guard !groups.isEmpty else { return false }
        let moves = groups.sortedByKey.map {
            Reroute(delivery: delivery.id, recipients: $0.value, destination: $0.key)
        }
        self.leaseSource.giveBack(delivery, moving: moves)
        return true
    }

    /// Settles a lease part that is not tried.
    func end(_ leasePart: LeasePart, _ verdict: Verdict) {
        let lease = Lease(leasePart)
        lease.batches = 1
        self.conclude(RecipientBatch(.mail(lease), leasePart.positions), verdict)
    }

    /// Passes on the mail of a destination that has no usable host.
    ///
    /// - Returns: false if the destination has no fallback, or may not use it. The mail then stays
    ///   at the destination.
    func fallBack(from destination: Destination, _ reply: Reply) -> Bool {
        // `check route` tries each fallback by itself.
        guard self.trial == nil, !destination.isAbandoned, !destination.wasRefused,
            let fallback = self.routing.fallback(of: destination.host)
        else { return false }
        if !destination.proxies.excusesHosts {
            self.noteBypassed(destination, reply)
            self.service?.openCircuit(for: destination.name)
        }
        self.log.notice(
            "destination passed over for its fallback",
            metadata: [
                "destination": "\(destination.name)", "fallback": "\(fallback.name)",
                "reply": "\(Self.text(reply))",
            ])
        let passed = self.takeForFallback(from: destination)
        for batch in destination.takeAll() { self.putOff(batch) }
        self.passToFallback(passed, from: destination)
        return true
    }

    /// Passes on a batch that all addresses of its host have deferred, if the host seems to defer
    /// all mail.
    ///
    /// - Parameter verdicts: the verdicts for all recipients of the batch.
    /// - Returns: false if the caller must still settle the batch.
    func fallBack(
        _ batch: RecipientBatch, after verdicts: [Verdict], from destination: Destination
    ) -> Bool {
        guard destination.host.hop?.fallback != nil, !destination.isAbandoned, !self.isStopping,
            !batch.wasRefused, let lease = batch.lease, let verdict = verdicts.first,
            verdicts.allSatisfy({ $0.allowsFallback(isRouted: destination.hostOptions.isRouted) })
        else { return false }
        let step = self.countDeferral(verdict, of: batch, at: destination)
        // A second node tries this host before the fallback gets the mail.
        if step != .wait, lease.wantsSecondRefusal,
            batch.bodiesSent == 0, verdict.replyClass?.keepsAddress != true
        {
            self.conclude(batch, self.refused(verdict, of: lease, isUnsent: true))
            return true
        }
        let isSecond = lease.earlierNextNode == .anotherAtOnce && verdict.replyClass != .rateLimited
        if isSecond { _ = self.refused(verdict, of: lease, isUnsent: false) }
        switch step {
        case .wait: if !isSecond || lease.batches > 1 { return false }
        // A part of a lease would be given back, and would come to this host again at once.
        case .pass: if lease.batches > 1 { return false }
        case .bypass:
            self.noteBypassed(destination, verdict.reply)
            self.service?.openCircuit(for: destination.name)
        }
        self.log.notice(
            "deferred mail goes to the fallback",
            metadata: [
                "id": "\(lease.delivery.id.message.text)", "destination": "\(destination.name)",
                "reply": "\(Self.text(verdict.reply))",
            ])
        let waiting = step == .bypass ? self.takeForFallback(from: destination) : []
        self.passToFallback([batch] + waiting, from: destination)
        return true
    }

    func countDeferral(
        _ verdict: Verdict, of batch: RecipientBatch, at destination: Destination
    ) -> RouteJudge.Step {
        guard let lease = batch.lease else { return .wait }
        return self.failingHost(destination.name).judge.deferred(
            lease.mail(at: batch.positions[0]), isAtMail: batch.endedAtMail,
            isRateLimit: verdict.replyClass == .rateLimited, isIncoming: lease.isIncoming,
            at: Instant(self.now))
    }

    /// Removes the waiting mail that no reply in this attempt keeps from a fallback. Recipient
    /// probes stay, since a fallback need not know the mailboxes.
    private func takeForFallback(from destination: Destination) -> [RecipientBatch] {
        let isRouted = destination.hostOptions.isRouted
        return destination.take { batch in
            guard batch.lease != nil, !batch.wasRefused else { return false }
            guard let last = batch.lastVerdict, last.kind == .deferred else { return true }
            return last.allowsFallback(isRouted: isRouted)
        }
    }

    private func passToFallback(_ batches: [RecipientBatch], from destination: Destination) {
        self.pass(batches, from: destination) { host in
            // A host of earlier settings stays as it is, and `enqueue` gives its mail back.
            guard host.generation == self.routing.generation,
                let next = self.routing.fallback(of: host)
            else { return }
            host = self.service?.firstAvailable(from: next) ?? next
        }
    }
}

extension Verdict {
    /// Returns whether the host surely does not have the message, and another host may do better.
    fileprivate func allowsFallback(isRouted: Bool) -> Bool {
        guard self.kind == .deferred, self.reply.isTransient, !self.facts.has(.unanswered) else {
            return false
        }
        switch self.replyClass {
        case .greylisted, .badMailbox, .inactiveMailbox, .mailboxFull, .badDomain: return false
        // A recipient's provider that wants less of our mail must not get it by another way.
        case .rateLimited, .reputationBlock, .spamContent, .policyAuth: return isRouted
        case nil, .unknown, .temporary, .relayDenied, .messageTooLarge, .loop, .protocol,
            .tlsRequired:
            return true
        }
    }
}
