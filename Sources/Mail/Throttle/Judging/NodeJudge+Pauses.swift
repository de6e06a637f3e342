// NodeJudge+Pauses.swift - pauses the mail that a provider refuses for a rate or a block.
//
// A reply's wording says what kind of trouble there may be. Only the results of attempts say how
// wide and how long the trouble is. A pause is a charge, which begins when refusals outnumber
// successes. The charge covers only what the refused messages have in common.
//
// For example, a.example at a shared provider refuses two messages of one client as blocked. Only
// that client's mail to a.example waits. If b.example then refuses the client too, a second charge
// covers all domains of the provider.
//
// A refused probe doubles the pause, and its client and domain get a narrow charge of their own.
// Their later probes prolong only that charge. So the next probe of the wide charge goes to another
// domain, and a few bad domains cannot keep the mail for a whole provider waiting.
//
// A provider may publish a long wait, such as Google's ten minutes. The mail that has used up the
// limit serves that wait: all bulk mail, and a client whose transactional mail was most of the last
// minute's mail. Other transactional mail goes on. If that mail is refused too, it waits until the
// provider's minute is over, and for the published time only if the provider accepts nothing.
//
// See       Charge.swift (the schedule); NodeJudge.swift (the probes); ThrottleTuner (the rates).

package import Charges
package import Primitives
package import QueueModel
package import SMTP

package struct Pause: Sendable {
    package var charge: Charge
    /// Most recent attempts of the address or the sender's domain were refused.
    package var lowersLimits: Bool
    /// The messages per hour that the provider has accepted before the pause. Zero means that the
    /// refusals say nothing about the provider's rate.
    package var acceptedRate = 0.0

    package init(_ charge: Charge, lowersLimits: Bool = false) {
        self.charge = charge
        self.lowersLimits = lowersLimits
    }
}

extension Judgement {
    fileprivate var statedPause: Duration? {
        if case .pause(let time) = self.action { time } else { nil }
    }

    /// This time replaces the schedule of pauses.
    fileprivate var fixedPause: Duration? { self.statedPause ?? self.publishedWait }

    fileprivate var pauseRule: ChargeRule {
        if self.limitsSenderDomain { return .domainLimited }
        return self.alerts && self.action != .slower ? .blocked : .limited
    }
}

extension NodeJudge {
    /// Records a reply about a rate or a block, once for each transaction that no host has taken.
    ///
    /// - Returns: the pause that the reply has begun or prolonged.
    package mutating func pause(
        after reply: Reply, _ judgement: Judgement, at stage: ReplyStage, _ attempt: Attempt
    ) -> Pause? {
        let failure = Self.failure(reply, judgement, at: stage, attempt)
        let covering = self.charges.covering(attempt.mail, at: attempt.time).filter {
            $0.rule.isPause && $0.isTested(by: attempt.mail)
                && ($0.rule == .domainLimited) == judgement.limitsSenderDomain
        }
        if let narrowest = covering.max(by: {
            ($0.attributes.count, $0.since) < ($1.attributes.count, $1.since)
        }) {
            guard attempt.probed != nil || narrowest.until <= attempt.time,
                narrowest.refusedAt < attempt.beginning
            else { return nil }
            return self.prolong(narrowest, after: reply, judgement, failure, attempt)
        }
        let findings = self.judge.failed(failure, at: attempt.now)
        var pause: Pause?
        for finding in findings.sorted(by: { $0.attributes.count > $1.attributes.count }) {
            let accepted = attempt.accepted(before: finding.attributes, judgement)
            var widest: Charge?
            for (mail, time) in Self.waits(of: finding.attributes, accepted, judgement, attempt) {
                let charge = Self.charge(mail, for: time, reply, judgement, attempt)
                guard self.add(charge, isAtKnownProvider: attempt.isAtKnownProvider) else {
                    continue
                }
                widest = widest ?? charge
            }
            guard let widest else { continue }
            let isGeneral = findings.contains { $0.rule != .clientThrottled }
            pause = Pause(widest, lowersLimits: isGeneral)
            // Only a client that has sent most of the mail can lower the rate for all clients.
            guard isGeneral, accepted.isMostly(finding.attributes, at: attempt.now) else {
                continue
            }
            // After a long pause, no probe could show that the provider counts by the minute.
            pause?.acceptedRate = accepted.hourly(
                isMinutesQuota: judgement.fixedPause != nil, at: attempt.now)
        }
        if judgement.limitsSenderDomain { self.slowDomain(after: reply, judgement, pause, attempt) }
        return pause
    }

    /// Returns which of the refused mail waits, and how long. The widest pause is first. A pause
    /// without a time follows the schedule.
    private static func waits(
        of refused: Attributes, _ accepted: AcceptedMail, _ judgement: Judgement, _ attempt: Attempt
    ) -> [(mail: Attributes, time: Duration?)] {
        guard judgement.statedPause == nil, let published = judgement.publishedWait,
            !refused.isIncoming
        else { return [(refused, judgement.fixedPause)] }
        var bulk = refused
        bulk[.stream] = "bulk"
        var causes = [bulk]
        if let client = accepted.mainTransactionalClient(at: attempt.now).map({ String($0) }),
            [nil, client].contains(refused[.client])
        {
            var flood = refused
            flood[.client] = client
            flood[.stream] = "transactional"
            causes.append(flood)
        }
        let waits: [(mail: Attributes, time: Duration?)] = causes.map { ($0, published) }
        if causes.contains(where: { $0.covers(attempt.mail) }) { return waits }
        if accepted.isEmpty(at: attempt.now) { return [(refused, published)] }
        return [(refused, AcceptedMail.period)] + waits
    }

    /// Keeps the rest of a warm-up's allowance from bulk mail and from incoming mail.
    ///
    /// - Parameter until: the end of the allowance's day, or nil to end the reserve now.
    package mutating func reserveAllowance(
        of key: ThrottleKey, until: QueueTime?, at now: QueueTime
    ) {
        for (attribute, value) in [
            (Attribute.stream, "bulk"), (.client, "\(Sender.incomingNumber)"),
        ] {
            let mail: Attributes = [.provider: key.provider, .source: key.source, attribute: value]
            let charge = Charge(
                Finding(.warmUpReserve, mail), reason: nil, pause: until.map { $0 - now }, at: now)
            if until != nil {
                self.add(charge)
            } else if let known = self.charges[charge.key], known.isInForce(at: now) {
                self.end(known, at: now)
            }
        }
    }

    /// Call this with the pauses that an accepted message has ended.
    mutating func noteEnd(of pauses: [Charge], _ attempt: Attempt) {
        guard let widest = pauses.min(by: { $0.attributes.count < $1.attributes.count }) else {
            return
        }
        self.judge.forgetRefusals(of: attempt.mail)
        // Mail that was refused is accepted again, so the other refused mail is worth a try too.
        // Mail that was spared a published wait does not end that wait for the other mail.
        for other in self.charges.pauses(of: widest.subject.provider, at: attempt.time)
        where pauses.count > 1 && other.rule == widest.rule
            && widest.attributes.covers(other.attributes)
            && other.attributes[.stream] == widest.attributes[.stream]
        {
            self.end(other, at: attempt.time)
        }
    }

    private mutating func prolong(
        _ charge: Charge, after reply: Reply, _ judgement: Judgement, _ failure: FailedAttempt,
        _ attempt: Attempt
    ) -> Pause {
        var exact = charge.attributes
        let parties: [Attribute] =
            judgement.limitsSenderDomain ? [.client] : [.route, .client, .senderDomain]
        for attribute in parties where exact[attribute] == nil {
            exact[attribute] = failure.mail[attribute]
        }
        var narrow = Self.charge(exact, for: nil, reply, judgement, attempt)
        narrow.strikes = charge.strikes
        narrow.refuseProbe(reply, stated: judgement.fixedPause, at: attempt.time)
        self.add(narrow, isAtKnownProvider: attempt.isAtKnownProvider)
        var charge = charge
        charge.refuseProbe(reply, stated: judgement.fixedPause, at: attempt.time)
        self.store(charge)
        var pause = Pause(charge)
        // The first probe shows that a short burst has used up the quota of a longer time.
        let accepted = attempt.accepted(before: charge.attributes, judgement)
        if charge.strikes == 1, accepted.isMostly(charge.attributes, at: attempt.now) {
            pause.acceptedRate = accepted.hourly(isMinutesQuota: true, at: attempt.now)
        }
        if judgement.limitsSenderDomain, pause.acceptedRate > 0 {
            self.slowDomain(after: reply, judgement, pause, attempt)
        }
        return pause
    }

    private static func failure(
        _ reply: Reply, _ judgement: Judgement, at stage: ReplyStage, _ attempt: Attempt
    ) -> FailedAttempt {
        // Many refusals for one mailbox count as one, unless the host has not seen the recipient.
        var witness = (stage.isBeforeRecipient ? attempt.message.text : "") + attempt.recipient
        if stage == .connect { witness += "\(attempt.time.milliseconds)" }
        var failure = FailedAttempt(.throttled, attempt.mail, message: nil, recipient: witness)
        failure.isRepeated =
            stage != .connect
            && attempt.earlier[number: .replyClass] == UInt64(judgement.replyClass.rawValue)
        // Hosts defer some mail at random. A block, a second host's refusal, a 5xx reply and an
        // operator's rule each weigh more.
        failure.weight = (judgement.action == .slower ? 1 : 2) + (attempt.isAtSecondHost ? 1 : 0)
        if reply.isPermanent || judgement.statedPause != nil {
            let isOfAll = stage.isBeforeRecipient && !judgement.isVague
            failure.weight = isOfAll ? Threshold.Limit.refusals : Threshold.Limit.refusals / 2 + 1
        }
        if judgement.limitsSenderDomain { Self.nameDomain(in: &failure, reply, attempt) }
        if stage == .connect { failure.mail[.senderDomain] = nil }
        if stage == .connect, !attempt.mail.isIncoming { failure.mail[.client] = nil }
        // Sending from the other family would evade a rate.
        if !attempt.hasOtherFamily || judgement.replyClass == .rateLimited {
            failure.mail[.family] = nil
        }
        return failure
    }

    private static func charge(
        _ attributes: Attributes, for time: Duration?, _ reply: Reply, _ judgement: Judgement,
        _ attempt: Attempt
    ) -> Charge {
        var finding = Finding(
            judgement.pauseRule, attributes, providers: [attempt.sourceKey.provider])
        // More mail from the other nodes would do harm if the provider counts them as one.
        let isShared =
            attempt.mayShareAddress && attempt.substitute != .none
            && judgement.replyClass.keepsAddress
        if judgement.scope == .provider || isShared && !attributes.isIncoming {
            finding.attributes[.source] = nil
        }
        return Charge(finding, reason: reply, pause: time, at: attempt.time)
    }
}

extension Attempt {
    /// Returns the accepted mail that counts against the limit which has stopped the refused mail.
    fileprivate func accepted(before refused: Attributes, _ judgement: Judgement) -> AcceptedMail {
        AcceptedMail(
            self.accepted, coveredBy: judgement.limitsSenderDomain ? refused : [:], at: self.now)
    }
}

extension ProviderDirectory {
    /// Returns the only domain that a pause covers, if a customer of the provider has that domain.
    package func tenant(of pause: Charge) -> String? {
        guard let route = pause.attributes[.route], !QueueGroup.isHop(route),
            self.provider(named: pause.subject.provider).isNamed
        else { return nil }
        return self.provider(ofDomain: route) == nil ? route : nil
    }
}
