// NodeJudge+Domains.swift - throttles a sender's domain at one provider.
//
// A provider may limit a sender's domain instead of an IP address, and other senders should not
// wait for that limit. For example, Gmail answers 4.7.28 and names the DKIM domain of one customer.
// Only the mail that is signed with this domain is then paused. After the pause, one message (the
// "probe") tests the provider, and the other messages follow at a learnt rate.
//
// A sender chooses its envelope and can provoke replies. The domain is therefore taken only from
// the domains of the refused message, so a reply cannot pause an unrelated domain. A limit also
// covers only the client that was refused, until the provider names the same domain to a second
// client.
//
// The signing domains are known only after signing, so a message is checked a second time before
// its transaction. If the message must wait, its stored result (the verdict) records these domains
// and the message's turn. The next node then need not sign the message merely to let it wait again.
// The pause is a charge, and the rate is in a `ThrottleRecord`.
//
// See       NodeJudge+Pauses.swift; DomainLine; NodeJudge+KeyRecords.swift.

import Charges
import Primitives
package import QueueModel
package import SMTP

/// The context tells the judge about the domains of an attempt.
package struct DomainContext: Sendable {
    /// The provider's records are sorted by source.
    package var records: [ThrottleRecord]
    /// This many nodes share a rate.
    package var nodes: Int
    /// These domains have signed the message. The value is nil before the message is signed.
    package var signingDomains: [String]?
    /// The message has already had its turn, so only a new pause can hold it back.
    package var hasTurn = false

    package init(records: [ThrottleRecord] = [], nodes: Int = 1) {
        self.records = records
        self.nodes = nodes
    }
}

/// Each node keeps this state about senders' domains in its memory.
struct DomainMemory: Sendable {
    var lines: [ThrottleKey: DomainLine] = [:]
    /// Each value is the time when the DKIM record was last known to be missing.
    var goneAt: [LostKeyRecord.Identity: QueueTime] = [:]
}

extension Judgement {
    /// This is true if the refusal asks for a pause or a lower rate of the sender's domain.
    package var limitsSenderDomain: Bool {
        self.isThrottling && self.scope == .senderDomain
    }
}

extension NodeJudge {
    private typealias Limit = Threshold.Limit

    /// Returns the verdict for mail that must wait for a limit of its domain, or nil.
    package mutating func admitDomain(_ attempt: Attempt) -> Verdict? {
        let limits = attempt.domainLimits
        // A record that release 0.6.0 or an earlier one has written may hold the pause itself.
        for limit in limits {
            if let end = limit.stop {
                return attempt.verdict(waitingFor: limit.record.key, until: end)
            }
        }
        guard attempt.domains.signingDomains != nil, !attempt.domains.hasTurn,
            attempt.probed == nil,
            let limit = limits.min(by: { $0.hourlyRate ?? .max < $1.hourlyRate ?? .max }),
            let rate = limit.hourlyRate
        else { return nil }
        let key = limit.record.key
        if self.domains.lines[key] == nil, self.domains.lines.count >= ThrottleTable.recordsMax {
            self.domains.lines = [:]
        }
        var line = self.domains.lines[key] ?? DomainLine(at: attempt.time)
        let turn = Self.turn(of: attempt, in: &line, limit, rate: rate)
        self.domains.lines[key] = line
        if attempt.time - line.busySince >= ThrottleTuner.Limit.cleanPeriod,
            line.next > attempt.time,
            let record = limit.stepping(
                lacksConnections: false, busyFor: attempt.time - line.busySince)
        {
            self.propose(record)
        }
        guard turn.time >= attempt.time + DomainLine.grain else { return nil }
        // The messages of one second share a stored verdict.
        let time = turn.time.roundedUp(to: DomainLine.grain)
        var verdict = attempt.verdict(waitingFor: key, until: time)
        verdict.facts[number: turn.isFirm ? .domainTurn : .domainRecall] = time.milliseconds
        return verdict
    }

    private static func turn(
        of attempt: Attempt, in line: inout DomainLine, _ limit: ThrottleTuner, rate: UInt32
    ) -> (time: QueueTime, isFirm: Bool) {
        let now = attempt.time
        let interval = Duration.seconds(3600) * attempt.domains.nodes / Int(rate)
        // Mail that is woken early keeps its place in the line.
        let recall = QueueTime(milliseconds: attempt.earlier[number: .domainRecall] ?? 0)
        if recall >= now + DomainLine.grain, line.next > now + Limit.turnHorizon {
            return (recall, false)
        }
        // A turn from before a pause would let the backlog leave at once.
        let given = QueueTime(milliseconds: attempt.earlier[number: .domainTurn] ?? 0)
        if now < given + Limit.probeTurn, given > limit.state.reactedAt { return (given, true) }
        return line.takeTurn(
            every: interval, isUrgent: attempt.mail[.stream] == "transactional", at: now)
    }

    /// Lowers the rate of the paused domain, or else the rates that the refused mail has.
    mutating func slowDomain(
        after reply: Reply, _ judgement: Judgement, _ pause: Pause?, _ attempt: Attempt
    ) {
        var refusal = ThrottleTuner.Refusal(reply, judgement, begunAt: attempt.beginning)
        refusal.pause = pause
        refusal.pause?.acceptedRate *= Double(attempt.domains.nodes)
        for tuner in pause.map({ [attempt.tuner(of: $0.charge.subject)] }) ?? attempt.domainLimits {
            if let record = tuner.reacting(to: refusal) { self.propose(record) }
        }
    }

    /// Turns the failure into a failure of the domain that the reply names.
    static func nameDomain(in failure: inout FailedAttempt, _ reply: Reply, _ attempt: Attempt) {
        let words = Self.words(of: reply)
        let isEnvelopeNamed = attempt.mail[.senderDomain].map(words.contains) ?? false
        let isAboutSPF = isEnvelopeNamed && words.contains("spf") && !words.contains("dkim")
        let signer = isAboutSPF ? nil : attempt.domains.signingDomains?.first(where: words.contains)
        failure.kind = .senderLimited
        failure.mail[.signingDomain] = signer
        if signer != nil {
            failure.named = [.signingDomain]
            failure.mail[.senderDomain] = nil
        }
    }

    /// Returns the words and domain names of a reply. An address stays one word, because a reply
    /// that repeats the sender's address does not thereby name the domain.
    private static func words(of reply: Reply) -> Set<String> {
        let text = reply.summary.prefix(MaskedReply.Limit.replyBytes).lowercased()
        let words = text.split { !$0.isLetter && !$0.isNumber && !".-_@".contains($0) }
        return Set(words.map { String($0.hasSuffix(".") ? $0.dropLast() : $0) })
    }
}

extension Attempt {
    /// These limits cover the attempt's mail.
    fileprivate var domainLimits: [ThrottleTuner] {
        guard self.domains.records.hasSenderDomains, let provider = self.mail[.provider] else {
            return []
        }
        var names = (self.domains.signingDomains ?? []).map { (domain: $0, isSigner: true) }
        if let domain = self.mail[.senderDomain] { names.append((domain, false)) }
        // A stranger can state our domain, and must not use up the turns of our own mail.
        let clients = self.mail.isIncoming ? [self.mail[.client]] : [nil, self.mail[.client]]
        var limits: [ThrottleTuner] = []
        for (domain, isSigner) in names {
            for client in clients {
                let key = ThrottleKey(
                    provider: provider, senderDomain: domain, isSigner: isSigner, client: client)
                guard self.domains.records[source: key.source] != nil else { continue }
                limits.append(self.tuner(of: key))
            }
        }
        return limits
    }

    fileprivate func tuner(of key: ThrottleKey) -> ThrottleTuner {
        let provider = Provider(
            name: key.provider, isNamed: false, connections: .init(start: 1, most: 1))
        return ThrottleTuner(
            provider, key, self.domains.records[source: key.source], now: self.time)
    }

    fileprivate func verdict(waitingFor key: ThrottleKey, until: QueueTime) -> Verdict {
        // The provider's reply may name another sender's mail, so only the status repeats it.
        let text = "not tried: \(key.provider) limits mail from \(key.senderDomain ?? "")"
        var verdict = Verdict(
            untried: Reply(451, EnhancedCode(4, 7, 0), text), earlier: self.earlier, for: key,
            until: until)
        for fact in [VerdictFact.domainTurn, .domainRecall] { verdict.facts[number: fact] = nil }
        self.noteSigners(in: &verdict)
        return verdict
    }

    /// Keeps the signing domains in a waiting verdict, so that the next node need not sign the
    /// message to see that the message must go on waiting.
    package func noteSigners(in verdict: inout Verdict) {
        verdict.facts[text: .signedBy] = self.domains.signingDomains?.joined(separator: " ")
    }
}
