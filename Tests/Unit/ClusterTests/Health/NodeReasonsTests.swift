// NodeReasonsTests.swift - what nodes that run say of what is missing, over real links and disks.

import API
import ControlPlane
import MailQueue
import NIOCore
import Primitives
import QueueModel
import Settings
import Storage
import Testing

@testable import Cluster
@testable import NodeAPI
@testable import Operations
@testable import PeerProtocol
@testable import Replication

@Suite("What nodes say of their cluster", .timeLimit(.minutes(3)))
struct NodeReasonsTests {
    /// No node has a public address.
    private static let usualNotes = ["shared_address -"]

    private func labels(_ reasons: [StatusReason]) -> [String] {
        reasons.map { "\($0.label.rawValue) \($0.node ?? "-")" }
    }

    @Test func `a node is not healthy until it has opened its listeners`() async throws {
        let rig = try ClusterRig()
        try await rig.start()
        rig.members[0].running.note(isListening: false)
        let status = try await rig.firstStatus(0) { self.labels($0.reasons) == ["node_starting -"] }
        #expect(status.health == .degraded)
        rig.members[0].running.note(isListening: true)
        _ = try await rig.firstStatus(0) { $0.health == .healthy }
        try await rig.end()
    }

    @Test func `a dead voter, copies on it, and nothing when all is well again`() async throws {
        let rig = try ClusterRig()
        try await rig.start()
        for place in 0..<3 {
            let status = try await rig.firstStatus(place) { $0.health == .healthy }
            #expect(status.reasons == [])
        }
        // One copy is the acceptor's own, unless two others were quicker.
        try await rig.wait {
            let queueID = try await rig.accepted(1, "there\r\n")
            // A node that lags may still name holders that were only asked.
            try await rig.catchUp(0, with: 1)
            return try await rig.holders(queueID, by: 0).contains(1)
        }
        try await rig.kill(1)
        for place in [0, 2] {
            let status = try await rig.firstStatus(place) {
                self.labels($0.reasons) == ["voter_unreachable b", "copies_unreachable b"]
            }
            #expect(status.health == .degraded && status.canLose == 0)
            #expect(status.reasons[0].remedy.hasSuffix("posthouse cluster remove b"))
        }
        try await rig.kill(2)
        try await rig.wait {
            let status = await rig.status(0)
            return status.health == .noQuorum
                && self.labels(status.reasons).contains("voter_unreachable c")
        }
        let reasons = await rig.status(0).reasons
        #expect(reasons[0].label == .noQuorum)
        #expect(reasons[0].remedy.hasPrefix("start b or c; if they are running, repair"))
        try await rig.end()
    }

    @Test func `a voter with an empty disk is said to take its place`() async throws {
        let rig = try ClusterRig()
        try await rig.start()
        try await rig.wait { await rig.status(0).health == .healthy }
        let old = try await rig.on(1) { $0.identity.incarnation }
        try await rig.kill(1)
        try await rig.wait { await rig.status(0).reasons.first?.label == .voterUnreachable }
        // A line of the directory as it is while the newcomer catches up.
        let presence = try await rig.on(0) { node in
            let fresh = Incarnation(raw: old.raw ^ 1)
            node.directory.up(
                Hello(
                    cluster: node.cluster, node: "b", incarnation: fresh, boot: 1,
                    durableIndex: 0, durableTerm: 0), .control, at: .zero)
            return node.report { status, _, _ in status.memberProblems.map(\.label) }
        }
        #expect(presence.contains(.voterReplaced) && !presence.contains(.voterUnreachable))
        try await rig.end()
    }

    @Test func `a drained node is a note at every node`() async throws {
        let rig = try ClusterRig()
        try await rig.start()
        for place in 0..<3 {
            try await rig.wait {
                let status = await rig.status(place)
                return status.health == .healthy && self.labels(status.notes) == Self.usualNotes
            }
        }
        let leader = try await rig.leader()
        let other = (leader + 1) % 3
        let name = ClusterRig.names[other]
        _ = try await rig.change(ClusterChange(.drain, node: name), at: leader)
        for place in 0..<3 {
            try await rig.wait {
                self.labels(await rig.status(place).notes).sorted()
                    == ["draining \(name)"] + Self.usualNotes
            }
        }
        _ = try await rig.change(ClusterChange(.undrain, node: name), at: leader)
        for place in 0..<3 {
            try await rig.wait { self.labels(await rig.status(place).notes) == Self.usualNotes }
        }
        try await rig.end()
    }

    @Test func `R follows the voters, unless the settings state it`() async throws {
        let rig = try ClusterRig()
        rig.seedCount = 1
        try await rig.start()
        for _ in 1...2 { rig.members.append(try rig.open(rig.members.count)) }
        for place in 1...2 { try await rig.members[place].running.start() }
        for name in ["b", "c"] {
            _ = try await rig.change(ClusterChange(.promote, node: name), at: 0, wait: .seconds(60))
        }
        for place in 0..<3 {
            try await rig.wait {
                let status = await rig.status(place)
                return status.health == .healthy && status.local.voters == 3
                    && self.labels(status.notes) == Self.usualNotes
            }
            // The new number follows the change of the voters in an entry of its own.
            try await rig.wait {
                try await rig.on(place) { $0.context.machine.queue.settings.copies } == 2
            }
            #expect(try await rig.on(place) { $0.context.clusterSettings.values.copies } == 1)
        }
        // A number that a reload sets wins over the majority.
        rig.copies = 1
        for place in 0..<3 { rig.members[place].running.reload(rig.settings(place)) }
        try await rig.wait { try await rig.on(0) { $0.context.copies } == 1 }
        try await rig.end()
    }

    @Test func `a node counts its own leases, and the queue's of all`() async throws {
        let rig = try ClusterRig()
        try await rig.start()
        for place in 0..<3 {
            _ = try await rig.accepted(place, "x\r\n")
            _ = try await rig.accepted(place, "y\r\n")
        }
        try await rig.wait {
            for place in 0..<3 where await rig.status(place).queue?.leased != 6 { return false }
            return true
        }
        var own = 0
        for place in 0..<3 {
            let sample = try await rig.on(place) { $0.metricsSample }
            #expect(sample.leased == 6)
            let shown = await rig.status(place).nodes[place].leases
            #expect(sample.leases == shown)
            own += sample.leases
        }
        #expect(own == 6)
        try await rig.end()
    }
}
