// HealthReasons.swift - derives health, reasons and notes from a node's view of the cluster.
//
// Takes     plain values; Cluster's HealthInputs has them.
// Gives     reasons, without a limit; the cluster is healthy if and only if there are none.
//           Notes, which do not affect health: operations in progress and things to check.
// Never     a node, links, clocks.
// See       Docs/Reference/Status.md (what each means), HealthReasonsTests.

import API
import Cluster
import NodeAPI
import Primitives
import QueueModel
import Replication

extension HealthInputs {
    /// A node that lags by more entries gets a note. `posthouse_commit_lag` alerts at the same
    /// value.
    static let lagEntriesMax: UInt64 = 10_000

    var health: ClusterHealth {
        guard self.hasQuorum else { return .noQuorum }
        return self.reasons.isEmpty ? .healthy : .degraded
    }

    var reasons: [StatusReason] {
        guard !self.isAlone else {
            return self.drainReasons + self.alarmReasons + self.startReasons
        }
        // A removed node cannot reach its peers, so do not report them as faulty.
        if self.alarms.contains(.removed) { return [self.reason(for: .removed)] }
        if self.awaitsRaise {
            let sentence = "\(self.node) handles no mail until the previous upgrade is finalized"
            return [StatusReason(.nodeStarting, sentence, remedy: LevelReadiness.waitRemedy)]
        }
        return self.quorumReasons + self.voterReasons + self.cutReasons
            + self.drainReasons + self.copyReasons
            + self.zoneReasons + self.alarmReasons + self.startReasons
    }

    /// A script that has waited for `cluster health` expects to be able to send mail.
    private var startReasons: [StatusReason] {
        self.awaitsListeners ? [StatusReason(.nodeStarting, "this node is starting")] : []
    }

    /// Without a limit on their number.
    var notes: [StatusReason] {
        let own = self.levelNotes + self.retentionNotes
        guard !self.isAlone else { return own }
        return own + self.zoneNotes + self.members.flatMap(self.notes(on:))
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
        guard !self.hasQuorum else { return [] }
        if let (sentence, remedy) = self.rejoining {
            return [StatusReason(.notFounded, on: self.node, sentence, remedy: remedy)]
        }
        guard !self.voters.isEmpty else {
            return [
                StatusReason(
                    .notFounded, on: self.node,
                    "\(self.node) \(self.waitsFor ?? "belongs to no cluster yet")")
            ]
        }
        if let leader = self.unreachedLeader {
            return [
                StatusReason(
                    .noQuorum,
                    "\(self.node) cannot reach the leader \(leader), which other nodes follow",
                    remedy: "repair the network between \(self.node) and \(leader)")
            ]
        }
        let reached = self.voters.count { $0.presence == .reached }
        if 2 * reached > self.voters.count {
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
                "there is no working leader: \(reached) of \(self.voters.count) voters are "
                    + "reachable from \(self.node)",
                remedy: self.quorumRemedy)
        ]
    }

    /// Only disks that kept their votes and entries can form a majority. Replaced and rolled-back
    /// disks do not count.
    private var quorumRemedy: String {
        if self.alarms.contains(.sessionRefused) {
            return ProblemKind.voterRefused.remedy(on: self.node)
        }
        let lost = self.voters.filter { $0.presence == .replaced || $0.presence == .refused }
        if 2 * (self.voters.count - lost.count) <= self.voters.count {
            let names = self.names(lost.compactMap(\.name), "or")
            return
                "restore the last data directory of \(names), as it was when the node stopped, and "
                + "start the node; if that directory is lost, stop all nodes and run "
                + "posthouse cluster recover on a surviving node"
        }
        let absent = self.voters.filter { $0.presence == .absent }.compactMap(\.name)
        guard !absent.isEmpty else {
            return "wait for the election; if it does not end, check the nodes' logs"
        }
        let start = "start \(self.names(absent, "or"))"
        guard absent.count > 1 else { return start }
        return "\(start); if they are running, repair the network of \(self.node)"
    }

    /// Reports that all reachable nodes are drained: mail is stuck, and balancers have no target.
    private var drainReasons: [StatusReason] {
        let reached = self.members.filter(\.isReached)
        guard self.hasQuorum, !reached.isEmpty, reached.allSatisfy(\.isDraining) else { return [] }
        let one = reached.only?.name
        return [
            StatusReason(
                .allDrained, on: one,
                "\(self.names(reached.map(\.name))) \(one == nil ? "are" : "is") drained: no node "
                    + "delivers mail",
                remedy: "posthouse cluster undrain \(reached[0].name)")
        ]
    }

    private var cutReasons: [StatusReason] {
        self.cutVoters.map { one, other in
            StatusReason(
                .voterUnreachable, on: other, "voters \(one) and \(other) cannot reach each other",
                remedy: "repair the network between \(one) and \(other)")
        }
    }

    private var voterReasons: [StatusReason] {
        self.voters.compactMap { voter in
            let name = voter.name.map { "voter \($0)" } ?? "a voter with an unknown name"
            switch voter.presence {
            case .reached: return nil
            case .replaced:
                return StatusReason(
                    .voterReplaced, on: voter.name,
                    "\(name) came back with a new disk, and does not vote yet",
                    remedy: self.hasQuorum
                        ? nil : "the node votes again once there is a leader")
            case .refused:
                return StatusReason(
                    .voterRefused, on: voter.name,
                    "the data directory of \(name) was rolled back or copied")
            case .absent:
                return StatusReason(
                    .voterUnreachable, on: voter.name,
                    "\(name) is unreachable\(self.cause(voter.lastError))",
                    remedy: self.remedy(for: voter))
            }
        }
    }

    private func remedy(for voter: Voter) -> String {
        guard let name = voter.name else { return "start the node that is not running" }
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
            return [
                StatusReason(
                    .copiesUnreachable, on: copies.absent.only,
                    "\(few); the other copies are on \(self.names(copies.absent))",
                    remedy: "start \(self.names(copies.absent))\(mayCopy ? later : "")")
            ]
        }
        if copies.wanted < copies.needed {
            return [
                StatusReason(
                    .copiesSetting, "\(few), since cluster.copies is \(copies.wanted)",
                    remedy: "set cluster.copies to \(copies.needed) on all nodes and reload them")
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

    private var retentionNotes: [StatusReason] {
        guard !self.unstatedRetention.isEmpty else { return [] }
        let times = self.unstatedRetention.prefix(3).joined(separator: ", ")
        return [
            StatusReason(
                .retentionUnstated,
                "the settings no longer have \(times): that time still applies to existing "
                    + "content, but the content of new mail is no longer kept")
        ]
    }

    private func notes(on member: Member) -> [StatusReason] {
        let name = member.name
        var notes: [StatusReason] = []
        func note(_ label: ProblemKind, _ sentence: String) {
            notes.append(StatusReason(label, on: name, "\(name) \(sentence)"))
        }
        if !member.isReached, !member.isVoter {
            note(
                .workerUnreachable, "is unreachable\(self.cause(member.lastError))")
        }
        switch member.desired {
        case .leaving, .dead:
            note(
                .leaving, "is being removed")
        case .promoted where !member.isVoter, .pinned where !member.isVoter:
            note(
                .promotion, "is being promoted to a voter")
        case .demoted where member.isVoter:
            note(.demotion, "is being demoted to a worker")
        case .none, .promoted, .pinned, .demoted, .removed: break
        }
        if member.isDraining, !member.desired.isLeaving {
            note(
                .draining, "is drained: it starts no new deliveries or sessions")
        } else if member.isStopping {
            note(.stopping, "is stopping")
        }
        if member.refusesBodies {
            note(
                .noBodies, "accepts no mail and no copies: its disk is low on space")
        }
        if member.isReached, member.lag > Self.lagEntriesMax {
            note(
                .behind, "is \(member.lag) log entries behind")
        }
        return notes
    }
}

// MARK: Alarms.

extension HealthInputs {
    /// A partial alarm becomes critical only as the cause of `mail_refused`.
    private var alarmReasons: [StatusReason] {
        let own = self.alarms.map { alarm -> StatusReason in
            let reason = self.reason(for: alarm)
            return self.partialAlarms.contains(alarm) ? reason.unconfirmed : reason
        }
        return own + self.peerAlarms.map { self.reason(for: $0.alarm, of: $0.node) }
    }

    private func reason(for alarm: Alarm, of peer: NodeName? = nil) -> StatusReason {
        let node = peer ?? self.node
        func make(_ sentence: String) -> StatusReason {
            StatusReason(alarm.label, on: node, sentence)
        }
        switch alarm {
        case .disk:
            return make("disk space on \(node) is low: it refuses some or all new mail with 452")
        case .quota:
            return make("the queue is almost full: some or all new mail is refused with 452")
        case .clock:
            return make("the clock of \(node) does not agree with a majority of the nodes")
        case .stateDiffers:
            let others = self.stateDiffers.isEmpty ? "another node" : self.names(self.stateDiffers)
            return make("the state of \(others) differs from that of \(node) at the same log entry")
        case .bodyLost:
            return make("the only copy of a message is lost: its senders are notified")
        case .bodyDamaged:
            return make("a message body on the disk of \(node) is damaged")
        case .garbageRefused:
            return make(
                "a safety check stopped \(node) from deleting message bodies that are still needed")
        case .removed:
            return make("\(node) was removed from the cluster")
        case .sessionRefused:
            return make("the data directory of \(node) was rolled back or copied")
        case .noCopies:
            return make("too few nodes accept copies of new mail: \(node) refuses new mail")
        }
    }
}
