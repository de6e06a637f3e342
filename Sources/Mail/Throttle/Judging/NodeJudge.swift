// NodeJudge.swift - one node's decisions before and after each delivery attempt.
//
// Takes     the cluster's charges; attempts with their results; the time.
// Gives     whether an attempt may begin; the verdict for a refusal; records to propose.
// Never     performs I/O or reads a clock, so the node simulator runs the same decisions.
// Order     a change of a charge holds on this node at once. The node proposes the change until
//           the cluster has stored it or a later one.

package import Charges
package import Primitives
package import QueueModel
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
    /// Another pool takes this mail while this address is paused.
    package var hasOverflow = false
    /// The key of the charge that this attempt probes.
    package var probed: ThrottleKey?
    /// This node's place among the nodes that share the attempt's address.
    package var node: (place: Int, of: Int) = (0, 1)
    /// The source also stands for an address of the other family.
    package var hasOtherFamily = false
    /// The provider is built in, or the operator has named it.
    package var isAtKnownProvider = false
    /// Another host has just failed to take the mail.
    package var isAtSecondHost = false
    package var substitute = Substitute.none
    /// The provider may count this node and its substitutes as one sender, as it does behind NAT.
    package var mayShareAddress = false
    /// The connection uses IPv6, although `Attribute.source` names the whole node.
    package var usesUnstatedIPv6 = false
    /// The mail comes from a client that may not relay, so its lack of bulk marks means nothing.
    package var isIncoming = false
    /// A smart host judges our login, and its refusals have rules of their own.
    package var isAtSmartHost = false
    package var domains = DomainContext()
    /// What the provider has lately accepted from this node: from the attempt's address or, if a
    /// refusal concerns a sender's domain, from each address.
    package var accepted: [AcceptedMail] = []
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

    /// The transaction began at this queue time.
    package var beginning: QueueTime {
        self.time.earlier(by: self.now - self.begunAt)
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

    package mutating func forgetOld(at now: Instant, _ time: QueueTime) {
        self.judge.forgetOld(at: now)
        self.charges.forgetOld(at: time)
        self.changes = self.changes.filter { time - $0.value.changedAt < Self.proposalAge }
    }

    package mutating func takeProposals() -> [ThrottleRecord] {
        defer { self.proposals = [] }
        return self.proposals
    }

    package mutating func propose(_ record: ThrottleRecord) { self.proposals.append(record) }

    package func admission(of attempt: Attempt) -> ChargeBook.Admission {
        self.charges.admission(
            of: attempt.mail, wasRefused: attempt.earlier.has(.replyClass),
            hasOtherSource: attempt.hasOtherSource, node: attempt.node, at: attempt.time)
    }

    /// Decides whether an attempt may begin. If it is a probe, the other covered mail waits for it.
    package mutating func admit(_ attempt: Attempt) -> ChargeBook.Admission {
        let admission = self.admission(of: attempt)
        if case .probe(let probed) = admission {
            for var charge in self.charges.covering(attempt.mail, at: attempt.time)
            where charge.key == probed.key
                || charge.rule.isPause && charge.isTested(by: attempt.mail)
            {
                charge.beginProbe(at: attempt.time)
                self.store(charge)
            }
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
        time >= charge.since + Threshold.Limit.lastingCharge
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
        let end = self.hasEnoughProbes(charge, at: attempt.time) ? attempt.endOfSleep : turn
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
        self.reviewProbe(&verdict, kind, judgement, attempt)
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
        let ended = self.charges.covering(attempt.mail, at: attempt.time).filter {
            $0.isTested(by: attempt.mail) && $0.refusedAt <= attempt.beginning
        }
        for charge in ended { self.end(charge, at: attempt.time) }
        self.noteEnd(of: ended.filter(\.rule.isPause), attempt)
        self.noteSourceRescue(attempt)
        self.noteNodeRescue(attempt)
        let findings = self.judge.succeeded(attempt.mail, begunAt: attempt.begunAt, at: attempt.now)
        for finding in findings { self.raise(finding, reason: nil, at: attempt.time) }
        return self.confirmSpam(findings, attempt)
    }

    /// Charges a finding, unless its rule only informs or the charge is already in force.
    package mutating func raise(_ finding: Finding, reason: Reply?, at time: QueueTime) {
        guard finding.rule.threshold.effect != .informs else { return }
        self.add(Charge(finding, reason: reason, at: time))
    }

    /// - Returns: false if the charge is already in force, or the book has no room for it.
    @discardableResult
    mutating func add(_ new: Charge, isAtKnownProvider: Bool = false) -> Bool {
        let known = self.charges[new.key]
        guard known?.isInForce(at: new.since) != true,
            self.charges.hasRoom(for: new, isAtKnownProvider: isAtKnownProvider, at: new.since)
        else { return false }
        var charge = new
        charge.version = known?.version ?? 0
        self.store(charge)
        return true
    }

    mutating func end(_ charge: Charge, at time: QueueTime) {
        var charge = charge
        charge.end(at: time)
        self.store(charge)
    }

    package mutating func store(_ charge: Charge) {
        self.charges.set(charge)
        self.changes[charge.key] = charge
        self.proposals.append(charge.record)
    }

    /// A probe that is refused for the charge's cause prolongs the pause, and costs no attempt.
    private mutating func reviewProbe(
        _ verdict: inout Verdict, _ kind: FailureKind?, _ judgement: Judgement, _ attempt: Attempt
    ) {
        guard var charge = attempt.probed.flatMap({ self.charges[$0] }),
            charge.isInForce(at: attempt.time)
        else { return }
        let cause = charge.rule.threshold.kind ?? .unauthenticated
        let hasCause = kind == cause || kind == .unauthenticated && cause == .spf
        // Greylisting or an unknown mailbox also shows that the provider answers this mail again.
        if charge.rule.isPause, !judgement.isThrottling, charge.refusedAt < attempt.beginning {
            self.end(charge, at: attempt.time)
        }
        guard charge.rule.isPause ? judgement.isThrottling : hasCause else { return }
        // `pause` prolongs a pause. The recipients of one transaction are reviewed one by one.
        if !charge.rule.isPause, charge.refusedAt < attempt.beginning {
            charge.refuseProbe(verdict.reply, at: attempt.time)
            self.store(charge)
        }
        guard judgement.replyClass != .rateLimited, Self.mayMove(attempt, from: charge) else {
            if judgement.replyClass.keepsAddress { verdict.bindToSource(of: attempt) }
            if attempt.hasOverflow, charge.rule.isPause { return }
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
            case .blocked: "the provider blocks similar mail from this source address"
            case .limited, .domainLimited: "the provider limits the rate of similar mail"
            case .warmUpReserve: "the rest of today's warm-up allowance is for transactional mail"
            case .dkimRecordLost: "the DKIM record of the signing domain is missing or wrong"
            default: "similar mail is being refused"
            }
        guard charge.rule != .dkimRecordLost, let reason = charge.reason else { return text }
        return "\(text) (its reply code was \(reason.code))"
    }

    private static func mayMove(_ attempt: Attempt, from charge: Charge) -> Bool {
        attempt.hasOtherSource
            && charge.attributes[.source] != nil
    }
}
