// Destination+SecondNode.swift - hands mail to another node when this node cannot deliver it.
//
// A node cannot tell a dead destination from a fault of its own firewall or DNS server. So another
// node tries before the destination is suspended. The nodes compare their results for each "path",
// which is one IP pool's mail to one destination:
//
// 1. Each lease carries a `SecondOpinion`, which says whether another node should try after a
//    failure. The delivering node therefore decides without asking the leader.
// 2. If no host is usable, the node reports the failure to the queue, and returns its leases
//    without an attempt. The report must go first, or the leases would come back to this node.
// 3. The leader grants the mail to another node. If that node fails too and no further opinion is
//    wanted, that node confirms the failure.
//
// An attempt that hangs is handed on after 4 seconds without a connection, or after 8 seconds if
// the connection does not become ready for mail. This happens only once. The second node waits for
// the usual time-outs, which last minutes, because the host may only be slow. If the second node
// needs long too, the path's record stores that time, and nodes then wait twice as long there.
//
// For example, a firewall drops node A's packets to port 25. After 4 seconds, A reports the failure
// and returns its mail for example.org. Node B delivers the mail, without a retry interval.
//
// Mail at a fallback, or queued under another host, has no path. Such a "stray" asks for a second
// node message by message, with the fact `nextNode`, and only after the usual time-outs. Mail is
// never handed on after a reply about rate or reputation.
//
// See       Docs/Internals/Delivery.md#outliers.

import Charges
import Logging
import MailPolicy
import NIOCore
import NodeAPI
import Primitives
import QueueModel
import SMTP

/// An approach tracks a destination's search for a working connection.
struct Approach {
    enum Limit {
        static let silence = TimeAmount(Threshold.Stall.silence)
        static let opening = TimeAmount(Threshold.Stall.opening)
        /// A longer gap between two ticks shows that this loop did not run.
        static let tickGap = TimeAmount.milliseconds(1250)
    }

    /// The opinion comes from the newest lease.
    var opinion = SecondOpinion()
    /// The symptom describes the last failure.
    var symptom = Symptom.connection
    /// A host has objected to our rate or reputation.
    var keepsAddress = false
    /// Work has waited for a lookup or a first connection since this time.
    var since: NIODeadline?
    var hasStalled = false
    var openingSeconds: UInt8 = 0
    var tickedAt = NIODeadline.uptimeNanoseconds(0)

    /// Call this at each tick. The result omits the time in which this process was paused or
    /// starved, because the host has not caused that delay.
    mutating func waited(until now: NIODeadline) -> TimeAmount {
        let pause: TimeAmount = max(.zero, (now - self.tickedAt) - Limit.tickGap)
        let since: NIODeadline = self.since.map { $0 + pause } ?? now
        (self.since, self.tickedAt) = (since, now)
        return now - since
    }

    mutating func end() {
        self.since = nil
        self.hasStalled = false
        self.keepsAddress = false
    }

    mutating func opened(_ now: NIODeadline) {
        if let since {
            self.openingSeconds = UInt8(clamping: (now - since).nanoseconds / 1_000_000_000)
        }
        self.end()
    }
}

extension Lease {
    var opinion: SecondOpinion { self.delivery.work.throttling.opinion }

    /// The path is nil if the mail is queued under another host, about which this attempt says
    /// nothing.
    var path: MailPath? {
        guard self.delivery.group.host == self.nextHost else {
            return nil
        }
        return MailPath(
            destination: self.delivery.destination, pool: self.delivery.work.throttling.pool)
    }

    /// The mail's last attempt has asked for this choice of node.
    var earlierNextNode: NextNode? {
        self.delivery.work.throttling.earlier[number: .nextNode].flatMap(NextNode.init)
    }

    /// This is true if another node should try at once when a route's host refuses the mail before
    /// its content.
    var wantsSecondRefusal: Bool { self.opinion.isWantedForRefusal && self.earlierNextNode == nil }

    /// This is true if the last attempt was greylisted, or refused for rate or reputation.
    var keepsAddress: Bool {
        self.delivery.work.throttling.earlier[number: .replyClass]
            .flatMap { ReplyClass(rawValue: UInt8(clamping: $0)) }?.keepsAddress ?? false
    }
}

extension RecipientBatch {
    /// This is true if a reply in this attempt has bound the mail to its address.
    var keepsAddress: Bool {
        self.lastVerdict?.replyClass?.keepsAddress == true
            || self.lastVerdict?.facts.has(.deferredFrom) == true
    }
}

extension Destination {
    /// The paths are in ascending order.
    private var waitingPaths: [MailPath] {
        Set((self.moved + self.fresh).compactMap { $0.lease?.path }).sorted()
    }

    /// Call this when no host is usable.
    ///
    /// - Returns: whether no work is left, because other nodes try it.
    func asksSecondNode(after reply: Reply) -> Bool {
        let approach = self.approach
        self.approach.end()
        let failure = PathFailure(approach.symptom, DeliveryLoop.text(reply))
        if self.key.isProbe {
            self.endProbes(approach.keepsAddress ? .turnedAway(failure) : .failed(failure))
            return true
        }
        guard !approach.opinion.isAlone, !self.proxyTrials.excusesHosts else { return false }
        if approach.keepsAddress { return self.keepAddress(after: reply) }
        let isSecond = approach.hasStalled && approach.opinion.hasStalledElsewhere
        if approach.opinion.isWanted, !isSecond {
            self.handOn(failure, reply)
        } else {
            for path in self.waitingPaths {
                self.owner.leaseSource.report(.confirmed(path, failure))
            }
        }
        // A fallback's failure has no record, so each message asks for its second node.
        self.handOnStrays(reply)
        return self.waiting == 0
    }

    /// Defers the mail, bound to this node. A suspension would stop the other addresses too.
    private func keepAddress(after reply: Reply) -> Bool {
        guard self.approach.opinion.hasOtherAddress,
            self.host.hop?.fallback == nil
        else { return false }
        var verdict = Verdict(.deferred, reply)
        verdict.facts[number: .nextNode] = NextNode.same.rawValue
        for batch in self.takeAll() { self.owner.conclude(batch, verdict) }
        return true
    }

    private func handOn(_ failure: PathFailure, _ reply: Reply) {
        for connection in self.connections {
            connection.transcribeOpening("no answer yet, so another node tries")
        }
        for path in self.waitingPaths {
            self.owner.leaseSource.report(.failed(path, failure, of: nil))
        }
        for batch in self.take(where: \.keepsAddress) { self.owner.putOff(batch) }
        let batches = self.take { $0.lease?.path != nil }
        guard !batches.isEmpty else { return }
        self.owner.log.notice(
            "mail handed to another node",
            metadata: [
                "destination": "\(self.name)", "waiting": .stringConvertible(batches.count),
                "symptom": "\(failure.symptom.label)", "reply": "\(DeliveryLoop.text(reply))",
            ])
        self.owner.giveBack(batches)
        for probe in self.take(where: { $0.lease == nil }) { self.owner.giveBack(probe) }
    }

    private func handOnStrays(_ reply: Reply) {
        var verdict = Verdict(.deferred, reply)
        verdict.facts[number: .nextNode] = NextNode.anotherAtOnce.rawValue
        let batches = self.take { batch in
            guard let lease = batch.lease, !batch.keepsAddress else { return false }
            return lease.path == nil && lease.earlierNextNode != .anotherAtOnce
        }
        for batch in batches { self.owner.conclude(batch, verdict) }
    }

    /// Fails the mail of a missing domain as far as a second node agrees.
    ///
    /// - Parameter own: this node's verdict on `result`.
    /// - Returns: the verdict for the rest.
    func weigh(_ result: HostPlanResult, _ own: HostVerdict) -> HostVerdict {
        switch result {
        case .hosts: return own
        case .deferred(let reply, _):
            self.approach.symptom = reply.enhanced == TLSPolicies.unmet ? .tls : .dns
            return own
        case .absent(let reply, _), .failed(let reply):
            self.approach.symptom = .missingDomain
            if self.approach.opinion.judgesAlone, !self.key.isProbe { return own }
            let isFinalHere = own == .failed(reply)
            let age = self.approach.opinion.missingSeconds.map { Duration.seconds($0) }
            let isAgreed = age.map { isFinalHere || $0 >= MissingHostCache.Limit.apart } ?? false
            for path in self.waitingPaths where isAgreed {
                self.owner.leaseSource.report(.confirmed(path, PathFailure(.missingDomain, "")))
            }
            let failed = self.take { batch in
                guard let lease = batch.lease else { return false }
                return lease.path == nil
                    ? isFinalHere && lease.earlierNextNode == .anotherAtOnce : isAgreed
            }
            self.owner.fail(failed, reply)
            return .deferred(MissingHostCache.unconfirmed(reply))
        }
    }

    // MARK: Attempts that hang.

    /// Call this at each tick. The first node to stall hands its mail on. The second node waits for
    /// the usual time-outs, since the host may only be slow.
    func checkForStall(_ now: NIODeadline) {
        guard self.key.isProbe || !self.approach.opinion.isAlone else { return }
        guard self.connections.allSatisfy({ $0.isOpening && $0.contact.proxy == nil }),
            self.isFinding || !self.connections.isEmpty,
            self.moved.allSatisfy({ $0.lastVerdict == nil }), !self.approach.keepsAddress
        else {
            self.approach.since = nil
            return
        }
        let waited = self.approach.waited(until: now)
        let isConnected = self.connections.contains { $0.state == .opening }
        let usual =
            isConnected || self.key.isProbe ? Approach.Limit.opening : Approach.Limit.silence
        let learnt = TimeAmount.seconds(2 * Int64(self.approach.opinion.openingSeconds))
        guard waited >= max(usual, learnt) else { return }
        let (symptom, reply) = self.stall
        let failure = PathFailure(symptom, reply.summary, isStall: true)
        if self.key.isProbe {
            self.endProbes(.failed(failure))
        } else if self.approach.opinion.isWanted, !self.approach.opinion.hasStalledElsewhere {
            self.handOn(failure, reply)
        } else if !self.approach.hasStalled {
            self.approach.hasStalled = true
            for path in self.waitingPaths {
                self.owner.leaseSource.report(.failed(path, failure, of: nil))
            }
        }
        guard self.waiting == 0 else { return }
        self.approach.end()
        for connection in self.connections { connection.cut() }
    }

    private var stall: (Symptom, Reply) {
        guard let connection = self.connections.first else {
            return (.dns, Reply(451, EnhancedCode(4, 4, 3), "no DNS answer for \(self.name)"))
        }
        let text = "no answer from \(connection.host.place)"
        return (
            connection.awaitsPadding ? .transfer : .connection,
            Reply(451, EnhancedCode(4, 4, 1), text)
        )
    }
}
