// Reactions.swift - classifies a host's refusal, and slows or pauses the mail that it concerns.
//
// A 4xx or 5xx reply may concern one recipient, a sender's domain, or all mail from our source
// address. Ignoring the wider refusals harms the address's reputation, but obeying every one would
// let a single sender stop all mail. A connection therefore handles a refusal in these steps:
//
// 1. It classifies the reply. The class and the scope become part of the recipient's result.
// 2. If the reply concerns the source address, it checks whether other mail confirms the refusal. A
//    refusal of the greeting or of EHLO precedes all mail, and needs no confirmation.
// 3. It passes the refusal to the `Egress`, which throttles one source address at one provider. The
//    egress computes new limits and proposes them to the cluster.
//
// For example, "550 no such user" only gets a class. A confirmed reply that our address sends too
// fast also lowers the rate of that address, on all nodes.
//
// A limit on a sender's domain is left to the node's judge, once the cluster's feature level allows
// that. An LMTP server's reply causes no reaction. A smart host with a fallback is not paused by a
// built-in rule for a 4xx reply to a message, because the pause would also keep the mail from the
// fallback.
//
// See       RefusalClassifier (masking), BlockConfirmation (when one message's refusal may stop
//           others).

import Logging
import MailPolicy
import MailQueue
import NIOCore
import NodeAPI
import Primitives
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

extension ClientConnection {
    /// Classifies a refusal and starts its reaction. Returns nil while throttling is not active.
    ///
    /// - Parameter refused: the refused mail, or nil if the reply precedes all mail and therefore
    ///   needs no confirmation.
    func handleRefusal(
        _ masked: MaskedReply, at stage: ReplyStage, of refused: (lease: Lease, recipient: String)?
    ) -> Judgement? {
        guard let throttle = self.owner.activeThrottle else { return nil }
        let (provider, reply) = (self.egress.tuner.provider, masked.whole)
        var judgement = self.owner.routing.providers.judge(
            masked, at: stage, provider: provider.name, role: self.hostRole)
        self.owner.meters.count(judgement.replyClass)
        // A mailbox server is no provider: its reply codes are reliable, and it is not throttled.
        if self.session.options.dialect == .lmtp {
            (judgement.action, judgement.alerts) = (.nothing, false)
        }
        if self.isForeign || self.leavesToFallback(refused?.lease, reply, judgement) {
            if judgement.action != .nothing, judgement.replyClass != .greylisted {
                judgement.action = .defer(nil)
            }
            return judgement
        }
        if judgement.limitsSenderDomain, refused != nil, self.owner.judge.hasCharges {
            // The node's judge pauses the domain when it reviews the verdict.
            if refused?.lease.isIncoming != true { self.tell(reply, judgement) }
            return judgement
        }
        guard judgement.concernsSource || judgement.scope == .senderDomain || judgement.alerts
        else { return judgement }
        // Forwarded mail often fails SPF, which says nothing about our own domains.
        if !judgement.concernsSource, refused?.lease.isIncoming == true { return judgement }
        if judgement.concernsSource, let refused,
            !self.confirms(masked, judgement, at: stage, of: refused, throttle)
        {
            return judgement
        }
        if let refused, self.retriesElsewhere(refused.lease, after: reply, judgement) {
            return judgement
        }

        let (now, time) = (NIODeadline.now(), throttle.now)
        let age = UInt64((now - self.begunAt).nanoseconds / 1_000_000)
        let begunAt = QueueTime(milliseconds: time.milliseconds - min(age, time.milliseconds))
        var refusal = ThrottleTuner.Refusal(reply, judgement, begunAt: begunAt)
        refusal.messages = self.transactions
        var isNews = false
        if judgement.concernsSource {
            isNews = self.egress(for: judgement).react(
                to: refusal, nodes: throttle.nodes(sharing: self.egress.key.source), now)
        }
        for key in self.otherKeys(of: judgement, sender: refused?.lease.delivery.sender ?? "") {
            guard
                let record = self.owner.tuner(provider, key, throttle, now: time).reacting(
                    to: refusal)
            else { continue }
            throttle.propose(record)
            isNews = isNews || !judgement.concernsSource
        }
        if isNews { self.tell(reply, judgement) }
        return judgement
    }

    /// Returns whether to omit the reaction, since a paused provider gets no leases for its
    /// fallback.
    private func leavesToFallback(_ lease: Lease?, _ reply: Reply, _ judgement: Judgement) -> Bool {
        guard let lease, reply.isTransient, self.destination.host.hop?.fallback != nil,
            self.destination.hostOptions.isRouted, judgement.concernsSource, !judgement.isStated
        else { return false }
        if case .pause = judgement.action { return true }
        return self.destination.defersAll || lease.isIncoming && self.destination.defersIncoming
    }

    var hostRole: HostRole {
        let hostOptions = self.destination.hostOptions
        guard hostOptions.isRouted, hostOptions.dialect == .smtp else { return .exchanger }
        let route = self.destination.host.hop?.settings
        let signsIn = hostOptions.credentials != nil || hostOptions.identity != nil
        // A fallback names no recipients either.
        let takesAll = route.map {
            $0.domains.contains("*") || $0.domains.isEmpty && !$0.to.isStated
        }
        return signsIn || takesAll == true ? .smartHost : .routed
    }

    /// Returns the records that a refusal changes without holding up this connection's egress.
    private func otherKeys(of judgement: Judgement, sender: String) -> [ThrottleKey] {
        let own = self.egress.key
        if judgement.scope == .senderDomain {
            return ThrottleKey(provider: own.provider, sender: sender).map { [$0] } ?? []
        }
        guard judgement.concernsSource else { return [own] }
        guard judgement.scope == .provider else { return [] }
        return self.owner.routing.pools.all.flatMap(\.addresses)
            .map { ThrottleKey(provider: own.provider, source: $0.description) }.filter {
                $0 != own
            }
    }

    private func tell(_ reply: Reply, _ judgement: Judgement) {
        var metadata: Logger.Metadata = [
            "site": "\(self.egress.key.provider)", "class": "\(judgement.replyClass.label)",
            "scope": "\(judgement.scope.label)", "rule": "\(judgement.rule)",
            "reply": "\(DeliveryLoop.text(reply))",
            "remedy": "Run `posthouse why \(self.destination.domain)`.",
        ]
        metadata["source"] = self.egress.address.map { "\($0)" }
        if judgement.alerts {
            self.owner.log.warning("a site refuses our mail", metadata: metadata)
        } else {
            self.owner.log.notice("a site asks us to send less", metadata: metadata)
        }
    }

    /// Handles a refusal of the connection itself.
    ///
    /// - Returns: true if the egress has reacted, so the host is not at fault.
    func hearGreeting(_ failure: ClientFailure) -> Bool {
        guard failure.speaker == .host, [.greeting, .hello].contains(failure.stage),
            let judgement = self.handleRefusal(MaskedReply(failure.reply), at: .connect, of: nil),
            judgement.concernsSource, judgement.action != .fewerMessages
        else { return false }
        self.egress.opensFrom = .now() + .seconds(1)
        // The message that this connection was opened for carries the reply to the queue.
        if case .pause = judgement.action, let piece = self.destination.takeFirst() {
            let verdict = Verdict(.deferred, failure.reply, remoteHost: self.host.name)
            let annotated = self.origin.annotate(verdict, judgement)
            if self.origin.changesFamily(after: judgement) {
                self.destination.move(piece, from: self.host, annotated)
            } else {
                self.destination.fileDeferred(piece)
                self.owner.conclude(piece, self.judged(greeting: annotated, judgement, of: piece))
            }
        }
        return true
    }
}
