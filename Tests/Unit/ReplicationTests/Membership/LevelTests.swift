// LevelTests.swift - who raises the feature level of the log, when, and what keeps it back.

import Primitives
import QueueModel
import Raft
import Spool
import Testing

@testable import Replication

@Suite("The feature level of a cluster", .timeLimit(.minutes(1)))
struct LevelTests {
    private static let well = MembershipController.Condition(
        isStopping: false, isLowOnDisk: false, syncsSince: nil)

    /// Three nodes on a log at `level`; the first result is who leads.
    private func group(
        level: UInt8 = FeatureLevel.oldestServed
    ) throws -> (leader: Int, group: MachineGroup) {
        let group = MachineGroup(3, seed: 3, level: level)
        group.run(.seconds(20)) {
            group.members.contains { $0.machine.isCurrentLeader }
                && group.members.allSatisfy { $0.session != .none || !$0.machine.hasServedLevel }
        }
        group.run(.seconds(1))
        return (try #require(group.members.firstIndex { $0.machine.isCurrentLeader }), group)
    }

    /// What a member knows of the others. Each reads the newest level.
    private func peers(
        _ group: MachineGroup, _ place: Int, _ change: (inout [MemberPeer]) -> Void = { _ in }
    ) -> MemberPeers {
        let own = group.members[place]
        var lines = group.members.filter { $0.id != own.id }.map { member in
            var peer = MemberPeer(
                Holder(node: member.name, incarnation: member.id), isOfCluster: true,
                hasControl: true, hasBulk: true, heardAt: group.now)
            peer.applied = member.machine.applied.index
            return peer
        }
        change(&lines)
        return MemberPeers(own: Holder(node: own.name, incarnation: own.id), lines, now: group.now)
    }

    private func raiseIfDue(
        _ controller: inout MembershipController, _ group: MachineGroup, _ place: Int,
        _ change: (inout [MemberPeer]) -> Void = { _ in }
    ) -> MembershipController.Step? {
        let peers = self.peers(group, place, change)
        return controller.raiseIfDue(&group.members[place].machine, peers, at: group.clocks)
    }

    @Test func `a new cluster begins at the newest level`() throws {
        let (leader, group) = try self.group(level: FeatureLevel.released)
        var controller = MembershipController()
        #expect(self.raiseIfDue(&controller, group, leader) == .raise(to: FeatureLevel.newest))
        // It is in the log, and not applied.
        #expect(self.raiseIfDue(&controller, group, leader) == nil)
        group.run(.seconds(2)) { group.members.allSatisfy { $0.level == FeatureLevel.newest } }
        #expect(group.members.map(\.level) == Array(repeating: FeatureLevel.newest, count: 3))
        #expect(self.raiseIfDue(&controller, group, leader) == nil)
    }

    @Test func `a new cluster serves at level 7 until it has heard all members`() throws {
        let (leader, group) = try self.group(level: FeatureLevel.released)
        var controller = MembershipController()
        #expect(self.raiseIfDue(&controller, group, leader) { $0.removeLast() } == .raise(to: 7))
        group.run(.seconds(5)) { group.members.allSatisfy { $0.session != .none } }
        #expect(self.raiseIfDue(&controller, group, leader) { $0.removeLast() } == nil)
        #expect(self.raiseIfDue(&controller, group, leader) == .raise(to: FeatureLevel.newest))
    }

    @Test func `a new cluster with a node of the previous release stays at level 7`() throws {
        let (leader, group) = try self.group(level: FeatureLevel.released)
        var controller = MembershipController()
        #expect(self.raiseIfDue(&controller, group, leader) { $0[1].level = 7 } == .raise(to: 7))
        group.run(.seconds(5)) { group.members.allSatisfy { $0.session != .none } }
        let mixed = self.peers(group, leader) { $0[1].level = 7 }
        #expect(self.keep(&controller, group, leader, mixed) == [])
        #expect(self.keep(&controller, group, leader, self.peers(group, leader)) == [])
    }

    @Test func `an existing cluster at level 7 stays there`() throws {
        let (leader, group) = try self.group()
        var controller = MembershipController()
        #expect(self.raiseIfDue(&controller, group, leader) == nil)
    }

    @Test func `below level 7 a leader appends nothing but a raise`() throws {
        let (leader, group) = try self.group(level: 6)
        let last = group.members[leader].lastIndex
        #expect(group.members[leader].machine.propose(Command(.tick), at: group.clocks) == nil)
        #expect(!group.members[leader].machine.isReadyLeader)
        #expect(group.members[leader].lastIndex == last)
    }

    @Test func `a leader of the previous release is asked once most voters are upgraded`() throws {
        let (leader, group) = try self.group(level: 6)
        let follower = (leader + 1) % 3
        let name = group.members[leader].name
        func withOldLeader(_ lines: inout [MemberPeer]) {
            for index in lines.indices where lines[index].name == name { lines[index].level = 7 }
        }
        var controller = MembershipController()
        let alone = self.raiseIfDue(&controller, group, follower) { lines in
            for index in lines.indices { lines[index].level = 7 }
        }
        #expect(alone == nil)
        let behind = self.raiseIfDue(&controller, group, follower) { lines in
            withOldLeader(&lines)
            for index in lines.indices { lines[index].applied = 1000 }
        }
        #expect(behind == nil)
        // A leader of this release needs no request.
        #expect(self.raiseIfDue(&controller, group, follower) == nil)
        #expect(self.raiseIfDue(&controller, group, follower, withOldLeader) == .raise(to: 7))
        #expect(self.raiseIfDue(&controller, group, follower, withOldLeader) == nil)
    }

    private func keep(
        _ controller: inout MembershipController, _ group: MachineGroup, _ leader: Int,
        _ peers: MemberPeers
    ) -> [MembershipController.Step] {
        let members = group.members.map {
            BootstrapRecord.Member(name: $0.name, incarnation: $0.id)
        }
        return controller.keep(
            &group.members[leader].machine, peers,
            Founders(members: members, seeds: members.map(\.name), count: members.count),
            Self.well, settings: nil, at: group.clocks)
    }

    @Test func `who keeps it back is named`() throws {
        let (leader, group) = try self.group()
        let others = group.members.indices.filter { $0 != leader }.map { group.members[$0].name }
        let peers = self.peers(group, leader) { lines in
            lines[0].level = FeatureLevel.oldestServed
            lines.removeLast()
        }
        let founders = group.members.map {
            BootstrapRecord.Member(name: $0.name, incarnation: $0.id)
        }
        let readiness = group.members[leader].machine.levelReadiness(peers, founders: founders)
        #expect(
            readiness.lackSentence
                == "\(others[0]) runs an earlier release; \(others[1]) was not heard yet")
    }

    @Test func `commands of a member that is ahead come again, and none is lost`() throws {
        let (leader, group) = try self.group()
        let follower = (leader + 1) % 3
        var before: [QueueID] = []
        for _ in 0..<20 {
            before.append(try #require(group.enqueue(follower, to: "x.test")))
        }
        let raise = try #require(group.submit(follower, .raise(to: FeatureLevel.newest)))
        group.run(.seconds(5)) {
            if let queueID = group.enqueue(follower, to: "y.test") { before.append(queueID) }
            return group.members.allSatisfy { $0.level == FeatureLevel.newest }
        }
        group.run(.seconds(5)) { before.allSatisfy { group.results[$0] != nil } }
        #expect(group.results[raise] == .done)
        #expect(before.allSatisfy { group.results[$0] == .enqueued(recipients: 1) })
        group.run(.seconds(2)) { group.agree() }
        #expect(group.agree())
    }

    @Test func `a leader takes no command above the level that it has applied`() throws {
        let (leader, group) = try self.group()
        let other = group.members[(leader + 1) % 3]
        var writer = ByteWriter()
        let origin = Origin(session: other.session, sequence: 900)
        Command(origin, .clearSuspension(destination: "x.test")).encode(into: &writer)
        let last = group.members[leader].lastIndex
        try group.members[leader].receive(writer.bytes, other.id, group.clocks)
        var outgoing: [OutgoingMessage] = []
        group.members[leader].machine.takeOutgoing(&outgoing)
        #expect(outgoing == [.declined(to: other.id)])
        #expect(group.members[leader].lastIndex == last)
    }

}
