// HealthReasons.swift - derives the problems of the quorum, the members and the copies.
//
// Never     a node, links, clocks: it reads only the reports in a `ClusterStatus`.
// See       Docs/Reference/Status.md (what each means), HealthReasonsTests.

import API
import Cluster
import NodeAPI
import Primitives
import QueueModel
import Replication

extension NodeReport {
    /// How long the node may be away before somebody must be told.
    fileprivate var plannedAbsence: Duration {
        self.isDrained ? PlannedWork.maintenance : self.hasStoppedInOrder ? PlannedWork.stop : .zero
    }
}

enum PlannedWork {
    /// An upgrade or a reboot is over within this time.
    static let stop = Duration.seconds(900)
    /// An operator who drains or removes a node knows that it is away.
    static let maintenance = Duration.seconds(86_400)
}

extension ClusterStatus {
    /// A node that lags by more entries gets a note. `posthouse_commit_lag` alerts at the same
    /// value.
    static let lagEntriesMax: UInt64 = 10_000

    var memberProblems: [StatusReason] {
        guard !self.isAlone else { return self.drainReasons + self.startReasons + self.levelNotes }
        return self.clusterReasons + self.levelNotes + self.zoneNotes
            + self.nodes.flatMap(self.notes(on:))
    }

    private var clusterReasons: [StatusReason] {
        // A removed node cannot reach its peers, so do not report them as faulty.
        if self.hasOwn(.removed) { return [] }
        if self.awaitsRaise {
            let sentence = "\(self.node) handles no mail until the previous upgrade is finalized"
            return [StatusReason(.nodeStarting, sentence, remedy: LevelReadiness.waitRemedy)]
        }
        return self.quorumReasons + self.voterReasons + self.cutReasons + self.drainReasons
            + self.copyReasons + self.zoneReasons + self.startReasons
    }

    /// A script that has waited for `cluster health` expects to be able to send mail.
    private var startReasons: [StatusReason] {
        guard self.own?.state == .starting, self.queue != nil else { return [] }
        return [StatusReason(.nodeStarting, "this node is starting")]
    }

    /// The peers to which this node has a working link.
    private var heardPeers: [(report: NodeReport, vitals: NodeVitals)] {
        self.nodes.compactMap { report in
            guard report.name != self.node, report.state != .unreachable,
                Duration.milliseconds(report.seenMilliseconds) < MemberPeers.silenceMax
            else { return nil }
            return report.vitals.map { (report, $0) }
        }
    }

    func names(_ list: [NodeName], _ word: String = "and") -> String {
        guard list.count > 1, let last = list.last else { return list.first ?? "" }
        return list.dropLast().joined(separator: ", ") + " \(word) \(last)"
    }

    private func cause(_ error: String?) -> String {
        guard let error, !error.isEmpty else { return "" }
        return ": " + error.prefix(StatusReason.errorCharactersMax)
    }

    // MARK: Voters.

    private var quorumReasons: [StatusReason] {
        guard !self.hasQuorum, !self.problems.contains(where: { $0.label == .notFounded }) else {
            return []
        }
        let (reached, voters) = (self.local.votersReachable, self.local.voters)
        guard voters > 0 else {
            return [
                StatusReason(
                    .notFounded, on: self.node,
                    "\(self.node) \(self.local.waitsFor ?? "belongs to no cluster yet")")
            ]
        }
        let followed = self.heardPeers.compactMap { _, vitals in
            vitals.leader.flatMap { vitals.unreached.contains($0) ? nil : $0 }
        }
        let lost = self.nodes.filter { $0.state == .unreachable }.map(\.name)
        if let leader = followed.first(where: lost.contains) {
            return [
                StatusReason(
                    .noQuorum,
                    "\(self.node) cannot reach the leader \(leader), which other nodes follow",
                    remedy: "repair the network between \(self.node) and \(leader)")
            ]
        }
        if 2 * reached > voters {
            return [
                StatusReason(
                    .noQuorum,
                    "\(self.node) has no leader at this moment: an election is under way, or its "
                        + "links have just failed",
                    remedy: "wait a few seconds; if the problem persists, check the nodes' logs"
                ).unconfirmed
            ]
        }
        return [
            StatusReason(
                .noQuorum,
                "there is no working leader: \(reached) of \(voters) voters are "
                    + "reachable from \(self.node)",
                remedy: self.quorumRemedy)
        ]
    }

    /// Only disks that kept their votes and entries can form a majority. Replaced and rolled-back
    /// disks do not count.
    private var quorumRemedy: String {
        if self.hasOwn(.sessionRefused) {
            return ProblemKind.voterRefused.remedy(on: self.node)
        }
        let lost = self.nodes.filter { $0.vote == .replaced || $0.vote == .refused }
        if 2 * (self.local.voters - lost.count) <= self.local.voters {
            let names = self.names(lost.map(\.name), "or")
            return
                "restore the last data directory of \(names), as it was when the node stopped, and "
                + "start the node; if that directory is lost, stop all nodes and run "
                + "posthouse cluster recover on a surviving node"
        }
        let absent = self.nodes.filter { $0.vote == .absent }.map(\.name)
        guard !absent.isEmpty else {
            return "wait for the election; if it does not end, check the nodes' logs"
        }
        let start = "start \(self.names(absent, "or"))"
        guard absent.count > 1 else { return start }
        return "\(start); if they are running, repair the network of \(self.node)"
    }

    /// Reports that all reachable nodes are drained: mail is stuck, and balancers have no target.
    private var drainReasons: [StatusReason] {
        let reached = self.nodes.filter { $0.state != .unreachable }
        guard self.hasQuorum, !reached.isEmpty, reached.allSatisfy(\.isDrained) else { return [] }
        let one = reached.only?.name
        var reason = StatusReason(
            .allDrained, on: one,
            "\(self.names(reached.map(\.name))) \(one == nil ? "are" : "is") drained: no node "
                + "delivers mail",
            remedy: "posthouse cluster undrain \(reached[0].name)")
        // The only node cannot be drained without this effect.
        if self.nodes.count == 1 { reason.plannedFor = PlannedWork.stop }
        return [reason]
    }

    private var cutReasons: [StatusReason] {
        // A node that was paused misses all its peers for a moment, which shows no broken link.
        let voters = self.heardPeers.filter { $0.vote != nil && !$1.unreached.contains(self.node) }
        return voters.flatMap { one, vitals in
            voters.filter { other, theirs in
                one.name < other.name && vitals.unreached.contains(other.name)
                    && theirs.unreached.contains(one.name)
            }.map { other, _ in
                StatusReason(
                    .voterUnreachable, on: other.name,
                    "voters \(one.name) and \(other.name) cannot reach each other",
                    remedy: "repair the network between \(one.name) and \(other.name)")
            }
        }
    }

    private var voterReasons: [StatusReason] {
        let named = self.nodes.compactMap(self.reason(aboutVoter:))
        guard self.local.voters - self.local.votersReachable > named.count else { return named }
        return named + [
            StatusReason(
                .voterUnreachable, "a voter with an unknown name is unreachable",
                remedy: "start the node that is not running")
        ]
    }

    private func reason(aboutVoter voter: NodeReport) -> StatusReason? {
        let name = "voter \(voter.name)"
        switch voter.vote {
        case nil, .reached: return nil
        case .replaced:
            return StatusReason(
                .voterReplaced, on: voter.name,
                "\(name) came back with a new disk, and does not vote yet",
                remedy: self.hasQuorum ? nil : "the node votes again once there is a leader")
        case .refused:
            return StatusReason(
                .voterRefused, on: voter.name,
                "the data directory of \(name) was rolled back or copied")
        case .absent:
            let why = voter.hasStoppedInOrder ? "it was stopped in order" : voter.lastError
            var reason = StatusReason(
                .voterUnreachable, on: voter.name, "\(name) is unreachable\(self.cause(why))",
                remedy: self.remedy(for: voter))
            reason.plannedFor = voter.plannedAbsence
            return reason
        }
    }

    private func remedy(for voter: NodeReport) -> String {
        let name = voter.name
        guard !voter.desired.isLeaving else {
            return "wait: its removal is under way (posthouse cluster undrain \(name) cancels the "
                + "removal)"
        }
        let start = "start \(name), or make it reachable"
        // Without a leader nobody can join or be removed.
        guard self.hasQuorum else {
            return "\(start); if most disks are lost: posthouse help cluster recover"
        }
        return
            "\(start); use an empty data directory if its disk is lost; if it is permanently lost: "
            + "posthouse cluster remove \(name)"
    }

    // MARK: Copies.

    private var copyReasons: [StatusReason] {
        guard let copies, copies.reached < copies.needed else { return [] }
        guard copies.reached > 0 else { return [self.reason(withoutCopy: copies)] }
        let noun = copies.reached == 1 ? "copy" : "copies"
        let few = "some mail has \(copies.reached) reachable \(noun)"
        if copies.placed >= copies.needed, !copies.absent.isEmpty {
            let later =
                "; five minutes after a node is lost, its copies are recreated on other nodes"
            let mayCopy = self.hasQuorum && copies.takers > copies.reached
            var reason = StatusReason(
                .copiesUnreachable, on: copies.absent.only,
                "\(few); the other copies are on \(self.names(copies.absent))",
                remedy: "start \(self.names(copies.absent))\(mayCopy ? later : "")")
            let absent = self.nodes.filter { copies.absent.contains($0.name) }
            reason.plannedFor = absent.map(\.plannedAbsence).min() ?? .zero
            return [reason]
        }
        if copies.wanted < copies.needed {
            return [
                StatusReason(
                    .copiesSetting, "\(few), since cluster.copies is \(copies.wanted)",
                    remedy: "set cluster.copies to \(copies.needed)")
            ]
        }
        if copies.takers < copies.wanted {
            return [
                StatusReason(
                    .copiesNodes,
                    "\(few): each message needs \(copies.wanted); nodes that accept copies: "
                        + "\(copies.takers)")
            ]
        }
        // No copy is made without a quorum, and that is a reason of its own.
        guard self.hasQuorum else { return [] }
        return [
            StatusReason(
                .copiesUnderWay, "\(few) of \(copies.wanted); more are being created")
        ]
    }

    private func reason(withoutCopy copies: Copies) -> StatusReason {
        guard copies.placed > 0 else {
            return StatusReason(
                .copiesLost, "some mail has no copy left: it fails, and its senders are notified")
        }
        let absent = self.names(copies.absent)
        return StatusReason(
            .copiesUnreachable, on: copies.absent.only,
            "some mail has no reachable copy; its copies are on \(absent)",
            remedy: "start \(absent): until then that mail can be neither delivered nor copied; "
                + "if the disks are lost: posthouse cluster remove NODE --force-dead")
    }

    // MARK: Notes.

    private var levelNotes: [StatusReason] {
        guard let readiness = self.levelReadiness else { return [] }
        guard readiness.lacking.isEmpty else {
            let one = readiness.lacking.only?.name
            return [
                StatusReason(
                    .featureLevel, on: one,
                    "the log still uses an earlier release's format: \(readiness.lackSentence)",
                    remedy: LevelReadiness.lackRemedy)
            ]
        }
        return [
            StatusReason(
                .featureLevel,
                "all nodes run this release; until the upgrade is finalized, you can roll back to "
                    + "the earlier release")
        ]
    }

    private func notes(on member: NodeReport) -> [StatusReason] {
        let name = member.name
        let (isReached, isVoter) = (member.state != .unreachable, member.role == "voter")
        var notes: [StatusReason] = []
        func note(_ label: ProblemKind, _ sentence: String) {
            notes.append(StatusReason(label, on: name, "\(name) \(sentence)"))
        }
        if !isReached, !isVoter {
            note(.workerUnreachable, "is unreachable\(self.cause(member.lastError))")
        }
        switch member.desired {
        case .leaving, .dead:
            note(.leaving, "is being removed")
        case .promoted where !isVoter, .pinned where !isVoter:
            note(.promotion, "is being promoted to a voter")
        case .demoted where isVoter:
            note(.demotion, "is being demoted to a worker")
        case .none, .promoted, .pinned, .demoted, .removed: break
        }
        if member.isDrained, !member.desired.isLeaving {
            note(.draining, "is drained: it starts no new deliveries or sessions")
        } else if isReached, !member.isDrained, member.vitals?.phase == .stopping {
            note(.stopping, "is stopping")
        }
        if member.refusesBodies {
            note(.noBodies, "accepts no mail and no copies: its disk is low on space")
        }
        if isReached, member.lag > Self.lagEntriesMax {
            note(.behind, "is \(member.lag) log entries behind")
        }
        return notes
    }
}
