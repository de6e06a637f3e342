// NodeHistory.swift - passes applied events to the history, and fills its gaps from peers.
//
// The history stores what happened to each recipient, such as "accepted" or "delivered". Each node
// computes these events from the Raft log. Storing them must never delay mail or stop the node, so
// the node's loop only copies them to the `HistoryThread`.
//
// Events need no sync of their own, because a restart replays the log since the last checkpoint and
// computes them again. A checkpoint therefore waits until the events up to its index are synced. If
// the disk hangs, one checkpoint waits for 10 seconds, and later ones do not wait.
//
// For example, a node crashes at log entry 1,200, with a checkpoint at 1,000. The replay restores
// the missing events. If the node then installs a snapshot at 5,000, it never applies the entries
// in between, and has a gap. This class fetches those events from the peer that `GapFetcher`
// selects, and answers such requests from other nodes.
//
// See Docs/Internals/History.md#crashes-and-gaps.

import History
import Logging
import MailQueue
import Metrics
import NIOCore
import Networking
import NodeAPI
import OpenSSL
import PeerProtocol
import Primitives
import QueueModel
import Raft
import Replication
import Settings
import Storage
import Synchronization
import Tables

/// `@unchecked Sendable`: confined to the node's loop. `thread` is set once, before the start.
final class NodeHistory: @unchecked Sendable {
    private static let syncTimeout = TimeAmount.seconds(10)
    /// This many requests of peers may wait for the history's thread. Further ones get no answer.
    private static let servingMax = 16
    /// If the history cannot be synced, the node tries again after this pause.
    private static let syncRetryMilliseconds: Int64 = 500

    private let context: NodeContext
    /// The thread is nil if the history is off.
    private(set) var thread: HistoryThread?
    private var lowWaterBytes = 0
    private var settings = Settings.History()
    /// The node has the cluster's settings and a clock that can be trusted, so it may delete.
    private(set) var knowsLimits = false
    private var hasToldOfMail = false
    private var status = HistoryStatus()
    private var fetcher = GapFetcher(random: 0)
    private var serving = 0
    /// Checkpoints that wait for a sync, by number.
    private var waiting: [Int: @Sendable () -> Void] = [:]
    private var syncs = (asked: 0, done: 0)
    private var toldLost: [IndexRange] = []
    private let scrubs: NodeScrubs
    let transcripts = TranscriptRecorder()

    init(_ context: NodeContext) {
        self.context = context
        self.scrubs = NodeScrubs(context)
    }

    func open(_ settings: Settings, _ files: any FileSystem) {
        self.use(settings)
        guard settings.history.enabled else { return }
        self.lowWaterBytes = self.context.storage.lowWaterBytes
        self.fetcher = GapFetcher(random: Secrets.randomWord())
        self.thread = HistoryThread(
            directory: settings.node.data + "/history", files: files,
            limits: self.limits, wallClock: self.context.wallClock
        ) { status in self.context.loop.execute { self.record(status) } }
        self.thread?.run { [bytes = self.context.storage.borrowedBytes] in $0.borrowedBytes = bytes
        }
        self.useCopies(settings)
        self.skipToState()
        self.transcripts.start { [weak self] in
            guard let self else { return }
            self.thread?.run { $0.add(self.transcripts.takeDrafts()) }
        }
        self.context.loop.execute {
            self.context.node?.tables.watch(RuleRow.table) { [unowned self] _ in
                self.useTranscriptRules()
            }
            self.context.node?.tables.watch(HistoryErasure.table) { [unowned self] view in
                let accounts = self.context.machine.queue.records.tables.rows(
                    AccountRow.self, at: .zero)
                self.thread?.runForErasures { store in
                    let rows = ResidentRows<HistoryErasure>(view).all()
                    store.use(erasures: rows, accounts: { accounts[RowKey($0)] })
                }
            }
            self.context.node?.tables.watch(AccountRow.table) { [unowned self] view in
                let accounts = ResidentRows<AccountRow>(view)
                self.thread?.run { $0.platformOfAccount = { accounts[RowKey($0)]?.platform ?? "" } }
            }
            self.context.node?.tables.watch(ErasureRequest.table) { [unowned self] view in
                self.thread?.runForErasures {
                    $0.use(requests: ResidentRows<ErasureRequest>(view).all())
                }
            }
        }
    }

    /// This call blocks; see `HistoryThread.close`.
    func close() { self.thread?.close() }

    func use(_ settings: Settings) {
        self.settings = settings.history
        self.thread?.run { [limits] in $0.limits = limits }
        self.useCopies(settings)
    }

    private func useTranscriptRules() {
        let now = self.context.machine.queueTime(at: SystemClock.bootTime())
        self.transcripts.use(self.context.machine.queue.records.ruleBook, at: now)
    }

    private func useCopies(_ settings: Settings) {
        let addresses = settings.copies.flatMap(\.bcc).map(\.description)
        self.thread?.run { $0.use(copyAddresses: addresses) }
    }

    /// Call once a second. The cluster's settings may keep more than this node's files say.
    func reviewLimits() {
        if self.transcripts.hasRules { self.useTranscriptRules() }
        let knows =
            self.context.phase == .ready && self.context.kept.hasSettings
            && !self.context.isClockUndecided
        let mark = self.context.storage.lowWaterBytes
        self.tellOfMail(knows && self.context.storage.roomBytes < mark)
        guard knows != self.knowsLimits || mark != self.lowWaterBytes else { return }
        (self.knowsLimits, self.lowWaterBytes) = (knows, mark)
        self.thread?.run { [limits] in $0.limits = limits }
    }

    private func tellOfMail(_ isShort: Bool) {
        guard let thread, isShort || self.hasToldOfMail else { return }
        self.hasToldOfMail = isShort
        let mail = isShort ? self.context.machine.queue.mailLedgers().bytes : nil
        thread.run { $0.queuedMail = mail }
    }

    /// Call once a second.
    func scrubIfDue(_ now: Instant) { self.scrubs.keep(within: self.settings.scrubWithin, at: now) }

    private var limits: HistoryLimits {
        // The minimum is above the mark at which mail is refused, so history is deleted first.
        var limits = HistoryLimits(
            keep: self.settings.keep, bytes: self.settings.bytes,
            freeBytesMin: self.lowWaterBytes / 2 * 3)
        limits.areKnown = self.knowsLimits
        limits.sparingBytes = self.lowWaterBytes / 32 * 15
        return limits
    }

    // MARK: From the log.

    /// The queue came from a checkpoint or a snapshot.
    func skipToState() {
        guard let thread, self.context.cluster.raw != 0 else { return }
        thread.skip(to: self.context.machine.applied.index, of: self.context.cluster)
    }

    func willApply() { self.context.machine.recordEvents(self.thread != nil) }

    func applied(_ index: UInt64, at wall: WallTime?, by session: SessionID?) {
        self.transcripts.noteApplied(index)
        guard let thread else { return }
        var (time, node) = (WallTime(milliseconds: 0), "")
        if self.context.machine.queue.events.records.count > 0 {
            time = wall ?? self.context.wallClock()
            if let session {
                node = self.context.read { $0.queue.roster.nodeName(of: session) }
            }
        }
        thread.add(
            index, of: self.context.cluster, at: time, node: node,
            self.context.machine.queue.events.records.bytes)
        self.context.machine.clearEvents()
    }

    /// Calls `then` on the loop, once the applied events are durable or given up.
    func whenSynced(_ then: @escaping @Sendable () -> Void) {
        // An earlier sync that has not returned shows that the disk still hangs.
        guard self.thread != nil, self.syncs.done == self.syncs.asked else { return then() }
        self.syncs.asked += 1
        let number = self.syncs.asked
        self.waiting[number] = then
        let timer = self.context.loop.scheduleTask(in: Self.syncTimeout) {
            self.context.logger.warning(
                "the history is not synced in time: a crash now would leave a gap in it")
            self.waiting.removeValue(forKey: number)?()
        }
        self.sync {
            timer.cancel()
            self.syncs.done = number
            self.waiting.removeValue(forKey: number)?()
        }
    }

    private func sync(_ done: @escaping @Sendable () -> Void) {
        let loop = self.context.loop
        let isTaken = self.thread?.run { store in
            if store.sync() { return loop.execute(done) }
            loop.scheduleTask(in: .milliseconds(Self.syncRetryMilliseconds)) { self.sync(done) }
        }
        if isTaken != true { done() }
    }

    // MARK: Gaps.

    /// The gaps that readers pass, since no peer has their events.
    var lost: [IndexRange] {
        let applied = self.context.machine.applied.index
        // The replay after a start may still fill a gap.
        return self.hasPeers
            ? self.fetcher.lost.filter { $0.last <= applied }
            : [IndexRange(after: 0, last: applied)]
    }

    private var hasPeers: Bool {
        self.context.mesh != nil && !self.context.machine.isSoleVoter
    }

    private func record(_ status: HistoryStatus) {
        let logger = self.context.logger
        if let first = status.errors.first {
            Counter(label: "posthouse_history_errors_total").increment(by: status.errors.count)
            logger.warning("a file of the history has failed", metadata: ["error": "\(first)"])
        }
        if status.isOutOfSpace, !self.status.isOutOfSpace {
            logger.warning("disk space is short: the history is deleted, and events are given up")
        } else if self.status.isOutOfSpace, !status.isOutOfSpace {
            logger.notice("there is space for the history again")
        }
        if status.isOutOfSpace || self.status.isOutOfSpace {
            let reason = "less than \(self.limits.lastFreeBytes >> 20) MiB of its disk is free"
            let problem = StatusReason(
                .noHistory, "\(self.context.identity.node) records no history: \(reason)")
            self.context.vitals.set(status.isOutOfSpace ? [problem] : [], from: "history")
        }
        if status.largestOwners != self.status.largestOwners { self.report(status.largestOwners) }
        self.status = status
        self.fetch(status.gaps)
        let lost = self.lost
        let gaps = status.gaps.filter { gap in
            !gap.isFirst || status.isOutOfSpace || !lost.contains { $0.contains(gap.range) }
        }
        Gauge(label: "posthouse_history_bytes").record(status.bytes)
        Gauge(label: "posthouse_history_gaps").record(gaps.count)
        let told = gaps.filter { gap in gap.until != nil && lost.contains { $0.contains(gap.range) }
        }
        for gap in told where !self.toldLost.contains(gap.range) {
            logger.warning(
                "the history has a gap",
                metadata: [
                    "from": "\(gap.from?.rfc3339 ?? "")", "until": "\(gap.until?.rfc3339 ?? "")",
                ])
        }
        self.toldLost = told.map(\.range)
    }

    private func report(_ largestOwners: String?) {
        let name = self.context.identity.node
        let reason = largestOwners.map {
            StatusReason(
                .historyGivesWay, on: name,
                "the history of \(name) is full, so its largest owners lose events early: \($0)")
        }
        self.context.vitals.set(reason.asArray, from: "history-owners")
    }

    private func fetch(_ gaps: [Gap]) {
        let now = SystemClock.bootTime()
        self.fetcher.use(gaps.map(\.range), at: now)
        guard self.hasPeers, self.status.mayFetch, !gaps.isEmpty else { return }
        let configuration = self.context.machine.configuration
        let others = (configuration.allVoters + configuration.learners).filter {
            $0 != self.context.machine.id
        }
        let linked = self.context.directory.peers.filter {
            $0.hasBulk && others.contains($0.incarnation)
        }
        guard
            let request = self.fetcher.next(
                linked: linked.map(\.name), absent: others.count - linked.count, at: now)
        else { return }
        let message = PeerMessage.fetchEvents(
            request: request.number, after: request.range.after, last: request.range.last)
        _ = self.context.mesh?.send(message, to: request.peer)
    }

    func fetched(_ number: UInt64, _ blocks: ByteBuffer, from peer: NodeName) {
        guard self.fetcher.awaits(number, from: peer) else { return }
        guard blocks.readableBytes > 0 else {
            self.fetcher.answered(number, isLacking: true, at: SystemClock.bootTime())
            return self.fetch(self.status.gaps)
        }
        self.thread?.run { store in
            let (isProgress, gaps) = (store.add(blocks: Array(buffer: blocks)), store.gaps)
            self.context.loop.execute {
                // A peer whose blocks are of no use lacks the events.
                self.fetcher.answered(
                    number, isLacking: isProgress == false, at: SystemClock.bootTime())
                self.status.gaps = gaps
                // Otherwise the next status asks again.
                if isProgress != nil { self.fetch(gaps) }
            }
        }
    }

    func serve(_ number: UInt64, after: UInt64, last: UInt64, for peer: NodeName) {
        let range = IndexRange(after: after, last: last)
        let answer: @Sendable ([UInt8]) -> Void = { blocks in
            let message = PeerMessage.fetchedEvents(
                request: number, blocks: ByteBuffer(bytes: blocks))
            _ = self.context.mesh?.send(message, to: peer)
        }
        guard let thread else { return answer([]) }
        // A node that is behind would deny events that it is about to have.
        guard self.serving < Self.servingMax, range.last <= self.context.machine.applied.index
        else { return }
        self.serving += 1
        thread.run { store in
            let result = Result { () throws(HistoryFault) in
                try store.export(range, bytesMax: PeerMessage.blocksBytesMax)
            }
            self.context.loop.execute {
                self.serving -= 1
                if case .success(let blocks) = result { answer(blocks) }
            }
        }
    }
}
