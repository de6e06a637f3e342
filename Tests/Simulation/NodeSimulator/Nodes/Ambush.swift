// Ambush.swift - faults that strike at the moment of a commit.
//
// Why       many rules exist for a node that does not learn the result of its command. A partition
//           at a random time seldom falls into those few milliseconds.

import Cluster
import MailQueue
import Primitives
import QueueModel
import Replication

final class Ambush {
    private let world: World
    private let truth: Truth
    /// The next command of each of these kinds sets it off.
    private var armed: [Command.Kind] = []
    private var awaitsLeader = false
    /// Kills the node with this name, and starts it again later.
    var kill: (String) -> Void = { _ in }

    init(_ truth: Truth) {
        self.world = truth.world
        self.truth = truth
    }

    func arm() {
        if self.world.chance(200) { self.awaitsLeader = true }
        let kind: Command.Kind = self.world.pick([
            .openSession, .enqueue, .enqueue, .grant, .outcome, .change, .raise,
        ])
        if !self.armed.contains(kind) { self.armed.append(kind) }
    }

    func disarm() { (self.armed, self.awaitsLeader) = ([], false) }

    /// Stops a node whose commands the new leader has just declined, so that its last commands
    /// overtake them.
    func leaderIsReady() {
        guard self.awaitsLeader else { return }
        self.world.timeline.plan(in: .zero) {
            let victim = self.truth.nodes.first { node in
                guard node.state == .ready, let running = node.running else { return false }
                return running.look { $0.awaitsResults } && !running.look { $0.isReadyLeader }
            }
            guard let victim else { return }
            self.awaitsLeader = false
            self.world.note("\(victim.name) is stopped under a new leader")
            victim.stop(within: .zero, balancers: .zero)
        }
    }

    /// Cuts off the node that the command concerns, or kills it before its client has the 250.
    func committed(_ command: Command) {
        guard let place = self.armed.firstIndex(of: command.action.kind),
            let victim = self.node(of: command)
        else { return }
        self.armed.remove(at: place)
        if command.action.kind == .enqueue, self.world.chance(300) {
            self.world.timeline.plan(in: .zero) { self.kill(victim) }
            return
        }
        // Its session survives the short ones. After the long ones its leases have gone to others.
        let timeout = self.truth.scenario.sessionTime
        let time = self.world.draw(timeout / 2, self.world.pick([timeout, timeout + .seconds(8)]))
        let (isMute, isBroken) = (self.world.chance(600), self.world.chance(600))
        self.world.note("\(victim) is cut off for \(time)")
        let network = self.world.network
        for other in self.truth.nodes.map(\.name) where other != victim {
            network.block(from: other, to: victim, for: time)
            if isMute { network.block(from: victim, to: other, for: time) }
            if isBroken { network.breakConnections(victim, other) }
        }
    }

    private func node(of command: Command) -> String? {
        var session = command.origin?.session
        if case .openSession(let open) = command.action { return open.node }
        if case .grant(let grant) = command.action { session = grant.session }
        return self.truth.nodes.first { self.truth.queue.roster.session(of: $0.name) == session }?
            .name
    }
}
