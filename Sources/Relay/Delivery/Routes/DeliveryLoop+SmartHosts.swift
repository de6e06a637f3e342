// DeliveryLoop+SmartHosts.swift - keeps mail queued while a smart host may be refusing our account.
//
// Takes     the verdicts of transactions with smart hosts; mail that is about to be tried there.
// Gives     deferrals in place of unconfirmed failures; a fault for the status; a retry of the
//           waiting mail once the host accepts again.
// See       SmartHostWatch (the rules); RefusalCause.

import Logging
import MailQueue
import NIOCore
import Networking
import NodeAPI
import Pace
import Primitives
import SMTP

/// What a loop knows of a smart host that has refused mail.
final class SmartHost {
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

    var watch: SmartHostWatch
    fileprivate var groups: Set<String> = []
    fileprivate var deferrals: Int64 = 0
    fileprivate var owesRetry = false
    fileprivate var nextRetry = NIODeadline.distantPast
    fileprivate var nextSweep = NIODeadline.now() + Limit.sweepInterval

    fileprivate init(_ routing: Routing) {
        self.watch = SmartHostWatch(longestRetry: routing.longestRetry)
    }

    fileprivate func noteDeferral(of lease: Lease) {
        self.deferrals += 1
        self.owesRetry = self.owesRetry || self.watch.refusesAll
        if self.groups.count < Limit.groups { self.groups.insert(lease.delivery.destination) }
    }
}

extension Lease {
    fileprivate var sender: RefusalStreak.Sender {
        .init(client: self.delivery.pacing.sender, address: self.delivery.sender)
    }

    func mail(at position: Int) -> SmartHostWatch.Mail {
        .init(self.delivery.id.message, recipient: self.delivery.recipients[position].index)
    }
}

extension DeliveryLoop {
    /// Call after the refusals of the same transaction have been reviewed.
    func noteAccepted(_ piece: Piece, _ result: ClientResult, on connection: ClientConnection) {
        guard !self.smartHosts.isEmpty, connection.hasCurrentRoute, let lease = piece.lease,
            let host = self.smartHosts[connection.destination.name]
        else { return }
        for i in 0..<piece.positions.count where result[i].isTaken {
            host.watch.accepted(
                lease.mail(at: piece.positions[i]), from: lease.sender,
                begunAt: Instant(connection.begunAt), at: Instant(.now()))
        }
        if !host.watch.refusesAll, case .refusesAll = self.faults[connection.destination.name] {
            self.forgetFault(of: connection.destination)
        }
    }

    /// Defers a recipient whose 5yz from a smart host is not known to be its own.
    func reviewed(
        _ verdict: Verdict, _ refusal: SmartHostRefusal, of piece: Piece, at position: Int,
        on connection: ClientConnection
    ) -> Verdict {
        guard let lease = piece.lease, refusal.cause != .plain else { return verdict }
        var deferred = verdict
        deferred.kind = .deferred
        guard connection.hasCurrentRoute else { return deferred }
        let host = self.smartHosts[connection.destination.name] ?? SmartHost(self.routing)
        self.smartHosts[connection.destination.name] = host
        let message = lease.delivery.id.message
        // If the host took the message for other recipients, it did so after this refusal.
        let time = Instant(refusal.isPartial ? connection.begunAt : .now())
        if refusal.cause == .content, !host.watch.refusesAll {
            host.watch.refused(message, from: lease.sender, at: time)
            return verdict
        }
        // A repeated refusal counts too: after one stray success, the outage may go on.
        let mayFail = verdict.kind == .failed && refusal.cause != .temporary
        if mayFail, !refusal.isPartial { host.watch.refused(message, from: lease.sender, at: time) }
        let isFinal = host.watch.isFinal(
            lease.mail(at: position), refusal.wording, successBefore: piece.successBefore, at: time)
        if isFinal, mayFail { return verdict }
        if !mayFail, !refusal.isPartial, !isFinal {
            host.watch.refused(message, from: lease.sender, at: time)
        }
        host.noteDeferral(of: lease)
        if verdict.replyClass == .badMailbox || verdict.replyClass == .inactiveMailbox {
            deferred.facts[number: .replyClass] = UInt64(ReplyClass.unknown.rawValue)
            deferred.facts[number: .scope] = UInt64(ReplyScope.message.rawValue)
        }
        if self.activePace != nil, !verdict.facts.has(.wait),
            piece.bodiesSent > 0 || !lease.wantsSecondRefusal,
            let wait = host.watch.probeWait(of: message, at: time)
        {
            deferred.facts[number: .wait] = UInt64(max(1, wait.inMilliseconds / 1000))
            deferred.facts[number: .probe] = 1
        }
        if host.watch.refusesAll { self.noteRefusesAll(connection.destination, verdict.reply) }
        return deferred
    }

    /// - Returns: the verdict for a lease that waits untried; nil: it may be tried.
    func holdBack(_ lease: Lease, firstAt position: Int) -> Verdict? {
        guard !self.smartHosts.isEmpty, !lease.isProbe, let host = self.smartHosts[lease.nextHost],
            host.watch.refusesAll, !lease.opinion.isProbe
        else { return nil }
        // No message expires untried.
        let delivery = lease.delivery
        let left = delivery.acceptedAt + self.routing.expire - SystemClock.wallTime()
        let margin = min(SmartHostWatch.Limit.probeInterval, self.routing.longestRetry)
        guard delivery.limit == nil, left > margin else { return nil }
        let mail = lease.mail(at: position)
        switch host.watch.admission(of: mail, from: lease.sender, at: Instant(.now())) {
        case .free: return nil
        case .probe:
            lease.isProbe = true
            return nil
        case .waits:
            host.noteDeferral(of: lease)
            // The host's reply may name another sender's mail, so only the status repeats it.
            let text = "not tried: the smart host refuses mail and accepts none"
            let verdict = Verdict(.deferred, Reply(451, EnhancedCode(4, 4, 0), text))
            return self.refused(verdict, of: lease, isUnsent: true)
        }
    }

    func tickSmartHosts(_ now: NIODeadline) {
        for (name, host) in self.smartHosts.sorted(by: { $0.key < $1.key }) {
            if host.owesRetry, !host.watch.refusesAll, now >= host.nextRetry {
                self.log.notice(
                    "a smart host accepts mail again", metadata: ["destination": "\(name)"])
                self.service?.retry(host.groups.sorted())
                let pause = SmartHost.Limit.retryPause * host.deferrals
                host.nextRetry = now + max(pause, SmartHost.Limit.leastRetryPause)
                host.owesRetry = false
                host.deferrals = 0
                host.groups = []
            }
            guard now >= host.nextSweep else { continue }
            host.nextSweep = now + SmartHost.Limit.sweepInterval
            host.watch.forgetOld(at: Instant(now))
            if host.watch.isEmpty, !host.owesRetry { self.smartHosts[name] = nil }
        }
    }
}

extension ClientConnection {
    /// False after a reload has changed the route's sign-in, or has removed the route.
    fileprivate var hasCurrentRoute: Bool { !self.destination.isAbandoned && !self.isStopping }
}
