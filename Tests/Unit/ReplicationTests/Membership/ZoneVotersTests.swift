// ZoneVotersTests.swift - which vote moves to which zone, and that the moves end.

import Primitives
import Raft
import Testing

@testable import Replication

@Suite("Voters over zones (14)")
struct ZoneVotersTests {
    private typealias Entry = MembershipPlan.Entry

    /// One node for each letter, which is its zone; "-" has none. Node 1 leads.
    private struct Nodes {
        var entries: [Entry]
        var voters: [UInt64]

        init(_ zones: some Sequence<Character>, voters: UInt64 = 3) {
            self.voters = Array(1...voters)
            self.entries = zip(UInt64(1)..., zones).map { number, zone in
                var entry = Entry(
                    name: "n\(number)", incarnation: Incarnation(raw: number),
                    role: number <= voters ? .seed : .worker, since: 0, match: 5000, isActive: true)
                entry.zone = zone == "-" ? nil : String(zone)
                return entry
            }
        }

        var plan: MembershipPlan {
            let disks = self.entries.map(\.incarnation)
            return MembershipPlan(
                configuration: Configuration(
                    voters: disks.filter { self.voters.contains($0.raw) },
                    learners: disks.filter { !self.voters.contains($0.raw) }),
                directory: self.entries, leader: Incarnation(raw: 1), founders: 3, lastIndex: 5000,
                isUnderWay: false)
        }

        /// From and to; empty if none.
        var move: [UInt64] {
            self.plan.spreading.map { [$0.from.incarnation.raw, $0.to.incarnation.raw] } ?? []
        }

        func with(_ number: Int, _ change: (inout Entry) -> Void) -> Nodes {
            var nodes = self
            change(&nodes.entries[number - 1])
            return nodes
        }
    }

    @Test func `every layout of seven nodes ends as even as it can be, within three moves`() {
        for (layout, voters) in (0..<2187).flatMap({ [($0, UInt64(3)), ($0, 5)] }) {
            let zones = sequence(first: layout) { $0 / 3 }.prefix(7).map { Array("abc")[$0 % 3] }
            var nodes = Nodes(zones, voters: voters)
            for _ in 0..<3 where !nodes.move.isEmpty {
                let move = nodes.move
                nodes.voters = nodes.voters.map { $0 == move[0] ? move[1] : $0 }
            }
            let counts = "abc".map { zone in nodes.voters.count { zones[Int($0) - 1] == zone } }
            let isEven = zip("abc", counts).allSatisfy { zone, count in
                count + 1 >= counts.max() ?? 0 || count == zones.count { $0 == zone }
            }
            #expect(isEven && nodes.move.isEmpty && nodes.voters.contains(1), "\(String(zones))")
        }
    }

    @Test func `no vote moves from a pinned voter, or to a demoted or drained worker`() {
        let nodes = Nodes("aabcc")
        #expect(nodes.move == [2, 4])
        #expect(nodes.with(2) { $0.role = .promoted }.move == [2, 4])
        #expect(nodes.with(2) { $0.role = .pinned }.move == [1, 4])
        #expect(nodes.with(2) { $0.role = .pinned }.with(1) { $0.role = .pinned }.move == [])
        #expect(nodes.with(4) { $0.role = .demoted }.move == [2, 5])
        #expect(nodes.with(4) { $0.isDraining = true }.move == [2, 5])
    }

    @Test func `no vote moves while a node that matters is away, behind, or just back`() {
        let nodes = Nodes("aabc")
        for number in [2, 3, 4] {
            let away = nodes.with(number) { $0.isActive = false }
            #expect(away.move == [] && !away.plan.isSpreading)
            let behind = nodes.with(number) { $0.match = 0 }
            #expect(behind.move == [] && behind.plan.isSpreading)
            #expect(nodes.with(number) { $0.isSteady = false }.move == [])
        }
        #expect(Nodes("aa-bc").move == [] && Nodes("aab-").move == [])
    }

    @Test func `a missing voter comes from the zone that has none`() {
        let promotion = ConfigurationChange([MemberChange(.addVoter, Incarnation(raw: 5))])
        #expect(Nodes("aba-c", voters: 2).plan.next == promotion)
    }
}
