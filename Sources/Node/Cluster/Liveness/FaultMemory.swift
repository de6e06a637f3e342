// FaultMemory.swift - records this node's passing faults, and reports those that repeat.
//
// Takes     the start record; once a second, the links, the leader and the stall detector.
// Gives     warnings in the vitals, which change neither the health nor an exit code; the
//           readiness of a node that keeps crashing.
// Why       each node reports only about itself. Its peers cannot tell a crash from a lost link.
// See       RecentFaults (the rules); SlowNodes (starved and distant nodes).

import Logging
import Networking
import NodeAPI
import Primitives
import Raft
import Replication
import Storage
import Synchronization

extension RunningNode {
    /// Records that the process runs, and learns whether the previous one stopped in order. Call
    /// it just before the process becomes ready, so that a refused start counts as no crash.
    package func recordStart() async {
        let wall = self.node.context.wallClock()
        var starts = UncleanStarts()
        self.changeStartRecord { record in
            let isUnclean = record.isRunning
            if isUnclean { record.uncleanStarts.append(wall) }
            record.isRunning = true
            starts = UncleanStarts(
                record.uncleanStarts, isUnclean: isUnclean, wall: wall, at: SystemClock.bootTime())
            if isUnclean { self.node.logger.notice("the previous process did not stop in order") }
        }
        self.node.metrics.started(at: wall)
        await withCheckedContinuation { (continuation: CheckedContinuation<Void, Never>) in
            self.node.onLoop { [starts] node in
                node.liveness.faults.begin(with: starts)
                continuation.resume()
            }
        }
    }

    /// Records an orderly stop. Call it while the data directory is still locked.
    func recordStop() {
        guard self.node.shared.hasRecordedStart.load(ordering: .relaxed) else { return }
        self.changeStartRecord { $0.isRunning = false }
    }

    private func changeStartRecord(_ change: (inout StartRecord) -> Void) {
        do {
            try self.node.storage.changeStartRecord(change)
        } catch {
            self.node.logger.warning(
                "the record of starts cannot be written", metadata: ["error": "\(error)"])
        }
    }
}

/// Confined to the node's loop.
final class FaultMemory {
    /// A few elections take much less time than this.
    private static let leaderlessSecondsMin = 30

    private let context: NodeContext
    private var starts = UncleanStarts()
    private var links = LostLinks()
    /// The time since which the lost links have pointed to the path to a single peer.
    private var pathSuspectedAt: Instant?
    private var stalls = RecentFaults()
    private var wasStalled = false
    /// This has one entry for each second without a leader.
    private var leaderless = RecentFaults()
    /// This has one entry for each second in which the process stood still.
    private var frozen = RecentFaults()
    private var reviewedAt: Instant?
    /// The latest second without a leader, if the peers have shown that they had one.
    private var missedAt: Instant?
    /// When each peer's present process was first seen.
    private var runs: [NodeName: (run: UInt64, since: Instant)] = [:]
    /// The peers that have announced a stop, and are not ready again.
    private(set) var stopped: Set<NodeName> = []

    init(_ context: NodeContext) { self.context = context }

    fileprivate func begin(with starts: UncleanStarts) {
        self.starts = starts
        self.context.shared.hasRecordedStart.store(true, ordering: .relaxed)
        self.reviewStarts(self.context.heardPeers, at: SystemClock.bootTime())
    }

    /// Runs once a second.
    func review(members: [NodeName], _ peers: [PeerEntry], at now: Instant) {
        self.reviewStarts(peers, at: now)
        self.observe(members, at: now)
        let problems = [
            self.reviewLinks(at: now), self.reviewStalls(at: now),
            self.reviewLeader(peers, at: now),
        ]
        self.context.vitals.set(problems.compactMap { $0 }, from: "faults")
    }

    private func reviewStarts(_ peers: [PeerEntry], at now: Instant) {
        let name = self.context.identity.node
        let vitals = self.context.vitals
        let voters = self.context.machine.configuration.voters
        let ready = peers.count { voters.contains($0.incarnation) && self.isReady($0) }
        let isUnready = self.starts.makesUnready(readyVoters: ready, of: voters.count, at: now)
        self.context.shared.keepsCrashing.store(isUnready, ordering: .relaxed)
        vitals.figures[LivenessFigure.run] = self.context.identity.boot
        vitals.figures[LivenessFigure.onProbation] = self.starts.isOnProbation(at: now) ? 1 : nil
        let count = self.starts.count(at: now)
        self.context.metrics.record(uncleanStarts: count)
        guard count >= RecentFaults.repeated else { return vitals.set([], from: "starts") }
        let sentence =
            "\(name) has crashed or was killed \(count) times in the last 15 minutes"
            + (isUnready ? ": it is not ready until it has kept running for a while" : "")
        vitals.set([StatusReason(.crashLoop, on: name, sentence)], from: "starts")
    }

    private func isReady(_ peer: PeerEntry) -> Bool {
        guard let vitals = self.context.vitals[peer.name] else { return false }
        return (peer.phase ?? .ready) == .ready && vitals.intake.obstacle == nil
            && self.context.progress(of: peer).takesMail && !self.context.isRefusing(peer.name)
            && vitals.figures[LivenessFigure.onProbation] == nil
    }

    private func observe(_ members: [NodeName], at now: Instant) {
        self.links.keep(only: members)
        self.runs = self.runs.filter { members.contains($0.key) }
        self.stopped.formIntersection(members)
        for name in members { self.observe(name, at: now) }
    }

    /// Also runs when the peer's vitals arrive, since a link may last for less than a second.
    func observe(_ name: NodeName, at now: Instant) {
        guard self.context.phase == .ready, let vitals = self.context.vitals[name] else { return }
        if vitals.phase == .stopping { self.stopped.insert(name) }
        // With a phase, the vitals have arrived on the present link.
        guard let peer = self.context.directory[name], peer.hasControl,
            peer.phase == .ready, let run = vitals.figures[LivenessFigure.run]
        else { return }
        self.stopped.remove(name)
        if self.runs[name]?.run != run { self.runs[name] = (run, now) }
        self.links.observe(
            name, run: run, linkedAt: peer.linkedAt,
            blamesItself: vitals.figures[LivenessFigure.losesLinks] != nil, at: now)
    }

    private func reviewLinks(at now: Instant) -> StatusReason? {
        let name = self.context.identity.node
        self.context.vitals.figures[LivenessFigure.losesLinks] = nil
        let suspectedAt = self.pathSuspectedAt.take() ?? now
        let loss: String
        switch self.links.verdict(at: now) {
        case .sound: return nil
        case .own(let losses):
            self.context.vitals.figures[LivenessFigure.losesLinks] = 1
            loss = "its links to other nodes \(losses) times"
        case .path(let peer, let losses):
            // A burst of losses can be counted before the peer reports that the fault is its own.
            self.pathSuspectedAt = suspectedAt
            guard now - suspectedAt >= LostLinks.reportTime else { return nil }
            loss = "its link to \(peer) \(losses) times"
        }
        return StatusReason(
            .linksFlapping, on: name, "\(name) has lost \(loss) in the last 15 minutes")
    }

    private func reviewStalls(at now: Instant) -> StatusReason? {
        let name = self.context.identity.node
        let isStalled = self.context.stalls.stall != nil
        if isStalled, !self.wasStalled { self.stalls.add(at: now) }
        self.wasStalled = isStalled
        let count = self.stalls.count(at: now)
        guard count >= RecentFaults.repeated else { return nil }
        return StatusReason(
            .stallsRepeatedly, on: name,
            "\(name) has stalled \(count) times in the last 15 minutes")
    }

    private func countFrozenSeconds(at now: Instant) -> Int {
        let gap = min(now - (self.reviewedAt ?? now), RecentFaults.window)
        self.reviewedAt = now
        for _ in 0..<max(0, gap.components.seconds - 1) { self.frozen.add(at: now) }
        return self.frozen.count(at: now)
    }

    private func reviewLeader(_ peers: [PeerEntry], at now: Instant) -> StatusReason? {
        let name = self.context.identity.node
        let hasLeader = self.context.machine.hasLeader
        // With fewer than three voters, even an orderly restart interrupts the leadership.
        let isPlanned = self.context.machine.configuration.voters.count < 3 && !self.stopped.isEmpty
        if !hasLeader, !isPlanned { self.leaderless.add(at: now) }
        let seconds = self.leaderless.count(at: now)
        // A node that stood still cannot testify that the cluster had a leader meanwhile.
        self.context.vitals.figures[LivenessFigure.leaderless] =
            UInt64(seconds + self.countFrozenSeconds(at: now))
        // While there is no leader, the status says so.
        guard hasLeader, seconds >= Self.leaderlessSecondsMin,
            let latest = self.leaderless.latest(at: now)
        else { return nil }
        // A peer that has started since then cannot tell whether the cluster had a leader.
        let reports = peers.compactMap { peer -> UInt64? in
            guard let since = self.runs[peer.name]?.since, since < latest else { return nil }
            return self.context.vitals.figure(LivenessFigure.leaderless, of: peer.name)
        }
        let witnesses = reports.count { $0 < UInt64(seconds / 2) }
        let time = "for \(seconds) s of the last 15 minutes"
        // The verdict stands if a witness restarts later, but not if newer reports contradict it.
        if 2 * witnesses > peers.count { self.missedAt = latest }
        if 2 * (reports.count - witnesses) > peers.count { self.missedAt = nil }
        if self.missedAt == latest {
            let sentence = "\(name) had no leader \(time), while the other nodes had one"
            return StatusReason(.leaderMissed, on: name, sentence)
        }
        return StatusReason(.leaderGaps, on: name, "\(name) found no leader \(time)")
    }
}
