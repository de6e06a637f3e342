// SicknessDrill.swift - one node is sick: mail is delivered meanwhile, and the node comes back.
//
// Checked   Docs/Internals/Architecture.md, invariant 17.

import Cluster
import Delivery
import Primitives
import Replication

extension SimulationRun {
    /// In which the cluster must notice. Earlier mail may expire, since it lives only 20 s here.
    private static let graceTime = Duration.seconds(30)
    private static let deliveryTime = Duration.seconds(20)
    private static let recoveryTime = Duration.seconds(120)
    private static let checkedMessages = 20

    func drillSickness(_ sickness: Sickness, _ truth: Truth, _ servers: MailServers) {
        let world = truth.world
        let clients = (0..<4).map { _ in
            SimulatedClient(truth, truth.nodes, servers, interval: .seconds(1), isPlain: true)
        }
        for client in clients { client.begin() }
        let leader = world.chance(500) ? truth.nodes.first(where: \.leads) : nil
        let node = leader ?? world.pick(truth.nodes)
        self.wait(truth, 17, "\(node.name) delivers nothing") { node.attempts > 0 }
        truth.count(.sickNodes)
        world.set(sickness, of: node)
        // Without large mail, only a new link has a large packet.
        if sickness == .largePacketsLost, !world.mail.hasLargeMail {
            for other in truth.nodes { world.network.breakConnections(node.name, other.name) }
        }
        _ = self.run(world, for: Self.graceTime) { false }
        let fault = "\(sickness) at \(node.name)"
        // The node cannot know whether a final write has arrived, so it waits for TCP.
        let delay = sickness == .largePacketsLost ? DotGuard.timeoutMax : .zero
        self.expectProgress(truth, despite: fault, within: Self.deliveryTime + delay)
        truth.check(17, !sickness.forbidsLeading || !node.leads, "it leads despite \(fault)")
        world.set(nil, of: node)
        let dots = truth.dotCounts[node.name]
        let isBack = self.run(world, for: Self.recoveryTime) { truth.dotCounts[node.name] != dots }
        truth.check(17, isBack, "it delivers nothing after \(fault)")
        for client in clients { client.quiet() }
        self.wait(truth, 10, "clients wait after \(fault)") { clients.allSatisfy(\.isIdle) }
    }

    private func expectProgress(_ truth: Truth, despite fault: String, within time: Duration) {
        let first = truth.promised.count
        self.wait(truth, 17, "no mail is taken with \(fault)") {
            truth.promised.count >= first + Self.checkedMessages
        }
        let places = truth.promised.compactMap { truth.places[$0] }
        let hasEnded = self.run(truth.world, for: time) {
            places.allSatisfy { truth.mail[$0].isFinished }
        }
        truth.check(17, hasEnded, "mail waits with \(fault): \(truth.unrest)")
        for record in places.dropFirst(first).map({ truth.mail[$0] }) {
            truth.check(
                17, record.recipients.allSatisfy { $0.arrivals > 0 },
                "\(record.queueID.text) is returned with \(fault)")
        }
    }
}
