// DemoPolling.swift - polls readiness, leader and queue four times a second, and advances the demo.

import API
import CommandIO
import Glibc
import NIOCore
import NIOPosix
import Primitives

extension DemoRun {
    func look() async {
        if self.phase == .stopping {
            if self.phaseSeconds > Self.stopSeconds { self.processes.signal(SIGKILL) }
            return
        }
        let ready = await self.readyNodes()
        if let place = ready.first { await self.readStatus(place) }
        if self.phase != .starting {
            self.sayIfRecovered()
            self.showFooter(ready)
        }
        switch self.phase {
        case .starting: await self.awaitStart(ready)
        case .running: self.report(ready)
        case .draining: await self.awaitDrain(ready)
        case .stopping: break
        }
    }

    /// Asks all nodes at once whether they may receive mail.
    private func readyNodes() async -> [Int] {
        let running = self.processes.running
        let (nodes, group, fronts) = (self.folder.nodes, self.group, [self.front, self.console])
        let ready = await withTaskGroup(of: Int?.self) { tasks in
            for place in nodes.indices where running[place] != nil {
                tasks.addTask {
                    let port = nodes[place].adminPort
                    let isReady = await API.readiness(.get).bytes(at: port, on: group) != nil
                    for front in fronts { front.note(place, isReady: isReady) }
                    return isReady ? place : nil
                }
            }
            var ready: [Int] = []
            for await case let place? in tasks { ready.append(place) }
            return ready
        }
        return ready.sorted()
    }

    private func readStatus(_ place: Int) async {
        let port = self.folder.nodes[place].adminPort
        guard let status = await API.clusterStatus.answer(at: port, on: self.group) else {
            self.queued = nil
            return
        }
        self.queued = status.queue?.messages
        self.possibleDuplicates = Int(status.possibleDuplicates)
        if status.leader != self.leader, let leader = status.leader {
            self.leader = leader
            if self.phase == .running { self.sayLeader() }
        }
        if self.phase == .running { self.sayDiagnosis(status) }
        if self.phase == .running, self.playing != nil { await self.narrate(status, port) }
    }

    private func narrate(_ status: ClusterDocument, _ port: Int) async {
        var totals: StatsRow?
        if secondsNow() - self.narratedAt >= Self.narrationSeconds {
            self.narratedAt = secondsNow()
            totals = await self.totals(of: nil, port)
        }
        for line in self.narrator.news(status, totals: totals, at: Double(self.scenery.second)) {
            self.terminal.tell(line)
        }
    }

    /// The statistics from the minute on in which the load began.
    private func totals(of account: String?, _ port: Int) async -> StatsRow? {
        var query = StatsQuery()
        (query.account, query.since) = (account, self.loadBegan.rfc3339)
        let bytes = await API.showStats.bytes(query, at: port, on: self.group)
        // As if it had not answered.
        return bytes.flatMap { try? JSON.parse($0) }.map { StatsDocument(reading: $0).total }
    }

    func pid(of name: String) -> pid_t? {
        self.folder.nodes.firstIndex { $0.name == name }.flatMap { self.processes.running[$0] }
    }

    private func awaitStart(_ ready: [Int]) async {
        if ready.count == self.folder.nodes.count {
            do {
                let (setup, folder, dns, port) = (
                    self.setup, self.folder, self.scenery.dns, self.webhookPort
                )
                self.keys = try await NIOThreadPool.singleton.runIfActive {
                    try setup.fill(folder, dns: dns, webhookPort: port)
                }
            } catch {
                let cause = (error as? CommandFailure)?.message ?? "\(error)"
                self.terminal.tell("the demo goes on without its customers: \(cause)")
            }
            self.enter(.running)
            (self.reportedAt, self.sample.at) = (secondsNow(), secondsNow())
            self.loadBegan = self.terminal.wallTime
            self.sayWhere()
            self.startLoad()
        } else if self.phaseSeconds > Self.startSeconds {
            let late = self.folder.nodes.indices.filter { !ready.contains($0) }
                .map { self.folder.nodes[$0] }
            let logs = late.map { "node \($0.name):\n\(self.folder.lastLines(of: $0))" }
                .joined(separator: "\n")
            self.fail(
                CommandFailure(
                    .tryAgain,
                    "not all nodes are ready after \(Int(Self.startSeconds)) s; the ends of "
                        + "their logs:\n\(logs)"))
        }
    }

    private func startLoad() {
        let (loop, port, run, perSecond) = (
            self.group.next(), self.frontPort, self.id, self.options.load
        )
        let (books, box) = (self.books, self.load)
        loop.execute {
            let load = DemoLoad(
                loop: loop, port: port, run: run, perSecond: perSecond,
                draw: { books.draw() }, ledger: { books.note($0) })
            box.value = load
            if perSecond > 0 { load.start() }
        }
        guard perSecond > 0, let tokens = self.keys?.customers else { return }
        self.playing = Task { [scenery, consolePort] in
            await scenery.play(tokens, port: consolePort)
        }
    }

    private func sayCounts(_ ready: [Int]) {
        let counts = self.books.counts
        let names = ready.map { self.folder.nodes[$0].name }.joined(separator: " ")
        self.terminal.tell(
            "accepted \(counts.accepted), delivered \(counts.delivered), duplicates "
                + "\(counts.duplicates), queued \(self.queued.map { "\($0)" } ?? "?"); ready: "
                + (names.isEmpty ? "none" : names))
    }

    private func report(_ ready: [Int]) {
        if let seconds = self.options.seconds, self.phaseSeconds >= Double(seconds) {
            self.sayCounts(ready)
            return self.drain()
        }
        if self.footer.isShown || secondsNow() - self.reportedAt < Self.reportSeconds { return }
        self.reportedAt = secondsNow()
        self.sayCounts(ready)
    }

    private func awaitDrain(_ ready: [Int]) async {
        // The sick node may be the only one.
        await self.heal()
        if self.playing != nil, !ready.isEmpty {
            await self.endCustomersMail()
            // It fails only if the process exits.
            try? await NIOThreadPool.singleton.runIfActive { [setup] in setup.clear() }
            self.reportedAt = secondsNow()
        }
        let isLoadOver = self.isLoadOver
        // The load's last messages show in the status only one poll after it has ended.
        self.isLoadOver = await self.loadHasEnded()
        if self.queued == 0, self.books.missing > 0, let place = ready.first,
            let totals = await self.totals(of: "app", self.folder.nodes[place].adminPort)
        {
            self.removed = totals.dropped + totals.returned
        }
        let isEmpty = isLoadOver && self.books.missing <= self.removed && self.queued == 0
        let isVain = self.processes.running.allSatisfy { $0 == nil }
        if isEmpty || isVain || self.phaseSeconds > Self.drainSeconds {
            if !isEmpty { await self.noteQueued(ready) }
            return self.stopNodes()
        }
        let pause = self.footer.isShown ? Self.reportSeconds : 1
        if secondsNow() - self.reportedAt < pause { return }
        self.reportedAt = secondsNow()
        self.terminal.tell(
            "waits for the queue: \(self.queued.map { "\($0)" } ?? "?") messages queued, "
                + "\(self.books.missing) not arrived" + (ready.isEmpty ? "; no node is ready" : ""))
    }

    private func loadHasEnded() async -> Bool {
        let box = self.load
        do {
            return try await self.group.next().submit { box.value?.hasEnded ?? true }.get()
        } catch {
            return true
        }
    }

    /// Records the ids that are still queued, from the first node that answers.
    func noteQueued(_ ready: [Int]) async {
        let awaited = self.books.missingIDs
        // A follower may not have applied the newest mail yet.
        let leading = self.folder.nodes.indices.filter { self.folder.nodes[$0].name == self.leader }
        let places = leading + ready + self.folder.nodes.indices.filter { !ready.contains($0) }
        var query = ListRequest()
        query.limit = ListRequest.limits.upperBound
        for place in places where self.processes.running[place] != nil {
            let port = self.folder.nodes[place].adminPort
            guard let queue = await API.listQueue.answer(query, at: port, on: self.group) else {
                continue
            }
            self.books.note(queued: Set(queue.messages.map(\.id)), awaited: awaited)
            return
        }
        self.terminal.tell("no node answers: the queue cannot be inspected")
    }
}
