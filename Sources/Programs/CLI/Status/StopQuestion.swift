// StopQuestion.swift - `cluster health --without NODE`: whether a node may be stopped now.
//
// Gives     one line with the reason, and the exit code 0 or 10.
// See       Replication's StopCheck, which decides on the node.

import API
import CommandIO
import Glibc

struct StopQuestion {
    /// As a node's name, this word stands for the node that answers.
    static let answeringNode = "."
    private static let pauseMicroseconds: UInt32 = 200_000

    let node: String

    /// Repeats the question until the answer is yes, or until the time `endsAt`.
    func ask(until endsAt: Int64, _ api: APISession) throws(CommandFailure) {
        var client = try api.client
        // A saved login could pass the request to another node.
        if self.node == Self.answeringNode { client.login = nil }
        while true {
            let isOver = api.terminal.now() >= endsAt
            do throws(CommandFailure) {
                let health = try self.answer(client.call(API.clusterStatus).value)
                let isAllowed = health.stop?.isAllowed == true
                if isAllowed || isOver {
                    api.show(document: health) { Self.line($0) }
                    if isAllowed { return }
                    throw CommandFailure(.degraded)
                }
            } catch {
                if isOver || error.status == .notPermitted || error.status == .noSuchThing {
                    throw error
                }
            }
            usleep(Self.pauseMicroseconds)
        }
    }

    private func answer(_ cluster: ClusterDocument) throws(CommandFailure) -> HealthDocument {
        let name = self.node == Self.answeringNode ? cluster.node : self.node
        guard let row = cluster.nodes.first(where: { $0.name == name }) else {
            let names = cluster.nodes.map { Human.safe($0.name) }.joined(separator: ", ")
            throw CommandFailure(
                .noSuchThing, "the cluster has no node \(Human.safe(name)); its nodes are \(names)")
        }
        var health = HealthDocument(cluster)
        health.without = name
        health.stop = row.stop
        return health
    }

    private static func line(_ health: HealthDocument) -> String {
        let name = Human.safe(health.without ?? "")
        if health.stop?.isAllowed == true { return "\(name) may be stopped\n" }
        return "\(name) may not be stopped: \(Human.safe(health.stop?.reason ?? "no answer"))\n"
    }
}
