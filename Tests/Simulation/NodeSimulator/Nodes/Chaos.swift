// Chaos.swift - faults strike, each kind at its own rate, until the world heals.

import Cluster
import Primitives
import Replication
import Storage

package enum Fault: String, CaseIterable, Sendable {
    case kill, powerLoss, blackout, stop, pause, longPause, freeze
    case isolate, split, oneWay, breakConnections, ambush
    case slowDisk, diskError, fullDisk, rot, wipe, sickness
    case zoneKill, zoneCut, zoneWipe, zoneChange

    /// Only in seeds with zones.
    var isOfZones: Bool { [.zoneKill, .zoneCut, .zoneWipe, .zoneChange].contains(self) }

    /// Between several nodes.
    var isOfNetwork: Bool {
        switch self {
        case .isolate, .split, .oneWay, .breakConnections, .ambush, .rot, .wipe, .sickness: true
        case .zoneKill, .zoneCut, .zoneWipe, .zoneChange: true
        case .kill, .powerLoss, .blackout, .stop, .pause, .longPause, .freeze, .slowDisk,
            .diskError,
            .fullDisk:
            false
        }
    }

    /// How much rarer than the others.
    var rarity: Int {
        switch self {
        case .blackout: 4
        case .zoneWipe: 2
        case .zoneKill, .zoneCut, .zoneChange: 1
        case .powerLoss, .diskError, .fullDisk, .longPause, .freeze, .rot, .wipe, .sickness: 2
        case .kill, .pause, .isolate, .split, .oneWay, .breakConnections, .slowDisk, .stop, .ambush:
            1
        }
    }
}

/// Touched by whoever has the timeline's turn.
final class Chaos {
    private let world: World
    private let truth: Truth
    private let nodes: [SimulatedNode]
    private let losses: Losses
    private let ambush: Ambush
    private let means: [(fault: Fault, time: Duration)]
    private let sessionTime: Duration
    private let lowWaterBytes: Int
    private var isOver = false
    /// By fault, in the order of `Fault.allCases`.
    private(set) var strikes: [Fault: Int] = [:]

    init(_ truth: Truth, _ losses: Losses) {
        self.world = truth.world
        self.truth = truth
        self.nodes = truth.nodes
        self.losses = losses
        self.ambush = Ambush(truth)
        truth.ambush = self.ambush
        self.means = truth.scenario.means
        self.sessionTime = truth.scenario.sessionTime
        self.lowWaterBytes = truth.scenario.storage.lowWaterBytes
        for node in nodes { node.whenEnded = { [unowned node] in self.restart(node) } }
        self.ambush.kill = { [unowned self] name in
            for node in self.nodes where node.name == name { self.end(node) { node.kill() } }
        }
    }

    func begin() { for (fault, mean) in self.means { self.plan(fault, mean) } }

    private func plan(_ fault: Fault, _ mean: Duration) {
        let wait = self.world.draw(mean.scaled(permille: 250), mean.scaled(permille: 1750))
        self.world.timeline.plan(in: wait) {
            guard !self.isOver else { return }
            self.strikes[fault, default: 0] += 1
            self.strike(fault, self.victim())
            self.plan(fault, mean)
        }
    }

    /// The leader, more often than its share.
    private func victim() -> SimulatedNode {
        let leader = self.nodes.first(where: \.leads)
        if self.world.chance(400), let leader { return leader }
        return self.world.pick(self.nodes)
    }

    private func restart(_ node: SimulatedNode) {
        let wait = self.world.magnitude(.milliseconds(60), .seconds(8))
        self.world.timeline.plan(in: wait) { node.start() }
    }

    private func strike(_ fault: Fault, _ node: SimulatedNode) {
        self.world.note("\(fault) at \(node.name)")
        switch fault {
        case .kill: self.end(node) { node.kill() }
        case .powerLoss: self.end(node) { node.losePower() }
        case .blackout: for node in self.nodes { self.end(node) { node.losePower() } }
        case .stop: self.stop(node)
        case .pause: node.pause(for: self.world.magnitude(.milliseconds(10), .seconds(3)))
        case .longPause: node.pause(for: self.longPause)
        case .freeze: node.pause(for: self.longPause, withClock: true)
        case .isolate, .split, .oneWay: self.partition(fault, node)
        case .breakConnections:
            self.world.network.breakConnections(node.name, self.other(than: node).name)
        case .ambush: self.ambush.arm()
        case .slowDisk:
            node.disk.faults.slowness = self.world.magnitude(.milliseconds(50), .seconds(5))
            self.mend(node.disk, after: self.world.magnitude(.milliseconds(100), .seconds(5))) {
                $0.slowness = .zero
            }
        case .diskError:
            node.disk.faults.fail(
                self.world.pick(DiskCall.allCases), after: self.world.generator.below(50))
        case .fullDisk:
            let room =
                self.world.generator.below(2 * self.lowWaterBytes) >> self.world.pick([0, 0, 8])
            node.disk.faults.capacityBytes = node.disk.usedBytes + room
            self.mend(node.disk, after: self.world.magnitude(.seconds(1), .seconds(10))) {
                $0.capacityBytes = nil
            }
        case .sickness: self.sicken(node)
        case .rot: self.losses.rot(node)
        case .wipe: if self.losses.wipe(node) { self.restart(node) }
        case .zoneKill, .zoneCut, .zoneWipe, .zoneChange:
            ZoneFaults(truth: self.truth, losses: self.losses, restart: self.restart)
                .strike(fault, node)
        }
    }

    private func sicken(_ node: SimulatedNode) {
        self.world.set(self.world.pick(Sickness.mixable), of: node)
        self.world.timeline.plan(in: self.world.magnitude(.seconds(2), .seconds(32))) {
            if !self.isOver { self.world.set(nil, of: node) }
        }
    }

    /// Often for about T: the first renewal behind it meets the expiry.
    private var longPause: Duration {
        guard self.world.chance(600) else { return self.world.magnitude(.seconds(3), .seconds(14)) }
        let term = self.sessionTime
        return self.world.draw(term.scaled(permille: 975), term.scaled(permille: 1175))
    }

    private func mend(
        _ disk: SimulatedDisk, after time: Duration, _ mend: @escaping (inout DiskFaults) -> Void
    ) {
        self.world.timeline.plan(in: time) { mend(&disk.faults) }
    }

    private func end(_ node: SimulatedNode, _ body: () -> Void) {
        guard node.state != .off else { return }
        body()
        self.restart(node)
    }

    /// Now and then others at nearly the same time: one's last words meet another's handover.
    private func stop(_ node: SimulatedNode) {
        node.stop(within: self.world.magnitude(.milliseconds(1), .seconds(8)))
        guard self.world.chance(500) else { return }
        for other in self.nodes where other !== node {
            self.world.timeline.plan(in: self.world.draw(.zero, .seconds(1))) { other.stop() }
        }
    }

    private func other(than node: SimulatedNode) -> SimulatedNode {
        self.world.pick(self.nodes.filter { $0 !== node })
    }

    private func partition(_ fault: Fault, _ node: SimulatedNode) {
        let time = self.world.magnitude(.milliseconds(100), .seconds(12))
        let network = self.world.network
        switch fault {
        case .oneWay: network.block(from: node.name, to: self.other(than: node).name, for: time)
        case .split:
            let sides = self.nodes.map { _ in self.world.chance(500) }
            for (a, one) in self.nodes.enumerated() {
                for (b, other) in self.nodes.enumerated() where sides[a] != sides[b] {
                    network.block(from: one.name, to: other.name, for: time)
                }
            }
        case _: self.truth.cutOff([node], for: time)
        }
    }

    /// No faults any more, and everybody is there again.
    func heal() {
        self.isOver = true
        self.ambush.disarm()
        self.world.network.heal()
        for node in self.nodes {
            self.world.set(nil, of: node)
            node.disk.faults.heal()
            node.start()
        }
    }
}
