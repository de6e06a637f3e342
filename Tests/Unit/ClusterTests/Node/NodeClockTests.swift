// NodeClockTests.swift - nodes compare their wall clocks.

import API
import MailQueue
import Networking
import Primitives
import Raft
import Testing

@testable import Cluster
@testable import NodeAPI
@testable import Operations
@testable import Replication

@Suite("Clocks of nodes over real links", .timeLimit(.minutes(2)))
struct NodeClockTests {
    private static let stop = Duration.seconds(7200)

    private func time(_ rig: ClusterRig, _ place: Int) async throws -> QueueTime {
        try await rig.on(place) { $0.context.machine.queue.time }
    }

    /// Three nodes that have stamped something, killed.
    private func stopped() async throws -> (ClusterRig, QueueTime) {
        let rig = try ClusterRig()
        try await rig.start()
        _ = try await rig.accepted(0, [65])
        let time = try await self.time(rig, 0)
        for place in ClusterRig.names.indices { try await rig.kill(place) }
        return (rig, time)
    }

    private func restart(_ rig: ClusterRig, _ places: [Int]) async throws {
        for place in places { try await rig.reopen(place) }
        let all = places.map { rig.members[$0].running }
        try await withThrowingTaskGroup { group in
            for running in all { group.addTask { try await running.start() } }
            try await group.waitForAll()
        }
    }

    @Test func `queue time goes on by the hours of a stop that all clocks tell`() async throws {
        let (rig, time) = try await self.stopped()
        rig.wallsAhead = Array(repeating: Self.stop, count: 4)
        try await self.restart(rig, [0, 1, 2])
        for place in ClusterRig.names.indices {
            let moved = try await self.time(rig, place) - time
            #expect(moved >= Self.stop && moved < Self.stop + .seconds(120))
            #expect(await rig.status(place).alarms == [])
        }
        try await rig.end()
    }

    @Test func `without a majority it goes on from where it stood, with an alarm`() async throws {
        let (rig, time) = try await self.stopped()
        rig.wallsAhead = [.seconds(7200), .seconds(5 * 3600), .zero, .zero]
        try await self.restart(rig, [0, 1])
        let leader = try await rig.leader()
        #expect(try await self.time(rig, leader) - time < .seconds(120))
        try await rig.wait { await rig.status(leader).alarms == ["clock"] }
        #expect(await rig.status(1 - leader).alarms == [])
        // The third agrees with the leader: a majority does.
        rig.wallsAhead[2] = rig.wallsAhead[leader]
        try await self.restart(rig, [2])
        try await rig.wait { await rig.status(leader).alarms == [] }
        #expect(try await self.time(rig, leader) - time < .seconds(120))
        try await rig.end()
    }
}
