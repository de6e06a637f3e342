// NodeChanges.swift - validates, proposes and tracks operators' cluster commands.
//
// Takes     drain, undrain, remove, transfer-leader, promote, demote, finalize; on any node.
// Gives     a refusal with its reason, or a command; progress according to the applied state.
// Never     waits for a peer: it replies within a second. Requests are idempotent.
// See       MembershipController (the leader carries them out), MailQueue's Members.

package import API
import MailPolicy
import MailQueue
import Networking
import PeerProtocol
package import Primitives
package import QueueModel
import Raft
import Replication
import Spool
import Storage
import Synchronization

/// An operator's request concerning one node.
package struct ClusterChange: Hashable, Sendable {
    package typealias Verb = ClusterVerb

    package var verb: Verb
    /// Nil: the most caught-up voter (`transferLeader`), or all nodes (`finalize`).
    package var node: NodeName?
    /// `remove`: even if messages are lost. `drain`: even if no other node is working.
    package var isForced: Bool
    /// Only report the impact; change nothing.
    package var isDryRun: Bool
    /// `remove`: even if the node has the last key or address of some kind, or if the other nodes
    /// cannot work without it.
    package var givesUpAssets = false
    /// Stored before the change is proposed. A node that removes itself cannot store it later.
    package var audit: AuditRow?

    package init(
        _ verb: Verb, node: NodeName?, isForced: Bool = false, isDryRun: Bool = false
    ) {
        self.verb = verb
        self.node = node
        self.isForced = isForced
        self.isDryRun = isDryRun
    }
}

/// Progress of a change, according to the responding node's applied state.
package struct ClusterProgress: Hashable, Sendable {
    package var node: NodeName
    package var isDone: Bool
    package var isLeader: Bool
    /// The node's inbound SMTP sessions, as last reported.
    package var sessionsIn: Int
    package var leases: Int
    /// Messages that have no copy outside of the node.
    package var lost: Int
    /// Messages that would have fewer copies than they could have.
    package var below: Int
    /// Up to `lostMax` ids of the `lost` messages. For removals only.
    package var lostMessages: [QueueID]
    /// Nodes that may fail now.
    package var canLose: Int
    /// For a drain: the node does not refuse new clients yet.
    package var takesClients = false
    /// For a drain: whether the node may also be stopped.
    package var stop: StopDocument?
    /// For a removal: what no other node has.
    package var soleAssets: [String] = []
    /// A removal of the node has begun, and has not ended.
    package var isLeaving = false
    /// The other members that are not leaving.
    package var staying = 0
    /// This request started the change.
    package var isNews = false
    /// The log's current feature level.
    package var featureLevel = FeatureLevel.newest
    /// Members that lack the newest level or have not been heard. For `finalize` only.
    package var lacking: [NodeName] = []

    package static let lostMax = 1000
}

extension Node {
    /// What is to be done for a change.
    enum ChangeStep: Sendable {
        case nothing
        case propose(Command.Action)
        case transferLeadership(MemberID)
    }

    /// The target of a change: the named node, or else the next leader.
    func target(of change: ClusterChange) -> Result<NodeName, NodeError> {
        if change.verb == .finalize { return .success(self.identity.node) }
        if let node = change.node {
            return self.knows(node) ? .success(node) : .failure(.noSuchNode(node))
        }
        guard let name = self.nextLeader else {
            return .failure(.conflict("no other voter answers and has caught up"))
        }
        return .success(name)
    }

    private func knows(_ name: NodeName) -> Bool {
        if name == self.identity.node { return true }
        if self.record?.members.contains(where: { $0.name == name }) == true { return true }
        return self.context.machine.queue.roster.memberViews.contains { $0.name == name }
    }

    /// The voter with the most up-to-date log, according to the latest status reports.
    private var nextLeader: NodeName? {
        let leader = self.context.machine.replica.raft.leader
        let peers = self.memberPeers
        var best: (name: NodeName, log: LogPosition)?
        for voter in self.context.machine.configuration.voters where voter != leader {
            let isOwn = voter == self.context.machine.id
            guard let name = isOwn ? self.identity.node : self.directory.name(of: voter),
                peers.answers(name, voter), !self.context.machine.isDraining(name, peers),
                !self.context.isSick(name)
            else { continue }
            let log = isOwn ? self.context.machine.durable : self.directory[name]?.status?.durable
            guard let log else { continue }
            if let known = best, (known.log.term, known.log.index) >= (log.term, log.index) {
                continue
            }
            best = (name, log)
        }
        return best?.name
    }

    /// Whether a voter other than the leader answers and is not draining.
    private var hasSuccessor: Bool {
        let peers = self.memberPeers
        return ([peers.own] + peers.lines.map(\.holder)).contains {
            $0.node != self.leaderName && self.context.machine.configuration.isVoter($0.incarnation)
                && peers.answers($0.node, $0.incarnation)
                && !self.context.machine.isDraining($0.node, peers)
        }
    }

    /// Whether a leader is known that can commit entries.
    var hasQuorum: Bool {
        guard self.mesh != nil else { return true }
        let leader = self.context.machine.replica.raft.leader
        if leader == .none { return false }
        if leader == self.context.machine.id { return self.votersToLose >= 0 }
        return self.directory.peers.contains { $0.incarnation == leader && $0.hasControl }
    }

    // MARK: Validation.

    /// Validates a change to `name` and returns the step that performs it.
    func judge(
        _ change: ClusterChange, _ name: NodeName
    ) -> Result<ChangeStep, NodeError> {
        if self.progress(of: change, name).isDone { return .success(.nothing) }
        let view = self.context.machine.queue.roster.memberViews.first { $0.name == name }
        if change.verb != .finalize, view?.desired == .removed {
            return .failure(
                .conflict(
                    "\(name) was removed; with an empty data directory it can join again"))
        }
        return switch change.verb {
        case .drain: self.judge(drainingOf: name, change, view)
        case .undrain: .success(.propose(.drain(node: name, draining: false)))
        case .remove:
            self.disk(of: name).flatMap { disk, record in
                self.judge(removalOf: name, disk, change, view, record)
            }
        case .transferLeader:
            self.disk(of: name).flatMap { disk, _ in self.judge(transferTo: name, disk) }
        case .promote:
            self.disk(of: name).flatMap { disk, _ in self.judge(promotionOf: name, disk, view) }
        case .demote:
            self.disk(of: name).flatMap { disk, record in
                self.judge(demotionOf: name, disk, view, record)
            }
        case .finalize: self.judgeFinalizing()
        }
    }

    /// The node's Raft member id, which is its newest disk.
    private func disk(
        of name: NodeName
    ) -> Result<(disk: Incarnation, record: BootstrapRecord), NodeError> {
        guard self.mesh != nil, let record else {
            return .failure(.conflict("a cluster of one has no other node"))
        }
        let disk = self.context.machine.newestDisk(of: name, founders: record.members)
        return disk.map { .success(($0, record)) } ?? .failure(.noSuchNode(name))
    }

    private func judge(
        drainingOf name: NodeName, _ change: ClusterChange, _ view: MemberView?
    ) -> Result<ChangeStep, NodeError> {
        if view?.isDraining == true { return .success(.nothing) }
        if let reason = self.stopRefusal(of: change, name) { return .failure(.conflict(reason)) }
        return .success(.propose(.drain(node: name, draining: true)))
    }

    /// All members must support the new level, or they could no longer read the log.
    private func judgeFinalizing() -> Result<ChangeStep, NodeError> {
        let readiness = self.levelReadiness
        guard readiness.lacking.isEmpty else {
            return .failure(
                .conflict("\(readiness.lackSentence): \(LevelReadiness.lackRemedy)"))
        }
        return .success(.propose(.raise(to: FeatureLevel.newest)))
    }

    private func judge(
        removalOf name: NodeName, _ disk: Incarnation, _ change: ClusterChange,
        _ view: MemberView?, _ record: BootstrapRecord
    ) -> Result<ChangeStep, NodeError> {
        let peers = self.memberPeers
        if self.context.machine.configuration.voters.contains(disk),
            !self.context.machine.allowsRemoval(of: disk, self.context.founders(of: record), peers)
        {
            return .failure(.conflict(self.quorumReason("removing", name)))
        }
        let desired = change.isForced ? DesiredState.dead : .leaving
        let next = ChangeStep.propose(.setDesired(node: name, desired))
        if change.isForced { return .success(view?.desired == desired ? .nothing : next) }
        // A repeated request skips this check, so a removal in progress continues.
        if view?.desired.isLeaving != true, let reason = self.copiesReason(without: name) {
            return .failure(.conflict(reason))
        }
        if view?.desired.isLeaving != true, !change.givesUpAssets,
            let reason = self.soleAssets(of: name).refusal
        {
            return .failure(.conflict(reason))
        }
        if let reason = self.stopRefusal(of: change, name) { return .failure(.conflict(reason)) }
        let progress = self.progress(of: change, name)
        guard progress.lost == 0 || peers.answers(name, disk) else {
            return .failure(
                .conflict(
                    "\(progress.lost) messages have no copy outside of \(name), which does not "
                        + "answer; start it, or give them up with --force-dead --yes"))
        }
        return .success(view?.desired.isLeaving == true ? .nothing : next)
    }

    /// Nil: enough nodes are left for new mail.
    private func copiesReason(without name: NodeName) -> String? {
        let leaving = self.context.machine.queue.roster.leavingHolders
        let left = self.context.machine.queue.roster.members.count {
            $0.node != name && !leaving.contains($0)
        }
        if self.context.isElastic, left < Departures.nodesMin {
            return "a cluster with cluster.join_secret_file keeps \(Departures.nodesMin) nodes. "
                + "Next: add a node first"
        }
        let copies = Int(self.context.machine.queue.settings.copies)
        guard left < copies else { return nil }
        return "without \(name) \(left) \(left == 1 ? "node is" : "nodes are") left, and each "
            + "message is to have \(copies) copies: new mail would be refused. Next: add a node "
            + "first, or set cluster.copies to \(left)"
    }

    private func judge(
        transferTo name: NodeName, _ disk: Incarnation
    ) -> Result<ChangeStep, NodeError> {
        guard self.context.machine.configuration.voters.contains(disk) else {
            return .failure(.conflict("\(name) is not a voter: only voters lead"))
        }
        let peers = self.memberPeers
        guard peers.answers(name, disk) else {
            return .failure(.conflict("\(name) does not answer"))
        }
        guard !self.context.machine.isDraining(name, peers) else {
            return .failure(.conflict("\(name) is draining; undrain it first"))
        }
        guard !self.context.isSick(name) else {
            return .failure(
                .conflict("\(name) has stalled or has a wrong clock; see posthouse cluster status"))
        }
        return .success(.transferLeadership(disk))
    }

    private func judge(
        promotionOf name: NodeName, _ disk: Incarnation, _ view: MemberView?
    ) -> Result<ChangeStep, NodeError> {
        if view?.desired.isLeaving == true {
            return .failure(.conflict("\(name) is being removed; undrain it first"))
        }
        guard self.memberPeers.answers(name, disk) else {
            return .failure(.conflict("\(name) does not answer: it cannot catch up"))
        }
        return .success(
            view?.desired == .pinned ? .nothing : .propose(.setDesired(node: name, .pinned)))
    }

    private func judge(
        demotionOf name: NodeName, _ disk: Incarnation, _ view: MemberView?,
        _ record: BootstrapRecord
    ) -> Result<ChangeStep, NodeError> {
        if view?.desired.isLeaving == true {
            return .failure(.conflict("\(name) is being removed; undrain it first"))
        }
        let change = ConfigurationChange([MemberChange(.addLearner, disk)])
        let plan = self.context.machine.membershipPlan(
            self.context.founders(of: record), self.memberPeers)
        guard plan.allows(change) else {
            return .failure(.conflict(self.quorumReason("demoting", name)))
        }
        return .success(
            view?.desired == .demoted ? .nothing : .propose(.setDesired(node: name, .demoted)))
    }

    private func quorumReason(_ verb: String, _ name: NodeName) -> String {
        let voters = self.context.machine.configuration.voters
        if voters.count == 1 { return "\(name) is the only voter" }
        return "\(verb) \(name) would cost the quorum: of \(voters.count) voters "
            + "\(self.reachable(voters)) answer"
    }

    // MARK: Progress.

    func progress(of change: ClusterChange, _ name: NodeName) -> ClusterProgress {
        let view = self.context.machine.queue.roster.memberViews.first { $0.name == name }
        let disk = self.context.machine.newestDisk(of: name, founders: self.record?.members ?? [])
        let check = self.stopCheck
        var progress = ClusterProgress(
            node: name, isDone: false, isLeader: self.leaderName == name,
            sessionsIn: self.sessionsIn(of: name, disk),
            leases: self.context.machine.queue.roster.leaseCount(of: name), lost: 0, below: 0,
            lostMessages: [], canLose: self.canLose(check))
        if change.verb == .remove, let incarnation = view?.incarnation {
            let holder = Holder(node: name, incarnation: incarnation)
            let peers = self.memberPeers
            (progress.lost, progress.below) = self.context.machine.costOfLeaving(holder, peers)
            progress.lostMessages = self.context.machine.queue.core.lastCopies(
                of: holder, limit: ClusterProgress.lostMax
            ) { self.context.machine.isThere($0, peers) }
        }
        if change.verb == .remove, view?.desired != .removed {
            progress.soleAssets = self.soleAssets(of: name).losses
        }
        if change.verb == .drain {
            progress.takesClients = self.takesClients(name, disk)
            progress.stop = self.stopVerdict(on: name, check)
        }
        progress.isLeaving = view?.desired.isLeaving == true
        progress.staying = self.context.machine.staying(without: name)
        progress.featureLevel = self.context.machine.queue.level
        if change.verb == .finalize { progress.lacking = self.levelReadiness.lacking.map(\.name) }
        progress.isDone = self.isDone(change.verb, name, view, disk, progress)
        return progress
    }

    private func sessionsIn(of name: NodeName, _ disk: Incarnation?) -> Int {
        if name == self.identity.node {
            return self.shared.sessionsIn.load(ordering: .relaxed)
        }
        guard let disk, self.memberPeers.answers(name, disk) else { return 0 }
        return Int(self.directory[name]?.status?.sessionsIn ?? 0)
    }

    /// A peer does not report that it refuses clients. But it does so `balancerTime` after it first
    /// says that it drains, at its next upkeep. A report after that counts its last sessions.
    private func takesClients(_ name: NodeName, _ disk: Incarnation?) -> Bool {
        if name == self.identity.node { return self.obstacle != .stopping }
        guard let disk, self.memberPeers.answers(name, disk) else { return false }
        return self.directory[name]?.takesClients ?? true
    }

    /// Whether a responsive node last reported that it is draining. If so, it gets no work.
    private func saysThatItDrains(_ name: NodeName, _ disk: Incarnation?) -> Bool {
        if name == self.identity.node { return self.members.controller.drainingSince != nil }
        guard let disk, self.memberPeers.answers(name, disk) else { return false }
        return self.directory[name]?.status?.isDraining ?? false
    }

    private func isDone(
        _ verb: ClusterChange.Verb, _ name: NodeName, _ view: MemberView?, _ disk: Incarnation?,
        _ progress: ClusterProgress
    ) -> Bool {
        let configuration = self.context.machine.configuration
        switch verb {
        case .drain:
            // A leader without a possible successor keeps leading.
            let leads = progress.isLeader && self.hasSuccessor
            return view?.isDraining == true && !leads && progress.leases == 0
                && progress.sessionsIn == 0 && !progress.takesClients
        case .undrain:
            return view?.isDraining != true && view?.desired.isLeaving != true
                && !self.saysThatItDrains(name, disk)
        case .remove:
            guard view?.desired == .removed, !configuration.isJoint else { return false }
            let disks = self.record?.members.filter { $0.name == name }.map(\.incarnation) ?? []
            return !disks.contains { configuration.contains($0) }
                && !(view?.disks ?? []).contains { configuration.contains($0.incarnation) }
        case .transferLeader: return progress.isLeader
        case .promote:
            return disk.map { configuration.voters.contains($0) } == true && !configuration.isJoint
                && view?.desired != .demoted
                // With zones, promoting a voter keeps its vote from moving.
                && (view?.desired == .pinned || self.context.zones.isEmpty)
        case .demote:
            return disk.map { configuration.isVoter($0) } == false && view?.desired == .demoted
        case .finalize: return progress.featureLevel >= FeatureLevel.newest
        }
    }
}

// MARK: Entry point.

extension NodeAccess {
    /// Without a result in this time, a command's outcome is reported as unknown.
    private static let changeTimeout = Duration.milliseconds(950)

    /// Performs or starts an operator's change.
    ///
    /// - Parameter wait: how long to wait for completion; zero returns the current progress.
    package func change(
        _ change: ClusterChange, wait: Duration
    ) async throws(NodeError) -> ClusterProgress {
        if let end = await self.onLoop({ $0.ownDeparture(change) }) { return end }
        try await self.awaitQuorum()
        let name = try await self.onLoop { $0.target(of: change) }.get()
        if change.isDryRun { return await self.onLoop { $0.progress(of: change, name) } }
        try await self.awaitSpareNode(change, name)
        var start = SystemClock.bootTime()
        var isNews = true
        switch try await self.onLoop({ $0.judge(change, name) }).get() {
        case .nothing: isNews = false
        case .transferLeadership(let member):
            await self.onLoop {
                $0.context.machine.transferLeadership(to: member)
                $0.planTurn()
            }
        case .propose(let action):
            if let row = change.audit {
                await self.record(row)
                start = SystemClock.bootTime()
            }
            let result = try await self.propose(
                action, timeout: Self.changeTimeout - (SystemClock.bootTime() - start))
            guard result == .done else { throw await self.error(for: result) }
        }
        while true {
            var progress = await self.onLoop { $0.progress(of: change, name) }
            progress.isNews = isNews
            if progress.isDone || SystemClock.bootTime() - start >= wait { return progress }
            try await self.pause()
        }
    }

}
