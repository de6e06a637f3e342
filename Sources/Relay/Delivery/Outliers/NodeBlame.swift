// NodeBlame.swift - what a connection's results say about this node.
//
// A failure may lie with this node and not with the host. For example, a firewall drops the packets
// of one node, while its peers reach the same host. This type reports such evidence to the queue,
// and says which node retries the mail.
//
// Never     sends mail to another node at once if the host may have accepted it.

import MailPolicy
import NIOCore
import Networking
import NodeAPI
import Primitives
import QueueModel
import SMTP
import Throttle

/// Notices a write that the host does not acknowledge. A slow host acknowledges what it gets, so it
/// is not mistaken for a loss.
struct LossDetector {
    private var write: (state: TransmitState, deadline: NIODeadline, since: NIODeadline)?

    /// - Parameter deadline: that of the connection, which every step of the session moves.
    mutating func isLost(_ state: TransmitState, deadline: NIODeadline, _ now: NIODeadline) -> Bool
    {
        guard state.unacknowledgedSegments > 0 else { return false }
        guard let write, write.state == state, write.deadline == deadline else {
            self.write = (state, deadline, now)
            return false
        }
        return now - write.since >= NodeHandover.Limit.silence
    }
}

struct NodeBlame {
    /// The usual delay of greylisting.
    private static let greylistingAge = Duration.seconds(300)

    let contact: HostContact

    func noteSymptom(of failure: ClientFailure) {
        let symptom: Symptom =
            switch failure.stage {
            case .startTLS, .handshake: .tls
            case .authentication: .signIn
            case .connect, .greeting, .hello, .idle, .mail, .recipient, .data, .body, .finalDot,
                .quit:
                .connection
            }
        self.contact.destination.handover.note(symptom)
        guard failure.speaker == .host, !failure.stage.isTransaction, failure.stage != .idle
        else { return }
        let judgement = self.contact.owner.routing.providers.judge(
            MaskedReply(failure.reply), at: .connect, provider: self.contact.sendingIP.key.provider,
            role: self.contact.hostRole)
        if judgement.replyClass.keepsAddress {
            self.contact.destination.handover.bindToAddress()
        }
    }

    /// - Returns: whether the loss may be this node's.
    @discardableResult
    func reportLoss(of lease: Lease?) -> Bool {
        guard self.contact.proxy == nil, let lease, !lease.opinion.isAlone,
            let path = lease.path
        else { return false }
        let text = "\(self.contact.host.place) does not acknowledge our packets"
        self.contact.owner.leaseSource.report(
            .failed(path, PathFailure(.transfer, text, isStall: true), of: nil))
        return true
    }

    func reportSuccess(_ result: ClientResult, of lease: Lease) {
        let isRescued = lease.earlierNextNode.map { $0 != .same && result.isTaken } ?? false
        guard lease.opinion.awaitsSuccess || isRescued, result[0].isAnswer, let path = lease.path
        else { return }
        let proof: ReachReport.Proof = isRescued ? .rescued : result.isTaken ? .accepted : .answered
        self.contact.owner.leaseSource.report(
            .reached(path, proof, seconds: self.contact.destination.handover.openingSeconds))
    }

    /// Says which node retries a deferred recipient, if this node may be the cause.
    func directed(_ verdict: Verdict, after ending: RecipientEnding, of batch: RecipientBatch)
        -> Verdict
    {
        guard verdict.kind == .deferred, let lease = batch.lease, !lease.opinion.isAlone,
            verdict.replyClass?.keepsAddress != true
        else { return verdict }
        let isUnsent = batch.bodiesSent == 0 && !verdict.facts.has(.unanswered)
        guard let reply = ending.refusal else {
            var verdict = verdict
            // One lost connection does not show that the address of deferred mail is sick.
            let earlier = lease.delivery.work.throttling.earlier
            if lease.opinion.isBound, earlier.has(.replyClass) {
                for fact in [VerdictFact.deferredFrom, .source] {
                    verdict.facts[text: fact] = earlier[text: fact]
                }
                verdict.facts[number: .hasMoved] = earlier[number: .hasMoved]
                return verdict
            }
            let isFirst = isUnsent && lease.opinion.isWanted && lease.earlierNextNode == nil
            verdict.facts[number: .nextNode] =
                (isFirst ? NextNode.anotherAtOnce : .another).rawValue
            return verdict
        }
        if self.contact.destination.hostOptions.isRouted,
            reply.isPermanent || FailureTable.deniesRelay(reply)
        {
            return self.contact.owner.refused(verdict, of: lease, isUnsent: isUnsent)
        }
        // The judge binds a 4xx reply to its address, except for the probe of a refused node.
        // A smart host does not greylist its own clients, so another node retries its deferrals.
        if self.contact.bindsDeferrals, !lease.opinion.isProbe, self.contact.hostRole != .smartHost
        {
            return self.contact.isForeign ? self.contact.bound(verdict, of: lease) : verdict
        }
        guard !reply.isPermanent, verdict.scope != .source, !lease.keepsAddress,
            verdict.facts[text: .source].flatMap({ IPAddress($0) }) == nil,
            !batch.keepsAddress
        else { return verdict }
        var passed = verdict
        passed.facts[number: .nextNode] = self.deferred(batch, of: lease, verdict).rawValue
        return passed
    }

    /// Reports a run of 4yz that name no cause in our address, and says which node tries next.
    /// Only LMTP, smart hosts and a refused node's probe come here.
    private func deferred(_ batch: RecipientBatch, of lease: Lease, _ verdict: Verdict) -> NextNode
    {
        let (isProbe, isFirst) = (lease.opinion.isProbe, lease.earlierNextNode == nil)
        // Greylisting need not say what it is. RFC 3463 §3.4: x.3.z is a fault of the system.
        if !isProbe, self.contact.hostRole != .smartHost, verdict.reply.enhanced?.subject != 3,
            isFirst || SystemClock.wallTime() - lease.delivery.acceptedAt < Self.greylistingAge
        {
            return .same
        }
        let kind = verdict.replyClass ?? .unknown
        guard kind == .temporary || kind == .unknown, let path = lease.path else { return .another }
        // The way to a fallback counts and reports for itself.
        let isRun =
            self.contact.destination.host.hop?.fallback == nil
            && self.contact.owner.countDeferral(verdict, of: batch, at: self.contact.destination)
                == .bypass
        if isProbe || isRun, !lease.hasReportedRefusal {
            lease.hasReportedRefusal = true
            let failure = PathFailure(.refused, DeliveryLoop.text(verdict.reply))
            self.contact.owner.leaseSource.report(.failed(path, failure, of: lease.delivery.id))
        }
        // A probe was sent here for our sake, so it must not wait for a retry.
        return isProbe && isFirst ? .anotherAtOnce : .another
    }
}

extension DeliveryLoop {
    /// Reports a refusal by a route's host, and says which node tries next.
    func refused(_ verdict: Verdict, of lease: Lease, isUnsent: Bool) -> Verdict {
        guard !lease.opinion.isAlone else { return verdict }
        let isFirst = lease.earlierNextNode == nil
        // A bounce needs two refusals on a node whose other mail is accepted.
        let isAccepted =
            self.relaying.contains(lease.nextHost)
            && self.failingHosts[lease.nextHost]?.judge.refusesAll != true
        // An outage ends here only when its probe is accepted here.
        let isProbe = verdict.facts.has(.probe)
        var next: NextNode = isProbe || isAccepted && !isFirst ? .same : .another
        if isUnsent, lease.wantsSecondRefusal { next = .anotherAtOnce }
        if let path = lease.path, !lease.hasReportedRefusal {
            lease.hasReportedRefusal = true
            let failure = PathFailure(.refused, Self.text(verdict.reply))
            if lease.earlierNextNode == .anotherAtOnce {
                self.leaseSource.report(.confirmed(path, failure))
            } else if lease.wantsSecondRefusal || lease.opinion.isProbe || isProbe {
                self.leaseSource.report(.failed(path, failure, of: lease.delivery.id))
            }
        }
        var verdict = verdict
        verdict.facts[number: .nextNode] = next.rawValue
        return verdict
    }
}
