// SimulatedNode.swift - a machine with a disk, on which the product's node lives and dies.
//
// Start     on a thread of its own, as the product opens its node: each sync takes time.
// End       in order (`stop`), killed, with the loss of power, or by itself when its disk fails.
// Never     a failure that its disk does not excuse.

import Cluster
import Delivery
import Logging
import MailPolicy
import NIOCore
import OpenSSL
import Primitives
import Raft
import Replication
import SMTP
package import Settings
import Spool
import Storage

/// `@unchecked Sendable`: touched by whoever has the timeline's turn.
package final class SimulatedNode: @unchecked Sendable {
    package enum State {
        case off
        /// Its directory is being opened, or it looks for its session.
        case starting
        case ready
        case stopping
    }
    /// Changed only while no process runs.
    package internal(set) var settings: Settings
    package private(set) var disk: SimulatedDisk
    package private(set) var state = State.off
    package private(set) var starts = 0
    /// Called when the process has ended without being killed.
    package var whenEnded: () -> Void = {}
    /// Called with each process's Delivery, before the node starts.
    var whenOpened: (DeliveryService) -> Void = { _ in }
    private let world: World
    private let truth: Truth
    private let servers: MailServers
    private let drift: Int64
    /// When its clock was at zero; nil: the machine has no power.
    private var bootedAt: Instant?
    private var loop: VirtualLoop
    private var node: RunningNode?
    private var leases: WatchedLeases?
    private var transactions: [SimulatedTransaction] = []
    /// The last one that was opened: behind its end it still knows what its disk has.
    private(set) var product: Node?
    /// The term and vote that the last process had synced.
    private var promised = HardState.empty
    /// Bodies that the world has destroyed here.
    private(set) var damaged: Set<QueueID> = []
    /// Its session is about to be closed: nothing is delivered any more.
    private(set) var isClosing = false
    /// By this process's clock, when it sent the last renewal that was answered.
    var renewalSentAt: Instant?
    private var pausedAt = Instant.zero
    /// It stood still for longer than clocks may differ, and has just gone on.
    private var isLateUntil = Instant.zero
    /// The clock has stood still, so until then the process may trust leases that have lapsed.
    private var staleClockUntil = Instant.zero

    /// No machine starts its services at once.
    private static let bootTime = Duration.seconds(10)

    /// The hosts offer no TLS, so all runs can share this.
    private static let trust: ClientTrust = {
        do {
            return try ClientTrust(authorities: .nobody)
        } catch {
            unreachable("no TLS context: \(error)")
        }
    }()

    /// - Parameter drift: what its clock gains in a second, in microseconds.
    init(_ settings: Settings, _ truth: Truth, servers: MailServers, drift: Int64 = 0) {
        let world = truth.world
        self.settings = settings
        self.world = world
        self.truth = truth
        self.servers = servers
        self.drift = drift
        self.loop = VirtualLoop(SimulatedProcess(settings.node.name, world.timeline))
        self.disk = Self.emptyDisk(settings, world)
    }

    private static func emptyDisk(_ settings: Settings, _ world: World) -> SimulatedDisk {
        let disk = SimulatedDisk(world.timeline, seed: world.generator.next())
        disk.prepare(directory: settings.node.data)
        world.sqlite.mount(disk, at: settings.node.data)
        return disk
    }

    package var name: String { self.settings.node.name }
    private var process: SimulatedProcess { self.loop.process }

    private var logger: Logger {
        guard self.world.trace != nil else {
            return Logger(label: self.name) { _ in SwiftLogNoOpLogHandler() }
        }
        return Logger(label: self.name) { _ in TraceLog(self.world, self.name) }
    }

    // MARK: Start.

    package func start() {
        guard case .off = self.state else { return }
        self.state = .starting
        self.starts += 1
        let bootedAt = self.bootedAt ?? self.world.timeline.now - Self.bootTime
        self.bootedAt = bootedAt
        self.world.network.turnOn(self.name)
        let clock = ProcessClock(drift: self.drift, startedAt: bootedAt)
        let loop = VirtualLoop(SimulatedProcess(self.name, self.world.timeline, clock: clock))
        self.loop = loop
        loop.process.start("start") { self.open(loop) }
    }

    private func open(_ loop: VirtualLoop) {
        let process = loop.process
        let node: RunningNode
        do {
            node = try RunningNode.open(
                self.settings, loops: loop,
                logger: self.logger,
                options: self.truth.scenario.storage, files: self.disk,
                fault: { self.failed(process, "\($0)") })
        } catch {
            return self.failed(process, error.remedy)
        }
        // The process may have ended behind the last call to the disk.
        guard !process.hasEnded else { return node.closeJournal() }
        let product = node.observe(self.truth, limits: self.truth.scenario.limits)
        self.world.note("\(self.name) is open")
        (self.node, self.product) = (node, product)
        self.truth.started(product, promised: self.promised)
        let others = (1..<self.truth.scenario.deliveryLoops).map { _ in VirtualLoop(process) }
        let delivery = DeliveryService(
            leaseSource: node.deliveryLeases, throttle: node.throttle,
            routing: Routing(self.settings, relayIdentity: self.relayIdentity),
            names: SimulatedNames(servers: self.servers, node: self.name).service,
            trust: Self.trust, loops: [loop] + others, seed: self.world.generator.next(),
            log: self.logger)
        self.leases = WatchedLeases(node.deliveryLeases, for: delivery)
        self.whenOpened(delivery)
        node.start { result in
            switch result {
            case .success:
                self.state = .ready
                self.world.note("\(self.name) is ready")
            case .failure(let error): self.failed(process, "\(error)")
            }
        }
    }

    private var relayIdentity: RelayIdentity {
        RelayIdentity(
            names: [self.settings.node.hostname], local: self.world.network.localAddresses)
    }

    // MARK: Mail.

    /// A client sends one message.
    ///
    /// - Returns: false: nobody takes its call; there is no answer.
    func send(
        _ message: ClientMessage, _ answer: @escaping (SimulatedTransaction.Answer) -> Void
    ) -> Bool {
        guard let node = self.node, case .ready = self.state else { return false }
        let transaction = SimulatedTransaction(
            message, node, self.loop, self.truth, answer: answer)
        self.transactions.removeAll(where: \.isOver)
        self.transactions.append(transaction)
        let wait = self.world.draw(.milliseconds(1), .milliseconds(20))
        self.world.timeline.plan(in: wait, of: self.process) { transaction.begin() }
        return true
    }

    /// A client sends one small message, and ignores the answer.
    func sendOnce(to destination: String) {
        let bytes = self.world.mail.next(mayBeLarge: false)
        let message = ClientMessage(
            bytes: bytes, content: MailLedger.key(of: bytes),
            envelope: Envelope(sender: "", recipients: [Recipient(address: "r@\(destination)")]))
        _ = self.send(message) { _ in }
    }

    // MARK: End.

    /// Nothing fails but what the disk was told to. Then the process ends, as the product's does
    /// with 70.
    private func failed(_ process: SimulatedProcess, _ text: String) {
        guard !process.hasEnded else { return }
        let faults = self.disk.faults
        guard faults.hasFailed || faults.capacityBytes != nil else {
            return self.world.mail.violate("node \(process.name) fails: \(text)")
        }
        self.endByItself(process)
    }

    private func endByItself(_ process: SimulatedProcess) {
        self.world.timeline.plan(at: self.world.timeline.now) {
            guard !process.hasEnded else { return }
            self.kill()
            self.whenEnded()
        }
    }

    /// SIGTERM, in the order of the product's server.
    ///
    /// - Parameters:
    ///   - grace: for deliveries that run.
    ///   - balancers: how long it waits for load balancers, at most.
    package func stop(within grace: Duration = .seconds(30), balancers: Duration = .seconds(1)) {
        guard let node, let delivery = self.leases?.delivery, case .ready = self.state,
            !self.process.isPaused
        else {
            return
        }
        self.state = .stopping
        let process = self.process
        node.leave()
        let wait = self.world.draw(.zero, balancers)
        self.world.timeline.plan(in: wait, of: process) {
            node.refuseNewMail()
            for transaction in self.transactions { transaction.refuse() }
            delivery.stop(within: grace).assumeIsolated().whenSuccess {
                self.isClosing = true
                node.closeSession {
                    self.truth.expectCancels(of: self)
                    process.start("stop") {
                        node.closeJournal()
                        if !process.hasEnded { self.endByItself(process) }
                    }
                }
            }
        }
    }

    /// Ends the process at once; its files have all that it has written.
    package func kill() { self.end(isPower: false) }

    /// Ends the process at once; the disk keeps what was synced, and of the rest what chance keeps.
    package func losePower() {
        self.end(isPower: true)
        self.disk.losePower()
        self.bootedAt = nil
    }

    /// The process ends, and the machine gets an empty disk.
    func wipe() {
        if self.state != .off { self.losePower() }
        let (latency, faults) = (self.disk.latency, self.disk.faults)
        self.disk = Self.emptyDisk(self.settings, self.world)
        self.disk.latency = latency
        self.disk.faults.liesAbout = faults.liesAbout
        (self.product, self.promised, self.damaged) = (nil, .empty, [])
        self.truth.loseCancels(of: self, syncedUpTo: nil)
    }

    /// A body on this disk can be read no more.
    ///
    /// - Returns: false: it lies where nothing rots.
    func rot(_ copy: QueueID, of message: QueueID) -> Bool {
        guard self.disk.rot("id \(message.text)\r\n") else { return false }
        self.damaged.insert(copy)
        return true
    }

    private func end(isPower: Bool) {
        let (node, process) = (self.node, self.process)
        if let running = self.running {
            self.promised = running.syncedHardState
            BrokenPromises.keep(running)
        }
        if let leases { BrokenPromises.keep(leases) }
        process.end { node?.closeJournal() }
        self.world.network.end(process, isPower: isPower)
        (self.node, self.leases, self.state) = (nil, nil, .off)
        (self.isClosing, self.renewalSentAt) = (false, nil)
        self.world.sqlite.releaseLocks(on: self.disk)
        self.disk.closeAll()
        let transactions = self.transactions
        self.transactions = []
        for transaction in transactions { transaction.cut() }
        self.world.note("\(self.name) has ended")
        self.truth.ended(self)
    }

    /// The process stands still for a while: its event loop and its threads.
    ///
    /// - Parameter withClock: the whole virtual machine is paused, with its clock and its network.
    package func pause(for time: Duration, withClock: Bool = false) {
        let process = self.process
        guard self.state != .off, !process.isPaused else { return }
        process.pause()
        self.pausedAt = self.world.timeline.now
        if withClock {
            self.world.network.turnOff(self.name)
            self.staleClockUntil = self.pausedAt + time + self.truth.scenario.sessionTime
        }
        self.world.timeline.plan(in: time) {
            guard !process.hasEnded else { return }
            process.goOn(lostTime: withClock ? time : .zero)
            self.bootedAt = process.clock.startedAt
            self.world.network.turnOn(self.name)
            if time > self.slack { self.isLateUntil = self.world.timeline.now + Self.cutTime }
        }
    }
}

// MARK: What the truth asks.

extension SimulatedNode {
    /// Nil: no process is there, or it has not read its disk yet.
    var running: Node? { self.node == nil ? nil : self.product }

    /// Nil: it has never been started.
    var holder: Holder? { self.product?.disk }

    var holdsLeases: Bool {
        guard let running else { return false }
        return self.world.timeline.with(self.process) { running.holdsLeases }
    }

    /// The sessions under which this process would send a final dot now.
    var finishingSessions: [SessionID] {
        self.world.timeline.with(self.process) { self.leases?.finishingSessions ?? [] }
    }

    var clock: ProcessClock { self.process.clock }

    var leads: Bool { self.running?.look { $0.isReadyLeader } ?? false }

    var attempts: Int {
        self.truth.connections.count { $0.node == self.name && $0.isInTransaction }
    }

    /// See Docs/Internals/Consensus.md#renewals.
    var hasStaleClock: Bool { self.world.timeline.now < self.staleClockUntil }

    /// As the last process knew it.
    var configuration: Configuration? { self.product?.look { $0.configuration } }
    /// What its disk knows to be committed, at least.
    var checkpointed: UInt64 { self.product?.checkpointed ?? 0 }

    func onLoop(_ body: @escaping (Node) -> Void) {
        guard let running, case .ready = self.state else { return }
        self.world.timeline.plan(at: self.world.timeline.now, of: self.process) { body(running) }
    }

    func hasBody(_ copy: QueueID) -> Bool {
        !self.damaged.contains(copy) && self.product?.hasBody(copy) ?? false
    }

    /// In which a process that goes on has cut its connections.
    private static let cutTime = Duration.milliseconds(50)

    /// The time that is left for a process that stands still: between 0.95 and 1.05 of T + H, with
    /// clocks that differ, and a tick.
    private var slack: Duration {
        guard let cluster = self.settings.cluster else { return .zero }
        return (cluster.sessionTime + self.truth.scenario.holdDown).scaled(permille: 20)
            - .milliseconds(25)
    }

    /// Its connections are not its fault (Docs/Internals/Delivery.md#shared-limits).
    var isExcusedForShares: Bool {
        if self.hasStaleClock { return true }
        return self.process.isPaused
            ? self.world.timeline.now - self.pausedAt > self.slack
            : self.world.timeline.now < self.isLateUntil
    }
}
