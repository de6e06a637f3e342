// SimulationRun.swift - one seed: nodes take and deliver mail while machines, disks, network and
// servers fail; then all heals.
//
// Checked   Docs/Internals/Architecture.md#invariants, by Truth; no node fails without a reason;
//           all work ends.

import CNodeSimulator
import Cluster
import MailQueue
import Primitives
import QueueModel
import Replication
import SMTP
import Storage

package struct SimulationRun {
    package var seed: UInt64
    let options: RunOptions
    /// One node by itself, whose power goes in the midst of this sync, counted from 1. It is
    /// stopped and started now and then, and has no other faults.
    package var cutSync: Int?
    /// Nil: one node by itself.
    private let certificates: ClusterCertificates?
    /// For each step of the recovery after the faults. A connection that has lost its greeting
    /// just before the faults end may first use up its whole time-out.
    private static let rest = ClientTimeouts().greeting + .seconds(60)
    private static let lookEvery = Duration.milliseconds(100)
    private static let cutTime = Duration.seconds(12)

    package init(seed: UInt64, _ options: RunOptions, _ certificates: ClusterCertificates?) {
        self.options = options
        self.seed = seed
        self.certificates = certificates
    }

    package static func certificates() throws -> ClusterCertificates {
        try ClusterCertificates(Scenario.names)
    }

    /// - Parameter begun: called with the world before anything happens.
    package func run(_ begun: (World) -> Void = { _ in }) -> RunReport {
        let world = World(seed: self.seed)
        begun(world)
        if let troubles = self.options.troubles { return self.runProviders(world, troubles) }
        if let scene = self.options.scene { return self.run(scene, in: world) }
        if let incidents = self.options.incidents { return self.runRecovery(world, incidents) }
        let scenario = self.scenario(world)
        let truth = Truth(world, scenario)
        let hasRealTLS =
            scenario.hasRealTLS || self.options.hasRealTLS
            || self.drill == .sickness(.largePacketsLost)
        tls_set_plain(!hasRealTLS)
        if hasRealTLS { truth.count(.realTLS) }
        world.mail.hasLargeMail =
            scenario.storage.segmentBytes >= StorageOptions.largeMailSegmentBytes
        let servers = MailServers(truth, count: scenario.destinations)
        let nodes = (0..<scenario.nodes).map { self.node($0, truth, servers) }
        let clients = (0..<scenario.clients).map { _ in
            SimulatedClient(truth, nodes, servers, interval: scenario.messageInterval)
        }
        truth.begin(nodes)
        let losses = Losses(truth)
        let chaos = Chaos(truth, losses)
        let operators = Operators(truth, losses, wantsNodes: scenario.wantsNodes)
        let tableUsers = TableUsers(truth)
        let erasers = Erasers(truth)
        self.cut(nodes[0], world)
        world.network.latency = scenario.wireLatency
        for node in nodes { node.start() }
        for client in clients { client.begin() }
        chaos.begin()
        if scenario.hasErasures { erasers.begin() }
        if self.options.scale == nil { tableUsers.begin() }
        if !self.options.faults.isEmpty, self.cutSync == nil, self.options.scale == nil {
            servers.begin()
            operators.begin()
        }
        let time = self.cutSync == nil ? self.options.time : Self.cutTime
        _ = self.run(world, for: time) { false }
        if self.options.scale != nil { self.countTraffic(truth) }
        world.note("the world heals")
        for client in clients { client.quiet() }
        servers.heal()
        chaos.heal()
        operators.heal()
        tableUsers.heal()
        erasers.heal()
        self.rest(truth, clients, operators, servers)
        self.rest(truth, tableUsers)
        for node in nodes {
            node.losePower()
            node.whenEnded = {}
        }
        world.timeline.end()
        defer { truth.end() }
        return RunReport(truth, faults: chaos.strikes)
    }

    private var drill: Drill? {
        guard self.certificates != nil, self.options.scale == nil else { return nil }
        let isUsual = self.options.faults == Fault.allCases
        return self.options.drill ?? (isUsual ? Drill(seed: self.seed) : nil)
    }

    private func scenario(_ world: World) -> Scenario {
        if let nodes = self.options.scale { return Scenario(scale: nodes) }
        var scenario = Scenario()
        if self.cutSync == nil {
            let faults = self.options.faults.filter { self.certificates != nil || !$0.isOfNetwork }
            scenario = Scenario(&world.generator, faults: faults.filter { !$0.isOfZones })
            scenario.hasTimes = self.seed % 3 == 2
            if self.seed % 7 < 3 { scenario.deliveryLoops = 3 }
            if self.certificates != nil, self.options.hasZones || self.seed.isMultiple(of: 5) {
                scenario.addZones(&world.generator, faults: faults.filter(\.isOfZones))
            }
        } else {
            scenario.means = [(.stop, .seconds(3))]
        }
        if self.certificates == nil { (scenario.nodes, scenario.founders) = (1, 1) }
        // A drill that the command line names needs a node to spare.
        if self.options.drill != nil, scenario.nodes < 3 {
            (scenario.nodes, scenario.founders) = (3, 3)
        }
        // With a single connection, mail would wait its turn behind every probe that hangs.
        if case .sickness = self.drill { scenario.connections = max(scenario.connections, 3) }
        // A message must outlive the wait for the acknowledgement of its final dot.
        if self.drill == .sickness(.largePacketsLost) { scenario.expire = .seconds(60) }
        // See "Not covered" in Docs/Internals/Delivery.md#outliers.
        if case .outage = self.drill {
            scenario.connectionsPerDestination = max(
                scenario.connectionsPerDestination, scenario.nodes)
        }
        scenario.hasErasures = self.options.hasErasures
        return scenario
    }

    func node(
        _ place: Int, _ truth: Truth, _ servers: MailServers
    ) -> SimulatedNode {
        let (world, scenario) = (truth.world, truth.scenario)
        let drift = world.generator.below(2 * scenario.driftMax + 1) - scenario.driftMax
        let certificates = scenario.isClustered ? self.certificates : nil
        let node = SimulatedNode(
            scenario.settings(place, certificates), truth, servers: servers,
            drift: Int64(drift))
        node.disk.latency = scenario.syncLatency
        node.disk.faults.liesAbout = self.options.liesAbout
        world.network.add(machine: node.name, at: Scenario.address(place))
        return node
    }

    private func cut(_ node: SimulatedNode, _ world: World) {
        guard let cutSync = self.cutSync else { return }
        node.disk.onSync = { number in
            guard number == cutSync else { return }
            world.timeline.plan(in: .microseconds(50)) {
                node.losePower()
                world.timeline.plan(in: .seconds(1)) { node.start() }
            }
        }
    }

    private func countTraffic(_ truth: Truth) {
        var (bodies, other, leader) = (0, 0, 0)
        for node in truth.nodes.compactMap(\.running) {
            guard let traffic = node.traffic else { continue }
            if node.look({ $0.isReadyLeader }) {
                leader += Int(traffic.controlBytesOut)
            } else {
                bodies += Int(traffic.bulkBytesOut)
                other += Int(traffic.controlBytesOut)
            }
        }
        let nodes = truth.nodes.count
        let divisor = max(1, truth.promised.count * (nodes - 1))
        truth.counts[.bodyBytes] = bodies * nodes / divisor
        truth.counts[.otherBytes] = other * nodes / divisor
        truth.counts[.leaderBytes] = leader / divisor
    }

    /// Each step within its time: copies are made again; all work ends; disks get empty.
    private func rest(
        _ truth: Truth, _ clients: [SimulatedClient], _ operators: Operators, _ servers: MailServers
    ) {
        self.wait(truth, 2, "copies are not made again") { truth.isRepaired }
        if !truth.scenario.zones.isEmpty { self.drillZones(truth, clients, operators) }
        operators.releaseMail()
        let isAtRest = {
            clients.allSatisfy(\.isIdle) && truth.isEmpty && truth.membersAreRight
                && truth.nodes.allSatisfy { $0.state == .ready && truth.hasAll($0) }
        }
        self.wait(truth, 10, "no rest", until: isAtRest)
        if let drill = self.drill, truth.nodes.count >= 3 {
            self.run(drill, truth, servers)
            self.wait(truth, 10, "no rest after the drill", until: isAtRest)
        }
        if truth.world.mail.violation == nil { truth.checkEnd() }
        self.wait(truth, 9, "disks do not get empty") { truth.isAtBaseLine }
    }

    /// Expired rows go once they are saved, and every node has all the others.
    private func rest(_ truth: Truth, _ tableUsers: TableUsers) {
        let time = truth.queue.time
        for node in truth.nodes { node.onLoop { $0.checkpointSoon() } }
        self.wait(truth, 13, "expired rows stay") { !truth.hasRows(expiredBy: time) }
        self.wait(truth, 13, "the retentions are not the members'") { truth.hasAllRetentions }
        tableUsers.readAll()
        self.wait(truth, 13, "tables cannot be read") { tableUsers.unread == 0 }
    }

    func wait(
        _ truth: Truth, _ invariant: Int, _ text: String, until isRight: () -> Bool
    ) {
        truth.world.note("waiting for invariant \(invariant)")
        if !self.run(truth.world, for: Self.rest, orUntil: isRight) {
            truth.fail(invariant, "\(text): \(truth.unrest)")
        }
    }

    /// A violation ends it, too.
    ///
    /// - Returns: false: the time is over.
    func run(_ world: World, for time: Duration, orUntil isDone: () -> Bool) -> Bool {
        let end = world.timeline.now + time
        while world.mail.violation == nil, !isDone() {
            guard world.timeline.now < end else { return false }
            world.timeline.run(until: world.timeline.now + Self.lookEvery)
        }
        return true
    }
}
