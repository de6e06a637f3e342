// SlowNodes.swift - finds the nodes that work, but are several times slower than the others.
//
// Gives     figures and problems for the vitals; surplus copies that measure a slow peer.
// See       Slowness and PeerSpeeds, which have the rules; PeerLiveness (leadership).

import Networking
import NodeAPI
import PeerProtocol
import Primitives
import Raft
import Replication
import Spool
import Storage

extension Slowness.Cause {
    /// The name of the usual delay in `NodeVitals.figures`.
    fileprivate var figure: String {
        switch self {
        case .disk: "usual_sync_us"
        case .processor: "usual_lateness_us"
        case .distance: "majority_round_trip_us"
        }
    }
}

extension NodeContext {
    /// Sends a small body to a slow peer too, if that peer is due for a measurement. No client
    /// waits for this copy. The peer deletes it like the copy of any peer that came too late.
    /// The copy never counts for the message, unless the placement itself sends it to that peer.
    func probeSlowPeer(with placing: Placing) {
        guard let blocks = placing.blocks, let ended = placing.ended,
            let holder = self.speeds.takeProbe(at: ended.since)
        else { return }
        let copy = PeerMessage.bodyWhole(queueID: ended.queueID, ended.trailer, blocks: blocks)
        guard self.mesh?.send(copy, to: holder.node) == true else { return }
        self.speeds.sent(ended.queueID, to: holder, at: SystemClock.bootTime())
    }

    var comparesDisks: Bool { self.slowness.contains { $0.cause == .disk && $0.needsSamples } }

    /// Call once a second.
    func compareSpeeds(sync: Duration?, lateness: Duration?, _ peers: [PeerEntry], at now: Instant)
    {
        guard self.mesh != nil else { return }
        let name = self.identity.node
        let isLeader = self.machine.replica.raft.role == .leader
        var problems: [StatusReason] = []
        for index in self.slowness.indices {
            let cause = self.slowness[index].cause
            // A stall has a problem of its own, and distorts the timers and the round trips.
            let own: Duration? =
                switch cause {
                case .disk: sync
                case .processor: self.isStalled(name) ? nil : lateness
                case .distance: self.isStalled(name) ? nil : self.distance(peers)
                }
            let others = peers.compactMap { self.usualDelay(cause, of: $0.name) }.sorted()
            self.slowness[index].record(own, peers: others, at: now)
            if isLeader, cause == .distance, self.slowness[index].isSlow {
                self.ledFromAfarAt = now
            }
            self.vitals.figures[cause.figure] = own.map { UInt64($0.inNanoseconds / 1000) }
            if let problem = self.problem(self.slowness[index], own, others, at: now) {
                problems.append(problem)
            }
        }
        let slow = self.slowness.filter(\.isSlow).map(\.cause)
        let wasSlow = self.slowness.contains { $0.wasSlow(at: now) }
        self.vitals.figures[LivenessFigure.slowerDisk] = slow.contains(.disk) ? 1 : nil
        self.vitals.figures[LivenessFigure.wasSlow] = wasSlow ? 1 : nil
        self.slowLeadership.record(isLeader: isLeader, isSlow: !slow.isEmpty, at: now)
        let candidates = self.bodyHolders(now)
        for peer in self.speeds.review(candidates, at: now)
        where !self.isExplained(peer.node) {
            let sentence =
                "\(peer.node) takes \(Self.text(peer.time)) to confirm a copy from \(name), "
                + "while another node takes \(Self.text(peer.fastest))"
            problems.append(StatusReason(.peerSlower, on: peer.node, sentence))
        }
        self.vitals.set(problems, from: "speeds")
    }

    /// The voters to which this slow leader should hand over; nil if it should keep the lead.
    var fasterLeaders: [MemberID]? {
        guard self.slowLeadership.handsOver(at: SystemClock.bootTime()) else { return nil }
        let causes = self.slowness.filter(\.isSlow).map(\.cause)
        let faster = self.heardPeers.filter { peer in
            self.machine.configuration.isVoter(peer.incarnation) && !self.isSick(peer.name)
                && peer.status?.refusesBodies == false && !self.withholdsMail(peer.name)
                && self.vitals.figure(LivenessFigure.wasSlow, of: peer.name) == nil
                && self.vitals.figure(LivenessFigure.onProbation, of: peer.name) == nil
                && causes.contains { self.isMuchSlower(than: peer.name, $0) }
        }
        return faster.isEmpty ? nil : faster.map(\.incarnation)
    }

    private func isMuchSlower(than peer: NodeName, _ cause: Slowness.Cause) -> Bool {
        guard let own = self.usualDelay(cause, of: self.identity.node),
            let other = self.usualDelay(cause, of: peer)
        else { return false }
        return cause.isMuchSlower(own, than: other)
    }

    private func usualDelay(_ cause: Slowness.Cause, of name: NodeName) -> Duration? {
        self.vitals.figure(cause.figure, of: name).map {
            Duration.microseconds(UInt32(clamping: $0))
        }
    }

    private func distance(_ peers: [PeerEntry]) -> Duration? {
        let voters = self.machine.configuration.voters
        let others = peers.filter { voters.contains($0.incarnation) }
        guard voters.contains(self.identity.incarnation) else { return nil }
        return Slowness.distance(
            others.compactMap { self.mesh?.roundTrip(to: $0.name) }, voters: voters.count)
    }

    /// - Parameter others: the peers' delays in ascending order.
    private func problem(
        _ slowness: Slowness, _ own: Duration?, _ others: [Duration], at now: Instant
    ) -> StatusReason? {
        let name = self.identity.node
        // The verdict outlasts a recovery by some seconds.
        var present: (own: String, usual: String)?
        if slowness.isSlow, !self.isStalled(name), let own, !others.isEmpty,
            case let usual = others[others.count / 2], slowness.cause.isMuchSlower(own, than: usual)
        {
            present = (Self.text(own), Self.text(usual))
        }
        switch slowness.cause {
        case .disk:
            guard let present else { return nil }
            let sentence =
                "the disk of \(name) takes \(present.own) for a sync, "
                + "while most other nodes take at most \(present.usual)"
            return StatusReason(.diskSlower, on: name, sentence)
        case .processor:
            guard slowness.wasSlow(at: now) else { return nil }
            guard let present else {
                let sentence = "\(name) was starved of CPU time within the last 15 minutes"
                return StatusReason(.nodeStarved, on: name, sentence).weighing(.note)
            }
            let sentence =
                "\(name) often waits \(present.own) for CPU time, "
                + "while most other nodes wait at most \(present.usual)"
            return StatusReason(.nodeStarved, on: name, sentence)
        case .distance:
            guard let led = self.ledFromAfarAt, now - led < RecentFaults.window else { return nil }
            guard let present, self.machine.replica.raft.role == .leader else {
                let sentence =
                    "\(name) was the leader while far from the other voters, within the last 15 "
                    + "minutes"
                return StatusReason(.leaderDistant, on: name, sentence).weighing(.note)
            }
            let sentence =
                "the leader \(name) needs \(present.own) to reach a majority, "
                + "while most other voters need at most \(present.usual)"
            return StatusReason(.leaderDistant, on: name, sentence)
        }
    }

    /// Whether the peer itself reports why it is slow.
    private func isExplained(_ peer: NodeName) -> Bool {
        self.isStalled(peer) || self.vitals.figure(LivenessFigure.slowerDisk, of: peer) != nil
    }

    private static func text(_ time: Duration) -> String { "\(max(1, time.inMilliseconds)) ms" }
}
