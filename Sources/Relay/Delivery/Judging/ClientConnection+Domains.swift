// ClientConnection+Domains.swift - gives the judge what it needs to know about a message's domains.
//
// The signing domains are known only after signing. A message therefore passes the gate twice:
// when a connection takes the message, and just before its transaction.
//
// Cost      mail for a provider without limited domains or charges builds no attributes.
// See       Throttle/Judging/NodeJudge+Domains.swift, which decides.

import DKIM
import MailQueue
import NIOCore
import NodeAPI
import Primitives
import SMTP
import Throttle

extension ClientConnection {
    /// A message may bring any number of signatures, and a verdict keeps their domains.
    private static let signingDomainsMax = 4

    func addDomains(of lease: Lease, to attempt: inout Attempt) {
        attempt.domains = DomainContext(
            records: self.destination.provider.records, nodes: self.owner.throttle?.nodes ?? 1)
        attempt.domains.signingDomains = self.signingDomains(of: lease)
        attempt.domains.hasTurn = lease.hasDomainTurn
        attempt.mail[.signingDomain] = attempt.domains.signingDomains?.first
    }

    /// Adds what only the refusal of a domain needs.
    func addComparison(for lease: Lease, to attempt: inout Attempt) {
        let provider = self.destination.provider
        let isOther = { (piece: Piece) in
            piece.lease.map {
                $0.delivery.throttling.sender == lease.delivery.throttling.sender
                    && $0.delivery.id.message != lease.delivery.id.message
            } ?? false
        }
        attempt.domains.isAlone = !provider.destinations.contains {
            $0.fresh.contains(where: isOther) || $0.moved.contains(where: isOther)
                || $0.connections.compactMap(\.current).contains(where: isOther)
        }
        let reached = provider.egresses.reduce(0) { $0 + Int($1.reachedRate) }
        attempt.domains.providerRate = UInt32(clamping: reached * attempt.domains.nodes)
    }

    /// Returns the verdict for mail that must wait for a limit of its domain, or nil.
    func domainVerdict(for lease: Lease) -> Verdict? {
        let provider = self.destination.provider
        guard provider.limitsDomains else { return nil }
        guard self.owner.judge.hasCharges else {
            return provider.pause(ofSender: lease.delivery.sender)?.verdict
        }
        let attempt = self.attempt(of: lease)
        let verdict = self.owner.judge.with { $0.admitDomain(attempt) }
        if verdict == nil, attempt.domains.signingDomains != nil { lease.hasDomainTurn = true }
        return verdict
    }

    /// Returns a signed message to the queue if the message must wait for one of its domains.
    ///
    /// - Returns: whether the piece is settled.
    func holdsBackSigned(_ piece: Piece) -> Bool {
        guard let lease = piece.lease else { return false }
        var verdict = self.domainVerdict(for: lease)
        if verdict == nil, lease.signedWith != nil, var waiting = self.chargeVerdict(for: lease) {
            self.attempt(of: lease).noteSigners(in: &waiting)
            verdict = waiting
        }
        guard let verdict else { return false }
        self.opened = nil
        self.egress.cancelBeginning()
        self.destination.fileDeferred(piece)
        self.owner.conclude(piece, verdict)
        return true
    }

    /// Returns the key whose record authenticates the message, even if the key has stopped signing
    /// because the record is gone.
    func mainKey(of lease: Lease) -> KnownKey? {
        guard let (choice, author) = lease.signedWith, choice.reason != .alreadySigned else {
            return nil
        }
        guard choice.reason == .noRecord || choice.reason == .recordDiffers, let author else {
            return choice.keys.first
        }
        return self.owner.signer?.keys.newestKey(for: author)
    }

    /// Returns the domain of the main key first, or nil if the message is not signed yet.
    private func signingDomains(of lease: Lease) -> [String]? {
        guard lease.dkim != nil else {
            let known = lease.delivery.throttling.earlier[text: .signedBy]
            return known?.split(separator: " ").map(String.init)
        }
        guard let (choice, author) = lease.signedWith else { return [] }
        var names = self.mainKey(of: lease).map { [$0.name] } ?? []
        names += choice.keys.map(\.name)
        names += author?.signedBy ?? []
        var domains: [String] = []
        for name in names
        where domains.count < Self.signingDomainsMax && !domains.contains(name.domain) {
            domains.append(name.domain)
        }
        return domains
    }
}
