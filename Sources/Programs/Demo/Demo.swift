// Demo.swift - `posthouse demo`: runs a cluster under load and accounts for every message.
//
// Takes     options and user requests. The caller handles signals.
// Gives     addresses and paths on stdout, progress on stderr, and a final summary on stdout:
//           `accepted N, delivered N, lost N, duplicates N`.
// Limits    startSeconds, drainSeconds, stopSeconds.
// Never     restarts a node under load by itself: the user should see the effect of a dead node.

package import CommandIO
import Glibc
import NIOCore
import NIOPosix
import Primitives

package enum Demo {
    /// - Returns: the exit code; 1 if mail was lost.
    package static func run(
        _ options: DemoOptions, requests: AsyncStream<DemoRequest>, terminal: Terminal
    ) async -> Int32 {
        var system = SystemRandomNumberGenerator()
        var dice = Generator(seed: system.next())
        do {
            var folder = try DemoFolder(options.directory)
            try folder.prepare(options.nodes, dice: &dice, terminal: terminal)
            let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
            let run = try await DemoRun(
                options, folder, id: dice.next(), group: group, terminal: terminal)
            return await run.live(requests)
        } catch let failure as CommandFailure {
            terminal.tell("posthouse: \(failure.message)")
            return failure.status.rawValue
        } catch {
            terminal.tell("posthouse: \(error)")
            return ExitStatus.inputOutput.rawValue
        }
    }
}

/// What happens in a demo.
enum DemoEvent: Sendable {
    case tick
    case request(DemoRequest)
    case ended(NodeProcesses.End)
}

/// One demo, used by one task.
final class DemoRun {
    /// The nodes find each other and open their journals in this time, also on a slow machine.
    static let startSeconds = 120.0
    /// Leases of a node that died are given to others after 7 s.
    static let drainSeconds = 60.0
    /// A drain of a node takes up to 10 s.
    static let stopSeconds = 20.0
    static let reportSeconds = 5.0
    static let narrationSeconds = 2.0
    private static let tick = TimeAmount.milliseconds(250)

    enum Phase {
        case starting
        case running
        case draining
        case stopping
    }

    let options: DemoOptions
    let folder: DemoFolder
    let id: UInt64
    let group: MultiThreadedEventLoopGroup
    let terminal: Terminal
    let processes: NodeProcesses
    let footer: Footer
    let front: FrontPort
    let console: FrontPort
    let scenery: Scenery
    let books: SharedLedger
    let frontPort: Int
    let consolePort: Int
    let webhookPort: Int
    let events: AsyncStream<DemoEvent>
    let source: AsyncStream<DemoEvent>.Continuation
    var load: NIOLoopBoundBox<DemoLoad?>
    var phase = Phase.starting
    var phaseSince = secondsNow()
    var loadBegan = WallTime(milliseconds: 0)
    var reportedAt = 0.0
    var leader: String?
    /// The queue size reported by the last node polled; nil if it did not answer.
    var queued: Int?
    var possibleDuplicates = 0
    var isLoadOver = false
    /// Messages of the load that the cluster has ended without delivering them.
    var removed: UInt64 = 0
    var failure: CommandFailure?
    /// Nil if the cluster could not be filled.
    var keys: DemoSetup.Keys?
    /// Sends the customers' mail.
    var playing: Task<Void, Never>?
    var keyboard = Keyboard()
    var narrator = Narrator()
    var narratedAt = 0.0
    var curve = Sparkline()
    var sample = (at: 0.0, delivered: 0)
    /// Nodes that a key press has killed, until they have ended.
    var killed: Set<Int> = []
    var leaderLostAt: Double?
    /// Since a node's end: the messages below this number are yet to arrive.
    var awaited: (number: Int, since: Double)?
    /// In the order of the nodes.
    var uplinks: [Uplink] = []
    /// The node that was made sick, until the status has named it and stopped naming it.
    var patient: (name: String, isNamed: Bool, since: Double)?

    var consoleURL: String { "http://127.0.0.1:\(self.consolePort)" }
    var setup: DemoSetup { DemoSetup(url: self.consoleURL, terminal: self.terminal) }
    /// Whether the user sees which keys there are, and can press them.
    var hasKeys: Bool { self.footer.isShown && self.terminal.isInteractive }

    init(
        _ options: DemoOptions, _ folder: DemoFolder, id: UInt64,
        group: MultiThreadedEventLoopGroup, terminal: Terminal
    ) async throws {
        self.options = options
        self.folder = folder
        self.id = id
        self.group = group
        self.footer = Footer(terminal)
        self.terminal = self.footer.terminal
        let (events, source) = AsyncStream<DemoEvent>.makeStream()
        (self.events, self.source) = (events, source)
        let books = SharedLedger(run: id, terminal: self.terminal)
        self.books = books
        self.front = FrontPort(folder.nodes.map(\.smtpPort))
        self.frontPort = try await self.front.start(on: group)
        self.console = FrontPort(folder.nodes.map(\.adminPort), for: .console)
        self.consolePort = try await self.console.start(on: group)
        self.webhookPort = try await WebhookPort.start(on: group)
        let scenery = Scenery(frontPort: self.frontPort, group: group)
        self.scenery = scenery
        let arrived: @Sendable (DemoArrival) -> Void = { arrival in
            books.arrived(arrival)
            guard case .scenery(let from, let to, let header) = arrival else { return }
            for recipient in to { scenery.received(from: from, to: recipient, header: header) }
        }
        for node in folder.nodes {
            var uplink = Uplink(port: node.sinkPort) {
                try await SinkPort.start(
                    on: group, port: $0, refusal: scenery.refusal, arrived: arrived)
            }
            try await uplink.open()
            self.uplinks.append(uplink)
        }
        try folder.writeSettings(dnsPort: try await scenery.dns.start(on: group))
        self.processes = try NodeProcesses(folder.nodes) { source.yield(.ended($0)) }
        self.load = NIOLoopBoundBox.makeEmptyBox(valueType: DemoLoad.self, eventLoop: group.next())
    }

    /// Starts the nodes and runs until the summary is printed.
    func live(_ requests: AsyncStream<DemoRequest>) async -> Int32 {
        if self.footer.isShown { self.terminal.tell("starts the nodes") }
        let source = self.source
        source.yield(.tick)
        let requesting = Task { for await request in requests { source.yield(.request(request)) } }
        defer { requesting.cancel() }
        do {
            for place in self.folder.nodes.indices { try self.processes.start(place) }
        } catch {
            self.fail(error)
        }
        for await event in self.events {
            switch event {
            case .tick:
                if self.hasKeys, let request = DemoRequest(keys: self.keyboard.read()) {
                    await self.take(request)
                }
                await self.look()
                // Schedule the next tick only now, so that ticks cannot pile up on a slow machine.
                self.group.next().scheduleTask(in: Self.tick) { source.yield(.tick) }
            case .request(let request): await self.take(request)
            case .ended(let end): self.note(end)
            }
            if self.phase == .stopping && self.processes.running.allSatisfy({ $0 == nil }) { break }
        }
        return await self.finish()
    }

    func enter(_ phase: Phase) {
        self.phase = phase
        self.phaseSince = secondsNow()
    }

    var phaseSeconds: Double { secondsNow() - self.phaseSince }

    /// The demo cannot go on: the nodes are stopped.
    func fail(_ failure: CommandFailure) {
        if self.failure == nil { self.failure = failure }
        self.stopNodes()
    }

    private func take(_ request: DemoRequest) async {
        switch (request, self.phase) {
        case (.restart, .running), (.restart, .draining): self.restart()
        case (.killLeader, .running): self.killLeader()
        case (.killZone, .running): self.killZone()
        case (.toggleSickness, .running): await self.toggleSickness()
        case (.end, .starting): self.stopNodes()
        case (.end, .running): self.drain()
        case (.end, .draining):
            self.terminal.tell("ends at once")
            await self.noteQueued([])
            self.stopNodes()
        case (.end, .stopping): self.processes.signal(SIGKILL)
        case (.restart, _), (.killLeader, _), (.killZone, _), (.toggleSickness, _): break
        }
    }

    private func note(_ end: NodeProcesses.End) {
        let node = self.folder.nodes[end.place]
        self.front.note(end.place, isReady: false)
        self.console.note(end.place, isReady: false)
        switch self.phase {
        case .starting:
            self.fail(
                CommandFailure(
                    .internalFault,
                    "node \(node.name) does not start (\(end.text)); the end of its log:\n"
                        + self.folder.lastLines(of: node)))
        case .running, .draining: self.sayGone(end)
        case .stopping: break
        }
    }

    /// Stops the load and gives the queue time to drain.
    func drain() {
        self.enter(.draining)
        self.reportedAt = secondsNow()
        let loop = self.group.next()
        let load = self.load
        self.terminal.tell("the load ends")
        loop.execute { load.value?.stop() }
        self.playing?.cancel()
        self.scenery.relent()
        // Else the mail on the disks would count as lost.
        if self.hasKeys, !self.hasMajority { self.restart() }
    }

    func endCustomersMail() async {
        self.playing?.cancel()
        await self.playing?.value
        self.playing = nil
    }

    func stopNodes() {
        self.enter(.stopping)
        self.footer.show([])
        self.processes.signal(SIGTERM)
    }

    /// Prints the summary and cleans up the directory.
    private func finish() async -> Int32 {
        self.keyboard.restore()
        await self.endCustomersMail()
        do {
            try await self.processes.shutdown()
            try await self.group.shutdownGracefully()
        } catch {
            self.terminal.tell("posthouse: \(error)")
        }
        if let failure = self.failure {
            self.terminal.tell("posthouse: \(failure.message)")
            self.leaveFolder(isNeeded: true)
            return failure.status.rawValue
        }
        let lost = self.books.lost
        self.books.explain(possible: self.possibleDuplicates)
        if lost > 0, self.removed > 0 {
            self.terminal.tell(
                "an operator has dropped or bounced \(self.removed); they count as lost")
        }
        self.leaveFolder(isNeeded: lost > 0)
        self.terminal.write(self.books.line + "\n")
        return lost > 0 ? 1 : ExitStatus.ok.rawValue
    }

    private func leaveFolder(isNeeded: Bool) {
        if !self.folder.isTemporary { return }
        if isNeeded {
            self.terminal.tell("logs and queues are kept in \(self.folder.path)")
        } else if !self.folder.remove() {
            self.terminal.tell("cannot remove all of \(self.folder.path)")
        }
    }
}

/// Seconds on the monotonic clock.
func secondsNow() -> Double {
    var time = timespec()
    clock_gettime(CLOCK_MONOTONIC, &time)
    return Double(time.tv_sec) + Double(time.tv_nsec) / 1e9
}
