// ZoneReasonsTests.swift - whether a zone can be lost, and why not; no false promise of copies.

import API
import NodeAPI
import Primitives
import Spool
import Testing

@testable import Cluster
@testable import MailQueue
@testable import Operations
@testable import Replication

@Suite("Why a zone must stay up")
struct ZoneReasonsTests {
    /// A node's zone is the first letter of its name; "x" has none.
    private func inputs(
        _ nodes: [NodeName] = ["a1", "a2", "b1", "c1"], voters: [NodeName] = ["a1", "b1", "c1"],
        down: [NodeName] = [], mail: [NodeName] = ["a1", "b1"], copies: Int = 2
    ) -> ClusterStatus {
        var inputs = ClusterStatus(voters: ["a1"])
        let members = nodes.map { name in
            var member = ZoneTolerance.Member(
                name: name, zone: name == "x" ? nil : "\(name.prefix(1))")
            member.isReached = !down.contains(name)
            return member
        }
        let holders = mail.map { Holder(node: $0, incarnation: Incarnation(raw: 1)) }
        inputs.tolerance = ZoneTolerance(
            members: members, voterSets: [voters],
            placements: [PlacementView(holders: holders, messages: 7)], copies: copies)
        return inputs.judged
    }

    private func losable(_ inputs: ClusterStatus) -> [String] {
        inputs.tolerance?.zones.filter { inputs.tolerance?.canLose($0) == true }.map(\.name) ?? []
    }

    @Test func `three zones with a voter each can lose any, and nothing is said`() {
        let inputs = self.inputs()
        #expect(inputs.tolerance?.canLoseZone == true && inputs.reasons == [] && inputs.notes == [])
    }

    @Test func `of two zones one is needed, and the cluster is healthy`() {
        let inputs = self.inputs(["a1", "a2", "b1", "b2"], voters: ["a1", "a2", "b1"])
        #expect(inputs.health == .healthy && self.losable(inputs) == ["b"])
        #expect(
            inputs.notes.map(\.sentence) == [
                "zone a must stay up: 1 of 3 voters would be left, and 2 are needed"
            ])
        #expect(inputs.notes.first?.remedy.hasPrefix("add a node in a third zone") == true)
    }

    @Test func `mail in one zone is being spread only if a copy is within reach`() {
        let nodes = ["a1", "a2", "a3", "b1", "c1"]
        let spreading = self.inputs(nodes, down: ["a2"], mail: ["a2", "a3"])
        #expect(spreading.reasons.map(\.label) == [.zoneCopiesUnderWay] && spreading.notes == [])
        #expect(
            self.losable(spreading) == ["b", "c"] && spreading.tolerance?.messagesInOneZone == 7)
        let stranded = self.inputs(nodes, down: ["a2", "a3"], mail: ["a2", "a3"])
        #expect(stranded.reasons == [] && self.losable(stranded) == [])
        #expect(stranded.notes.first?.remedy == "start a2 and a3")
    }

    @Test func `too few copies, too few nodes for them, one zone and a missing zone are told`() {
        let cases = [
            (self.inputs(mail: ["a1"], copies: 1), "zone a must stay up: each message has one"),
            (self.inputs(copies: 3), "zone a must stay up: new mail would be refused"),
            (self.inputs(["a1", "a2"], mail: ["a1", "a2"]), "zone a must stay up: all nodes"),
            (
                self.inputs(["a1", "b1", "c1", "x"]),
                "the cluster may not tolerate the loss of a zone: x has no"
            ),
        ]
        for (inputs, start) in cases {
            #expect(inputs.health == .healthy && inputs.tolerance?.canLoseZone == false)
            #expect(inputs.notes.first?.sentence.hasPrefix(start) == true, "\(inputs.notes)")
        }
    }

    @Test(arguments: [0, 1, 2])
    func `no copy is promised of mail that has none within reach`(placed: Int) {
        var inputs = ClusterStatus(voters: ["a"])
        inputs.copies = .init(
            reached: 0, placed: placed, wanted: 2, needed: 2, absent: ["d"], takers: 3)
        inputs = inputs.judged
        #expect(inputs.reasons.map(\.label) == [placed == 0 ? .copiesLost : .copiesUnreachable])
        #expect(inputs.reasons.allSatisfy { !($0.sentence + $0.remedy).contains("created") })
    }
}
