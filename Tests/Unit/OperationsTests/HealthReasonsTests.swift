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
    private func whole() -> ClusterStatus {
        var facts = ClusterStatus(voters: ["a", "b", "c"])
        facts.copies = .init(reached: 2, placed: 2, wanted: 2, needed: 2, absent: [], takers: 3)
        return facts
    }

    private func only(_ list: [StatusReason]) throws -> StatusReason {
        try #require(list.count == 1, "\(list)")
        return list[0]
    }

    @Test func `a whole cluster has no reason and no note`() {
        let facts = self.whole()
        #expect(
            facts.judged.health == .healthy && facts.judged.reasons == []
                && facts.judged.notes == [])
        var empty = facts
        empty.copies = nil
        #expect(empty.judged.health == .healthy)
    }

    @Test func `a single node is starting until it has opened its listeners`() throws {
        var facts = ClusterStatus(voters: ["a"])
        facts.isAlone = true
        facts.nodes[0].state = .starting
        #expect(facts.judged.health == .degraded)
        #expect(try self.only(facts.judged.reasons).label == .nodeStarting)
    }

    @Test func `a voter that is not reached is named, with why and what to do`() throws {
        var facts = self.whole()
        facts.set(.absent, at: 1)
        facts.nodes[1].document.lastError = "connection refused"
        #expect(facts.judged.health == .degraded)
        let reason = try self.only(facts.judged.reasons)
        #expect(reason.label == .voterUnreachable && reason.node == "b")
        #expect(reason.sentence == "voter b is unreachable: connection refused")
        #expect(
            reason.remedy
                == "start b, or make it reachable; use an empty data directory if its disk "
                + "is lost; if it is permanently lost: posthouse cluster remove b"
        )
        facts.nodes[1].desired = .leaving
        #expect(try self.only(facts.judged.reasons).remedy.contains("posthouse cluster undrain b"))
        facts.nodes[1].document.lastError = String(repeating: "x", count: 300)
        #expect(
            try self.only(facts.judged.reasons).sentence
                == "voter b is unreachable: " + String(repeating: "x", count: 200))
        facts.nodes.remove(at: 1)
        let unnamed = try self.only(facts.judged.reasons)
        #expect(unnamed.node == nil && unnamed.sentence.contains("unknown name"))
        #expect(unnamed.remedy == "start the node that is not running")
    }

    @Test func `a voter that came back with another disk is no absent one`() throws {
        var facts = self.whole()
        facts.set(.replaced, at: 2)
        let reason = try self.only(facts.judged.reasons)
        #expect(facts.judged.health == .degraded)
        #expect(reason.label == .voterReplaced && reason.node == "c")
        #expect(reason.remedy.hasPrefix("wait"))
    }

    @Test func `what only the peers know is a reason here too`() throws {
        var facts = self.whole()
        facts.nodes[2].vitals?.setOwnProblems([StatusReason(.sessionRefused, "it was rolled back")])
        let alarm = try self.only(facts.judged.reasons)
        #expect(alarm.label == .sessionRefused && alarm.node == "c")
        facts = self.whole()
        facts.nodes[1].vitals?.unreached = ["c"]
        #expect(facts.judged.reasons == [])
        facts.nodes[2].vitals?.unreached = ["b"]
        #expect(
            try self.only(facts.judged.reasons).sentence == "voters b and c cannot reach each other"
        )
        facts = self.whole()
        facts.hasQuorum = false
        facts.set(.absent, at: 1)
        facts.nodes[2].vitals?.leader = "b"
        #expect(facts.judged.reasons[0].remedy == "repair the network between a and b")
    }

    @Test func `a voter on an old disk is to be emptied, not started`() throws {
        var facts = self.whole()
        facts.set(.refused, at: 2)
        let reason = try self.only(facts.judged.reasons)
        #expect(reason.label == .voterRefused && reason.node == "c")
        #expect(reason.remedy.hasPrefix("stop c; start it again with an empty data directory"))
        #expect(reason.remedy.contains("clone") && reason.remedy.contains("new name"))
        // Asked itself, it names nobody else.
        facts = self.whole()
        facts.document.node = "c"
        facts.hasQuorum = false
        facts.nodes[2].vitals?.setOwnProblems([StatusReason(.sessionRefused, "it was rolled back")])
        facts.set(.absent, at: 0)
        facts.set(.absent, at: 1)
        #expect(
            facts.judged.reasons[0].remedy.hasPrefix(
                "stop c; start it again with an empty data directory")
        )
    }

    @Test func `when a majority of the disks is lost nobody is sent to start nodes`() {
        var facts = self.whole()
        facts.hasQuorum = false
        facts.set(.replaced, at: 1)
        facts.set(.absent, at: 2)
        #expect(facts.judged.reasons[0].remedy == "start c")
        facts.set(.replaced, at: 2)
        #expect(
            facts.judged.reasons[0].remedy.hasPrefix("restore the last data directory of b or c,"))
        #expect(!facts.judged.reasons.contains { $0.remedy.hasPrefix("wait") })
    }

    @Test func `a cluster whose nodes are all drained is degraded, also one of one`() throws {
        var facts = self.whole()
        for place in facts.nodes.indices { facts.nodes[place].isDrained = true }
        let reason = try self.only(facts.judged.reasons)
        #expect(reason.label == .allDrained && reason.node == nil)
        #expect(reason.remedy == "posthouse cluster undrain a")
        facts.nodes[2].isDrained = false
        #expect(facts.judged.health == .healthy)
        facts.set(.absent, at: 2)
        #expect(facts.judged.reasons.contains { $0.label == .allDrained && $0.plannedFor == .zero })
        var alone = ClusterStatus(voters: ["a"])
        alone.isAlone = true
        alone.nodes[0].isDrained = true
        #expect(alone.judged.reasons.map(\.plannedFor) == [PlannedWork.stop])
        #expect(
            try self.only(alone.judged.reasons).sentence == "a is drained: no node delivers mail")
    }

    @Test func `without a quorum that is the first reason, with who is to be started`() {
        var facts = self.whole()
        facts.hasQuorum = false
        facts.set(.absent, at: 1)
        facts.set(.absent, at: 2)
        #expect(facts.judged.health == .noQuorum)
        #expect(
            facts.judged.reasons.map(\.label) == [.noQuorum, .voterUnreachable, .voterUnreachable])
        #expect(facts.judged.reasons[0].sentence.hasSuffix("1 of 3 voters are reachable from a"))
        #expect(
            facts.judged.reasons[0].remedy
                == "start b or c; if they are running, repair the network of a")
        facts.set(.reached, at: 1)
        facts.set(.reached, at: 2)
        #expect(facts.judged.reasons.map(\.label) == [.noQuorum])
        #expect(facts.judged.reasons[0].remedy.hasPrefix("wait a few seconds"))
    }

    @Test func `before there is a cluster the reason says for whom the node waits`() throws {
        var facts = ClusterStatus(voters: ["a"])
        facts.document.local.voters = 0
        facts.hasQuorum = false
        facts.document.local.waitsFor = "waits for all seeds; missing: b"
        let reason = try self.only(facts.judged.reasons)
        #expect(
            facts.judged.health == .noQuorum && reason.label == .notFounded && reason.node == "a")
        #expect(reason.sentence == "a waits for all seeds; missing: b")
    }

    @Test func `too few copies: unreachable, set too low, too few nodes, or under way`() throws {
        typealias Copies = ClusterStatus.Copies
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
            #expect(facts.judged.health == .degraded)
            let reason = try self.only(facts.judged.reasons)
            #expect(reason.label == label && reason.sentence == sentence)
            #expect(reason.node == (copies.absent.count == 1 ? "d" : nil))
            #expect(!reason.remedy.isEmpty)
        }
        // Two voters survive no loss: one copy is as good as they are.
        var two = self.whole()
        two.copies = .init(reached: 1, placed: 1, wanted: 1, needed: 1, absent: [], takers: 2)
        #expect(two.judged.health == .healthy)
    }

    @Test func `every alarm is a reason, and a removal only on the removed node`() {
        for kind in ProblemKind.all where kind.alarmName != nil {
            for place in [0, 1] {
                var facts = self.whole()
                facts.nodes[place].vitals?.setOwnProblems([StatusReason(kind, "x")])
                let isShown = place == 0 || kind != .removed
                #expect(facts.judged.reasons.map(\.label) == (isShown ? [kind] : []))
                #expect(facts.judged.reasons.allSatisfy { $0.node == facts.nodes[place].name })
            }
        }
    }

    @Test func `a removed node does not report its peers as lost`() {
        var facts = self.whole()
        facts.hasQuorum = false
        facts.set(.absent, at: 1)
        facts.nodes[0].vitals?.setOwnProblems([StatusReason(.removed, "a was removed")])
        #expect(facts.judged.reasons.map(\.label) == [.removed])
    }

    @Test func `an alarm about the largest owners is critical only if mail has stopped`() {
        let partial = StatusReason(.quota, on: "a", "the queue is almost full").unconfirmed
        var outage = StatusReason(.mailRefused, "no node accepts mail")
        outage.cause = partial.identity
        #expect(partial.severity == .warning && partial.isGrave)
        #expect(StatusReason.linkingCauses([partial, outage])[0].severity == .critical)
    }

    @Test func `scripts know alarms by these names`() {
        #expect(
            ProblemKind.all.compactMap(\.alarmName).sorted() == [
                "body_damaged", "body_lost", "clock", "disk", "garbage_refused", "no_copies",
                "quota", "removed", "session_refused", "state_differs",
            ])
    }

    @Test func `only an announced absence is planned`() {
        var facts = self.whole()
        facts.set(.absent, at: 1)
        facts.copies = .init(reached: 1, placed: 2, wanted: 2, needed: 2, absent: ["b"], takers: 2)
        #expect(facts.judged.reasons.map(\.plannedFor) == [.zero, .zero])
        facts.nodes[1].hasStoppedInOrder = true
        #expect(facts.judged.reasons[0].sentence.hasSuffix("it was stopped in order"))
        #expect(facts.judged.reasons.map(\.plannedFor) == [PlannedWork.stop, PlannedWork.stop])
        facts.nodes[1].isDrained = true
        #expect(facts.judged.reasons.allSatisfy { $0.plannedFor == PlannedWork.maintenance })
        facts.copies?.reached = 0
        #expect(facts.judged.reasons.first { $0.label == .copiesUnreachable }?.plannedFor == .zero)
    }

    @Test func `a log that an earlier release could read is a note, with who needs it`() throws {
        var facts = self.whole()
        facts.levelReadiness = LevelReadiness(
            level: 6, lacking: [.init(name: "b", level: 6), .init(name: "c", level: nil)])
        #expect(facts.judged.health == .healthy)
        let lacking = try self.only(facts.judged.notes)
        #expect(lacking.label == .featureLevel && lacking.node == nil)
        #expect(lacking.sentence.hasSuffix(": b runs an earlier release; c was not heard yet"))
        facts.levelReadiness?.lacking = []
        let waiting = try self.only(facts.judged.notes)
        #expect(waiting.sentence.contains("until the upgrade is finalized"))
        #expect(waiting.remedy.hasSuffix("posthouse cluster finalize"))
        facts.isAlone = true
        #expect(facts.judged.notes == [waiting])
    }

    @Test func `a node that waits for a finalization says how to end the wait`() throws {
        var facts = self.whole()
        facts.awaitsRaise = true
        #expect(facts.judged.health == .degraded)
        #expect(try self.only(facts.judged.reasons).remedy.contains("posthouse cluster finalize"))
    }

    @Test func `what operators have begun, and small things, are notes`() throws {
        let cases: [(NodeReport, ProblemKind, String)] = [
            (
                NodeReport("d", isVoter: false) {
                    $0.state = .unreachable
                    $0.document.lastError = "no route"
                }, .workerUnreachable, "d is unreachable: no route"
            ),
            (
                NodeReport("d") { ($0.desired, $0.isDrained) = (.leaving, true) }, .leaving,
                "d is being removed"
            ),
            (NodeReport("d") { $0.desired = .dead }, .leaving, "d is being removed"),
            (
                NodeReport("d", isVoter: false) { $0.desired = .promoted }, .promotion,
                "d is being promoted to a voter"
            ),
            (
                NodeReport("d") { $0.desired = .demoted }, .demotion,
                "d is being demoted to a worker"
            ),
            (
                NodeReport("d") { $0.isDrained = true }, .draining,
                "d is drained: it starts no new deliveries or sessions"
            ),
            (NodeReport("d") { $0.vitals?.phase = .stopping }, .stopping, "d is stopping"),
            (
                NodeReport("d") { $0.refusesBodies = true }, .noBodies,
                "d accepts no mail and no copies: its disk is low on space"
            ),
            (
                NodeReport("d") { $0.document.lag = 10_001 }, .behind,
                "d is 10001 log entries behind"
            ),
        ]
        for (member, label, sentence) in cases {
            var facts = self.whole()
            facts.nodes.append(member)
            #expect(facts.judged.health == .healthy)
            let note = try self.only(facts.judged.notes)
            #expect(note.label == label && note.sentence == sentence && note.node == "d")
            #expect(!note.remedy.isEmpty)
        }
        // What is done is no note, and a voter that is absent is a reason already.
        var facts = self.whole()
        facts.set(.absent, at: 1)
        facts.nodes += [
            NodeReport("d") { $0.desired = .promoted },
            NodeReport("e", isVoter: false) { $0.desired = .demoted },
            NodeReport("g") { $0.document.lag = 10_000 },
        ]
        #expect(facts.judged.notes == [])
    }

    @Test func `a list has a limit, and says what it leaves out`() {
        var facts = self.whole()
        facts.nodes += (0..<StatusReason.listMax).map { NodeReport("n\($0)") { $0.vote = .absent } }
        #expect(facts.judged.reasons.count == StatusReason.listMax)
        #expect(facts.judged.reasons.last?.label == .voterUnreachable)
        facts.set(.absent, at: 1)
        #expect(facts.judged.reasons.count == StatusReason.listMax)
        #expect(facts.judged.reasons.last?.label == .more)
        #expect(facts.judged.reasons.last?.sentence == "2 more are not shown")
    }
}
