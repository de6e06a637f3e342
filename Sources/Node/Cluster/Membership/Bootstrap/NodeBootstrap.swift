// NodeBootstrap.swift - drives Bootstrap: the node founds a cluster with its peers, or joins one.
//
// Before Raft can start, a node needs the bootstrap record, which has the cluster's id and its
// first voters. The pure state machine `Bootstrap` decides how the node gets the record. This class
// gives that machine peer messages and ticks, and carries out its actions. The record is synced,
// off the event loop, before the node acknowledges it or acts on it.
//
// For example, the seeds A, B and C start with empty disks. A, the first seed, creates the record.
// Each seed syncs the record and starts Raft. Later, an empty node D gets the same record with an
// invitation. D reconnects its links, because the leader admits only a node whose Hello names the
// cluster.
//
// If the first of several seeds is empty and has a zone, it begins by waiting up to 4 seconds for a
// member of an existing cluster to dial it; see `listen`.
//
// See       Bootstrap (the rules), Docs/Internals/Membership.md#bootstrap.

import Logging
import NIOCore
import Networking
import NodeAPI
import PeerProtocol
import Primitives
import Raft
import Replication
import Settings
import Storage

/// `@unchecked Sendable`: confined to the node's loop; storage callbacks hop back to it.
final class NodeBootstrap: @unchecked Sendable {
    /// This time is longer than a running node takes to dial a peer again.
    private static let listeningTime = Duration.seconds(4)
    /// A starting node checks the progress of its bootstrap at this interval.
    private static let pollInterval = Duration.milliseconds(100)

    private let context: NodeContext
    /// Starts this node's participation in Raft.
    private let startAgreeing: (BootstrapRecord) -> Void
    /// The state read from disk at startup.
    var own: Bootstrap.Own?
    /// The value is nil on a single node, and before `begin`.
    private var bootstrap: Bootstrap?
    private var saidWorks = false

    init(_ context: NodeContext, startAgreeing: @escaping (BootstrapRecord) -> Void) {
        self.context = context
        self.startAgreeing = startAgreeing
    }

    /// What blocks the bootstrap, if anything.
    var wait: BootstrapWait? { self.bootstrap?.wait }

    /// Starts peer discovery. Call once, on the loop.
    ///
    /// - Parameter seeds: the seeds to use, or nil for the seeds of the settings.
    func begin(seeds: SeedList? = nil) {
        guard let own, let seeds = seeds ?? self.context.options.seeds else {
            unreachable("a node of several has seeds")
        }
        guard self.context.options.zone != nil, own.record == nil, seeds.names.count > 1,
            seeds.names.first == own.name
        else { return self.begin(own, seeds) }
        self.listen(own, seeds, until: SystemClock.bootTime() + Self.listeningTime)
    }

    /// Gives the members of an existing cluster time to dial this node. If all seeds are in one
    /// zone, votes move to other zones, so the cluster survives when that zone is wiped. Without
    /// this wait, the seeds would return empty and found a second cluster.
    private func listen(_ own: Bootstrap.Own, _ seeds: SeedList, until deadline: Instant) {
        guard self.context.phase == .starting else { return }
        let members = self.context.directory.peers.filter { $0.hasControl && $0.cluster.raw != 0 }
        if let member = members.first, !members.contains(where: { seeds.names.contains($0.name) }) {
            let address = Endpoint(host: member.host, port: Int(member.port)).description
            self.begin(own, SeedList([SeedList.Seed(name: member.name, address: address)]))
        } else if !members.isEmpty || SystemClock.bootTime() >= deadline {
            self.begin(own, seeds)
        } else {
            self.context.loop.scheduleTask(in: TimeAmount(Self.pollInterval)) {
                self.listen(own, seeds, until: deadline)
            }
        }
    }

    private func begin(_ own: Bootstrap.Own, _ seeds: SeedList) {
        self.bootstrap = Bootstrap(own, seeds: seeds, now: SystemClock.bootTime())
        self.carryOut(self.change { $0.begin() })
        self.tick(every: Self.pollInterval)
    }

    /// A node that has started only repeats its announcements, once a second.
    private func tick(every interval: Duration) {
        var timer: RepeatedTask?
        timer = self.context.every(interval, after: .zero) {
            self.tick()
            guard self.context.phase == .ready, interval < .seconds(1) else { return }
            timer?.cancel()
            self.tick(every: .seconds(1))
        }
    }

    /// Lets an empty node that is no seed ask another member for its invitation.
    func turn(to seeds: SeedList) {
        guard let own, case .forCluster? = self.wait?.purpose else { return }
        self.bootstrap = Bootstrap(own, seeds: seeds, now: SystemClock.bootTime())
    }

    private func change(
        _ body: (inout Bootstrap) -> [Bootstrap.Action]
    ) -> [Bootstrap.Action] {
        guard var bootstrap = self.bootstrap else { return [] }
        let actions = body(&bootstrap)
        self.bootstrap = bootstrap
        return actions
    }

    private func tick() {
        let now = SystemClock.bootTime()
        if self.context.phase == .starting { self.context.updateObstacle() }
        guard let bootstrap, bootstrap.nextTick <= now else { return }
        self.carryOut(self.change { $0.tick(now: now) })
    }

    func linked() { self.tick() }

    func lost(_ name: NodeName) { self.bootstrap?.lost(name) }

    func receive(_ bytes: [UInt8], from node: NodeName) throws(NodeMachine.PeerError) {
        let message: BootstrapMessage
        do throws(CodecError) {
            message = try BootstrapMessage(bytes)
        } catch {
            throw .malformed(error)
        }
        guard message.from == node else { throw .notYours }
        self.carryOut(self.change { $0.receive(message) })
    }

    /// The cluster has a leader. From now on, new nodes are invited.
    func clusterWorks() {
        guard self.bootstrap != nil, !self.saidWorks else { return }
        self.saidWorks = true
        self.bootstrap?.clusterWorks()
    }

    private func carryOut(_ actions: [Bootstrap.Action]) {
        for action in actions {
            switch action {
            case .store(let record): self.keep(record)
            case .send(let name, let message):
                var writer = ByteWriter(capacity: 256)
                message.encode(into: &writer)
                _ = self.context.mesh?.send(.bootstrap(writer.bytes), to: name)
            case .start(let record):
                self.startAgreeing(record)
            case .join(let record, _): self.join(record)
            case .say(let wait):
                let why = self.context.node?.newcomers.ownRefusal?.sentence ?? wait.sentence
                self.context.logger.notice(
                    "waiting for the cluster", metadata: ["why": "\(why)"])
            case .refuse(let name, let refusal):
                self.context.metrics.bootstrapRefused(refusal.label)
                self.context.logger.warning(
                    "refused a node's request",
                    metadata: ["peer": "\(name)", "why": "\(refusal.sentence)"])
            case .refused(let name, let refusal):
                self.context.logger.warning(
                    "a peer refuses to bootstrap the cluster with this node",
                    metadata: ["peer": "\(name)", "why": "\(refusal.sentence)"])
            }
        }
    }

    /// Syncs the record on a storage thread. A failure ends the process.
    private func keep(_ record: BootstrapRecord) {
        let loop = self.context.loop
        self.context.storage.keepBootstrap(record) {
            loop.execute { self.carryOut(self.change { $0.stored() }) }
        }
    }

    /// The leader admits a node only if its Hello names the cluster. Links opened before this node
    /// knew the cluster id are therefore reconnected.
    private func join(_ record: BootstrapRecord) {
        let wasOfNone = self.context.cluster.raw == 0
        self.startAgreeing(record)
        guard wasOfNone, let mesh = self.context.mesh else { return }
        // This includes links that are not up yet, whose Hello may already be on its way.
        for name in mesh.names { mesh.disconnect(name) }
    }
}

extension Recovery {
    /// The configuration before the first log entry; empty if there is no cluster.
    var firstConfiguration: Configuration {
        if let bootstrap = self.bootstrap { return bootstrap.configuration }
        let isAlone = self.identity.cluster.raw != 0
        return Configuration(voters: isAlone ? [self.identity.incarnation] : [])
    }

    /// The initial state for founding or joining a cluster.
    ///
    /// - Parameter random: a new random value for each boot.
    func bootstrap(random: UInt64) -> Bootstrap.Own {
        Bootstrap.Own(
            name: self.identity.node, incarnation: self.identity.incarnation,
            boot: self.identity.boot, cluster: self.identity.cluster, record: self.bootstrap,
            hasLog: self.log.base != .zero || !self.log.entries.isEmpty,
            draw: ClusterID(raw: random | 1))
    }
}

extension SeedList {
    init(_ cluster: Settings.Cluster) {
        self.init(
            cluster.seeds.map { Seed(name: $0.name, address: $0.endpoint.description) })
    }
}
