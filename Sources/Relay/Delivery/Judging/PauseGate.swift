// PauseGate.swift - returns paused mail to the queue before a connection opens for it.
//
// A provider that blocks us should not even see connections, except for one probe after each pause.
// A "way" is a source address together with a host. A batch waits if all its ways are paused.
//
// Cost      mail for a provider without charges builds no attributes.
// See       NodeJudge+Pauses.swift, which begins the pauses.

import Charges
import NIOCore
import NodeAPI
import Primitives
import QueueModel
import SMTP
import Throttle

struct PauseGate {
    let destination: Destination

    private var owner: DeliveryLoop { self.destination.owner }
    private var provider: ProviderQueue { self.destination.provider }

    func attempt(of lease: Lease, _ sendingIP: SendingIP, _ host: PlannedHost) -> Attempt {
        var attempt = self.owner.attempt(
            of: lease, at: sendingIP.key.provider, from: self.source(sendingIP, host))
        attempt.mail[.family] = host.family.rawValue
        attempt.probed = lease.probedCharge
        attempt.hasOverflow = sendingIP.hasOverflow && attempt.mail[.stream] != "bulk"
        attempt.domains = DomainContext(
            records: self.provider.records, nodes: self.owner.throttle?.nodes ?? 1)
        attempt.domains.signingDomains = self.owner.signingDomains(of: lease)
        attempt.domains.hasTurn = lease.hasDomainTurn
        if let domains = attempt.domains.signingDomains, !domains.isEmpty {
            attempt.mail[.signingDomain] = domains.joined(separator: " ")
        }
        return attempt
    }

    /// Returns the verdict for mail that must not take this way now. A probe begins with this call.
    func admit(_ lease: Lease, _ sendingIP: SendingIP, _ host: PlannedHost) -> Verdict? {
        if let record = self.recordedPause(sendingIP, host) {
            return self.verdict(for: lease, stoppedBy: record)
        }
        guard let attempt = self.chargedAttempt(of: lease, sendingIP, host) else { return nil }
        switch self.owner.judge.with({ $0.admit(attempt) }) {
        case .free: return nil
        case .probe(let charge):
            lease.probedCharge = charge.key
            return nil
        case .waits(let charge, let until):
            return self.owner.judge.with { $0.verdict(waitingFor: charge, until: until, attempt) }
        }
    }

    func isPaused(_ batch: RecipientBatch?, _ sendingIP: SendingIP, _ host: PlannedHost) -> Bool {
        guard let lease = batch?.lease else { return false }
        if self.recordedPause(sendingIP, host) != nil { return true }
        guard let attempt = self.chargedAttempt(of: lease, sendingIP, host),
            case .waits = self.owner.judge.with({ $0.admission(of: attempt) })
        else { return false }
        return true
    }

    /// Whether the charge that the lease probes covers this connection's way.
    func isProbed(by lease: Lease, on connection: ClientConnection) -> Bool {
        guard let key = lease.probedCharge else { return false }
        let mail = self.attempt(of: lease, connection.sendingIP, connection.host).mail
        return self.owner.judge.with { $0.charges[key] }?.attributes.covers(mail) == true
    }

    /// If all ways of the batch are paused, returns one of them.
    func closedWay(of batch: RecipientBatch, _ now: NIODeadline) -> (SendingIP, PlannedHost)? {
        var closed: (SendingIP, PlannedHost)?
        for family in AddressFamily.allCases {
            let host = self.destination.hosts.up(now).first {
                $0.family == family && self.destination.hosts.may(batch, goTo: $0, now)
            }
            guard let host else { continue }
            for sendingIP in self.destination.sources.all
            where sendingIP.carries(family) && !sendingIP.isStopped(at: now) {
                guard self.isPaused(batch, sendingIP, host) else { return nil }
                closed = closed ?? (sendingIP, host)
            }
        }
        return closed
    }

    /// Returns the batch that needs the next connection, after any paused mail has been sent back.
    ///
    /// - Parameter isOpening: a connection is already being opened, so a probe needs no other.
    func nextAdmitted(isOpening: Bool, _ now: NIODeadline) -> RecipientBatch? {
        // A connection without mail cannot show that a provider accepts mail again.
        if self.destination.key.isProbe,
            self.owner.judge.pauses(of: self.provider.name).contains(where: {
                [nil, self.destination.name].contains($0.attributes[.route])
            })
        {
            for batch in self.destination.takeAll() { self.owner.giveBack(batch) }
        }
        func next() -> RecipientBatch? {
            let isNext = { (batch: RecipientBatch) in !isOpening || batch.lease?.probedCharge == nil
            }
            return self.destination.moved.first(where: isNext) ?? self.destination.fresh.first(
                where: isNext)
                ?? self.destination.fresh.first
        }
        guard let first = next(), self.closedWay(of: first, now) != nil else { return next() }
        for batch in self.destination.take(where: { self.closedWay(of: $0, now) != nil }) {
            if let lease = batch.lease, let (sendingIP, host) = self.closedWay(of: batch, now),
                let verdict = self.admit(lease, sendingIP, host)
            {
                self.destination.returnUntried(batch, verdict)
            } else {
                self.destination.putBack(batch)
            }
        }
        return next()
    }

    private func source(_ sendingIP: SendingIP, _ host: PlannedHost) -> String {
        sendingIP.address?.description ?? self.owner.routing.pools.node.source(for: host.address)
    }

    /// Returns nil if no charge applies. Only an operator's pause stops a probe that has begun.
    private func chargedAttempt(of lease: Lease, _ sendingIP: SendingIP, _ host: PlannedHost)
        -> Attempt?
    {
        guard self.owner.judge.isCharged(lease.delivery, at: sendingIP.key.provider),
            self.destination.hostOptions.dialect == .smtp
        else { return nil }
        var attempt = self.attempt(of: lease, sendingIP, host)
        let charges = self.owner.judge.with { $0.charges.covering(attempt.mail, at: attempt.time) }
        let isProbe = charges.contains { $0.key == lease.probedCharge }
        guard charges.contains(where: { !isProbe || $0.rule == .pausedByOperator }) else {
            return nil
        }
        self.compareSources(&attempt, of: lease)
        return attempt
    }

    /// A throttle record that was stored below feature level 6 may hold the pause of one family or
    /// of one node's address.
    private func recordedPause(_ sendingIP: SendingIP, _ host: PlannedHost) -> ThrottleRecord? {
        guard sendingIP.address == nil else { return nil }
        return self.provider.stoppedRecords.first {
            [host.family.rawValue, self.source(sendingIP, host)].contains($0.key.source)
        }
    }

    /// Tells the attempt about the other addresses of its pool that reach one of these hosts.
    func compareSources(_ attempt: inout Attempt, of lease: Lease) {
        let families = Set(self.destination.hosts.up(self.owner.now).map(\.family))
        let own = attempt.mail[.source]
        let places = self.owner.places(for: lease, at: self.provider.name).filter {
            $0.source == own || AddressFamily(source: $0.source).map(families.contains) ?? true
        }
        attempt.compare(with: places, charges: self.owner.judge.with { $0.charges })
    }

    func verdict(for lease: Lease, stoppedBy record: ThrottleRecord) -> Verdict {
        if let waiting = self.waitingVerdict(for: lease, stoppedBy: record) { return waiting }
        var verdict = record.verdict
        if self.destination.key.source != nil || self.destination.key.family != nil
            || lease.keepsAddress
            || lease.opinion.isBound
        {
            verdict.facts = lease.delivery.throttling.earlier
            verdict.facts[number: .nextNode] = nil
        }
        return verdict
    }

    /// Returns the verdict for mail that a throttle record stops, which costs no attempt. Returns
    /// nil if the stop has ended.
    private func waitingVerdict(for lease: Lease, stoppedBy record: ThrottleRecord) -> Verdict? {
        var attempt = self.owner.attempt(of: lease, at: self.provider.name, from: record.key.source)
        guard let until = record.stop(at: attempt.time) else { return nil }
        self.compareSources(&attempt, of: lease)
        // The record for all nodes or for one family names no address that the mail could leave.
        let isOfAddress = record.key.isOfNode || IPAddress(record.key.source) != nil
        let isBound =
            self.destination.key.source != nil || lease.keepsAddress || lease.opinion.isBound
        let mayLeave = isOfAddress && (!isBound || ThrottleState(record).alerts)
        return Verdict(
            stoppedBy: record.key, record.verdict.reply, until: until, mayLeave: mayLeave, attempt)
    }

    // MARK: - Standing rules; see RuledMail.swift

    func ruleVerdict(for lease: Lease) -> Verdict? {
        guard lease.delivery.work.throttling.ruledProviders.contains(self.provider.name) else {
            return nil
        }
        return Verdict(ruledAt: self.provider.name, earlier: lease.delivery.throttling.earlier)
    }

    /// Checks the mail that has waited for the lookup, so that no connection is opened for it.
    func returnRuledMail() {
        for batch in self.destination.take(where: { $0.lease.flatMap(self.ruleVerdict) != nil }) {
            guard let verdict = batch.lease.flatMap(self.ruleVerdict) else { continue }
            self.destination.filing.fileDeferred(batch)
            self.owner.conclude(batch, verdict)
        }
    }
}

extension ThrottleRecord {
    /// For mail that is not attempted because of this record.
    var verdict: Verdict {
        let who = self.key.senderDomain.map(String.init) ?? self.key.source
        let why =
            self.reason.map { "is paused after: \($0.summary)" }
            ?? "has used today's warm-up allowance"
        let text = "mail \(who.isEmpty ? "" : "from \(who) ")to \(self.key.provider) \(why)"
        return Verdict(.deferred, Reply(451, EnhancedCode(4, 7, 0), text))
    }
}
