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
// The pause and the rate are replicated in a `ThrottleRecord`.
//
// See       DomainLimit, DomainLine; NodeJudge+KeyRecords.swift.

package import MailQueue
import Primitives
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
    /// No other mail of this client waits for the provider, so none could confirm a refusal.
    package var isAlone = true
    /// The provider has lately accepted this many messages per hour from all senders.
    package var providerRate: UInt32 = 0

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
        switch self.action {
        case .pause, .slower: self.scope == .senderDomain
        case .nothing, .defer, .fewerConnections, .fewerMessages: false
        }
    }
}

extension NodeJudge {
    private typealias Limit = Threshold.Limit

    /// Returns the verdict for mail that must wait for a limit of its domain, or nil.
    package mutating func admitDomain(_ attempt: Attempt) -> Verdict? {
        let limits = attempt.domainLimits
        let wasRefused = attempt.wasRefusedForDomain
        let pauses = limits.map { (key: $0.record.key, end: $0.endOfPause(wasRefused: wasRefused)) }
        if let pause = pauses.max(by: { $0.end < $1.end }), pause.end > attempt.time {
            return attempt.verdict(waitingFor: pause.key, until: pause.end)
        }
        let slowest = limits.min { $0.hourlyRate ?? .max < $1.hourlyRate ?? .max }
        guard attempt.domains.signingDomains != nil, !attempt.domains.hasTurn,
            let limit = limits.first(where: \.state.isProbing) ?? slowest,
            let rate = limit.hourlyRate
        else { return nil }
        let key = limit.record.key
        if self.domains.lines[key] == nil, self.domains.lines.count >= ThrottleTable.recordsMax {
            self.domains.lines = [:]
        }
        var line = self.domains.lines[key] ?? DomainLine(at: attempt.time)
        let turn = Self.turn(of: attempt, in: &line, limit, rate: rate)
        self.domains.lines[key] = line
        if line.next > attempt.time, let record = limit.stepping(busySince: line.busySince) {
            self.propose(record)
        }
        guard let turn, turn.time >= attempt.time + DomainLine.grain else { return nil }
        // The messages of one second share a stored verdict.
        let time = turn.time.roundedUp(to: DomainLine.grain)
        var verdict = attempt.verdict(waitingFor: key, until: time)
        verdict.facts[number: turn.isFirm ? .domainTurn : .domainRecall] = time.milliseconds
        return verdict
    }

    /// Returns the message's turn, or nil if the message is the probe.
    private static func turn(
        of attempt: Attempt, in line: inout DomainLine, _ limit: DomainLimit, rate: UInt32
    ) -> (time: QueueTime, isFirm: Bool)? {
        let now = attempt.time
        let pauseEnd = limit.record.pausedUntil
        let interval = Duration.seconds(3600) * attempt.domains.nodes / Int(rate)
        // Mail that is woken early keeps its place in the line.
        let recall = QueueTime(milliseconds: attempt.earlier[number: .domainRecall] ?? 0)
        if recall >= now + DomainLine.grain, line.next > now + Limit.turnHorizon {
            return (recall, false)
        }
        guard limit.state.isProbing else {
            let given = QueueTime(milliseconds: attempt.earlier[number: .domainTurn] ?? 0)
            if given > pauseEnd, now < given + Limit.turnHorizon { return (given, true) }
            return line.takeTurn(every: interval, notBefore: now, at: now)
        }
        if let probe = line.probe, probe.after == pauseEnd, now < probe.until,
            probe.message != attempt.message
        {
            return line.takeTurn(every: interval, notBefore: now + Limit.probeTurn, at: now)
        }
        // Turns that were given out before a short pause are still valid.
        line = DomainLine(at: max(line.next, now + interval))
        line.probe = (attempt.message, pauseEnd, now + Limit.probeTime)
        return nil
    }

    /// Pauses a domain once its refusal is confirmed.
    mutating func reviewDomain(_ verdict: inout Verdict, _ judgement: Judgement, _ attempt: Attempt)
    {
        let isProbe = self.endProbes(of: attempt)
        guard judgement.limitsSenderDomain,
            let key = self.limitedDomain(verdict.reply, isProbe: isProbe, attempt)
        else { return }
        let stored = attempt.domains.records[source: key.source]
        let limit = DomainLimit(key, stored, now: attempt.time)
        let refusal = ThrottleTuner.Refusal(verdict.reply, judgement, begunAt: attempt.beginning)
        let least = UInt32(clamping: Limit.firstDomainRate * attempt.domains.nodes)
        let firstRate = max(least, attempt.domains.providerRate / 2)
        let paused = limit.reacting(to: refusal, firstRate: firstRate)
        if let paused { self.propose(paused) }
        guard isProbe else { return }
        verdict.wait(for: key, until: (paused ?? limit.record).pausedUntil + Limit.probeTurn)
    }

    /// Ends the probing of the domains of a message that the provider has accepted.
    mutating func noteDomainSuccess(_ attempt: Attempt) {
        for limit in attempt.domainLimits {
            if let record = limit.afterSuccess(begunAt: attempt.beginning) { self.propose(record) }
        }
    }

    /// Lets another message probe in place of this refused one.
    ///
    /// - Returns: whether the attempt was a probe.
    private mutating func endProbes(of attempt: Attempt) -> Bool {
        var isProbe = false
        for limit in attempt.domainLimits where limit.state.isProbing {
            let key = limit.record.key
            guard let probe = self.domains.lines[key]?.probe, probe.message == attempt.message
            else { continue }
            // The new pause needs a moment to be committed.
            self.domains.lines[key]?.probe?.until = attempt.time + DomainLine.grain
            isProbe = true
        }
        return isProbe
    }

    /// Records a refusal, and returns the key of the record to pause if the refusal is confirmed.
    private mutating func limitedDomain(_ reply: Reply, isProbe: Bool, _ attempt: Attempt)
        -> ThrottleKey?
    {
        let words = Self.words(of: reply)
        let isEnvelopeNamed = attempt.mail[.senderDomain].map(words.contains) ?? false
        let isAboutSPF = isEnvelopeNamed && words.contains("spf") && !words.contains("dkim")
        let signer = isAboutSPF ? nil : attempt.domains.signingDomains?.first(where: words.contains)
        var failure = FailedAttempt(
            .senderLimited, attempt.mail, message: attempt.message, recipient: attempt.recipient)
        failure.standsAlone = isProbe || attempt.domains.isAlone && !attempt.wasRefusedForDomain
        failure.mail[.signingDomain] = signer
        var rule = ChargeRule.unnamedDomainLimited
        if signer != nil {
            rule = .domainLimited
            failure.named = [.signingDomain]
            failure.mail[.senderDomain] = nil
        } else if isEnvelopeNamed {
            rule = .envelopeDomainLimited
            failure.named = [.senderDomain]
        }
        let findings = self.judge.failed(failure, at: attempt.now)
        guard let charged = findings.first(where: { $0.rule == rule })?.attributes,
            let provider = charged[.provider], let domain = signer ?? charged[.senderDomain]
        else { return nil }
        return ThrottleKey(
            provider: provider, senderDomain: domain, isSigner: signer != nil,
            client: charged[.client])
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
    fileprivate var domainLimits: [DomainLimit] {
        guard self.domains.records.hasSenderDomains, let provider = self.mail[.provider] else {
            return []
        }
        var names = (self.domains.signingDomains ?? []).map { (domain: $0, isSigner: true) }
        if let domain = self.mail[.senderDomain] { names.append((domain, false)) }
        // A stranger can state our domain, and must not use up the turns of our own mail.
        let clients = self.mail.isIncoming ? [self.mail[.client]] : [nil, self.mail[.client]]
        var limits: [DomainLimit] = []
        for (domain, isSigner) in names {
            for client in clients {
                let key = ThrottleKey(
                    provider: provider, senderDomain: domain, isSigner: isSigner, client: client)
                guard let record = self.domains.records[source: key.source] else { continue }
                limits.append(DomainLimit(key, record, now: self.time))
            }
        }
        return limits
    }

    fileprivate var wasRefusedForDomain: Bool {
        self.earlier[number: .scope] == UInt64(ReplyScope.senderDomain.rawValue)
    }

    /// The transaction began at this queue time.
    fileprivate var beginning: QueueTime {
        let age = UInt64(max(0, (self.now - self.begunAt).inMilliseconds))
        return QueueTime(milliseconds: self.time.milliseconds - min(age, self.time.milliseconds))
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
