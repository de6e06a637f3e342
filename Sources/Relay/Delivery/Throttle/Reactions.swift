// Reactions.swift - classifies a host's refusal, and slows or pauses the mail that it concerns.
//
// A 4xx or 5xx reply may concern one recipient, a sender's domain, or all mail from our source
// address. Ignoring the wider refusals harms the address's reputation, but obeying every one would
// let a single sender stop all mail. A connection therefore handles a refusal in these steps:
//
// 1. It classifies the reply. The class and the scope become part of the recipient's result.
// 2. It passes the refusal to the `SendingIP`, which learns the limits of one source address at one
//    provider and proposes them to the cluster.
// 3. After a reply about a rate or a block, the message tries one more host, and new connections
//    prefer the other hosts. If no host takes the message, the node's judge decides about a pause.
//
// For example, "550 no such user" only gets a class. Several replies that our address sends too
// fast pause the refused mail, and lower the rate of that address on all nodes to what the provider
// has just accepted.
//
// An LMTP server's reply causes no reaction. A smart host with a fallback is not paused by a
// built-in rule for a 4xx reply to a message, because the pause would also keep the mail from the
// fallback.
//
// See       RefusalClassifier (masking); NodeJudge+Pauses.swift (which mail is paused).

import Charges
import Logging
import MailPolicy
import NIOCore
import NodeAPI
import Primitives
import QueueModel
import SMTP
import Settings
import Throttle

extension RecipientEnding {
    /// This is the host's reply, if the host has refused the recipient for this attempt.
    var refusal: Reply? {
        switch self {
        case .failed(let reply, by: .host), .deferred(let reply, by: .host),
            .elsewhere(let reply, by: .host), .newConnection(let reply, by: .host):
            reply
        case .delivered, .relayed, .stored, .failed, .deferred, .elsewhere, .unfit,
            .nextTransaction, .ownTransaction,
            .newConnection:
            nil
        }
    }

    /// This is true if the host has said anything about the recipient.
    var isAnswer: Bool {
        switch self {
        case .delivered, .relayed, .stored, .nextTransaction, .ownTransaction: true
        case .failed, .deferred, .elsewhere, .unfit, .newConnection: self.refusal != nil
        }
    }
}

struct Reactions {
    let contact: HostContact

    private var owner: DeliveryLoop { self.contact.owner }
    private var sendingIP: SendingIP { self.contact.sendingIP }
    private var destination: Destination { self.contact.destination }
    private var host: PlannedHost { self.contact.host }

    /// The host serves another connection of this destination.
    private var hostWorks: Bool {
        self.destination.connections.contains {
            !$0.isOpening && $0.host.isEquivalent(to: self.host)
        }
    }

    /// Classifies a refusal and starts its reaction. Returns nil while throttling is not active.
    ///
    /// - Parameter lease: the refused mail, or nil if the reply precedes all mail.
    func handleRefusal(_ masked: MaskedReply, at stage: ReplyStage, of lease: Lease?) -> Judgement?
    {
        guard self.owner.throttle != nil else { return nil }
        let (provider, reply) = (self.sendingIP.tuner.provider, masked.whole)
        var judgement = self.owner.routing.providers.judge(
            masked, at: stage, provider: provider.name, role: self.contact.hostRole)
        if stage == .connect, reply.isTransient, self.hostWorks {
            judgement.assumeConnectionLimit()
        }
        // A mailbox server is no provider: its reply codes are reliable, and it is not throttled.
        if self.contact.options.dialect == .lmtp {
            (judgement.action, judgement.alerts) = (.nothing, false)
        }
        if self.needsNewConnection(after: reply, judgement, at: stage) { return .unconfirmed }
        self.owner.meters.count(judgement.replyClass)
        if self.contact.isForeign || self.leavesToFallback(lease, reply, judgement) {
            if judgement.action != .nothing, judgement.replyClass != .greylisted {
                judgement.action = .defer(nil)
            }
            return judgement
        }
        let refusal = ThrottleTuner.Refusal(reply, judgement, begunAt: self.contact.beginning)
        if judgement.concernsSource, let lease {
            self.contact.countResult(of: lease, isRefused: true)
        }
        switch judgement.action {
        case .pause: break
        case .slower:
            // A refusal says something about the rate only while mail waits for its turn.
            if judgement.concernsSource, lease?.isIncoming != true,
                self.destination.provider.waiting > 0
            {
                self.lowerLimits(after: refusal)
            }
        case .fewerConnections, .fewerMessages:
            if judgement.action == .fewerMessages { self.contact.isStopping = true }
            let isLast =
                judgement.action == .fewerConnections && self.sendingIP.tuner.connections == 1
            if isLast {
                // Even one is refused, so the provider may count new connections and not open ones.
                judgement.action = .slower
            } else if self.lowerLimits(after: refusal) {
                self.tell(reply, judgement)
            }
        case .nothing, .defer:
            // Forwarded mail often fails SPF, which says nothing about our own domains.
            guard judgement.alerts, lease?.isIncoming != true,
                lease.map({ self.contact.retriesElsewhere($0, after: reply, judgement) }) != true
            else { break }
            let domain = ThrottleKey(provider: provider.name, sender: lease?.delivery.sender ?? "")
            if self.propose(
                refusal, for: judgement.scope == .senderDomain ? domain : self.sendingIP.key)
            {
                self.tell(reply, judgement)
            }
        }
        return judgement
    }

    /// Returns whether a new connection must confirm a refusal that has come late on this one.
    /// A deferral of a recipient or of the content needs none, because the queue retries that mail.
    private func needsNewConnection(
        after reply: Reply, _ judgement: Judgement, at stage: ReplyStage
    ) -> Bool {
        guard self.contact.mayBeSessionLimit(reply) else { return false }
        let isOfSession = reply.isPermanent || reply.code == 421 || stage == .mail
        if judgement.action == .nothing {
            // A host that has reached its limit would refuse all further mail too.
            self.contact.isStopping = true
            return isOfSession
        }
        // Any other action defers the mail. A request for less mail may mean this connection.
        if isOfSession, judgement.isThrottling, judgement.concernsSource, !judgement.isStated,
            judgement.replyClass == .rateLimited
        {
            self.contact.isStopping = true
            self.shortenConnections(after: reply)
        }
        return false
    }

    /// Handles a connection that has ended without the answer to a final dot.
    func missVerdict(_ failure: ClientFailure) {
        if self.contact.isBeyondUsualLength { self.shortenConnections(after: failure.reply) }
    }

    /// The host loses the messages that it has earned.
    func shortenConnections(after reply: Reply) {
        guard self.contact.learnsMessageLimit else { return }
        var refusal = ThrottleTuner.Refusal(reply, .messageLimit, begunAt: self.contact.beginning)
        refusal.messages = ThrottleTuner.usualMessages
        _ = self.sendingIP.react(to: refusal, nodes: 1, self.owner.now)
    }

    /// Handles a reply about a rate or a block, once for each transaction.
    ///
    /// - Returns: whether the batch tries another host.
    func handleThrottling(
        _ reply: Reply, _ judgement: Judgement, at stage: ReplyStage, of batch: RecipientBatch
    ) -> Bool {
        guard let lease = batch.lease else { return false }
        let others = self.destination.hosts.reachable(self.owner.now).filter {
            $0.family == self.host.family
                && $0.address != self.host.address
        }
        let changesFamily = self.contact.origin.changesFamily(after: judgement)
        let isLasting = lease.probedCharge != nil || lease.earlierRefusal != nil
        if !others.isEmpty {
            self.avoidHost(isLasting: isLasting)
            self.contact.isStopping = true
        }
        // In a pool, the next connection could come from another address, which would be evasion.
        if others.contains(where: {
            !isLasting || self.owner.refusingHosts[$0.address] == nil
        }), !changesFamily, batch.tried.isEmpty, lease.probedCharge == nil,
            self.destination.sources.all.count(where: { $0.carries(self.host.family) })
                == 1
        {
            return true
        }
        var attempt = self.contact.attempt(of: lease)
        attempt.recipient = lease.delivery.recipients[batch.positions[0]].recipient.address
        self.contact.describeSource(&attempt, of: lease)
        attempt.isAtSecondHost = !batch.tried.isEmpty
        let counted =
            judgement.limitsSenderDomain ? self.destination.provider.sendingIPs : [self.sendingIP]
        attempt.accepted = counted.map(\.acceptedMail)
        let pause = self.owner.judge.with {
            $0.pause(after: reply, judgement, at: stage, attempt)
        }
        if let pause, !lease.isIncoming { self.follow(pause, reply, judgement, of: lease) }
        return changesFamily
    }

    /// Lets new connections prefer other hosts. After a lasting refusal, the preference outlasts
    /// the longest pause and retry, so that the next attempt goes to another host.
    private func avoidHost(isLasting: Bool = false) {
        self.owner.refusingHosts[self.host.address] =
            self.owner.now + (isLasting ? .hours(3) : .minutes(20))
    }

    /// Lowers the address's limits for a pause. `apply` reads no charges, so a throttle record gets
    /// a copy of the pause if mail must overflow.
    private func follow(_ pause: Pause, _ reply: Reply, _ judgement: Judgement, of lease: Lease) {
        self.tell(reply, judgement)
        var refusal = ThrottleTuner.Refusal(reply, judgement, begunAt: self.contact.beginning)
        refusal.pause = pause
        // The copy stops all mail, so one company or a message's late retries must not cause it.
        if self.sendingIP.hasOverflow,
            lease.earlierRefusal == nil || pause.charge.strikes < 4,
            self.owner.routing.providers.tenant(of: pause.charge) == nil
        {
            // Mail that has waited for the charge must still find the copy, in order to overflow.
            refusal.stop = pause.charge.until + .seconds(15)
        }
        if !judgement.limitsSenderDomain { self.lowerLimits(after: refusal) }
    }

    /// - Returns: whether the record of this connection's address must change.
    @discardableResult
    private func lowerLimits(after heard: ThrottleTuner.Refusal) -> Bool {
        // If most accepted mail is like the refused mail, the limit is the address's after all.
        let refused = self.sendingIP.refusedMail
        guard
            !refused.isException || !heard.judgement.isThrottling
                || self.sendingIP.acceptedMail.isMostly(
                    refused.attributes, at: Instant(self.owner.now))
        else { return false }
        var refusal = heard
        refusal.messages = self.contact.transactions
        let nodes = self.owner.throttle?.nodes(sharing: self.sendingIP.key.source) ?? 1
        return self.sendingIP.react(to: refusal, nodes: nodes, self.owner.now)
    }

    /// Changes a record without holding up this sending IP. Returns whether the record changes.
    private func propose(_ refusal: ThrottleTuner.Refusal, for key: ThrottleKey?) -> Bool {
        guard let key, let throttle = self.owner.throttle,
            let record = self.owner.tuner(
                self.sendingIP.tuner.provider, key, throttle, now: throttle.now
            )
            .reacting(to: refusal)
        else { return false }
        throttle.propose(record)
        return true
    }

    /// Returns whether to omit the reaction, since a paused provider gets no leases for its
    /// fallback.
    private func leavesToFallback(_ lease: Lease?, _ reply: Reply, _ judgement: Judgement) -> Bool {
        guard let lease, reply.isTransient, self.destination.host.hop?.fallback != nil,
            self.destination.hostOptions.isRouted, judgement.concernsSource,
            !judgement.isStated
        else { return false }
        if case .pause = judgement.action { return true }
        guard let host = self.owner.failingHosts[self.destination.name] else { return false }
        return host.judge.defersAll || lease.isIncoming && host.judge.defersIncoming
    }

    private func tell(_ reply: Reply, _ judgement: Judgement) {
        var metadata: Logger.Metadata = [
            "site": "\(self.sendingIP.key.provider)", "class": "\(judgement.replyClass.label)",
            "scope": "\(judgement.scope.label)", "rule": "\(judgement.rule)",
            "reply": "\(DeliveryLoop.text(reply))",
            "remedy": "Run `posthouse why \(self.destination.domain)`.",
        ]
        metadata["source"] = self.sendingIP.key.source.nilIfEmpty.map { "\($0)" }
        if judgement.alerts {
            self.owner.log.warning("a site refuses our mail", metadata: metadata)
        } else {
            self.owner.log.notice("a site asks us to send less", metadata: metadata)
        }
    }

    /// Handles a refusal of the connection itself.
    ///
    /// - Returns: true if the sending IP has reacted, so the host is not at fault.
    func hearGreeting(_ failure: ClientFailure, on connection: ClientConnection) -> Bool {
        guard failure.speaker == .host, [.greeting, .hello].contains(failure.stage),
            let judgement = self.handleRefusal(MaskedReply(failure.reply), at: .connect, of: nil),
            judgement.concernsSource, judgement.action != .fewerMessages
        else { return false }
        self.sendingIP.opensFrom = self.owner.now + .seconds(1)
        if !self.hostWorks { self.avoidHost() }
        // The message that this connection was opened for carries the reply to the queue.
        guard !self.hostWorks, judgement.isThrottling,
            let batch = self.destination.candidate(for: connection)
        else { return true }
        let verdict = self.contact.origin.annotate(
            Verdict(.deferred, failure.reply, remoteHost: self.host.name), judgement)
        guard let lease = batch.lease else {
            self.owner.conclude(batch, verdict)
            return true
        }
        if self.handleThrottling(failure.reply, judgement, at: .connect, of: batch) {
            self.destination.move(
                batch, from: self.host, self.contact.bound(verdict, of: lease))
        } else {
            self.destination.filing.fileDeferred(batch)
            self.owner.conclude(
                batch, self.contact.judged(verdict, judgement, of: lease, at: batch.positions[0]))
        }
        lease.probedCharge = nil
        return true
    }
}
