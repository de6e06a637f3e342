// Destination+Pauses.swift - returns paused mail to the queue before a connection opens for it.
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

extension Destination {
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

    /// If all ways of the batch are paused, returns one of them.
    func closedWay(of batch: RecipientBatch, _ now: NIODeadline) -> (SendingIP, PlannedHost)? {
        var closed: (SendingIP, PlannedHost)?
        for family in AddressFamily.allCases {
            let host = self.hosts.hosts.first {
                $0.planned.family == family && $0.downUntil <= now
                    && self.may(batch, goTo: $0.planned, now)
            }
            guard let host = host?.planned else { continue }
            for sendingIP in self.sendingIPs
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
        if self.key.isProbe,
            self.owner.judge.pauses(of: self.provider.name).contains(where: {
                [nil, self.name].contains($0.attributes[.route])
            })
        {
            for batch in self.takeAll() { self.owner.giveBack(batch) }
        }
        func next() -> RecipientBatch? {
            let isNext = { (batch: RecipientBatch) in !isOpening || batch.lease?.probedCharge == nil
            }
            return self.moved.first(where: isNext) ?? self.fresh.first(where: isNext)
                ?? self.fresh.first
        }
        guard let first = next(), self.closedWay(of: first, now) != nil else { return next() }
        for batch in self.take(where: { self.closedWay(of: $0, now) != nil }) {
            if let lease = batch.lease, let (sendingIP, host) = self.closedWay(of: batch, now),
                let verdict = self.admit(lease, sendingIP, host)
            {
                self.returnUntried(batch, verdict)
            } else {
                self.putBack(batch)
            }
        }
        return next()
    }

    /// If another host has deferred the batch in this attempt, that reply is the result.
    func returnUntried(_ batch: RecipientBatch, _ verdict: Verdict) {
        self.fileDeferred(batch)
        self.owner.conclude(
            batch, batch.lastVerdict.flatMap { $0.kind == .deferred ? $0 : nil } ?? verdict)
    }

    private func source(_ sendingIP: SendingIP, _ host: PlannedHost) -> String {
        sendingIP.address?.description ?? self.owner.routing.pools.node.source(for: host.address)
    }

    /// Returns nil if no charge applies. Only an operator's pause stops a probe that has begun.
    private func chargedAttempt(of lease: Lease, _ sendingIP: SendingIP, _ host: PlannedHost)
        -> Attempt?
    {
        guard self.owner.judge.isCharged(lease.delivery, at: sendingIP.key.provider),
            self.hostOptions.dialect == .smtp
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
}
