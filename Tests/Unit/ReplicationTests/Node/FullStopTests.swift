import Primitives
import QueueModel
import Raft
import Testing

@testable import Replication

@Suite("Queue time after a stop of all nodes")
struct FullStopTests {
    static let stop = Duration.seconds(7200)

    /// Three members with mail, killed; the wall clocks go on by two hours.
    private func stopped(
        seed: UInt64, leader: Int? = nil, wrong: Duration = .zero
    ) throws -> (MachineGroup, QueueTime) {
        let group = MachineGroup(3, seed: seed)
        if let leader {
            group.wallsAhead[leader] = wrong
            group.members[leader].machine.campaign()
        }
        group.run(.seconds(20)) { group.members.allSatisfy { $0.session != .none } }
        let queueID = try #require(group.enqueue(0, to: "a.test"))
        group.run(.seconds(20)) { group.results[queueID] != nil && group.agree() }
        // Nothing more comes: all of it is on all disks.
        group.run(.seconds(1))
        #expect(group.agree())
        let time = group.members[0].queueTime
        for place in group.members.indices { group.kill(place) }
        group.wall = group.wall + Self.stop
        return (group, time)
    }

    /// All come back, or some, and one leads.
    private func start(_ group: MachineGroup, _ places: [Int] = [0, 1, 2], leader: Int) {
        for place in places { group.start(place) }
        group.members[leader].machine.campaign()
        group.run(.seconds(20)) {
            places.allSatisfy { group.members[$0].session != .none } && group.agree()
        }
        #expect(group.leader == leader)
        // It leads, and all are at work.
        #expect(places.allSatisfy { group.members[$0].session != .none } && group.agree())
    }

    private func moved(_ group: MachineGroup, since time: QueueTime) -> [Duration] {
        group.members.map { $0.queueTime - time }
    }

    @Test(arguments: [1, 2, 3] as [UInt64])
    func `where the clocks agree the stop counts`(seed: UInt64) throws {
        let (group, time) = try self.stopped(seed: seed)
        group.wallsAhead = [.zero, .seconds(-30), .seconds(30)]
        self.start(group, leader: 0)
        for moved in self.moved(group, since: time) {
            #expect(moved >= Self.stop && moved < Self.stop + .seconds(60))
        }
        #expect(group.members.allSatisfy { !$0.isClockDoubted })
    }

    @Test(arguments: [5 * 3600, -5 * 3600, 61, -61])
    func `a leader whose clock is wrong goes on from where queue time stood`(wrong: Int) throws {
        let (group, time) = try self.stopped(seed: 4)
        group.wallsAhead[1] = .seconds(wrong)
        self.start(group, leader: 1)
        for moved in self.moved(group, since: time) {
            #expect(moved >= .zero && moved < .seconds(60))
        }
        #expect(group.members.map(\.isClockDoubted) == [false, true, false])
        // Set right it is believed again; what was not counted stays so.
        group.wallsAhead[1] = .zero
        group.run(.seconds(1))
        #expect(group.members.allSatisfy { !$0.isClockDoubted })
        #expect(self.moved(group, since: time).allSatisfy { $0 < .seconds(60) })
    }

    @Test(arguments: [0, 60, 61])
    func `a voter that does not come back is not waited for`(ahead: Int) throws {
        let (group, time) = try self.stopped(seed: 10)
        group.wallsAhead[1] = .seconds(ahead)
        self.start(group, [0, 1], leader: 0)
        let counted = ahead <= 60 ? Self.stop : .zero
        for place in [0, 1] {
            let moved = group.members[place].queueTime - time
            #expect(moved >= counted && moved < counted + .seconds(60))
        }
        #expect(group.members[0].isClockDoubted == (ahead > 60))
    }

    @Test func `a leader that is told no clock leads at once, and counts no stop`() throws {
        let (group, time) = try self.stopped(seed: 11)
        group.areClocksUntold = true
        self.start(group, leader: 2)
        #expect(self.moved(group, since: time).allSatisfy { $0 < .seconds(60) })
        #expect(group.members.map(\.isClockDoubted) == [false, false, true])
        // What comes later ends the alarm, and moves nothing.
        group.areClocksUntold = false
        group.run(.seconds(1))
        #expect(!group.members[2].isClockDoubted)
        #expect(self.moved(group, since: time).allSatisfy { $0 < .seconds(60) })
    }

    @Test(arguments: [5 * 3600, -5 * 3600])
    func `a stop that began under a wrong clock is not measured by it`(wrong: Int) throws {
        let (group, time) = try self.stopped(seed: 8, leader: 2, wrong: .seconds(wrong))
        #expect(group.members.map(\.isClockDoubted) == [false, false, true])
        group.wallsAhead = [.zero, .zero, .zero]
        self.start(group, leader: 0)
        #expect(self.moved(group, since: time).allSatisfy { $0 < .seconds(60) })
    }

    @Test func `a leader that is cut off has heard no other word, and keeps its clock`() throws {
        let group = MachineGroup(3, seed: 9)
        group.run(.seconds(20)) { group.members.allSatisfy { $0.session != .none } }
        let leader = try #require(group.leader)
        group.isolate(leader, true)
        group.run(.milliseconds(100))
        let wall = group.clocks(of: leader).wall
        #expect(group.members[leader].trustedWallTime(wall) == wall)
        #expect(!group.members[leader].isClockDoubted)
    }

    @Test func `a wrong clock that follows does no harm`() throws {
        let (group, time) = try self.stopped(seed: 5)
        group.wallsAhead[1] = .seconds(5 * 3600)
        self.start(group, leader: 2)
        for moved in self.moved(group, since: time) {
            #expect(moved >= Self.stop && moved < Self.stop + .seconds(60))
        }
        #expect(group.members.allSatisfy { !$0.isClockDoubted })
    }

    @Test func `a node that comes back alone to a cluster that went on asks nobody`() throws {
        let group = MachineGroup(3, seed: 6)
        group.run(.seconds(20)) { group.members.allSatisfy { $0.session != .none } }
        let leader = try #require(group.leader)
        let back = (leader + 1) % 3
        group.kill(back)
        group.wallsAhead[back] = .seconds(5 * 3600)
        group.start(back)
        group.run(.seconds(30)) { group.members[back].session != .none && group.agree() }
        // It has seen stamps: leading now is no matter of clocks.
        let time = group.members[back].queueTime
        group.members[back].machine.campaign()
        group.run(.seconds(20)) { group.leader == back }
        let queueID = try #require(group.enqueue(back, to: "b.test"))
        group.run(.seconds(20)) { group.results[queueID] != nil }
        #expect(group.members[back].queueTime - time < .seconds(60))
        #expect(!group.members[back].isClockDoubted)
    }

    @Test func `a leader whose clock is ahead starts no scheduled mail`() throws {
        let group = MachineGroup(3, seed: 12)
        group.members[0].machine.campaign()
        group.run(.seconds(20)) { group.members.allSatisfy { $0.session != .none } }
        group.run(.seconds(1))
        _ = try #require(group.enqueue(0, to: "a.test", sendAt: group.wall + Self.stop))
        group.wallsAhead[0] = Self.stop * 2
        group.run(.seconds(2))
        #expect(group.leader == 0 && group.members.allSatisfy { $0.scheduledCount == 1 })
        // Queue time does not see this jump, as it does not see hours without a leader.
        group.wallsAhead[1] = Self.stop * 2
        group.run(.seconds(2))
        #expect(group.members.allSatisfy { $0.scheduledCount == 0 })
    }

    @Test func `a node alone believes its own clock`() throws {
        let group = MachineGroup(1, seed: 7)
        group.run(.seconds(20)) { group.members[0].session != .none }
        let time = group.members[0].queueTime
        group.kill(0)
        group.wall = group.wall + Self.stop
        group.start(0)
        group.run(.seconds(20)) { group.members[0].session != .none }
        let moved = group.members[0].queueTime - time
        #expect(moved >= Self.stop && moved < Self.stop + .seconds(60))
        #expect(!group.members[0].isClockDoubted)
    }
}
