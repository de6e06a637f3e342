// NodeLiveness.swift - the driver of StallDetector and IntakeBreaker.
//
// Takes     once a second: the progress of the disk, the log and the links; the peers' vitals.
// Gives     figures and symptoms for the vitals; the gate of MailGate; readiness.
// Never     affects safety: a node may stop renewing, or hand over, at any time.
// See       PeerLiveness (leadership), Docs/Internals/Consensus.md#liveness.

import Logging
import MailQueue
package import NIOCore
import Networking
import NodeAPI
import PeerProtocol
import Primitives
import QueueModel
import Raft
import Replication
import Storage
import Synchronization

/// Tells, on the given loop, whether the services that mail needs answer.
package typealias IntakeProbe = @Sendable (any EventLoop) -> EventLoopFuture<Bool>

extension RunningNode {
    /// The node is not ready while this is false.
    package func note(isListening: Bool) {
        self.node.shared.awaitsListeners.store(!isListening, ordering: .relaxed)
        guard isListening else { return }
        self.node.onLoop { node in
            node.context.vitals.tellCondition()
            while let waiter = node.context.listenerWaiters.popLast() { waiter.resume() }
        }
    }

    package func probeIntake(with probe: @escaping IntakeProbe) {
        self.node.onLoop { $0.liveness.probe = probe }
    }
}

extension Node {

    /// Runs once a second.
    func reviewLiveness(_ now: Instant) {
        guard self.phase == .ready else { return }
        self.liveness.review(members: self.otherNames, at: now)
        self.withholdMail(self.liveness.isAside, for: "stalled")
    }
}

/// Confined to the node's loop.
final class NodeLiveness {
    /// A loop that is busy for this much of the time is late because of its own work.
    private static let busyLoopPercent = 50

    let disk: DiskProgress
    let faults: FaultMemory
    var pauses = PauseMeter()
    fileprivate var probe: IntakeProbe = { $0.makeSucceededFuture(true) }
    /// The node accepts and delivers no mail.
    private(set) var isAside = false

    private let context: NodeContext
    private var breaker = IntakeBreaker()
    private var refusal = ""
    private var unreadySince: Instant?
    /// This node's applied index and the peers' highest, at the last sample.
    private var applied: (own: UInt64, peers: UInt64) = (0, 0)
    /// Why members have ended that have not come back.
    private var lastWords: [StatusReason] = []
    private var logged: [String] = []
    /// The loop's CPU time at the last sample. It is read only while the timers are late.
    private var loopTime: (running: Duration, at: Instant)?

    init(_ context: NodeContext, _ stores: PendingStores) {
        self.context = context
        self.disk = DiskProgress(context, stores)
        self.faults = FaultMemory(context)
    }

    /// Whether balancers have had time to notice, so that clients should connect anew.
    func shedsClients(at now: Instant) -> Bool {
        self.unreadySince.map { now - $0 >= MembershipController.balancerTime } ?? false
    }

    /// Tells the peers why the process is about to end.
    func announce(_ error: StorageError) {
        self.context.vitals.set([StatusReason(error, of: self.context.identity.node)], from: "disk")
        self.context.vitals.sendNow()
    }

    fileprivate func review(members: [NodeName], at now: Instant) {
        let (peers, vitals) = (self.context.heardPeers, self.context.vitals)
        let progress = peers.map(self.context.progress)
        let working = zip(peers, progress).filter { $1.takesMail }.map { $0.0 }
        let (sync, isFresh) = self.disk.measure(at: now)
        self.context.stalls.record(self.sample(sync, peers, at: now), peers: progress)
        let stalls = self.context.stalls
        // Slow delivery is better than none.
        let isSlow = stalls.stall?.isOnlySlow == true
        self.isAside = stalls.stepsAside && (!isSlow || self.canDeliver(working))
        self.reviewIntake(working)
        self.unreadySince = self.isAside || self.breaker.isOpen ? self.unreadySince ?? now : nil

        vitals.figures[LivenessFigure.sync] = isFresh ? UInt64(sync.inMilliseconds) : nil
        vitals.figures[LivenessFigure.standsStill] = stalls.latest.standstill.map { _ in 1 }
        vitals.figures[LivenessFigure.stalled] = stalls.stall.map { _ in 1 }
        vitals.figures[LivenessFigure.refusing] = self.breaker.isOpen ? 1 : nil
        self.nameSymptoms(members)
        self.context.compareSpeeds(
            sync: self.disk.usualSync, lateness: self.starvation(at: now), peers, at: now)
        self.faults.review(members: members, peers, at: now)
        let isComparing = stalls.needsSyncs(peers: progress)
        self.disk.probe(at: now, isUrgent: isComparing || self.context.comparesDisks)
        if isComparing || stalls.latest.stall != nil { vitals.sendNow() }
    }

    private func sample(
        _ sync: Duration, _ peers: [PeerEntry], at now: Instant
    ) -> StallDetector.Sample {
        let index = self.context.machine.applied.index
        var sample = StallDetector.Sample()
        sample.sync = sync
        sample.read = self.disk.measureRead(at: now)
        sample.checkpoint.writing = self.disk.measureCheckpoint(at: now)
        let awaitedSince = self.context.node?.checkpoints.sliceAwaitedSince ?? now
        sample.checkpoint.awaited = now - min(awaitedSince, now)
        let loopPercent = NodeLoad(figures: self.context.vitals.figures)?.loop ?? 0
        sample.wasPaused = self.pauses.wasPaused(at: now) && loopPercent < Self.busyLoopPercent
        sample.lacksDescriptors = FileQuota.isExhausted
        sample.lacksTransfers = 2 * peers.count { !$0.hasBulk } > peers.count
        sample.roundTrips = peers.compactMap { self.context.mesh?.roundTrip(to: $0.name) }
        sample.lacksEntries = index == self.applied.own && self.applied.peers > index
        self.applied = (index, peers.compactMap { $0.status?.applied.index }.max() ?? 0)
        return sample
    }

    /// Returns how late the loop's timers usually are, or nil if the loop's own work may be the
    /// cause. Such work would follow the leadership to any other node.
    private func starvation(at now: Instant) -> Duration? {
        let last = self.loopTime.take()
        guard let lateness = self.pauses.usualLateness else { return nil }
        guard Slowness.Cause.processor.isMuchSlower(lateness, than: .zero) else { return lateness }
        let running = CPUTimes.read().thread
        self.loopTime = (running, now)
        guard let last, (running - last.running) * 4 < now - last.at else { return nil }
        return lateness
    }

    /// Whether these peers can deliver all that this node can.
    private func canDeliver(_ peers: [PeerEntry]) -> Bool {
        func pools(_ name: NodeName) -> [String] {
            self.context.machine.queue.roster.sources(of: name).pools.filter {
                !$0.addresses.isEmpty
            }
            .map(\.name)
        }
        guard self.context.options.delivers else { return true }
        let senders = peers.filter { $0.inventory?.delivers != false }.map(\.name)
        return !senders.isEmpty
            && Set(pools(self.context.identity.node)).isSubset(of: senders.flatMap(pools))
    }

    private func reviewIntake(_ peers: [PeerEntry]) {
        func totals(_ intake: IntakeTotals) -> IntakeBreaker.Totals {
            .init(refusesAll: intake.refusesAll, secondsSinceAccepted: intake.secondsSinceAccepted)
        }
        guard let own = self.context.vitals[self.context.identity.node]?.intake else { return }
        self.refusal = own.replyToAll ?? self.refusal
        let ready = peers.filter { !self.context.isRefusing($0.name) }
            .compactMap { self.context.vitals[$0.name]?.intake }.filter { $0.obstacle == nil }
        if own.refusesAll, self.context.shared.intakeMeter.isAtFault(own, peers: ready) {
            self.breaker.confirmFault()
        }
        let action = self.breaker.record(totals(own), peers: ready.map(totals))
        if action != .wait {
            self.probe(self.context.loop).assumeIsolated().whenSuccess { works in
                if action == .check, !works { self.breaker.confirmFault() }
                if action == .probe, works { self.breaker.beginTrial() }
            }
        }
        self.context.shared.isRefusing.store(self.breaker.isOpen, ordering: .relaxed)
    }

    private func nameSymptoms(_ members: [NodeName]) {
        let name = self.context.identity.node
        var symptoms = self.context.clockSymptoms
        if let stall = self.context.stalls.stall {
            symptoms.append(StatusReason(stall, of: name, isAside: self.isAside))
        }
        if self.breaker.isOpen { symptoms.append(StatusReason(refusal: self.refusal, of: name)) }
        self.log(symptoms.filter { $0.node ?? name == name })
        self.lastWords = members.compactMap { peer in
            guard self.context.directory[peer]?.hasControl == false else { return nil }
            return (self.context.vitals[peer]?.symptoms ?? self.lastWords).first {
                $0.label == .diskFailed && $0.node == peer
            }
        }
        self.context.vitals.set(symptoms + self.lastWords, from: "liveness")
    }

    private func log(_ own: [StatusReason]) {
        for new in own where !self.logged.contains(new.name) {
            self.context.logger.error(
                "this node is sick",
                metadata: [
                    "cause": "\(new.name)", "reason": "\(new.sentence)", "remedy": "\(new.remedy)",
                ])
        }
        if own.isEmpty, !self.logged.isEmpty { self.context.logger.notice("this node works again") }
        self.logged = own.map(\.name)
    }
}
