// LevelReadiness.swift - whether the feature level can be raised, and which members prevent it.
//
// A level is never lowered, and an older release cannot read the entries of a newer level. So an
// operator raises it, with `cluster finalize`. A cluster raises it by itself in two cases:
//
// 1. A new cluster goes to the newest level once its first leader has heard that all members read
//    that level.
// 2. A cluster below `FeatureLevel.oldestServed` goes to that level, because this program writes
//    no lower one. A leader of this release proposes the `raise` before any other command. A leader
//    of the previous release is asked for it once a majority of the voters run this release. Until
//    then, the upgraded nodes vote, store entries and bodies, and apply the log, but open no
//    session.
//
// For example, A, B and C run the previous release at level 6. After its upgrade, A waits, and
// could still go back. After the upgrade of B, the level becomes 7, and all three handle mail.
//
// Takes     the configuration's members, and the level in each one's Hello.
// See       MailQueue's FeatureLevel (what each adds), MembershipController (when it is checked).

import MailQueue
package import Primitives
import QueueModel
package import Raft

package struct LevelReadiness: Hashable, Sendable {

    /// A member that has not shown that it reads the newest level.
    package struct Blocker: Hashable, Sendable {
        package var name: NodeName
        /// The member's highest level; nil if it has not been heard since this node started.
        package var level: UInt8?
    }

    /// The current level.
    package var level: UInt8
    /// By name, ascending.
    package var lacking: [Blocker]

    package var isNewest: Bool { self.level >= FeatureLevel.newest }

    /// Why it cannot be raised: "b runs an earlier release; c was not heard yet".
    package var lackSentence: String {
        let older = self.lacking.filter { $0.level != nil }.map(\.name)
        let unheard = self.lacking.filter { $0.level == nil }.map(\.name)
        var parts: [String] = []
        if !older.isEmpty {
            parts.append(
                older.joined(separator: ", ")
                    + (older.count == 1 ? " runs an earlier release" : " run an earlier release"))
        }
        if !unheard.isEmpty {
            parts.append(
                unheard.joined(separator: ", ")
                    + (unheard.count == 1 ? " was not heard yet" : " were not heard yet"))
        }
        return parts.joined(separator: "; ")
    }

    package static let waitRemedy =
        "run `posthouse cluster finalize` on a node that still runs the previous release"

    package static let lackRemedy =
        "start this release there; if a node is gone for good: posthouse "
        + "cluster remove NODE"
}

extension NodeMachine {
    /// - Parameter founders: the members in the bootstrap record.
    package func levelReadiness(
        _ peers: MemberPeers, founders: [BootstrapRecord.Member]
    ) -> LevelReadiness {
        let configuration = self.configuration
        var readiness = LevelReadiness(level: self.queue.level, lacking: [])
        let disks = configuration.allVoters + configuration.learners + configuration.learnersNext
        for disk in Set(disks) where disk != self.id {
            let peer = peers.peer(of: disk)
            guard peer?.level != FeatureLevel.newest else { continue }
            let name = peer?.name ?? self.name(of: disk, founders)
            readiness.lacking.append(LevelReadiness.Blocker(name: name, level: peer?.level))
        }
        readiness.lacking.sort { $0.name < $1.name }
        return readiness
    }

    /// Whether the cluster is below the oldest served level, and has a leader that accepts that. A
    /// node that is merely behind the leader cannot tell the cluster's level.
    package func awaitsRaise(_ peers: MemberPeers) -> Bool {
        guard !self.hasServedLevel, let leader = peers.peer(of: self.replica.raft.leader),
            let applied = leader.applied
        else { return false }
        return leader.level < FeatureLevel.newest && self.applied.index >= max(1, applied)
    }

    func hasUpgradedMajority(_ peers: MemberPeers) -> Bool {
        let voters = self.configuration.voters
        let upgraded = voters.count {
            $0 == self.id || peers.peer(of: $0)?.level == FeatureLevel.newest
        }
        return upgraded >= Quorum.majority(of: voters.count)
    }

    /// The node name for a disk that has no link.
    package func name(of disk: Incarnation, _ founders: [BootstrapRecord.Member]) -> NodeName {
        let view = self.queue.roster.memberViews.first { view in
            view.incarnation == disk || view.disks.contains { $0.incarnation == disk }
                || view.retired.contains(disk)
        }
        return view?.name ?? founders.first { $0.incarnation == disk }?.name
            ?? Base32.text(disk.raw)
    }
}
