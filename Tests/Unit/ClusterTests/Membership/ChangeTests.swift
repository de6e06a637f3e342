// ChangeTests.swift - what operators do to nodes, asked of any node, over real links and disks.

import API
import ControlPlane
import MailQueue
import NIOCore
import PeerProtocol
import Primitives
import QueueModel
import Raft
import SMTP
import Spool
import Storage
import Testing

@testable import Cluster
@testable import MailPolicy
@testable import NodeAPI
@testable import Operations
@testable import Replication

@Suite("Changes by operators", .timeLimit(.minutes(3)))
struct ChangeTests {
    private static let wait = Duration.seconds(60)

    /// Asks one node to change another, and waits for the end of it.
    @discardableResult
    private func change(
        _ rig: ClusterRig, at place: Int, _ verb: ClusterChange.Verb, _ node: String?,
        force: Bool = false
    ) async throws -> ClusterProgress {
        let request = ClusterChange(verb, node: node, isForced: force)
        guard verb == .transferLeader else {
            return try await rig.change(request, at: place, wait: Self.wait)
        }
        // A leader gives up a transfer that takes too long, so the command repeats its request.
        var progress = try await rig.change(request, at: place, wait: .seconds(5))
        for _ in 0..<12 where !progress.isDone {
            let again = ClusterChange(verb, node: progress.node)
            progress = try await rig.change(again, at: place, wait: .seconds(5))
        }
        return progress
    }

    /// Why one node refuses to change another.
    private func refusal(
        _ rig: ClusterRig, at place: Int, _ verb: ClusterChange.Verb, _ node: String?,
        force: Bool = false
    ) async -> NodeError? {
        do {
            _ = try await rig.change(ClusterChange(verb, node: node, isForced: force), at: place)
            return nil
        } catch {
            return (error as? NodeError) ?? NodeError.conflict("\(error)")
        }
    }

    /// Asks only once, so the answer may be that the node has no quorum.
    private func firstRefusal(
        _ rig: ClusterRig, at place: Int, _ verb: ClusterChange.Verb, _ node: String?
    ) async -> NodeError? {
        do {
            let view = rig.members[place].running.services
            _ = try await view.membership.change(ClusterChange(verb, node: node), wait: .zero)
            return nil
        } catch {
            return error
        }
    }

    private func reason(_ failure: NodeError?) -> String {
        if case .conflict(let reason) = failure { reason } else { "\(failure as Any)" }
    }

    /// Waits until a node agrees with all others that they can work together.
    private func healthy(_ rig: ClusterRig, _ places: [Int]) async throws {
        for place in places {
            try await rig.wait { await rig.status(place).health == .healthy }
        }
    }

    @Test func `only the first request to drain is news, and the node still takes clients`()
        async throws
    {
        try await ClusterRig.expectWithoutStall { rig, leader in
            let request = ClusterChange(.drain, node: ClusterRig.names[leader])
            let begun = try await rig.change(request, at: (leader + 1) % 3)
            guard !begun.isDone, begun.takesClients, begun.isNews else { return false }
            return try await !rig.change(request, at: (leader + 1) % 3).isNews
        }
    }

    @Test func `a drained leader hands over, is not ready at once, and stays so over a restart`()
        async throws
    {
        let rig = try ClusterRig()
        try await rig.start()
        try await self.healthy(rig, [0, 1, 2])
        let leader = try await rig.leader()
        let other = (leader + 1) % 3
        let name = ClusterRig.names[leader]
        _ = try await rig.change(ClusterChange(.drain, node: name), at: other)
        try await rig.wait { await ![name, nil].contains(rig.status(leader).leader) }
        try await rig.wait {
            rig.members[leader].running.services.status.readiness == .notReady(.draining)
        }
        // Mail is taken there until balancers have noticed, and attempted elsewhere.
        let queueID = try await rig.accepted(leader, "drained\r\n")
        let others = [0, 1, 2].filter { $0 != leader }
        try await rig.wait {
            others.contains {
                rig.members[$0].taker.deliveries.contains { $0.id.message == queueID }
            }
        }
        try await rig.wait {
            await rig.status(other).nodes[leader].state == .draining
        }
        #expect(
            self.reason(await self.refusal(rig, at: other, .transferLeader, name))
                == "\(name) is draining; undrain it first")
        let done = try await self.change(rig, at: other, .drain, name)
        #expect(done.isDone && !done.isLeader)
        #expect(rig.members[leader].running.node.obstacle == .stopping)
        // One after the other is drained, but not the last.
        let last = ClusterRig.names[others[1]]
        #expect(await self.refusal(rig, at: other, .drain, ClusterRig.names[others[0]]) == nil)
        let refusal = self.reason(await self.refusal(rig, at: other, .drain, last))
        #expect(refusal.hasPrefix("\(last) is the last node that works"))
        #expect(await self.refusal(rig, at: other, .drain, last, force: true) == nil)
        try await rig.wait { await rig.status(other).reasons.first?.label == .allDrained }
        for place in others {
            try await self.change(rig, at: other, .undrain, ClusterRig.names[place])
        }
        try await rig.kill(leader)
        try await rig.restart(leader)
        // No balancer has used this process, so it takes no client at all.
        #expect(rig.members[leader].running.node.obstacle == .stopping)
        try await rig.wait {
            try await rig.on(leader) { $0.members.controller.drainingSince != nil }
        }
        #expect(try await self.change(rig, at: leader, .undrain, name).isDone)
        // At once: the leadership may go there again.
        #expect(await self.refusal(rig, at: leader, .transferLeader, name) == nil)
        try await rig.wait { rig.members[leader].running.services.status.readiness == .ready }
        // What is done is done again without harm, once the other node has heard of it.
        try await rig.wait {
            try await rig.on(other) { $0.directory[name]?.status?.isDraining == false }
        }
        let question = ClusterChange(.undrain, node: name, isDryRun: true)
        try await rig.wait { try await rig.change(question, at: other).isDone }
        #expect(try await !self.change(rig, at: other, .undrain, name).isNews)
        try await rig.end()
    }

    @Test func `the leadership goes where it is sent, from any node`() async throws {
        let rig = try ClusterRig()
        try await rig.start()
        try await self.healthy(rig, [0, 1, 2])
        let leader = try await rig.leader()
        let successor = (leader + 1) % 3
        let third = (leader + 2) % 3
        #expect(
            try await self.change(rig, at: third, .transferLeader, ClusterRig.names[successor])
                .isDone)
        try await rig.wait { await rig.status(leader).leader == ClusterRig.names[successor] }
        let chosen = try await self.change(rig, at: successor, .transferLeader, nil)
        #expect(chosen.isDone && chosen.node != ClusterRig.names[successor])
        #expect(
            await self.refusal(rig, at: third, .transferLeader, "x") == .noSuchNode("x"))
        _ = try await rig.accepted(leader, "goes on\r\n")
        try await rig.end()
    }

    @Test func `a node is removed, told, and comes back with an empty disk only`() async throws {
        let rig = try ClusterRig()
        try await rig.start()
        try await self.healthy(rig, [0, 1, 2])
        let leader = try await rig.leader()
        let gone = (leader + 1) % 3
        let other = (leader + 2) % 3
        let name = ClusterRig.names[gone]
        // The one that is removed may be asked too.
        let progress = try await self.change(rig, at: other, .remove, name)
        #expect(progress.isDone)
        for place in [leader, other] {
            try await rig.wait {
                let status = await rig.status(place)
                return status.nodes.map(\.name)
                    == ClusterRig.names.filter { $0 != name } && status.canLose == 0
            }
        }
        // It is still linked, and takes no copies: nothing is refused for that.
        for place in [leader, other] {
            try await rig.wait {
                try await rig.on(place) {
                    $0.members.controller.views == $0.context.machine.queue.roster.memberViews
                }
            }
        }
        for _ in 0..<20 {
            let verdict = try await rig.send(other, Array("without it\r\n".utf8))
            guard case .accepted(let queueID) = verdict else {
                Issue.record("\(verdict)")
                continue
            }
            let holders = try await rig.on(other) { $0.context.machine.queue.holders(of: queueID) }
            #expect(holders?.map(\.node).contains(name) == false)
        }
        #expect(
            self.reason(await self.refusal(rig, at: other, .promote, name)).contains("was removed"))
        // Its old disk stays outside.
        let alarms = { await rig.status(gone).alarms }
        try await rig.wait { await alarms() == ["removed"] }
        try await rig.kill(gone)
        try await rig.replaceDisk(gone)
        try await self.healthy(rig, [0, 1, 2])
        _ = try await rig.accepted(gone, "with it again\r\n")
        try await rig.end()
    }

    @Test func `what would cost the quorum is refused, with the reason`() async throws {
        let rig = try ClusterRig()
        try await rig.start()
        try await self.healthy(rig, [0, 1, 2])
        let leader = try await rig.leader()
        let dead = (leader + 1) % 3
        let other = (leader + 2) % 3
        try await rig.kill(dead)
        let name = ClusterRig.names[other]
        for place in [leader, other] {
            try await rig.wait { await rig.status(place).health == .degraded }
            for verb in [ClusterChange.Verb.remove, .demote] {
                #expect(
                    self.reason(await self.refusal(rig, at: place, verb, name))
                        .contains("\(name) would cost the quorum: of 3 voters 2 answer"))
            }
            #expect(
                self.reason(
                    await self.refusal(rig, at: place, .transferLeader, ClusterRig.names[dead]))
                    == "\(ClusterRig.names[dead]) does not answer")
        }
        // The dead one may go: that makes the quorum smaller.
        #expect(try await self.change(rig, at: other, .remove, ClusterRig.names[dead]).isDone)
        _ = try await rig.accepted(other, "two of two\r\n")
        // One alone would take no mail.
        let alone = self.reason(await self.refusal(rig, at: other, .remove, name))
        #expect(alone.contains("1 node is left") && alone.contains("cluster.copies to 1"))
        try await rig.end()
    }

    @Test func `the only copy of a message is not given up without force`() async throws {
        let rig = try ClusterRig()
        rig.copies = 1
        try await rig.start()
        try await self.healthy(rig, [0, 1, 2])
        let leader = try await rig.leader()
        let dead = (leader + 1) % 3
        let other = (leader + 2) % 3
        // The first copy is the acceptor's own, if its disk is the first; else another's.
        var holder: Int?
        try await rig.wait {
            let queueID = try await rig.accepted(dead, "only here\r\n")
            let holders = try await rig.on(dead) { $0.context.machine.queue.holders(of: queueID) }
            if holders?.map(\.node) == [ClusterRig.names[dead]] { holder = dead }
            return holder != nil
        }
        try await rig.catchUp(other, with: dead)
        try await rig.kill(dead)
        let name = ClusterRig.names[dead]
        try await rig.wait { await rig.status(other).nodes[dead].state == .unreachable }
        #expect(await rig.status(other).canLose == 0)
        let reason = self.reason(await self.refusal(rig, at: other, .remove, name))
        #expect(reason.contains("messages have no copy outside of \(name)"), "\(reason)")
        let cost = try await rig.change(
            ClusterChange(.remove, node: name, isForced: true, isDryRun: true), at: other)
        #expect(cost.lost > 0 && cost.lostMessages.count == cost.lost && !cost.isNews)
        #expect(try await self.change(rig, at: other, .remove, name, force: true).isDone)
        try await rig.end()
    }

    @Test func `a worker becomes a voter and a worker again`() async throws {
        let rig = try ClusterRig()
        try await rig.start()
        let place = try await rig.startAnother()
        #expect(try await self.change(rig, at: place, .promote, "d").isDone)
        for other in 0...place {
            try await rig.wait {
                let status = await rig.status(other)
                return status.nodes.map(\.role) == ["voter", "voter", "voter", "voter"]
                    && status.canLose == 1 && status.health == .healthy
            }
        }
        #expect(try await self.change(rig, at: 0, .demote, "d").isDone)
        // A leader that is demoted hands over first.
        let leader = try await rig.leader()
        let name = ClusterRig.names[leader]
        try await rig.catchUp(place, with: 0)
        #expect(try await self.change(rig, at: place, .demote, name).isDone)
        try await rig.wait {
            let status = await rig.status(place)
            return status.leader != nil && status.leader != name
                && status.nodes[leader].role == "worker"
        }
        _ = try await rig.accepted(leader, "by a worker\r\n")
        try await rig.end()
    }

    @Test func `a node joins while the leader is not a seed`() async throws {
        let rig = try ClusterRig()
        try await rig.start()
        let place = try await rig.startAnother()
        #expect(try await self.change(rig, at: place, .promote, "d").isDone)
        try await self.healthy(rig, [0, 1, 2, place])
        #expect(try await self.change(rig, at: place, .transferLeader, "d").isDone)
        _ = try await rig.accepted(try await rig.startAnother(), "by the newcomer\r\n")
        try await rig.end()
    }

    @Test func `a node that waits for its cluster says for whom`() async throws {
        let rig = try ClusterRig()
        rig.members = [try rig.open(0)]
        let running = rig.members[0].running
        let starting = Task { try await running.start() }
        try await rig.wait { await rig.status(0).local.waitsFor?.contains("missing: b") == true }
        let status = await rig.status(0)
        #expect(status.health == .noQuorum && status.queue == nil && status.local.voters == 0)
        #expect(status.nodes.map(\.name) == ["a", "b", "c"])
        #expect(status.nodes.map(\.role) == ["voter", "voter", "voter"])
        // The others may be about to start.
        #expect(await self.firstRefusal(rig, at: 0, .drain, "a") == .starting)
        for place in 1...2 { rig.members.append(try rig.open(place)) }
        let others = rig.members[1...].map(\.running)
        try await withThrowingTaskGroup { group in
            for other in others { group.addTask { try await other.start() } }
            try await group.waitForAll()
        }
        try await starting.value
        try await rig.wait { await rig.status(0).local.waitsFor == nil }
        try await rig.end()
    }

    @Test func `without a quorum every change is refused, and the status says what is missing`()
        async throws
    {
        let rig = try ClusterRig()
        try await rig.start()
        try await self.healthy(rig, [0, 1, 2])
        _ = try await rig.accepted(0, "before\r\n")
        try await rig.wait { await rig.status(0).queue?.messages == 1 }
        try await rig.kill(1)
        try await rig.kill(2)
        try await rig.wait { await rig.status(0).health == .noQuorum }
        for verb in ClusterChange.Verb.allCases {
            #expect(await self.firstRefusal(rig, at: 0, verb, "b") == .noQuorum)
        }
        let status = await rig.status(0)
        #expect(
            status.canLose == 0 && status.local.voters == 3 && status.local.votersReachable == 1)
        #expect(status.nodes.map(\.state) == [.ready, .unreachable, .unreachable])
        #expect(status.queue?.messages == 1, "what is known is shown")
        // From 10 s on balancers are told.
        try await rig.wait {
            rig.members[0].running.services.status.readiness == .notReady(.noQuorum)
        }
        // A node that starts alone knows nothing of the queue.
        try await rig.kill(0)
        rig.members[0] = try rig.open(0)
        let running = rig.members[0].running
        let starting = Task { try await running.start() }
        try await rig.wait { await rig.status(0).term > 0 }
        #expect(await rig.status(0).queue == nil && rig.members[0].isAlive)
        #expect(running.services.status.readiness == .notReady(.catchingUp))
        rig.members[1] = try rig.open(1)
        let second = rig.members[1].running
        try await second.start()
        try await starting.value
        try await rig.wait { await rig.status(0).queue?.messages == 1 }
        try await rig.wait { running.services.status.readiness == .ready }
        try await rig.end()
    }
}
