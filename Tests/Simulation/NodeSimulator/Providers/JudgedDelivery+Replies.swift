// JudgedDelivery+Replies.swift - one transaction with a provider, from the gates to the verdict.
//
// Order     the gates for domains and charges; the provider's answer; the classifier; the reaction
//           of the address, if the refusal is confirmed; the judge's review.

import Cluster
import MailQueue
import NodeAPI
import Primitives
import SMTP
import Throttle

extension JudgedDelivery {
    /// Returns the verdict for mail that must wait or is refused, or nil for mail that is accepted.
    ///
    /// - Parameter waiting: the node's leases that have not begun.
    func offer(_ transaction: SimulatedAttempt, waiting: [LeasedDelivery]) -> Verdict? {
        let delivery = transaction.delivery
        guard let egress = transaction.egress, let customer = self.customer(of: delivery) else {
            return nil
        }
        defer { self.propose() }
        let others = (egress.running.map(\.delivery) + waiting).filter {
            $0.destination == delivery.destination && $0.id != delivery.id
        }
        var attempt = self.attempt(of: delivery, from: egress.source)
        attempt.begunAt = transaction.begunAt
        self.addDomains(of: customer, to: &attempt)
        attempt.domains.isAlone = !others.contains {
            $0.throttling.sender == delivery.throttling.sender
        }
        if var verdict = self.admit(&attempt) {
            egress.cancelBeginning()
            attempt.noteSigners(in: &verdict)
            guard self.providers.mistake == .countsWaiting else { return verdict }
            return Verdict(.deferred, verdict.reply)
        }
        let refusal = self.providers.offer(
            attempt.recipient, from: egress.address, attempt: delivery.attempt)
        guard let (reply, stage) = refusal else {
            egress.answered(accepting: delivery.throttling.sender, begunAt: attempt.startTime)
            self.pauses.succeeded(attempt.mail, begunAt: attempt.begunAt, at: attempt.now)
            self.judge.accepted(attempt)
            return nil
        }
        let judgement = self.classify(reply, at: stage, delivery, from: egress)
        if !judgement.concernsSource {
            egress.answered(accepting: nil, begunAt: attempt.startTime)
        } else if self.confirms(reply, judgement, attempt, of: delivery, egress, others) {
            self.react(to: .init(reply, judgement, begunAt: attempt.startTime), at: egress)
        }
        attempt.probedPause = egress.probedPause
        let verdict = self.verdict(after: reply, judgement, attempt, of: customer)
        if verdict.kind == .failed { self.providers.noteBounce(of: attempt.recipient) }
        return verdict
    }

    private func addDomains(of customer: Customer, to attempt: inout Attempt) {
        let provider = attempt.mail[.provider] ?? ""
        let reached = self.egresses.filter { $0.key.provider == provider }.map(\.reachedRate)
        attempt.mail[.signingDomain] = customer.signingDomain
        attempt.domains = DomainContext(
            records: self.throttle.records(of: provider), nodes: self.throttle.nodes)
        attempt.domains.signingDomains = [customer.signingDomain]
        attempt.domains.providerRate = UInt32(reached.reduce(0, +) * Double(self.throttle.nodes))
    }

    /// Returns the verdict for mail that must not be tried now.
    private func admit(_ attempt: inout Attempt) -> Verdict? {
        if let verdict = self.judge.admitDomain(attempt) { return verdict }
        switch self.judge.admit(attempt) {
        case .free: return nil
        case .probe(let charge):
            attempt.probed = charge.key
            return nil
        case .waits(let charge, let until):
            return self.judge.verdict(waitingFor: charge, until: until, attempt)
        }
    }

    private func classify(
        _ reply: Reply, at stage: ReplyStage, _ delivery: LeasedDelivery,
        from egress: SimulatedEgress
    ) -> Judgement {
        var text = SenderText(
            sender: delivery.sender, recipients: delivery.recipients.map(\.recipient))
        text.ownNames = [egress.address]
        var judgement = self.directory.judge(
            MaskedReply(reply, hiding: text), at: stage, provider: egress.key.provider,
            role: .exchanger)
        if case .pause(let time) = judgement.action, self.providers.mistake != .pausesTooLong {
            judgement.action = .pause(min(time, ProviderPlan.longestPause))
        }
        return judgement
    }

    private func confirms(
        _ reply: Reply, _ judgement: Judgement, _ attempt: Attempt, of delivery: LeasedDelivery,
        _ egress: SimulatedEgress, _ others: [LeasedDelivery]
    ) -> Bool {
        var failure = FailedAttempt(
            .limited, attempt.mail, message: attempt.message, recipient: attempt.recipient)
        if case .pause = judgement.action { failure.kind = .blocked }
        failure.isRepeated = attempt.earlier.addressRefusal == judgement.replyClass
        var known = PauseCircumstances()
        known.isProbe = egress.tuner.isProbing(after: judgement)
        known.othersHadTurn =
            self.throttle.nodes == 1 || failure.kind != .blocked
            || attempt.time >= egress.tuner.record.pausedUntil + Threshold.Limit.probeTurn
        known.waiting = others.filter { $0.throttling.earlier.addressRefusal == nil }
            .map { Distance(attempt.mail, self.attempt(of: $0, from: nil).mail) }.max()
        known.hasOtherClient = egress.clients.hasOther(
            than: delivery.throttling.sender, at: attempt.now)
        let isConfirmed = self.pauses.confirmsPause(failure, known, at: attempt.now)
        if !isConfirmed, known.hasOtherClient, !failure.isRepeated {
            self.judge.noteUnconfirmedBlock(
                reply, attempt, kind: failure.kind, waiting: known.waiting)
        }
        return isConfirmed || self.providers.mistake == .believesEveryReply
    }

    private func react(to refusal: ThrottleTuner.Refusal, at egress: SimulatedEgress) {
        egress.react(to: refusal)
        guard self.providers.mistake == .pausesAllAddresses else { return }
        for other in self.egresses where other.key.provider == egress.key.provider {
            other.react(to: refusal)
        }
    }

    private func verdict(
        after reply: Reply, _ judgement: Judgement, _ attempt: Attempt, of customer: Customer
    ) -> Verdict {
        let said = Verdict(
            reply.isTransient ? .deferred : .failed, reply, remoteHost: attempt.mail[.host])
        if self.providers.mistake == .bouncesAtOnce, reply.isPermanent { return said }
        if self.providers.mistake == .changesAddress, reply.isTransient {
            var moving = said
            moving.facts[number: .nextNode] = NextNode.another.rawValue
            return moving
        }
        let address = attempt.mail[.source].flatMap { IPAddress($0) }
        var verdict = self.judge.review(
            judgement.annotate(said, source: address), judgement, attempt)
        if verdict.waitsFor == nil, FailureKind(judgement, reply) == .unauthenticated {
            let domain = customer.signingDomain
            let record = LostKeyRecord(
                domain: domain, selector: "a", fingerprint: "AAAA", zoneLine: "")
            let isGone = !self.providers.hasDKIMRecord(domain)
            self.judge.review(&verdict, signedWith: record, isGone: isGone, attempt)
        }
        return verdict
    }
}

extension Attempt {
    /// The queue time at which the transaction began.
    fileprivate var startTime: QueueTime {
        let age = UInt64((self.now - self.begunAt).inMilliseconds)
        return QueueTime(milliseconds: self.time.milliseconds - age)
    }
}
