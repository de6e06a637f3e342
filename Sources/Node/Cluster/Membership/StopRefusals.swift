// StopRefusals.swift - lets `cluster drain` and `cluster remove` ask whether a node may go.
//
// See       StopCheck (the rules), NodeChanges (the commands).

import MailQueue
import Networking
import NodeAPI
import Primitives
import QueueModel
import Replication

extension Node {
    private static let linkingTime = Duration.seconds(3)
    private static let startingTime = Duration.seconds(10)

    /// Returns why the other nodes cannot spare this node, or nil if the change may go ahead.
    func stopRefusal(of change: ClusterChange, _ name: NodeName) -> String? {
        let check = self.stopCheck
        guard let obstacle = self.obstacle(to: change, name, check) else { return nil }
        let reason = check.sentence(about: obstacle, without: name)
        let remedy = "Start, repair or undrain another node first, or add --force"
        switch obstacle {
        case .quorum, .copies: return "\(reason). Repair the other nodes first, or add --force"
        case .delivery: return "\(name) is the last node that works: \(reason). \(remedy)"
        case .asset: return "\(reason). Provide it on another node first, or add --force"
        }
    }

    /// A repeated request meets no obstacle, so a change that is in progress continues.
    private func obstacle(
        to change: ClusterChange, _ name: NodeName, _ check: StopCheck
    ) -> StopCheck.Obstacle? {
        let view = self.context.machine.queue.roster.memberViews.first { $0.name == name }
        if change.isForced { return nil }
        if change.verb == .drain, view?.isDraining != true {
            return check.obstacle(toDraining: name)
        }
        if change.verb == .remove, view?.desired.isLeaving != true, !change.givesUpAssets {
            return check.obstacle(toRemoving: name)
        }
        return nil
    }

    /// Returns how long the present obstacle may need to pass by itself, or nil without one.
    fileprivate func patience(for change: ClusterChange, _ name: NodeName) -> Duration? {
        let check = self.stopCheck
        guard let obstacle = self.obstacle(to: change, name, check) else { return nil }
        let isPeerStarting = self.directory.peers.contains { peer in
            peer.hasControl && !peer.isRolledBack && peer.phase == .starting
        }
        if isPeerStarting { return Self.startingTime }
        return obstacle == .quorum || check.hasFaults ? Self.linkingTime : Duration.zero
    }
}

extension NodeAccess {
    /// A node that has just been restarted needs a moment to link with all others and to catch up.
    /// A script that goes on to the next node should not be refused in that moment.
    func awaitSpareNode(_ change: ClusterChange, _ name: NodeName) async throws(NodeError) {
        guard change.verb == .drain || change.verb == .remove else { return }
        let start = SystemClock.bootTime()
        var limit = Duration.zero
        while let patience = await self.onLoop({ $0.patience(for: change, name) }) {
            limit = max(limit, patience)
            guard SystemClock.bootTime() - start < limit else { return }
            try await self.pause()
        }
    }
}
