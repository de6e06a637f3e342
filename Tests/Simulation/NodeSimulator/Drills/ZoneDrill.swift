// ZoneDrill.swift - after the faults of a seed with zones: all is spread, and a zone can be lost.
//
// Why       during the faults a node may rightly take any zone for down, so a narrow placement
//           proves nothing. In the calm afterwards, the promises are exact.
// Checked   Docs/Internals/Architecture.md, invariant 14.

import Cluster
import MailQueue
import Primitives
import QueueModel
import Replication
import Spool

extension SimulationRun {
    /// Longer than any node avoids a peer that was silent.
    static let calmTime = Duration.seconds(35)
    private static let loadTime = Duration.seconds(3)

    func drillZones(_ truth: Truth, _ clients: [SimulatedClient], _ operators: Operators) {
        let world = truth.world
        self.wait(truth, 14, "the zones stay unknown") { truth.zonesAreKnown }
        self.wait(truth, 14, "voters are not spread") {
            truth.membersAreRight && truth.votersAreSpread && clients.allSatisfy(\.isIdle)
                && truth.nodes.allSatisfy { $0.state == .ready && truth.hasAll($0) }
                && truth.queue.roster.memberViews.allSatisfy {
                    $0.desired == .none && !$0.isDraining
                }
        }
        let lastChange = truth.lastChange
        _ = self.run(world, for: Self.calmTime) { false }
        truth.check(14, truth.lastChange == lastChange, "votes move though they are spread")
        self.wait(truth, 14, "mail is not spread") {
            truth.mailIsSpread && truth.nodes.allSatisfy(truth.hasAll)
        }
        for node in truth.nodes { node.onLoop { self.checkStatus(of: $0, truth) } }
        truth.zonesOwed = truth.spanOwed(by: truth.nodes)
        for client in clients { client.resume() }
        _ = self.run(world, for: Self.loadTime) { false }
        let zones = truth.zones.filter(truth.survivesLoss)
        // No node can know of a copy that has rotted unseen.
        let isIntact = truth.live.map { truth.mail[$0].queueID }.allSatisfy {
            truth.validCopies(of: $0).count == truth.holdingNodes(of: $0).count
        }
        if isIntact, !zones.isEmpty { self.lose(world.pick(zones), truth, clients, operators) }
        truth.zonesOwed = nil
        for client in clients { client.quiet() }
        world.network.heal()
        for node in truth.nodes { node.start() }
    }

    private func checkStatus(of node: Node, _ truth: Truth) {
        let tolerance = node.zoneTolerance
        let said = tolerance?.zones.filter { tolerance?.canLose($0) == true }.map(\.name) ?? []
        let right = truth.zones.filter(truth.survivesLoss)
        truth.check(14, said == right, "\(node.disk.node) would lose \(said), not \(right)")
    }

    private func lose(
        _ zone: String, _ truth: Truth, _ clients: [SimulatedClient], _ operators: Operators
    ) {
        let lost = truth.nodes.filter { $0.zone == zone }
        truth.world.note("zone \(zone) is lost")
        truth.count(.zonesLost)
        truth.zonesOwed = truth.spanOwed(by: truth.nodes.filter { $0.zone != zone })
        switch truth.world.generator.below(3) {
        case 0: for node in lost { node.kill() }
        case 1: for node in lost { node.losePower() }
        case _: truth.cutOff(lost, for: .seconds(3600))
        }
        let accepted = truth.promised.count
        self.wait(truth, 14, "no mail is taken without \(zone)") {
            truth.promised.count >= accepted + 2 * clients.count
        }
        for client in clients { client.quiet() }
        operators.releaseMail()
        self.wait(truth, 14, "mail is stranded in \(zone)") { truth.isEmpty }
    }
}
