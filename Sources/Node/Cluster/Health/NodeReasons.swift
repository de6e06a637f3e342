// NodeReasons.swift - gathers the inputs of HealthInputs.
//
// Takes     the configuration, the applied state, links, peers' latest status reports.
// See       HealthInputs (the rules), NodeStatus.

import API
import MailQueue
import Networking
import PeerProtocol
import Primitives
import QueueModel
import Raft
import Replication
import Spool
import Storage

extension Node {
    /// - Parameter nodes: the node list of the cluster status.
    func healthInputs(_ nodes: [ClusterReport.Node]) -> HealthInputs {
        var inputs = HealthInputs(node: self.identity.node)
        inputs.isAlone = self.mesh == nil
        inputs.hasQuorum = self.hasQuorum
        inputs.awaitsListeners = self.phase == .ready && self.awaitsListeners
        inputs.alarms = self.shownAlarms
        inputs.partialAlarms = self.owners.alarms.filter { !self.alarms.contains($0) }
        inputs.stateDiffers = self.comparison.differing.sorted()
        let views = self.context.machine.queue.roster.memberViews
        inputs.members = nodes.map { self.memberInputs($0, views) }
        inputs.awaitsRaise = self.members.awaitsRaise
        let readiness = self.levelReadiness
        if !readiness.isNewest, !self.members.controller.isNewCluster, self.phase == .ready {
            inputs.levelReadiness = readiness
        }
        if self.context.machine.queue.records.keptUsage.messages > 0 {
            inputs.unstatedRetention = self.retention.policies.unstatedTimes
        }
        guard !inputs.isAlone else { return inputs }
        inputs.waitsFor = self.bootstrap.wait?.sentence
        inputs.voters = self.context.machine.configuration.allVoters.map {
            self.voterInputs($0, views)
        }
        .sorted { ($0.name ?? "") < ($1.name ?? "") }
        self.addConditions(to: &inputs)
        inputs.copies = self.copiesInputs
        inputs.zones = self.zoneTolerance
        if let enrollment = self.mesh?.enrollment, enrollment.awaitsMembers {
            inputs.rejoining = enrollment.waitReason
        }
        return inputs
    }

    private func voterInputs(_ member: MemberID, _ views: [MemberView]) -> HealthInputs.Voter {
        guard self.reachable([member]) == 0 else {
            let isOwn = member == self.context.machine.id
            return HealthInputs.Voter(
                name: isOwn ? self.identity.node : self.directory.name(of: member),
                presence: .reached)
        }
        let view = views.first { view in
            view.incarnation == member || view.disks.contains { $0.incarnation == member }
        }
        let name =
            self.directory.name(of: member) ?? view?.name
            ?? self.record?.members.first { $0.incarnation == member }?.name
        var voter = HealthInputs.Voter(name: name, presence: .absent)
        guard let name else { return voter }
        voter.desired = views.first { $0.name == name }?.desired ?? .none
        if name == self.identity.node || self.directory[name]?.hasControl == true {
            voter.presence = .replaced
        } else {
            let failure = self.mesh?.lastFailure(of: name)
            voter.lastError = failure?.sentence
            if case .refused(let refusal)? = failure, refusal.cause == .rolledBack,
                !self.isRolledBack
            {
                voter.presence = .refused
            }
        }
        return voter
    }

    private func memberInputs(
        _ node: ClusterReport.Node, _ views: [MemberView]
    ) -> HealthInputs.Member {
        let isOwn = node.name == self.identity.node
        let line = self.directory[node.name]
        var member = HealthInputs.Member(name: node.name, isVoter: node.role == "voter")
        member.isReached = node.state != .unreachable
        member.lastError = node.lastError
        member.desired = views.first { $0.name == node.name }?.desired ?? .none
        member.isDraining = self.context.machine.queue.roster.isDraining(node.name)
        member.lag = node.lag
        if isOwn {
            member.isStopping = self.phase == .stopping
            // This node's low disk space is reported as an alarm instead.
        } else if member.isReached {
            member.isStopping = line?.status?.isDraining == true && !member.isDraining
            member.refusesBodies = line?.status?.refusesBodies == true
        }
        return member
    }

    /// What keeps the log from the newest feature level, as far as this node knows.
    var levelReadiness: LevelReadiness {
        self.context.machine.levelReadiness(self.memberPeers, founders: self.record?.members ?? [])
    }

    /// Whether peers or the queue have found this node's disk to be rolled back.
    private var isRolledBack: Bool { self.alarms.contains(.sessionRefused) }

    private var copiesInputs: HealthInputs.Copies? {
        let members = self.context.machine.queue.roster.members
        let absent = members.filter {
            self.reachable([$0.incarnation]) == 0 || self.hasRolledBackDisk($0)
        }
        guard let placed = self.context.machine.queue.core.fewestCopies(),
            let reached = self.context.machine.queue.core.fewestCopies(without: absent)
        else { return nil }
        let staying = members.filter {
            !self.context.machine.queue.roster.leavingHolders.contains($0)
        }
        let takesOwn = staying.contains(self.ownHolder) && self.storage.level == .normal
        let takers = self.directory.bodyPeers.count {
            $0.isUp && !$0.isLowOnDisk && staying.contains($0.holder)
        }
        return HealthInputs.Copies(
            reached: reached, placed: placed,
            wanted: Int(self.context.machine.queue.settings.copies),
            needed: self.votersToLoseAtBest + 1,
            absent: absent.filter { self.context.machine.queue.core.liveBodies(on: $0) > 0 }.map(
                \.node
            )
            .sorted(),
            takers: takers + (takesOwn ? 1 : 0))
    }
}
