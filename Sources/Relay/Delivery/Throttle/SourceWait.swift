// SourceWait.swift - ends the wait of mail for which this node has no address or no share.
//
// A lease that cannot be used would keep its mail from the other nodes. For example, a provider
// allows two connections, and other nodes hold both. After half a second, the leases go back.

import NIOCore
import NodeAPI
import Primitives
import QueueModel
import SMTP
import Throttle

/// Each destination has one. Confined to its loop.
final class SourceWait {
    private enum Limit {
        /// No address may send.
        static let stopped = TimeAmount.milliseconds(50)
        /// Other nodes hold the few connections.
        static let scarce = TimeAmount.milliseconds(500)
        /// A pause that ends this soon is waited for.
        static let pause = TimeAmount.seconds(1)
    }

    /// Since when work has waited with neither a connection nor a share.
    private var since: NIODeadline?

    /// Gives back or defers mail that has waited too long without an address or a share.
    func giveUpIfStuck(at destination: Destination, _ now: NIODeadline) {
        guard destination.waiting > 0, destination.connections.isEmpty,
            !destination.hosts.all.isEmpty,
            case let open = self.openSendingIPs(at: destination, now),
            open.allSatisfy({ $0.share == 0 })
        else {
            self.since = nil
            return
        }
        let isStopped = open.isEmpty
        if isStopped, destination.sources.widen(at: destination.provider) { return }
        var waitLimit = TimeAmount(destination.owner.leaseSource.sessionTimeout)
        if destination.sources.all.contains(where: \.isScarce) { waitLimit = Limit.scarce }
        if isStopped, destination.owner.throttle != nil { waitLimit = Limit.stopped }
        let since = self.since ?? now
        self.since = since
        guard now - since >= waitLimit else {
            return destination.provider.wake(at: since + waitLimit)
        }
        self.since = nil
        self.giveUp(destination.takeAll(), isStopped: isStopped, at: destination, now)
        destination.owner.forgetIfUnused(destination)
    }

    /// Those that are not paused for long, and reach a host that the waiting mail may go to.
    private func openSendingIPs(at destination: Destination, _ now: NIODeadline) -> [SendingIP] {
        let unblocked = destination.sources.unblocked(
            destination.hosts.up(now), at: now + Limit.pause)
        let hosts = unblocked.filter { host in
            destination.hosts.admits(host, now)
                || destination.moved.contains { destination.hosts.may($0, goTo: host, now) }
        }
        return destination.sources.all.filter { sendingIP in
            !sendingIP.isStopped(at: now + Limit.pause)
                && hosts.contains { sendingIP.reaches($0.address) }
        }
    }

    /// The leader holds back mail only if it can see that none of the node's addresses may send.
    private func giveUp(
        _ batches: [RecipientBatch], isStopped: Bool, at destination: Destination,
        _ now: NIODeadline
    ) {
        let own = destination.sources.pool?.own.count ?? 1
        let leaderSees = destination.sources.all.count { $0.isStopped(at: now) } == own
        var given: [RecipientBatch] = []
        var assigned: String?
        for batch in batches {
            guard let lease = batch.lease else {
                destination.owner.giveBack(batch)
                continue
            }
            // Mail that is bound to this node would come back at once.
            let isBound =
                (lease.keepsAddress || lease.opinion.isBound) && !lease.opinion.isAlone
                && destination.sources.pool != nil
                || lease.isConfined
            let mayReturn = !isBound && leaderSees
            if isStopped, own > 0, !mayReturn || !destination.filing.isOwnGroup(lease) {
                destination.filing.fileDeferred(batch)
                destination.owner.conclude(batch, self.stopVerdict(lease, at: destination, now))
                continue
            }
            if assigned != lease.delivery.destination, destination.filing.isMisfiled(lease) {
                assigned = lease.delivery.destination
                destination.filing.assignProvider(of: lease)
            }
            given.append(batch)
        }
        destination.owner.giveBack(given)
    }

    private func stopVerdict(_ lease: Lease, at destination: Destination, _ now: NIODeadline)
        -> Verdict
    {
        let stops = destination.sources.all.filter { sendingIP in
            sendingIP.isStopped(at: now)
                && destination.hosts.all.contains {
                    sendingIP.reaches($0.address) && destination.hosts.admits($0, now)
                }
        }
        let stopped = stops.min { $0.tuner.stop ?? .zero < $1.tuner.stop ?? .zero }
        guard let record = stopped?.tuner.record
        else {
            let pool = destination.sources.pool?.name ?? ""
            let why = "pool \(pool) has no local address that reaches \(destination.name)"
            return Verdict(.deferred, Reply(451, EnhancedCode(4, 4, 4), why))
        }
        return destination.gate.verdict(for: lease, stoppedBy: record)
    }
}
