// BlockConfirmation.swift - lets a site be paused or slowed only for what unrelated mail confirms.
//
// Takes     refusals that concern our address; accepted messages; the site's waiting mail.
// Gives     whether to react. While a refusal is not confirmed, the least related mail goes next.
// Never     asks other nodes: each confirms from its own mail, and then pauses the site for all.
// See       BlockDetector (the rule); Docs/Guides/Throttling.md#throttling.

import MailQueue
import NIOCore
import NodeAPI
import Pace
import Primitives
import SMTP

/// The block detectors of one loop. They outlive a site's destinations and egresses.
struct BlockDetectors {
    /// When there are this many, the older half goes.
    private static let countMax = 4096

    struct Key: Hashable {
        var pace: PaceKey
        var isV4: Bool
    }

    /// Only a threshold is taken from their order.
    private var all: [Key: BlockDetector] = [:]

    var isEmpty: Bool { self.all.isEmpty }

    subscript(key: Key) -> BlockDetector? {
        get { self.all[key] }
        set {
            if self.all.count >= Self.countMax {
                let median = self.all.values.map(\.heardAt).sorted()[Self.countMax / 2]
                self.all = self.all.filter { $0.value.heardAt > median }
            }
            self.all[key] = newValue
        }
    }
}

extension Lease {
    /// The class of the last attempt's refusal, if that concerned our address.
    var earlierRefusal: ReplyClass? {
        let earlier = self.delivery.pacing.earlier
        guard let scope = earlier[number: .scope], let kind = earlier[number: .replyClass],
            [ReplyScope.source, .site].contains(where: { $0.rawValue == scope })
        else { return nil }
        return ReplyClass(rawValue: UInt8(clamping: kind)).flatMap { $0 == .temporary ? nil : $0 }
    }

    fileprivate func mail(to recipient: String) -> BlockDetector.Mail {
        BlockDetector.Mail(
            self.delivery.id.message, client: self.delivery.pacing.sender,
            sender: self.delivery.sender, recipient: recipient)
    }
}

extension ClientConnection {
    /// After a pause, mail on another node has got its connection within this time.
    private static let probeTurn = Duration.seconds(5)

    private var detectorKey: BlockDetectors.Key {
        BlockDetectors.Key(pace: self.egress.key, isV4: self.host.address.isV4)
    }

    /// Notes a refusal that concerns our address.
    ///
    /// - Returns: whether to react to it.
    func confirms(
        _ reply: MaskedReply, _ judgement: Judgement, at stage: ReplyStage,
        of refused: (lease: Lease, recipient: String), _ pace: any PaceSource
    ) -> Bool {
        let mail = refused.lease.mail(to: refused.recipient)
        let other = self.leastRelated(to: mail)
        var known = BlockDetector.Circumstances()
        if case .pause = judgement.action { known.isBlock = true } else { known.isBlock = false }
        known.isRepeated = refused.lease.earlierRefusal == judgement.replyClass
        let tuners = [self.egress.tuner, self.gate?.tuner].compactMap { $0 }
        if let paused = tuners.first(where: { $0.isProbing(after: judgement) }) {
            known.isProbe = true
            known.othersHadTurn =
                pace.nodes == 1 || !known.isBlock
                || pace.now >= paused.record.pausedUntil + Self.probeTurn
        }
        let domain = Recipient(address: mail.sender).domain
        known.isOfSource =
            stage == .mail && !reply.hasEcho && !judgement.isVague
            && (domain.isEmpty || !reply.whole.summary.lowercased().contains(domain))
        known.waiting = other?.distance

        var detector = self.owner.blockDetectors[self.detectorKey] ?? BlockDetector()
        let isConfirmed = detector.refused(mail, known, at: Instant(.now()))
        self.owner.blockDetectors[self.detectorKey] = detector
        if !isConfirmed, let other, other.distance > .sameSender {
            let pieces = other.destination.take { $0.lease === other.lease }
            for piece in pieces.reversed() { other.destination.putBack(piece) }
        }
        return isConfirmed
    }

    func noteAccepted(_ lease: Lease) {
        guard !self.owner.blockDetectors.isEmpty,
            var detector = self.owner.blockDetectors[self.detectorKey]
        else { return }
        detector.accepted(lease.mail(to: ""), begunAt: Instant(self.begunAt), at: Instant(.now()))
        self.owner.blockDetectors[self.detectorKey] = detector
    }

    /// Finds the least related mail that waits for this egress or is under way, and was not refused
    /// yet.
    private func leastRelated(
        to mail: BlockDetector.Mail
    ) -> (destination: Destination, lease: Lease, distance: BlockDetector.Distance)? {
        var best: (destination: Destination, lease: Lease, distance: BlockDetector.Distance)?
        for destination in self.destination.site.destinations
        where destination.isFinding || destination.uses(self.egress) {
            let running = destination.connections.compactMap(\.current)
            for piece in running + destination.moved + destination.fresh {
                guard let lease = piece.lease, lease.delivery.id.message != mail.message,
                    lease.earlierRefusal == nil
                else { continue }
                let distance = mail.distance(
                    toClient: lease.delivery.pacing.sender, sender: lease.delivery.sender)
                if distance == .otherClient { return (destination, lease, distance) }
                if best.map({ distance > $0.distance }) ?? true {
                    best = (destination, lease, distance)
                }
            }
        }
        return best
    }
}
