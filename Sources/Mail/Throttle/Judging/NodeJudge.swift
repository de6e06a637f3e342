// NodeJudge.swift - one node's decisions before and after each delivery attempt.
//
// Takes     the cluster's charges; attempts with their results; the time.
// Gives     whether an attempt may begin; the verdict for a refusal; records to propose.
// Never     performs I/O or reads a clock, so the node simulator runs the same decisions.
// Order     a change of a charge holds on this node at once. The node proposes the change until
//           the cluster has stored it or a later one.

package import MailQueue
package import Primitives
package import SMTP

/// One transaction, as far as the judge needs to know it.
package struct Attempt: Sendable {
    package var mail: Attributes
    package var message: QueueID
    package var recipient = ""
    /// The account of a refused message.
    package var account: String?
    /// The facts of the message's last deferral.
    package var earlier = Facts<VerdictFact>()
    /// Another address or node that no charge covers may send this mail.
    package var hasOtherSource = false
    /// The key of the charge that this attempt probes.
    package var probed: ThrottleKey?
    package var probedPause: ProbedPause?
    package var substitute = Substitute.none
    /// Neither this node nor any open substitute states an address, so they may share one by NAT.
    package var mayShareAddress = false
    /// The connection uses IPv6, although `Attribute.source` names the whole node.
    package var usesUnstatedIPv6 = false
    /// The mail comes from a client that may not relay, so its lack of bulk marks means nothing.
    package var isIncoming = false
    /// A smart host judges our login, and its refusals have rules of their own.
    package var isAtSmartHost = false
    package var domains = DomainContext()
    package var begunAt: Instant
    package var now: Instant
    /// The queue time at `now`.
    package var time: QueueTime

    package init(_ mail: Attributes, message: QueueID, now: Instant, time: QueueTime) {
        self.mail = mail
        self.message = message
        self.begunAt = now
        self.now = now
        self.time = time
    }
}

package struct NodeJudge: Sendable {
    /// A change that the cluster has not stored within this time is given up.
    private static let proposalAge = Duration.seconds(30)

    private static let localRules =
        ChargeRule.ofRefusingHosts + ChargeRule.ofDeferringHosts + ChargeRule.ofProxies

    package var judge = Judge(rules: ChargeRule.allCases.filter { !Self.localRules.contains($0) })
    /// The cluster's charges together with this node's changes.
    package private(set) var charges = ChargeBook()
    var domains = DomainMemory()
    /// The keys are providers. Each list has its newest refusal last.
    var openSpam: [String: [OpenSpamRefusals]] = [:]
    private var changes: [ThrottleKey: Charge] = [:]
    private var proposals: [ThrottleRecord] = []
    /// For each charge, how many messages this node has told to wait for the probe at `until`.
    private var waiters: [ThrottleKey: (until: QueueTime, count: Int)] = [:]

    package init() {}

    /// Adopts the cluster's charges, and proposes again the changes that they still lack.
    package mutating func use(_ stored: ChargeBook, at time: QueueTime) {
        self.charges = stored
        for (key, var change) in self.changes.sorted(by: { $0.key.source < $1.key.source }) {
            let known = stored[key]
            guard known.map({ $0.changedAt < change.changedAt }) ?? true,
                time - change.changedAt < Self.proposalAge
            else {
                self.changes[key] = nil
                continue
            }
            change.version = known?.version ?? 0
            // An erasure may have masked the stored reason since this node has copied it.
            if let known, known.refusedAt == change.refusedAt { change.reason = known.reason }
            self.store(change)
        }
    }

    package mutating func takeProposals() -> [ThrottleRecord] {
        defer { self.proposals = [] }
        return self.proposals
    }

    package mutating func propose(_ record: ThrottleRecord) { self.proposals.append(record) }

    /// Decides whether an attempt may begin. If it is a probe, the other covered mail waits for it.
    package mutating func admit(_ attempt: Attempt) -> ChargeBook.Admission {
        let admission = self.charges.admission(
            of: attempt.mail, wasRefused: attempt.earlier.has(.replyClass),
            hasOtherSource: attempt.hasOtherSource, at: attempt.time)
        if case .probe(var charge) = admission {
            charge.beginProbe(at: attempt.time)
            self.store(charge)
        } else if case .waits(let charge, _) = admission {
            self.countWaiter(for: charge)
        }
        return admission
    }

    private mutating func countWaiter(for charge: Charge) {
        if self.waiters.count > Threshold.Limit.charges { self.waiters = [:] }
        let count = self.waiters[charge.key].map { $0.until == charge.until ? $0.count : 0 } ?? 0
        self.waiters[charge.key] = (charge.until, count + 1)
    }

    /// Returns whether the charge has lasted long, and enough mail will return for its next probe.
    /// If none of that mail returns after all, the charge lapses, which wakes the other mail.
    private func hasEnoughProbes(_ charge: Charge, at time: QueueTime) -> Bool {
        time >= charge.since + Threshold.Limit.longestPause
            && (self.waiters[charge.key]?.count ?? 0) > Threshold.Limit.probeCandidates
    }

    /// Returns the verdict for mail that a charge keeps from this attempt.
    package func verdict(waitingFor charge: Charge, until: QueueTime, _ attempt: Attempt) -> Verdict
    {
        if Self.mayMove(attempt, from: charge) { return Verdict(leaving: attempt, for: charge.key) }
        if charge.rule == .pausedByOperator { return Verdict(pausedBy: charge, attempt) }
        // The provider's reply may name another sender's mail, so only the status repeats it.
        let reply = Reply(451, EnhancedCode(4, 4, 0), "not tried: \(Self.kind(of: charge))")
        // The leader wakes the mail if the charge ends. The limit covers any other way out.
        let longest = Threshold.Limit.longestPause
        let turn = min(
            until, (attempt.time + longest).roundedUp(to: .seconds(60)) + Threshold.Limit.probeTurn)
        // Nothing would wake the mail if another address of its pool recovered first.
        let hasOtherWay = charge.attributes[.source] != nil && attempt.substitute != .none
        let sleeps = !hasOtherWay && self.hasEnoughProbes(charge, at: attempt.time)
        let end = sleeps ? attempt.endOfSleep : turn
        var verdict = Verdict(untried: reply, earlier: attempt.earlier, for: charge.key, until: end)
        if charge.rule == .dkimRecordLost { verdict.excuseSource() }
        return verdict
    }

    /// Returns the final verdict for a recipient that a host has refused or deferred.
    package mutating func review(_ verdict: Verdict, _ judgement: Judgement, _ attempt: Attempt)
        -> Verdict
    {
        var verdict = verdict
        let isSigned = attempt.mail[.signingDomain] != nil
        let kind = FailureKind(judgement, verdict.reply, isSigned: isSigned)
        self.reviewProbe(&verdict, kind, attempt)
        if verdict.waitsFor == nil { self.reviewDomain(&verdict, judgement, attempt) }
        if verdict.waitsFor == nil {
            self.reviewSource(&verdict, kind, judgement, attempt)
            self.reviewRetry(&verdict, kind, attempt)
        }
        verdict.keepSourceFault(of: attempt, after: kind)
        self.reviewSpam(&verdict, judgement, attempt)
        return verdict
    }

    /// Records that the provider has accepted a message, and ends the charges that this disproves.
    ///
    /// - Returns: the rulings that the message's verdict must carry.
    @discardableResult
    package mutating func accepted(_ attempt: Attempt) -> [SpamRuling] {
        let duration = attempt.now - attempt.begunAt
        for var charge in self.charges.covering(attempt.mail, at: attempt.time)
        where charge.isTested(by: attempt.mail) && charge.refusedAt + duration <= attempt.time {
            charge.end(at: attempt.time)
            self.store(charge)
        }
        self.noteSourceRescue(attempt)
        self.noteNodeRescue(attempt)
        self.noteDomainSuccess(attempt)
        let findings = self.judge.succeeded(attempt.mail, begunAt: attempt.begunAt, at: attempt.now)
        for finding in findings { self.raise(finding, reason: nil, at: attempt.time) }
        return self.confirmSpam(findings, attempt)
    }

    /// Charges a finding, unless its rule only informs or the charge is already in force.
    package mutating func raise(_ finding: Finding, reason: Reply?, at time: QueueTime) {
        guard finding.rule.threshold.effect != .informs else { return }
        var charge = Charge(finding, reason: reason, at: time)
        let known = self.charges[charge.key]
        guard known?.isInForce(at: time) != true, self.charges.hasRoom(for: charge, at: time) else {
            return
        }
        charge.version = known?.version ?? 0
        self.store(charge)
    }

    package mutating func store(_ charge: Charge) {
        self.charges.set(charge)
        self.changes[charge.key] = charge
        self.proposals.append(charge.record)
    }

    /// A probe that is refused for the charge's cause prolongs the pause, and costs no attempt.
    private mutating func reviewProbe(
        _ verdict: inout Verdict, _ kind: FailureKind?, _ attempt: Attempt
    ) {
        guard var charge = attempt.probed.flatMap({ self.charges[$0] }),
            charge.isInForce(at: attempt.time), let kind,
            kind == charge.rule.threshold.kind ?? .unauthenticated
                || kind == .unauthenticated && charge.rule.threshold.kind == .spf
                || charge.rule == .blockedForClient && (kind == .listed || kind == .hostName)
        else { return }
        // The recipients of one transaction are reviewed one by one.
        if charge.refusedAt + (attempt.now - attempt.begunAt) < attempt.time {
            charge.refuseProbe(verdict.reply, at: attempt.time)
            self.store(charge)
        }
        guard kind != .limited, Self.mayMove(attempt, from: charge) else {
            let until = charge.turn(of: attempt.mail, wasRefused: true)
            return verdict.wait(for: charge.key, until: until)
        }
        // The message was sent here only for the probe, so this refusal must not bind it.
        verdict.facts = attempt.earlier
        verdict.facts[number: .unanswered] = nil
        verdict.leave(attempt, for: charge.key)
    }

    /// Names the kind of a charge in words that reveal nothing about other mail.
    private static func kind(of charge: Charge) -> String {
        let text: String =
            switch charge.rule {
            case .blockedForClient: "the provider blocks similar mail from this source address"
            case .limitedForClient: "the provider limits the rate of similar mail"
            case .dkimRecordLost: "the DKIM record of the signing domain is missing or wrong"
            default: "similar mail is being refused"
            }
        guard charge.rule != .dkimRecordLost, let reason = charge.reason else { return text }
        return "\(text) (its reply code was \(reason.code))"
    }

    private static func mayMove(_ attempt: Attempt, from charge: Charge) -> Bool {
        attempt.hasOtherSource
            && (charge.attributes[.source] != nil || charge.attributes[.node] != nil)
    }
}
