// DeliveryLoop+SmartHosts.swift - keeps mail queued while a route's host may refuse all mail.
//
// Takes     the verdicts of transactions with such hosts; mail that is about to be tried there.
// Gives     deferrals in place of unconfirmed failures; a fault for the status; a retry of the
//           waiting mail once the host accepts again.
// See       RouteJudge (the rules); RefusalCause.

import Charges
import Logging
import NIOCore
import Networking
import NodeAPI
import Primitives
import QueueModel
import SMTP
import Throttle

/// What a loop knows of a host that has deferred mail, or of a smart host that has refused mail.
final class FailingHost {
    fileprivate enum Limit {
        /// Queue groups that are retried after an outage. Others keep their schedule.
        static let groups = 100
        /// Between two such retries, for each deferral before the first. A host that keeps
        /// changing its answer must not keep the queue busy with a large backlog.
        static let retryPause = TimeAmount.milliseconds(10)
        /// Such a retry also clears the caches of all nodes.
        static let leastRetryPause = TimeAmount.seconds(60)
        static let sweepInterval = TimeAmount.hours(1)
    }

    var judge: RouteJudge
    /// A host that has only deferred mail is forgotten at its next success.
    fileprivate var hasRefused = false
    fileprivate var groups: Set<String> = []
    fileprivate var deferrals: Int64 = 0
    fileprivate var owesRetry = false
    fileprivate var nextRetry = NIODeadline.distantPast
    fileprivate var nextSweep: NIODeadline

    fileprivate init(_ name: String, _ routing: Routing, _ now: NIODeadline) {
        self.nextSweep = now + Limit.sweepInterval
        self.judge = RouteJudge(name, longestRetry: routing.longestRetry)
    }

    fileprivate func noteDeferral(of lease: Lease) {
        self.deferrals += 1
        self.owesRetry = self.owesRetry || self.judge.refusesAll
        if self.groups.count < Limit.groups { self.groups.insert(lease.delivery.destination) }
    }
}

extension Lease {
    func mail(at position: Int) -> RouteJudge.Mail {
        .init(self.delivery.id.message, recipient: self.delivery.recipients[position].index)
    }
}

extension DeliveryLoop {
    func failingHost(_ name: String) -> FailingHost {
        if let host = self.failingHosts[name] { return host }
        if self.failingHosts.count >= Threshold.Limit.hosts {
            self.failingHosts = self.failingHosts.filter(\.value.hasRefused)
        }
        let host = FailingHost(name, self.routing, self.now)
        self.failingHosts[name] = host
        return host
    }

    /// Call after the refusals of the same transaction have been reviewed.
    func noteAccepted(_ batch: RecipientBatch, _ result: ClientResult, on contact: HostContact) {
        let name = contact.destination.name
        guard !self.failingHosts.isEmpty, let host = self.failingHosts[name] else { return }
        if host.judge.endDeferrals() { self.service?.closeCircuit(for: name) }
        guard host.hasRefused else {
            self.failingHosts[name] = nil
            return
        }
        guard contact.hasCurrentRoute, let lease = batch.lease else { return }
        for i in 0..<batch.positions.count where result[i].isTaken {
            host.judge.accepted(
                lease.mail(at: batch.positions[i]), from: lease.senderAttributes,
                begunAt: Instant(contact.begunAt), at: Instant(self.now))
        }
        self.noteSuccess(at: contact.destination)
    }

    /// Defers a recipient whose 5yz from a route's host is not known to be its own.
    func reviewed(
        _ verdict: Verdict, _ refusal: SmartHostRefusal, of batch: RecipientBatch, at position: Int,
        on connection: ClientConnection
    ) -> Verdict {
        guard let lease = batch.lease, refusal.cause != .plain else { return verdict }
        var deferred = verdict
        deferred.kind = .deferred
        guard connection.contact.hasCurrentRoute else { return deferred }
        let host = self.failingHost(connection.destination.name)
        host.hasRefused = true
        let message = lease.delivery.id.message
        // If the host took the message for other recipients, it did so after this refusal.
        let time = Instant(refusal.isPartial ? connection.contact.begunAt : self.now)
        if refusal.cause == .content, !host.judge.refusesAll {
            host.judge.refused(message, from: lease.senderAttributes, at: time)
            return verdict
        }
        // A repeated refusal counts too: after one stray success, the outage may go on.
        let mayFail = verdict.kind == .failed && refusal.cause != .temporary
        if mayFail, !refusal.isPartial {
            host.judge.refused(message, from: lease.senderAttributes, at: time)
        }
        let isFinal = host.judge.isFinal(
            lease.mail(at: position), refusal.wording, successBefore: batch.successBefore, at: time)
        if isFinal, mayFail { return verdict }
        if !mayFail, !refusal.isPartial, !isFinal {
            host.judge.refused(message, from: lease.senderAttributes, at: time)
        }
        host.noteDeferral(of: lease)
        if verdict.replyClass == .badMailbox || verdict.replyClass == .inactiveMailbox {
            deferred.facts[number: .replyClass] = UInt64(ReplyClass.unknown.rawValue)
            deferred.facts[number: .scope] = UInt64(ReplyScope.message.rawValue)
        }
        if self.throttle != nil, !verdict.facts.has(.wait),
            batch.bodiesSent > 0 || !lease.wantsSecondRefusal,
            let wait = host.judge.probeWait(of: message, at: time)
        {
            deferred.facts[number: .wait] = UInt64(max(1, wait.inMilliseconds / 1000))
            deferred.facts[number: .probe] = 1
        }
        if host.judge.refusesAll {
            let index = (0..<batch.positions.count).first { batch.positions[$0] == position }
            self.noteRefusesAll(connection, verdict, at: index ?? 0)
        }
        return deferred
    }

    /// - Returns: the verdict for a lease that waits untried; nil: it may be tried.
    func holdBack(_ lease: Lease, firstAt position: Int) -> Verdict? {
        guard !self.failingHosts.isEmpty, !lease.isProbe,
            let host = self.failingHosts[lease.nextHost],
            host.judge.refusesAll, !lease.opinion.isProbe
        else { return nil }
        // No message expires untried.
        let delivery = lease.delivery
        let left = delivery.acceptedAt + self.routing.expire - SystemClock.wallTime()
        guard delivery.limit == nil, left > host.judge.probeInterval else { return nil }
        let mail = lease.mail(at: position)
        switch host.judge.admission(of: mail, from: lease.senderAttributes, at: Instant(self.now)) {
        case .free: return nil
        case .probe:
            lease.isProbe = true
            return nil
        case .waits:
            host.noteDeferral(of: lease)
            // The host's reply may name another sender's mail, so only the status repeats it.
            let text = "not tried: the next host refuses mail and accepts none"
            let verdict = Verdict(.deferred, Reply(451, EnhancedCode(4, 4, 0), text))
            return self.waiting(self.refused(verdict, of: lease, isUnsent: true), for: host)
        }
    }

    /// Spares mail that is held back its attempt, unless a second node must try the host at once.
    private func waiting(_ verdict: Verdict, for host: FailingHost) -> Verdict {
        guard verdict.facts[number: .nextNode] != NextNode.anotherAtOnce.rawValue
        else { return verdict }
        let step = host.judge.probeInterval
        let wait = min(host.judge.wait(at: Instant(self.now)), self.routing.longestRetry)
        var verdict = verdict
        verdict.wait(for: .refusingHost, until: (self.judge.time + wait).roundedUp(to: step))
        return verdict
    }

    /// New settings may have repaired the route, and no later success would retry its mail.
    func forgetFailingHosts() {
        let groups = Set(self.failingHosts.values.filter(\.owesRetry).flatMap(\.groups))
        self.failingHosts = [:]
        if !groups.isEmpty { self.service?.retry(groups.sorted()) }
    }

    func tickSmartHosts(_ now: NIODeadline) {
        let due = self.failingHosts.filter { $0.value.owesRetry || now >= $0.value.nextSweep }
        for (name, host) in due.sortedByKey {
            if host.owesRetry, !host.judge.refusesAll, now >= host.nextRetry {
                self.log.notice(
                    "a smart host accepts mail again", metadata: ["destination": "\(name)"])
                self.service?.retry(host.groups.sorted())
                let pause = FailingHost.Limit.retryPause * host.deferrals
                host.nextRetry = now + max(pause, FailingHost.Limit.leastRetryPause)
                host.owesRetry = false
                host.deferrals = 0
                host.groups = []
            }
            guard now >= host.nextSweep else { continue }
            host.nextSweep = now + FailingHost.Limit.sweepInterval
            host.judge.forgetOld(at: Instant(now))
            guard !host.judge.hasRefusals, !host.judge.hasDeferrals(at: Instant(now)),
                !host.owesRetry
            else { continue }
            self.failingHosts[name] = nil
        }
    }
}
