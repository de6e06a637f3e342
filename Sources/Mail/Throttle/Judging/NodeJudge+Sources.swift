// NodeJudge+Sources.swift - what becomes of mail that a provider refuses because of our address.
//
// A provider can refuse one address of a pool and accept the others: the address is missing from
// the sender's SPF record, has no proper host name, or is blocked. The message is not at fault, so
// it should neither bounce nor wait for that address.
//
// For example, node c is refused for SPF. It returns the message with the fact `refusedFrom`, and
// the leader grants the message to node a. When the provider accepts it there, node a has seen both
// sides of the comparison, and tells its judge. After two such messages, a charge keeps the mail of
// that sender domain from node c.
//
// Never     moves bulk mail after a block, or any mail after a refusal of its rate.
// See       SourceChoice.swift, which reads the facts that are written here.

package import Charges
package import Primitives
package import QueueModel
package import SMTP

extension Attempt {
    /// Whether the mail's pool has another address than that of this attempt.
    package enum Substitute: Sendable {
        case none
        /// All other addresses are stopped at this provider.
        case stopped
        case open
    }

    /// Sets `hasOtherSource` and `substitute` from the addresses of the mail's pool on all nodes.
    package mutating func compare(with places: [SourcePlace], charges: ChargeBook) {
        let choice = SourceChoice(charges, for: self.mail, earlier: self.earlier, at: self.time)
        let own = SourcePlace(node: self.mail[.node] ?? "", source: self.mail[.source] ?? "")
        let others = choice.substitutes(for: own, among: places)
        self.hasOtherSource = choice.hasOther(than: own, among: places)
        self.substitute = others.isEmpty ? .none : others.allSatisfy(\.isStopped) ? .stopped : .open
        let sharing = places.filter { $0.source == own.source || $0.source == $0.node }
        self.node = (sharing.count { $0.node < own.node }, max(1, sharing.count))
        self.mayShareAddress =
            own.source == own.node && others.allSatisfy { $0.isStopped || $0.source == $0.node }
    }

    /// When mail that the leader is expected to wake returns by itself.
    var endOfSleep: QueueTime {
        (self.time + Threshold.Limit.longestWait).roundedUp(to: Threshold.Limit.longestPause)
    }

    fileprivate var isBulk: Bool { self.mail[.stream] == "bulk" }

    fileprivate var mayLeaveAfterBlock: Bool {
        !self.isBulk && !self.isIncoming && self.substitute == .open && !self.mayShareAddress
    }

    /// The key of the throttle record of this attempt's address, which need not exist.
    package var sourceKey: ThrottleKey {
        ThrottleKey(provider: self.mail[.provider] ?? "", source: self.mail[.source] ?? "")
    }
}

extension SourceFault {
    fileprivate init?(_ kind: FailureKind?, _ verdict: Verdict) {
        if kind == .spf {
            self = .spf
        } else if kind == .unauthenticated, verdict.reply.mayConcernSPF {
            self = .unauthenticated
        } else if kind == .hostName {
            self = .hostName
        } else if kind == .listed || kind == .throttled, verdict.replyClass == .reputationBlock,
            verdict.scope == .source
        {
            self = .block
        } else {
            return nil
        }
    }
}

extension Verdict {
    /// Sends the mail to another address without costing an attempt. Mail that keeps coming back,
    /// because the leader sees no other address, waits twice as long each time.
    package mutating func leave(_ attempt: Attempt, for cause: ThrottleKey) {
        let returns = min(attempt.earlier[number: .returns] ?? 0, 16)
        let delay = returns == 0 ? Duration.zero : .seconds(1 << returns)
        self.facts[text: .leaves] = attempt.mail[.source]
        self.facts[number: .returns] = returns + 1
        for fact in [VerdictFact.nextNode, .deferredFrom, .moveReason] {
            self.facts[number: fact] = nil
        }
        if self.facts[text: .source].flatMap({ IPAddress($0) }) != nil {
            self.facts[text: .source] = nil
        }
        self.wait(for: cause, until: attempt.time + min(delay, Threshold.Limit.longestPause))
    }

    /// Keeps an earlier refusal of another address through a deferral that has a different cause.
    /// The message then stays away from that address, and its later success is still evidence.
    mutating func keepSourceFault(of attempt: Attempt, after kind: FailureKind?) {
        guard self.kind == .deferred, !self.facts.has(.refusedFrom),
            let fault = attempt.earlier.sourceFault, fault != .block
        else { return }
        self.facts[number: .refusedFor] = fault.rawValue
        // If a second address is refused for the same cause, the first one was no worse.
        guard SourceFault(kind, self) != fault else { return }
        self.facts[text: .refusedFrom] = attempt.earlier[text: .refusedFrom]
    }

    /// A lost DKIM record explains a refusal as unauthenticated, so the address was not at fault.
    mutating func excuseSource() {
        guard self.facts.sourceFault == .unauthenticated else { return }
        self.facts[text: .refusedFrom] = nil
        self.facts[number: .refusedFor] = nil
        self.facts[text: .leaves] = nil
        self.facts[number: .returns] = nil
    }

    /// Creates the verdict for mail that must use another address than that of `attempt`.
    package init(leaving attempt: Attempt, for cause: ThrottleKey) {
        let reply = Reply(451, EnhancedCode(4, 4, 0), "not tried: it needs another source address")
        self.init(untried: reply, earlier: attempt.earlier, for: cause, until: attempt.time)
        self.leave(attempt, for: cause)
    }

    /// Creates the verdict for mail whose addresses an operator has all paused.
    ///
    /// The leader wakes the mail when a pause ends or its pool gains an address.
    package init(pausedBy charge: Charge, _ attempt: Attempt) {
        let text = "not tried: an operator has paused all source addresses for this mail"
        self.init(
            untried: Reply(451, EnhancedCode(4, 4, 0), text), earlier: attempt.earlier,
            for: charge.key, until: attempt.endOfSleep)
    }

    /// Creates the verdict for mail whose address a throttle record stops until the given time.
    ///
    /// - Parameter mayLeave: the provider blocks the address, or nothing binds the mail to it.
    package init(
        stoppedBy key: ThrottleKey, _ reply: Reply, until: QueueTime, mayLeave: Bool,
        _ attempt: Attempt
    ) {
        self.init(untried: reply, earlier: attempt.earlier, for: key, until: until)
        self.facts[number: .nextNode] = nil
        guard mayLeave, attempt.substitute != .none, key.source == attempt.mail[.source],
            !attempt.earlier.keepsAddress(isBulk: attempt.isBulk)
        else { return }
        guard attempt.substitute == .stopped else {
            self.leave(attempt, for: key)
            return
        }
        // Another address may open first, and the leader watches only the record of this one.
        let recheck = (attempt.time + .seconds(60)).roundedUp(to: Threshold.Limit.longestPause)
        self.wait(for: key, until: min(until, recheck))
    }
}

extension NodeJudge {
    /// Records a refusal of the source address, and decides where the message goes next.
    mutating func reviewSource(
        _ verdict: inout Verdict, _ kind: FailureKind?, _ judgement: Judgement, _ attempt: Attempt
    ) {
        guard let kind else { return }
        if !attempt.isAtSmartHost, [.spf, .hostName, .listed].contains(kind) {
            self.noteRefusal(kind, verdict.reply, isVague: judgement.isVague, attempt)
        }
        guard !attempt.isAtSmartHost,
            let fault = SourceFault(kind, verdict)
        else { return }
        Self.retryElsewhere(&verdict, after: fault, attempt)
    }

    /// Tells the judge of the refusal that this accepted message has had at another address.
    mutating func noteSourceRescue(_ attempt: Attempt) {
        guard let source = attempt.earlier[text: .refusedFrom], source != attempt.mail[.source],
            let fault = attempt.earlier.sourceFault, fault != .block
        else { return }
        var refused = attempt.mail
        refused[.source] = source
        refused[.node] = nil
        let failure = FailedAttempt(
            fault == .hostName ? .hostName : .spf, refused, message: attempt.message,
            recipient: attempt.recipient)
        for finding in self.judge.failed(failure, at: attempt.begunAt) {
            self.raise(finding, reason: nil, at: attempt.time)
        }
    }

    /// Raises, renews or ends the charge for what this node's own DNS lookups say of an address.
    ///
    /// - Parameters:
    ///   - senderDomain: the domain whose SPF record was checked, or nil for the host name.
    ///   - problem: nil if the DNS is right.
    package mutating func noteOwnCheck(
        source: String, senderDomain: String?, problem: String?, at time: QueueTime
    ) {
        var attributes: Attributes = [.source: source]
        attributes[.senderDomain] = senderDomain?.lowercased()
        // Many providers check neither, so their acceptance proves nothing. No provider has this
        // name, and therefore no message probes or ends the charge.
        let finding = Finding(
            senderDomain == nil ? .nameByLookup : .spfByLookup, attributes, providers: ["(dns)"])
        let reason = problem.map { Reply(451, EnhancedCode(4, 7, 0), $0) }
        guard var charge = self.charges[Charge(finding, reason: nil, at: time).key],
            charge.isInForce(at: time)
        else {
            if let reason { self.raise(finding, reason: reason, at: time) }
            return
        }
        if let reason {
            guard charge.until <= time else { return }
            charge.refuseProbe(reason, at: time)
        } else {
            charge.end(at: time)
        }
        self.store(charge)
    }

    /// Keeps the charges of a source in force under its new name.
    package mutating func moveCharges(from former: String, to source: String, at time: QueueTime) {
        for charge in self.charges.all(at: time) where charge.attributes[.source] == former {
            var moved = charge.moved(to: source, at: time)
            let known = self.charges[moved.key]
            moved.version = known?.version ?? 0
            if known?.isInForce(at: time) != true { self.store(moved) }
            self.end(charge, at: time)
        }
    }

    private mutating func noteRefusal(
        _ kind: FailureKind, _ reply: Reply, isVague: Bool, _ attempt: Attempt
    ) {
        // A listed IPv6 network says nothing about the node's IPv4 address, and has its own pause.
        if kind == .listed, attempt.usesUnstatedIPv6 { return }
        // Mail that has no other address is no probe, but it shows that the cause still holds.
        for var charge in self.charges.covering(attempt.mail, at: attempt.time)
        where charge.rule.threshold.kind == kind && charge.until <= attempt.time {
            guard charge.attributes.takesEvidence(from: attempt.mail) else { continue }
            charge.refuseProbe(reply, at: attempt.time)
            self.store(charge)
        }
        var failure = FailedAttempt(
            kind, attempt.mail, message: attempt.message, recipient: attempt.recipient)
        // A reply that names only a list may mean the sender's domain or a link in the message.
        let words = reply.summary.split { !$0.isHexDigit && $0 != "." && $0 != ":" }
        let source = attempt.mail[.source] ?? ""
        let spellings = [source, "\(source).", "\(source):", ":\(source)"]
        let hasAddress = words.contains { spellings.contains(String($0)) }
        if kind == .listed, !isVague || hasAddress { failure.named = [.source] }
        for finding in self.judge.failed(failure, at: attempt.now) {
            self.raise(finding, reason: reply, at: attempt.time)
        }
    }

    /// Gives the message its one retry from another address. A move after a block or an unclear
    /// refusal leaves the retry after SPF, so that the move cannot make the message bounce.
    private static func retryElsewhere(
        _ verdict: inout Verdict, after fault: SourceFault, _ attempt: Attempt
    ) {
        let earlier = attempt.earlier.sourceFault
        let origin = attempt.earlier[text: .refusedFrom]
        let hasRetry =
            earlier == nil || earlier == .block || earlier == .unauthenticated && fault != earlier
        let mayMove =
            fault == .block
            ? earlier == nil && attempt.mayLeaveAfterBlock
            : hasRetry && attempt.substitute != .none
        if mayMove {
            verdict.facts[text: .refusedFrom] = attempt.mail[.source]
            verdict.facts[number: .refusedFor] = fault.rawValue
            return verdict.leave(attempt, for: attempt.sourceKey)
        }
        // The other addresses were out of reach, so the message has not had its retry yet.
        let isBack =
            fault != .block && origin == attempt.mail[.source] && attempt.substitute != .none
        if isBack {
            verdict.kind = .deferred
            verdict.facts[text: .leaves] = origin
        }
        guard verdict.kind == .deferred, let earlier else { return }
        verdict.facts[number: .refusedFor] = earlier.rawValue
        if isBack { verdict.facts[text: .refusedFrom] = origin }
    }
}
