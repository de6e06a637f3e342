// ZoneReasons.swift - says why a zone must stay up.
//
// Gives     reasons for what the cluster is mending by itself, so that whoever waits for health
//           waits for it. Notes for the rest: a cluster in two zones works, and must be able to
//           be healthy.
// See       ZoneTolerance (the facts); Docs/Reference/Status.md.

import API
import Cluster
import NodeAPI
import Primitives
import QueueModel
import Replication

extension ClusterStatus {
    var zoneReasons: [StatusReason] {
        guard self.hasQuorum, let tolerance else { return [] }
        var reasons: [StatusReason] = []
        if tolerance.isSpreadingVoters {
            reasons.append(
                StatusReason(
                    .zoneVotersUnderWay, "the voters are being spread over the zones"))
        }
        var count = 0
        for case .spreading(let messages) in tolerance.zones.flatMap(\.obstacles) {
            count += messages
        }
        if count > 0, tolerance.zones.count > 1 {
            reasons.append(
                StatusReason(
                    .zoneCopiesUnderWay,
                    "\(Self.have(count)) copies in one zone only; more are being created"))
        }
        return reasons
    }

    var zoneNotes: [StatusReason] {
        guard self.hasQuorum, let tolerance else { return [] }
        guard tolerance.unzoned.isEmpty else {
            let one = tolerance.unzoned.only
            return [
                StatusReason(
                    .zoneMissing, on: one,
                    "the cluster may not tolerate the loss of a zone: "
                        + "\(self.names(tolerance.unzoned)) \(one == nil ? "have" : "has") no "
                        + "zone")
            ]
        }
        if tolerance.zones.count == 1 {
            let sentence = "zone \(tolerance.zones[0].name) must stay up: all nodes are in it"
            return [StatusReason(.zoneAtRisk, sentence)]
        }
        return tolerance.zones.flatMap { zone in
            zone.obstacles.compactMap { self.explain($0, tolerance) }.map { why, remedy in
                StatusReason(
                    .zoneAtRisk, "zone \(zone.name) must stay up: \(why)", remedy: remedy)
            }
        }
    }

    private static func have(_ messages: Int) -> String {
        messages == 1 ? "1 message has" : "\(messages) messages have"
    }

    /// Nil: `zoneReasons` says it.
    private func explain(
        _ obstacle: ZoneTolerance.Obstacle, _ tolerance: ZoneTolerance
    ) -> (why: String, remedy: String)? {
        let absent = tolerance.members.filter { !$0.isReached }.map(\.name)
        let start = absent.isEmpty ? nil : "start \(self.names(absent))"
        let room = "add nodes in other zones, or free disk space where it is low"
        switch obstacle {
        case .voters(let left, let all):
            guard !tolerance.isSpreadingVoters else { return nil }
            return (
                "\(left) of \(all) voters would be left, and \(all / 2 + 1) are needed",
                self.voterRemedy(tolerance)
            )
        case .mail where tolerance.copies == 1:
            return ("each message has one copy", "set cluster.copies to 2, or let three nodes vote")
        case .mail(let messages):
            return ("\(Self.have(messages)) no reachable copy outside the zone", start ?? room)
        case .spreading: return nil
        case .takers(let left):
            return (
                "new mail would be refused, since it needs \(tolerance.copies) copies; nodes that "
                    + "would accept a copy: \(left)", start ?? room
            )
        case .asset(let loss, let remedy):
            return ("only its nodes have \(loss)", "\(remedy), in another zone")
        case .workers:
            return (
                "no node outside the zone accepts mail",
                "undrain a node: posthouse cluster undrain NODE"
            )
        }
    }

    private func voterRemedy(_ tolerance: ZoneTolerance) -> String {
        let absent = self.nodes.filter { $0.vote ?? .reached != .reached }.map(\.name)
        if !absent.isEmpty {
            return
                "bring \(self.names(absent)) back; if permanently lost: posthouse cluster remove "
                + "NODE"
        }
        if tolerance.zones.count == 2 {
            return "add a node in a third zone: with two zones, one always has half of the voters"
        }
        let kept = self.nodes.filter {
            $0.role == "voter" ? $0.desired == .pinned : $0.desired == .demoted || $0.isDrained
        }
        let wishes =
            kept.isEmpty
            ? "" : "; an operator has promoted, demoted or drained \(self.names(kept.map(\.name)))"
        return "let 3 or 5 nodes vote, fewer than half in each zone: "
            + "posthouse cluster promote NODE and posthouse cluster demote NODE\(wishes)"
    }
}
