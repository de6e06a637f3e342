// ClientConnection+Judging.swift - the three places where an attempt meets the node's judge.
//
// Takes     mail that is about to be tried; refusals; successes.
// Gives     verdicts for mail that must wait, and the final verdict for a refusal.
// Cost      mail for a provider without failures or charges builds no attributes.

import MailQueue
import NIOCore
import Networking
import NodeAPI
import Primitives
import SMTP
import Throttle

extension ClientConnection {
    func attempt(of lease: Lease) -> Attempt {
        let routing = self.owner.routing
        let throttling = lease.delivery.throttling
        let address = self.egress.address ?? routing.source(for: self.host.address)
        var mail: Attributes = [
            .node: routing.nodeSource, .source: address?.description ?? routing.nodeSource,
            .route: self.destination.name, .host: self.host.name,
            .provider: self.egress.key.provider, .client: String(throttling.sender),
            .stream: throttling.isBulk ? "bulk" : "transactional",
        ]
        mail.setSender(lease.delivery.sender)
        var attempt = Attempt(
            mail, message: lease.delivery.id.message, now: Instant(.now()),
            time: self.owner.judge.time)
        attempt.earlier = throttling.earlier
        attempt.probed = lease.probedCharge
        self.addDomains(of: lease, to: &attempt)
        return attempt
    }

    /// Returns the verdict for mail that a charge keeps from this connection, or nil.
    func chargeVerdict(for lease: Lease) -> Verdict? {
        guard self.owner.judge.isCharged(lease.delivery, at: self.egress.key.provider),
            self.session.options.dialect == .smtp,
            lease.probedCharge == nil || self.isPausedByOperator(lease)
        else { return nil }
        var attempt = self.attempt(of: lease)
        guard
            self.owner.judge.with({ !$0.charges.covering(attempt.mail, at: attempt.time).isEmpty })
        else { return nil }
        self.destination.compareSources(&attempt, of: lease)
        switch self.owner.judge.with({ $0.admit(attempt) }) {
        case .free: return nil
        case .probe(let charge):
            lease.probedCharge = charge.key
            return nil
        case .waits(let charge, let until):
            return self.owner.judge.with { $0.verdict(waitingFor: charge, until: until, attempt) }
        }
    }

    /// Returns the final verdict for one recipient. Without a judgement, the host did not refuse.
    func judged(_ verdict: Verdict, _ judgement: Judgement?, of lease: Lease, at position: Int)
        -> Verdict
    {
        guard let judgement, self.speaksForProvider, self.owner.judge.hasCharges else {
            return verdict
        }
        var attempt = self.attempt(of: lease)
        attempt.begunAt = Instant(self.begunAt)
        attempt.recipient = lease.delivery.recipients[position].recipient.address
        attempt.account = lease.delivery.client.account
        if judgement.limitsSenderDomain { self.addComparison(for: lease, to: &attempt) }
        self.describeSource(&attempt, of: lease)
        return self.owner.judge.with { $0.review(verdict, judgement, attempt) }
    }

    /// Returns the rulings that a verdict of this transaction must carry.
    func tellJudge(accepted lease: Lease) -> [SpamRuling] {
        guard
            !lease.delivery.throttling.earlier.isEmpty || lease.hasDomainTurn
                || self.owner.judge.isWatching(lease.delivery, at: self.egress.key.provider),
            self.speaksForProvider
        else { return [] }
        var attempt = self.attempt(of: lease)
        attempt.begunAt = Instant(self.begunAt)
        return self.owner.judge.with { $0.accepted(attempt) }
    }

    /// Anyone can list their own host beside a provider's hosts, and a mailbox is no provider.
    private var speaksForProvider: Bool {
        !self.isForeign && self.session.options.dialect == .smtp
    }
}
