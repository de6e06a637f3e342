// PeerLiveness.swift - what the nodes' vitals say of their progress, and who should lead.

import Networking
import PeerProtocol
import Primitives
import QueueModel
import Raft
import Replication
import Storage

/// Names in `NodeVitals.figures`. Each is absent while it does not apply.
enum LivenessFigure {
    static let sync = "sync_ms"
    static let slowerDisk = "slower_disk"
    /// The node was slower than its peers, for any cause, within the last 15 minutes.
    static let wasSlow = "was_slow"
    /// The boot number with which the process started.
    static let run = "run"
    static let onProbation = "on_probation"
    static let losesLinks = "loses_links"
    static let leaderless = "leaderless_s"
    /// The last sample shows a standstill, which may not be named yet.
    static let standsStill = "stands_still"
    static let stalled = "stalled"
    static let refusing = "refusing"
}

extension NodeContext {
    /// This and the next two do not read the machine.
    func isStalled(_ name: NodeName) -> Bool {
        self.vitals.figure(LivenessFigure.stalled, of: name) != nil
    }

    func isRefusing(_ name: NodeName) -> Bool {
        self.vitals.figure(LivenessFigure.refusing, of: name) != nil
    }

    /// It has stalled, or its clock is wrong.
    func isSick(_ name: NodeName) -> Bool {
        let clock = name == self.identity.node ? self.clockEpoch : self.directory[name]?.clockEpoch
        return self.isStalled(name) || clock.map { self.majorityClock.rejects($0) } == true
    }

    /// The other members that have been heard lately.
    var heardPeers: [PeerEntry] {
        let (now, members) = (SystemClock.bootTime(), self.machine.configuration)
        // A node that was paused has not read its links yet.
        let wasDeaf = self.stalls.latest.wasPaused
        return self.directory.peers.filter {
            $0.hasControl && (wasDeaf || now - $0.heardAt < MemberPeers.silenceMax)
                && members.contains($0.incarnation)
        }
    }

    func progress(of peer: PeerEntry) -> StallDetector.Peer {
        let milliseconds = self.vitals.figure(LivenessFigure.sync, of: peer.name)
        let sync = milliseconds.map { Duration.milliseconds(UInt32(clamping: $0)) }
        return StallDetector.Peer(
            sync: sync,
            standsStill: self.vitals.figure(LivenessFigure.standsStill, of: peer.name) != nil,
            takesMail: peer.status?.isDraining == false && !self.withholdsMail(peer.name))
    }

    /// Whether this leader's disk is slow, and those of a majority are not. Otherwise an election
    /// would wait for slow disks too, and its winner would start the next one.
    var othersCanLead: Bool {
        guard self.stalls.latest.sync >= StallDetector.slowSync else { return false }
        let better = self.heardPeers.filter {
            self.progress(of: $0).doesBetter(than: self.stalls.latest)
        }
        let voters = self.machine.configuration.voters
        return better.count { voters.contains($0.incarnation) } >= Quorum.majority(of: voters.count)
    }

    /// The voters that should lead instead; nil unless this node is a sick or slow leader.
    var sounderLeaders: [MemberID]? {
        guard self.machine.replica.raft.role == .leader else { return nil }
        guard
            self.stalls.stepsAside || self.majorityClock.rejects(self.clockEpoch),
            self.stalls.latest.sync < StallDetector.slowSync || self.othersCanLead
        else { return self.fasterLeaders }
        return self.heardPeers.filter {
            self.machine.configuration.isVoter($0.incarnation) && !self.isSick($0.name)
                && $0.status?.refusesBodies == false
        }.map(\.incarnation)
    }
}
