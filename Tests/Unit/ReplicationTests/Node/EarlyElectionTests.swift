import Primitives
import Testing

@testable import Replication

@Suite("Elections after the leader's links break")
struct EarlyElectionTests {
    /// The ticks, from 0, at which the voter campaigns.
    private func campaigns(rank: Int, termNow: UInt64, isSplit: Bool = false) -> [Int] {
        var election = EarlyElection(rank: rank, term: 1)
        return (0..<100).filter { _ in
            election.tick(term: termNow, hasLeader: false, isVoteSplit: isSplit) == .campaign
        }
    }

    @Test func `voters take turns, twice`() {
        #expect(self.campaigns(rank: 0, termNow: 1) == [0, 12])
        #expect(self.campaigns(rank: 1, termNow: 1) == [4, 16])
    }

    @Test func `an election that has begun is left alone, unless its votes are split`() {
        #expect(self.campaigns(rank: 1, termNow: 2) == [])
        #expect(self.campaigns(rank: 1, termNow: 2, isSplit: true) == [4, 16])
        var election = EarlyElection(rank: 0, term: 1)
        #expect(election.tick(term: 2, hasLeader: true) == .end)
    }

    @Test(arguments: [3, 5])
    func `a dead leader is replaced long before the election timeout`(voters: Int) throws {
        for seed in 1...UInt64(10) {
            let group = MachineGroup(voters, seed: seed)
            group.run(.seconds(5)) { group.members.allSatisfy { $0.session != .none } }
            group.kill(try #require(group.leader))
            group.run(.milliseconds(200)) { group.leader != nil }
            #expect(group.leader != nil, "seed \(seed)")
        }
    }
}
