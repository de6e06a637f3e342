// HealthReasonsTests.swift - each reason and each note, and health without any reason.

import API
import NodeAPI
import Primitives
import QueueModel
import Testing

@testable import Cluster
@testable import Operations
@testable import Replication

@Suite("Why a cluster is not healthy")
struct HealthReasonsTests {
    /// Three voters, all there; asked is `a`.
    private func whole() -> HealthInputs {
        var facts = HealthInputs(node: "a")
        facts.voters = ["a", "b", "c"].map { .init(name: $0, presence: .reached) }
        facts.members = ["a", "b", "c"].map { .init(name: $0, isVoter: true) }
        facts.copies = .init(reached: 2, placed: 2, wanted: 2, needed: 2, absent: [], takers: 3)
        return facts
    }

    private func only(_ list: [StatusReason]) throws -> StatusReason {
        try #require(list.count == 1, "\(list)")
        return list[0]
    }

    @Test func `a whole cluster has no reason and no note`() {
        let facts = self.whole()
        #expect(facts.health == .healthy && facts.reasons == [] && facts.notes == [])
        var empty = facts
        empty.copies = nil
        #expect(empty.health == .healthy)
    }

    @Test func `a single node is starting until it has opened its listeners`() throws {
        var facts = HealthInputs(node: "a")
        facts.isAlone = true
        facts.awaitsListeners = true
        #expect(facts.health == .degraded)
        #expect(try self.only(facts.reasons).label == .nodeStarting)
    }

    @Test func `a voter that is not reached is named, with why and what to do`() throws {
        var facts = self.whole()
        facts.voters[1].presence = .absent
        facts.voters[1].lastError = "connection refused"
        #expect(facts.health == .degraded)
        let reason = try self.only(facts.reasons)
        #expect(reason.label == .voterUnreachable && reason.node == "b")
        #expect(reason.sentence == "voter b is unreachable: connection refused")
        #expect(
            reason.remedy
                == "start b, or make it reachable; use an empty data directory if its disk "
                + "is lost; if it is permanently lost: posthouse cluster remove b"
        )
        facts.voters[1].desired = .leaving
        #expect(try self.only(facts.reasons).remedy.contains("posthouse cluster undrain b"))
        facts.voters[1].lastError = String(repeating: "x", count: 300)
        #expect(
            try self.only(facts.reasons).sentence
                == "voter b is unreachable: " + String(repeating: "x", count: 200))
        facts.voters[1].name = nil
        let unnamed = try self.only(facts.reasons)
        #expect(unnamed.node == nil && unnamed.sentence.contains("unknown name"))
        #expect(unnamed.remedy == "start the node that is not running")
    }

    @Test func `a voter that came back with another disk is no absent one`() throws {
        var facts = self.whole()
        facts.voters[2].presence = .replaced
        let reason = try self.only(facts.reasons)
        #expect(facts.health == .degraded)
        #expect(reason.label == .voterReplaced && reason.node == "c")
        #expect(reason.remedy.hasPrefix("wait"))
    }

    @Test func `what only the peers know is a reason here too`() throws {
        var facts = self.whole()
        facts.peerAlarms = [("c", .sessionRefused)]
        let alarm = try self.only(facts.reasons)
        #expect(alarm.label == .sessionRefused && alarm.node == "c")
        facts = self.whole()
        facts.cutVoters = [("b", "c")]
        #expect(try self.only(facts.reasons).sentence == "voters b and c cannot reach each other")
        facts = self.whole()
        facts.hasQuorum = false
        facts.unreachedLeader = "b"
        #expect(try self.only(facts.reasons).remedy == "repair the network between a and b")
    }

    @Test func `a voter on an old disk is to be emptied, not started`() throws {
        var facts = self.whole()
        facts.voters[2].presence = .refused
        let reason = try self.only(facts.reasons)
        #expect(reason.label == .voterRefused && reason.node == "c")
        #expect(reason.remedy.hasPrefix("stop c; start it again with an empty data directory"))
        #expect(reason.remedy.contains("clone") && reason.remedy.contains("new name"))
        // Asked itself, it names nobody else.
        facts = self.whole()
        facts.node = "c"
        facts.hasQuorum = false
        facts.alarms = [.sessionRefused]
        facts.voters[0].presence = .absent
        facts.voters[1].presence = .absent
        #expect(
            facts.reasons[0].remedy.hasPrefix("stop c; start it again with an empty data directory")
        )
    }

    @Test func `when a majority of the disks is lost nobody is sent to start nodes`() {
        var facts = self.whole()
        facts.hasQuorum = false
        facts.voters[1].presence = .replaced
        facts.voters[2].presence = .absent
        #expect(facts.reasons[0].remedy == "start c")
        facts.voters[2].presence = .replaced
        #expect(facts.reasons[0].remedy.hasPrefix("restore the last data directory of b or c,"))
        #expect(!facts.reasons.contains { $0.remedy.hasPrefix("wait") })
    }

    @Test func `a cluster whose nodes are all drained is degraded, also one of one`() throws {
        var facts = self.whole()
        for place in facts.members.indices { facts.members[place].isDraining = true }
        let reason = try self.only(facts.reasons)
        #expect(reason.label == .allDrained && reason.node == nil)
        #expect(reason.remedy == "posthouse cluster undrain a")
        facts.members[2].isDraining = false
        #expect(facts.health == .healthy)
        facts.members[2].isReached = false
        #expect(facts.health == .degraded)
        var alone = HealthInputs(node: "a")
        alone.isAlone = true
        alone.members = [.init(name: "a", isVoter: true, isDraining: true)]
        #expect(try self.only(alone.reasons).sentence == "a is drained: no node delivers mail")
    }

    @Test func `without a quorum that is the first reason, with who is to be started`() {
        var facts = self.whole()
        facts.hasQuorum = false
        facts.voters[1].presence = .absent
        facts.voters[2].presence = .absent
        #expect(facts.health == .noQuorum)
        #expect(
            facts.reasons.map(\.label) == [.noQuorum, .voterUnreachable, .voterUnreachable])
        #expect(facts.reasons[0].sentence.hasSuffix("1 of 3 voters are reachable from a"))
        #expect(
            facts.reasons[0].remedy == "start b or c; if they are running, repair the network of a")
        facts.voters[1].presence = .reached
        facts.voters[2].presence = .reached
        #expect(facts.reasons.map(\.label) == [.noQuorum])
        #expect(facts.reasons[0].remedy.hasPrefix("wait a few seconds"))
    }

    @Test func `before there is a cluster the reason says for whom the node waits`() throws {
        var facts = HealthInputs(node: "a")
        facts.hasQuorum = false
        facts.waitsFor = "waits for all seeds; missing: b"
        let reason = try self.only(facts.reasons)
        #expect(facts.health == .noQuorum && reason.label == .notFounded && reason.node == "a")
        #expect(reason.sentence == "a waits for all seeds; missing: b")
    }

    @Test func `too few copies: unreachable, set too low, too few nodes, or under way`() throws {
        typealias Copies = HealthInputs.Copies
        let cases: [(Copies, ProblemKind, String)] = [
            (
                Copies(reached: 1, placed: 2, wanted: 2, needed: 2, absent: ["d"], takers: 3),
                .copiesUnreachable, "some mail has 1 reachable copy; the other copies are on d"
            ),
            (
                Copies(
                    reached: 0, placed: 2, wanted: 2, needed: 2, absent: ["d", "e"], takers: 3),
                .copiesUnreachable,
                "some mail has no reachable copy; its copies are on d and e"
            ),
            (
                Copies(reached: 1, placed: 1, wanted: 1, needed: 2, absent: [], takers: 3),
                .copiesSetting, "some mail has 1 reachable copy, since cluster.copies is 1"
            ),
            (
                Copies(reached: 2, placed: 2, wanted: 3, needed: 3, absent: [], takers: 2),
                .copiesNodes,
                "some mail has 2 reachable copies: each message needs 3; "
                    + "nodes that accept copies: 2"
            ),
            (
                Copies(reached: 1, placed: 1, wanted: 2, needed: 2, absent: [], takers: 2),
                .copiesUnderWay, "some mail has 1 reachable copy of 2; more are being created"
            ),
        ]
        for (copies, label, sentence) in cases {
            var facts = self.whole()
            facts.copies = copies
            #expect(facts.health == .degraded)
            let reason = try self.only(facts.reasons)
            #expect(reason.label == label && reason.sentence == sentence)
            #expect(reason.node == (copies.absent.count == 1 ? "d" : nil))
            #expect(!reason.remedy.isEmpty)
        }
        // Two voters survive no loss: one copy is as good as they are.
        var two = self.whole()
        two.copies = .init(reached: 1, placed: 1, wanted: 1, needed: 1, absent: [], takers: 2)
        #expect(two.health == .healthy)
    }

    @Test func `every alarm is a reason, also of a node alone`() {
        for isAlone in [false, true] {
            for alarm in Alarm.allCases {
                var facts = self.whole()
                facts.isAlone = isAlone
                facts.alarms = [alarm]
                facts.stateDiffers = ["b", "c"]
                #expect(facts.health == .degraded)
                #expect(facts.reasons.map(\.label) == [alarm.label])
                #expect(facts.reasons[0].node == "a" && !facts.reasons[0].remedy.isEmpty)
            }
        }
        var facts = self.whole()
        facts.alarms = [.stateDiffers, .bodyDamaged]
        facts.stateDiffers = ["b", "c"]
        #expect(facts.reasons[0].sentence.hasPrefix("the state of b and c differs"))
        #expect(facts.reasons[1].sentence == "a message body on the disk of a is damaged")
    }

    @Test func `an alarm about the largest owners is critical only if mail has stopped`() {
        var facts = self.whole()
        facts.alarms = [.quota, .disk]
        facts.partialAlarms = [.quota]
        #expect(facts.health == .degraded)
        #expect(facts.reasons.map(\.severity) == [.warning, .critical])
        var outage = StatusReason(.mailRefused, "no node accepts mail")
        outage.cause = facts.reasons[0].identity
        #expect(StatusReason.linkingCauses(facts.reasons + [outage])[0].severity == .critical)
    }

    @Test func `scripts know alarms by these names`() {
        #expect(
            Alarm.allCases.map { "\($0.rawValue): \($0.label.rawValue)" } == [
                "disk: alarm_disk", "quota: alarm_quota", "clock: alarm_clock",
                "removed: alarm_removed", "state_differs: alarm_state_differs",
                "body_lost: alarm_body_lost",
                "a body on this disk is damaged: alarm_body_damaged",
                "garbage pass refused: live bodies would go: alarm_garbage_refused",
                "session_refused: alarm_session_refused", "no_copies: alarm_no_copies",
            ])
        #expect(!ProblemKind.voterUnreachable.isAlarm)
    }

    @Test func `a removed retention time is a note, and the cluster stays healthy`() throws {
        var facts = self.whole()
        facts.unstatedRetention = ["history.keep_content = 7d"]
        #expect(facts.health == .healthy)
        let note = try self.only(facts.notes)
        #expect(note.label == .retentionUnstated && note.sentence.contains("keep_content = 7d"))
    }

    @Test func `a log that an earlier release could read is a note, with who needs it`() throws {
        var facts = self.whole()
        facts.levelReadiness = LevelReadiness(
            level: 6, lacking: [.init(name: "b", level: 6), .init(name: "c", level: nil)])
        #expect(facts.health == .healthy)
        let lacking = try self.only(facts.notes)
        #expect(lacking.label == .featureLevel && lacking.node == nil)
        #expect(lacking.sentence.hasSuffix(": b runs an earlier release; c was not heard yet"))
        facts.levelReadiness?.lacking = []
        let waiting = try self.only(facts.notes)
        #expect(waiting.sentence.contains("until the upgrade is finalized"))
        #expect(waiting.remedy.hasSuffix("posthouse cluster finalize"))
        facts.isAlone = true
        #expect(facts.notes == [waiting])
    }

    @Test func `a node that waits for a finalization says how to end the wait`() throws {
        var facts = self.whole()
        facts.awaitsRaise = true
        #expect(facts.health == .degraded)
        #expect(try self.only(facts.reasons).remedy.contains("posthouse cluster finalize"))
    }

    @Test func `what operators have begun, and small things, are notes`() throws {
        typealias Member = HealthInputs.Member
        let cases: [(Member, ProblemKind, String)] = [
            (
                Member(name: "d", isVoter: false, isReached: false, lastError: "no route"),
                .workerUnreachable, "d is unreachable: no route"
            ),
            (
                Member(name: "d", isVoter: true, desired: .leaving, isDraining: true), .leaving,
                "d is being removed"
            ),
            (Member(name: "d", isVoter: true, desired: .dead), .leaving, "d is being removed"),
            (
                Member(name: "d", isVoter: false, desired: .promoted), .promotion,
                "d is being promoted to a voter"
            ),
            (
                Member(name: "d", isVoter: true, desired: .demoted), .demotion,
                "d is being demoted to a worker"
            ),
            (
                Member(name: "d", isVoter: true, isDraining: true), .draining,
                "d is drained: it starts no new deliveries or sessions"
            ),
            (Member(name: "d", isVoter: true, isStopping: true), .stopping, "d is stopping"),
            (
                Member(name: "d", isVoter: true, refusesBodies: true), .noBodies,
                "d accepts no mail and no copies: its disk is low on space"
            ),
            (
                Member(name: "d", isVoter: true, lag: 10_001), .behind,
                "d is 10001 log entries behind"
            ),
        ]
        for (member, label, sentence) in cases {
            var facts = self.whole()
            facts.members.append(member)
            #expect(facts.health == .healthy)
            let note = try self.only(facts.notes)
            #expect(note.label == label && note.sentence == sentence && note.node == "d")
            #expect(!note.remedy.isEmpty)
        }
        // What is done is no note, and a voter that is absent is a reason already.
        var facts = self.whole()
        facts.members += [
            Member(name: "d", isVoter: true, desired: .promoted),
            Member(name: "e", isVoter: false, desired: .demoted),
            Member(name: "f", isVoter: true, isReached: false),
            Member(name: "g", isVoter: true, lag: 10_000),
        ]
        #expect(facts.notes == [])
    }

    @Test func `a list has a limit, and says what it leaves out`() {
        var facts = self.whole()
        facts.voters = (0..<StatusReason.listMax).map { .init(name: "n\($0)", presence: .absent) }
        #expect(StatusReason.limited(facts.reasons).count == StatusReason.listMax)
        #expect(facts.reasons.last?.label == .voterUnreachable)
        facts.voters.append(.init(name: "one more", presence: .absent))
        #expect(StatusReason.limited(facts.reasons).count == StatusReason.listMax)
        #expect(StatusReason.limited(facts.reasons).last?.label == .more)
        #expect(StatusReason.limited(facts.reasons).last?.sentence == "2 more are not shown")
    }
}
