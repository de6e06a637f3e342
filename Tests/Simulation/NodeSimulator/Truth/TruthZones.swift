// TruthZones.swift - copies and voters, against the zones that the machines are really in.
//
// See       invariant 14; ZoneDrill.

import Cluster
import MailQueue
import Primitives
import Raft
import Settings
import Spool

extension SimulatedNode {
    var zone: String? { self.settings.node.zone.isEmpty ? nil : self.settings.node.zone }
}

extension Truth {
    var zones: [String] { Set(self.nodes.compactMap(\.zone)).sorted() }

    /// In how many zones the nodes are. One without a zone is in its own, as all are while fewer
    /// than two zones exist.
    func span(_ nodes: [SimulatedNode]) -> Int {
        self.zones.count < 2 ? nodes.count : Set(nodes.map { $0.zone ?? $0.name }).count
    }

    /// The zones that a message's copies must be in while these nodes are up.
    func spanOwed(by nodes: [SimulatedNode]) -> Int { min(self.scenario.copies, self.span(nodes)) }

    func holdingNodes(of queueID: QueueID) -> [SimulatedNode] {
        (self.queue.holders(of: queueID) ?? []).compactMap { self.node(of: $0.incarnation) }
    }

    func checkSpan(of queueID: QueueID) {
        // A repeat may be absorbed by the entry that queues it.
        guard let owed = self.zonesOwed, self.queue.core.contains(queueID) else { return }
        let holders = self.holdingNodes(of: queueID)
        self.count(.spansChecked)
        self.check(
            14, self.span(holders) >= owed,
            "\(queueID.text) is taken on \(holders.map(\.name)), not in \(owed) zones")
    }

    var voters: [SimulatedNode] {
        (self.nodes[0].configuration?.voters ?? []).compactMap { self.node(of: $0) }
    }

    var zonesAreKnown: Bool {
        let known = self.queue.roster.memberZones(in: self.queue.records)
        return self.nodes.allSatisfy { known[$0.name] == $0.zone }
    }

    var mailIsSpread: Bool {
        let owed = self.spanOwed(by: self.nodes)
        return self.live.allSatisfy {
            self.span(self.holdingNodes(of: self.mail[$0].queueID)) >= owed
        }
    }

    /// No worker is in a zone with two voters fewer than another.
    var votersAreSpread: Bool {
        let (voters, zones) = (self.voters, self.zones)
        guard voters.allSatisfy({ $0.zone != nil }) else { return true }
        let counts = zones.map { zone in voters.count { $0.zone == zone } }
        return zip(zones, counts).allSatisfy { zone, count in
            count + 2 > counts.max() ?? 0 || count == self.nodes.count { $0.zone == zone }
        }
    }

    /// For a cluster that is whole, and whose mail is spread.
    func survivesLoss(of zone: String) -> Bool {
        self.nodes.allSatisfy { $0.zone != nil }
            && 2 * self.voters.count { $0.zone != zone } > self.voters.count
            && self.nodes.count { $0.zone != zone } >= self.scenario.copies
    }

    /// The nodes still reach each other.
    func cutOff(_ nodes: [SimulatedNode], for time: Duration) {
        for node in nodes {
            for other in self.nodes where !nodes.contains(where: { $0 === other }) {
                self.world.network.block(from: node.name, to: other.name, for: time)
                self.world.network.block(from: other.name, to: node.name, for: time)
            }
        }
    }
}
