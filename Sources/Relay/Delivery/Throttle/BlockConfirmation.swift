// BlockConfirmation.swift - pauses or slows a provider only for what unrelated mail confirms.
//
// Takes     refusals that concern our address; accepted messages; the provider's waiting mail.
// Gives     whether to react. While a refusal is not confirmed, the least related mail goes next.
// Never     asks other nodes: each confirms from its own mail, and then pauses the provider for
//           all.
// See       Confirmation.swift (the rule); Docs/Guides/Throttling.md#throttling.

import MailQueue
import NIOCore
import NodeAPI
import Primitives
import SMTP
import Throttle

/// The evidence of one loop about its source addresses. It outlives destinations and egresses.
struct PauseEvidence {
    var judge = Judge.ofPauses
    /// The slots are fixed, so that a success allocates nothing. A collision only loses evidence.
    private var recent = [(key: Int, clients: RecentClients)](
        repeating: (0, RecentClients()), count: 1024)

    subscript(clientsAt key: ThrottleKey) -> RecentClients {
        get {
            let hash = key.hashValue
            let slot = self.recent[hash & (self.recent.count - 1)]
            return slot.key == hash ? slot.clients : RecentClients()
        }
        set {
            let hash = key.hashValue
            self.recent[hash & (self.recent.count - 1)] = (hash, newValue)
        }
    }
}

extension Lease {
    /// The class of the last attempt's refusal, if that concerned our address.
    var earlierRefusal: ReplyClass? {
        let earlier = self.delivery.throttling.earlier
        guard let scope = earlier[number: .scope], let kind = earlier[number: .replyClass],
            [ReplyScope.source, .provider].contains(where: { $0.rawValue == scope })
        else { return nil }
        return ReplyClass(rawValue: UInt8(clamping: kind)).flatMap { $0 == .temporary ? nil : $0 }
    }

    /// Whether this is incoming mail, or a report about incoming mail.
    var isIncoming: Bool { self.delivery.throttling.sender == Sender.incomingNumber }

    /// The attributes that say whose mail it is.
    var senderAttributes: Attributes {
        var mail: Attributes = [.client: String(self.delivery.throttling.sender)]
        mail.setSender(self.delivery.sender)
        return mail
    }

    fileprivate func distance(to other: Lease) -> Distance {
        if self.delivery.throttling.sender != other.delivery.throttling.sender {
            return .otherClient
        }
        let isSame = self.delivery.sender.lowercased() == other.delivery.sender.lowercased()
        return isSame ? .sameSender : .otherAddress
    }
}

extension ClientConnection {
    /// A provider judges the two address families of one throttle record separately.
    private func pauseAttributes(of lease: Lease) -> Attributes {
        var mail = lease.senderAttributes
        mail[.provider] = self.egress.key.provider
        mail[.source] = self.egress.key.source + (self.host.address.isV4 ? "/4" : "/6")
        return mail
    }

    /// Notes a refusal that concerns our address.
    ///
    /// - Returns: whether to react to it.
    func confirms(
        _ reply: MaskedReply, _ judgement: Judgement, at stage: ReplyStage,
        of refused: (lease: Lease, recipient: String), _ throttle: any ThrottleSource
    ) -> Bool {
        let (lease, now) = (refused.lease, Instant(.now()))
        var failure = FailedAttempt(
            .limited, self.pauseAttributes(of: lease), message: lease.delivery.id.message,
            recipient: refused.recipient)
        if case .pause = judgement.action { failure.kind = .blocked }
        failure.isRepeated = lease.earlierRefusal == judgement.replyClass
        let other = self.leastRelated(to: lease)
        var known = PauseCircumstances()
        let tuners = [self.egress.tuner, self.gate?.tuner].compactMap { $0 }
        if let paused = tuners.first(where: { $0.isProbing(after: judgement) }) {
            known.isProbe = true
            known.othersHadTurn =
                throttle.nodes == 1 || failure.kind != .blocked
                || throttle.now >= paused.record.pausedUntil + Threshold.Limit.probeTurn
        }
        let domain = failure.mail[.senderDomain] ?? ""
        known.isOfSource =
            stage == .mail && !reply.hasEcho && !judgement.isVague
            && (domain.isEmpty || !reply.whole.summary.lowercased().contains(domain))
        known.waiting = other?.distance
        // Without a charge on the refused client, only a pause of the address can stop a mailing.
        // A smart host judges our login, which all clients share.
        // A lower limit on connections or messages stops nobody, so it needs no second client.
        known.isMild = judgement.action == .fewerConnections || judgement.action == .fewerMessages
        // At one connection, the next step would be a pause of all mail.
        if lease.isIncoming, judgement.action == .fewerConnections {
            known.isMild = self.egress.tuner.connections > 1
        }
        known.hasOtherClient =
            !known.isMild && self.owner.judge.hasCharges && self.hostRole != .smartHost
            && self.owner.pauses[clientsAt: self.egress.key]
                .hasOther(than: lease.delivery.throttling.sender, at: now)

        let isConfirmed = self.owner.pauses.judge.confirmsPause(failure, known, at: now)
        let chargesClient = known.hasOtherClient || lease.isIncoming && !known.isMild
        if !isConfirmed, chargesClient, !failure.isRepeated {
            var attempt = self.attempt(of: lease)
            attempt.recipient = refused.recipient
            self.describeSource(&attempt, of: lease)
            self.owner.judge.with {
                $0.noteUnconfirmedBlock(
                    reply.whole, attempt, kind: failure.kind, waiting: known.waiting)
            }
        }
        if !isConfirmed, let other, other.distance > .sameSender {
            let pieces = other.destination.take { $0.lease === other.lease }
            for piece in pieces.reversed() { other.destination.putBack(piece) }
        }
        return isConfirmed
    }

    func noteAccepted(_ lease: Lease) {
        let (key, begunAt) = (self.egress.key, Instant(self.begunAt))
        self.owner.pauses[clientsAt: key].accepted(lease.delivery.throttling.sender, at: begunAt)
        guard self.owner.pauses.judge.isWatching(key.provider) else { return }
        self.owner.pauses.judge.succeeded(
            self.pauseAttributes(of: lease), begunAt: begunAt, at: Instant(.now()))
    }

    /// Finds the least related mail that waits for this egress or is under way, and was not refused
    /// yet. Incoming mail is compared only with incoming mail.
    private func leastRelated(
        to refused: Lease
    ) -> (destination: Destination, lease: Lease, distance: Distance)? {
        var best: (destination: Destination, lease: Lease, distance: Distance)?
        for destination in self.destination.provider.destinations
        where destination.isFinding || destination.uses(self.egress) {
            let running = destination.connections.compactMap(\.current)
            for piece in running + destination.moved + destination.fresh {
                guard let lease = piece.lease,
                    lease.delivery.id.message != refused.delivery.id.message,
                    lease.earlierRefusal == nil, lease.isIncoming == refused.isIncoming
                else { continue }
                let distance = refused.distance(to: lease)
                if distance == .otherClient { return (destination, lease, distance) }
                if best.map({ distance > $0.distance }) ?? true {
                    best = (destination, lease, distance)
                }
            }
        }
        return best
    }
}
