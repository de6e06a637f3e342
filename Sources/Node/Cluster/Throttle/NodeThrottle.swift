// NodeThrottle.swift - shows the replicated limits to Delivery's loops, and proposes changes.
//
// Threads   confined to the node's loop, except for `board`.

import Charges
import MailQueue
import Networking
import NodeAPI
import Primitives
import QueueModel
import Replication
import Storage
import Synchronization
import Throttle

/// `@unchecked Sendable`: mutable state is touched on the node's loop only; `board` guards itself.
final class NodeThrottle: @unchecked Sendable {
    struct Board {
        var table = ThrottleTable()
        var nodes = 1
        var owners: [String: Int] = [:]
        var sourceMap = SourceMap()
        var hasSession = false
        /// Queue time, and when it was that.
        var time = QueueTime.zero
        var readAt = Instant.zero
    }

    private let context: NodeContext
    let board = Mutex(Board())
    private var shown: (revision: UInt64, level: UInt8) = (0, 0)
    /// Keys whose record awaits its result. Never iterated.
    private var proposing: Set<ThrottleKey> = []
    /// See `ThrottleSource.owners`, and the lists from which it was counted.
    private var owners: (lists: [SourceList], counts: [String: Int]) = ([], [:])
    private var isAnnouncing = false
    /// Nil until Delivery has said it.
    var sources: SourceList? { didSet { self.announce() } }

    init(_ context: NodeContext) { self.context = context }

    /// Call after applying entries, before their leases are handed out.
    func showIfChanged() {
        let state = (self.context.machine.queue.throttle.revision, self.context.machine.queue.level)
        guard state != self.shown else { return }
        self.shown = state
        self.show()
        self.context.consumer?.sharesChanged()
    }

    /// Gives Delivery the current queue time before new leases arrive. If Delivery's time were
    /// earlier than the grant of a lease, Delivery would return mail whose wait has just ended.
    func showTime() {
        let now = SystemClock.bootTime()
        let time = self.context.machine.queueTime(at: now)
        self.board.withLock { ($0.time, $0.readAt) = (time, now) }
    }

    /// A new session adds source addresses. Delivery must know them before its next lease, because
    /// a refusal for SPF bounces a message that seems to have no other address.
    func noteNewSession() { self.shown = (0, 0) }

    /// Also shows the counts and the time, which change without a new revision.
    func eachSecond() {
        self.show()
        self.announce()
    }

    func show() {
        let now = SystemClock.bootTime()
        let lists = self.context.machine.queue.roster.memberSources
        if lists != self.owners.lists {
            let addresses = lists.flatMap { Set($0.pools.flatMap(\.addresses)) }
            self.owners = (lists, addresses.reduce(into: [:]) { $0[$1, default: 0] += 1 })
        }
        let board = self.context.read { machine in
            var owners = self.owners.counts
            for address in machine.queue.publicAddresses.values { owners[address, default: 0] += 1 }
            let roster = machine.queue.roster
            return Board(
                table: machine.queue.throttle, nodes: max(1, roster.openSessions.count),
                owners: owners, sourceMap: machine.queue.outliers.sourceMap(in: roster),
                hasSession: machine.session != .none,
                time: machine.queueTime(at: now), readAt: now)
        }
        self.board.withLock { $0 = board }
    }

    func propose(_ record: ThrottleRecord) {
        guard self.proposing.insert(record.key).inserted else { return }
        self.propose(.setThrottle(record)) { self.proposing.remove(record.key) }
    }

    func propose(_ action: Command.Action, then done: @escaping () -> Void = {}) {
        guard self.context.phase == .ready else { return done() }
        self.context.propose(action, .answer { _ in done() })
    }

    func announce() {
        guard let sources = self.sources, !self.isAnnouncing,
            sources != self.context.machine.queue.roster.sources(of: self.context.identity.node)
        else { return }
        self.isAnnouncing = true
        self.propose(.announceSources(sources)) { self.isAnnouncing = false }
    }
}

extension NodeContext {
    /// The limit of each `ThrottleShare`, by this node's settings and the present records.
    func shareLimits(at instant: Instant) -> (String) -> UInt32 {
        let (directory, table) = (self.clusterSettings.providers, self.machine.queue.throttle)
        let now = self.machine.queueTime(at: instant)
        return { name in
            guard let key = ThrottleShare.key(ofConnections: name) else {
                return UInt32(Throttler.parts)
            }
            let tuner = ThrottleTuner(
                directory.provider(named: key.provider), key, table[key], now: now)
            return UInt32(clamping: tuner.connections)
        }
    }
}
