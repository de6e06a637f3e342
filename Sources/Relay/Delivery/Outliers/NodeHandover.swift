// NodeHandover.swift - hands mail to another node when this node cannot deliver it.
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

/// Tracks one destination's search for a working connection. Confined to its loop.
final class NodeHandover {
    enum Limit {
        static let silence = TimeAmount(Threshold.Stall.silence)
        static let opening = TimeAmount(Threshold.Stall.opening)
        /// A longer gap between two ticks shows that this loop did not run.
        static let tickGap = TimeAmount.milliseconds(1250)
    }

    /// The opinion comes from the newest lease.
    private var opinion = SecondOpinion()
    /// The symptom describes the last failure.
    private var symptom = Symptom.connection
    /// A host has objected to our rate or reputation.
    private var keepsAddress = false
    /// Work has waited for a lookup or a first connection since this time.
    private var since: NIODeadline?
    private var hasStalled = false
    private(set) var openingSeconds: UInt8 = 0
    private var tickedAt = NIODeadline.uptimeNanoseconds(0)

    // MARK: Events.

    func arrived(_ batch: RecipientBatch) {
        if let lease = batch.lease { self.opinion = lease.opinion }
        if let run = batch.probeRun { self.opinion.openingSeconds = run.probe.openingSeconds }
    }

    func note(_ symptom: Symptom) { self.symptom = symptom }

    /// Call this when a host objects to our rate or reputation.
    func bindToAddress() { self.keepsAddress = true }

    /// Call this at each tick. The result omits the time in which this process was paused or
    /// starved, because the host has not caused that delay.
    func waited(until now: NIODeadline) -> TimeAmount {
        let pause: TimeAmount = max(.zero, (now - self.tickedAt) - Limit.tickGap)
        let since: NIODeadline = self.since.map { $0 + pause } ?? now
        (self.since, self.tickedAt) = (since, now)
        return now - since
    }

    private func end() {
        self.since = nil
        self.hasStalled = false
        self.keepsAddress = false
    }

    func opened(_ now: NIODeadline) {
        if let since {
            self.openingSeconds = UInt8(clamping: (now - since).nanoseconds / 1_000_000_000)
        }
        self.end()
    }

    // MARK: Attempts that fail.

    /// The paths are in ascending order.
    private func waitingPaths(at destination: Destination) -> [MailPath] {
        Set((destination.moved + destination.fresh).compactMap { $0.lease?.path }).sorted()
    }

    /// Call this when no host is usable.
    ///
    /// - Returns: whether no work is left, because other nodes try it.
    func asksSecondNode(after reply: Reply, at destination: Destination) -> Bool {
        let (keepsAddress, hasStalled) = (self.keepsAddress, self.hasStalled)
        self.end()
        let failure = PathFailure(self.symptom, DeliveryLoop.text(reply))
        if destination.key.isProbe {
            self.endProbes(keepsAddress ? .turnedAway(failure) : .failed(failure), at: destination)
            return true
        }
        guard !self.opinion.isAlone, !destination.proxies.excusesHosts else { return false }
        if keepsAddress { return self.keepAddress(after: reply, at: destination) }
        let isSecond = hasStalled && self.opinion.hasStalledElsewhere
        if self.opinion.isWanted, !isSecond {
            self.handOn(failure, reply, at: destination)
        } else {
            for path in self.waitingPaths(at: destination) {
                destination.owner.leaseSource.report(.confirmed(path, failure))
            }
        }
        // A fallback's failure has no record, so each message asks for its second node.
        self.handOnStrays(reply, at: destination)
        return destination.waiting == 0
    }

    /// Defers the mail, bound to this node. A suspension would stop the other addresses too.
    private func keepAddress(after reply: Reply, at destination: Destination) -> Bool {
        guard self.opinion.hasOtherAddress,
            destination.host.hop?.fallback == nil
        else { return false }
        var verdict = Verdict(.deferred, reply)
        verdict.facts[number: .nextNode] = NextNode.same.rawValue
        for batch in destination.takeAll() { destination.owner.conclude(batch, verdict) }
        return true
    }

    private func handOn(_ failure: PathFailure, _ reply: Reply, at destination: Destination) {
        for connection in destination.connections {
            connection.transcribeOpening("no answer yet, so another node tries")
        }
        for path in self.waitingPaths(at: destination) {
            destination.owner.leaseSource.report(.failed(path, failure, of: nil))
        }
        for batch in destination.take(where: \.keepsAddress) { destination.owner.putOff(batch) }
        let batches = destination.take { $0.lease?.path != nil }
        guard !batches.isEmpty else { return }
        destination.owner.log.notice(
            "mail handed to another node",
            metadata: [
                "destination": "\(destination.name)", "waiting": .stringConvertible(batches.count),
                "symptom": "\(failure.symptom.label)", "reply": "\(DeliveryLoop.text(reply))",
            ])
        destination.owner.giveBack(batches)
        for probe in destination.take(where: { $0.lease == nil }) {
            destination.owner.giveBack(probe)
        }
    }

    private func handOnStrays(_ reply: Reply, at destination: Destination) {
        var verdict = Verdict(.deferred, reply)
        verdict.facts[number: .nextNode] = NextNode.anotherAtOnce.rawValue
        let batches = destination.take { batch in
            guard let lease = batch.lease, !batch.keepsAddress else { return false }
            return lease.path == nil && lease.earlierNextNode != .anotherAtOnce
        }
        for batch in batches { destination.owner.conclude(batch, verdict) }
    }

    /// Fails the mail of a missing domain as far as a second node agrees.
    ///
    /// - Parameter own: this node's verdict on `result`.
    /// - Returns: the verdict for the rest.
    func weigh(_ result: HostPlanResult, _ own: HostVerdict, at destination: Destination)
        -> HostVerdict
    {
        switch result {
        case .hosts: return own
        case .deferred(let reply, _):
            self.symptom = reply.enhanced == TLSPolicies.unmet ? .tls : .dns
            return own
        case .absent(let reply, _), .failed(let reply):
            self.symptom = .missingDomain
            if self.opinion.judgesAlone, !destination.key.isProbe { return own }
            let isFinalHere = own == .failed(reply)
            let age = self.opinion.missingSeconds.map { Duration.seconds($0) }
            let isAgreed = age.map { isFinalHere || $0 >= MissingHostCache.Limit.apart } ?? false
            for path in self.waitingPaths(at: destination) where isAgreed {
                destination.owner.leaseSource.report(
                    .confirmed(path, PathFailure(.missingDomain, "")))
            }
            let failed = destination.take { batch in
                guard let lease = batch.lease else { return false }
                return lease.path == nil
                    ? isFinalHere && lease.earlierNextNode == .anotherAtOnce : isAgreed
            }
            destination.owner.fail(failed, reply)
            return .deferred(MissingHostCache.unconfirmed(reply))
        }
    }

    func endProbes(_ result: ProbeRun.Result, at destination: Destination) {
        for batch in destination.takeAll() { batch.probeRun?.add(result) }
    }

    // MARK: Attempts that hang.

    /// Call this at each tick. The first node to stall hands its mail on. The second node waits for
    /// the usual time-outs, since the host may only be slow.
    func checkForStall(at destination: Destination, _ now: NIODeadline) {
        guard destination.key.isProbe || !self.opinion.isAlone else { return }
        guard destination.connections.allSatisfy({ $0.isOpening && $0.contact.proxy == nil }),
            destination.isFinding || !destination.connections.isEmpty,
            destination.moved.allSatisfy({ $0.lastVerdict == nil }), !self.keepsAddress
        else {
            self.since = nil
            return
        }
        let waited = self.waited(until: now)
        let isConnected = destination.connections.contains { $0.state == .opening }
        let usual =
            isConnected || destination.key.isProbe ? Limit.opening : Limit.silence
        let learnt = TimeAmount.seconds(2 * Int64(self.opinion.openingSeconds))
        guard waited >= max(usual, learnt) else { return }
        let (symptom, reply) = self.stall(at: destination)
        let failure = PathFailure(symptom, reply.summary, isStall: true)
        if destination.key.isProbe {
            self.endProbes(.failed(failure), at: destination)
        } else if self.opinion.isWanted, !self.opinion.hasStalledElsewhere {
            self.handOn(failure, reply, at: destination)
        } else if !self.hasStalled {
            self.hasStalled = true
            for path in self.waitingPaths(at: destination) {
                destination.owner.leaseSource.report(.failed(path, failure, of: nil))
            }
        }
        guard destination.waiting == 0 else { return }
        self.end()
        for connection in destination.connections { connection.cut() }
    }

    private func stall(at destination: Destination) -> (Symptom, Reply) {
        guard let connection = destination.connections.first else {
            return (
                .dns, Reply(451, EnhancedCode(4, 4, 3), "no DNS answer for \(destination.name)")
            )
        }
        let text = "no answer from \(connection.host.place)"
        return (
            connection.awaitsPadding ? .transfer : .connection,
            Reply(451, EnhancedCode(4, 4, 1), text)
        )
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
