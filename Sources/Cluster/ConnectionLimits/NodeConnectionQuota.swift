// NodeConnectionQuota.swift - shares of destinations' connections: the driver of the
// ConnectionQuotaCoordinator.
//
// Takes     renewals and their answers, leases that come in, ticks.
// Gives     tables of shares to others; the own one to the board, and word of it to Delivery.
// See       ConnectionQuotaCoordinator (what is done when), ConnectionQuotaBoard;
//           Docs/Design/ConnectionLimits.md.

import MailQueue
import Networking
import Primitives
import Storage
import Synchronization

/// `@unchecked Sendable`: `rules` is touched on the node's loop only, `board` guards itself.
final class NodeConnectionQuota: @unchecked Sendable {
    private let context: NodeContext
    private let lease: SessionLease
    /// Connections that are open to other hosts, and how many may be; of a node among others.
    private let board = ConnectionQuotaBoard()
    private(set) var rules = ConnectionQuotaCoordinator()

    init(_ context: NodeContext, _ lease: SessionLease) {
        self.context = context
        self.lease = lease
    }

    /// Whether a session may be closed: see `ConnectionQuotaCoordinator.mayClose`.
    func mayClose(_ session: SessionID) -> Bool { self.rules.mayClose(session) }

    // MARK: From any thread.

    /// The whole limit for a node alone.
    func share(of destination: String) -> Int {
        guard self.context.options.isSeveral else {
            return self.context.shared.connectionsPerDestination.load(ordering: .relaxed)
        }
        return self.board.share(of: destination)
    }

    func take(to destination: String) -> Bool {
        guard self.context.options.isSeveral else { return true }
        // The table is taken away by a tick, which may be late: the time is looked at here, too.
        let lapses = Instant(nanoseconds: self.context.shared.lapsesAt.load(ordering: .acquiring))
        return SystemClock.bootTime() < lapses && self.board.take(destination)
    }

    /// More connections would have work, and no lease has the destination's name.
    func request(to destination: String) {
        guard self.context.options.isSeveral else { return }
        self.board.request(for: destination)
        guard self.board.share(of: destination) == 0 else { return }
        self.context.onLoop { self.rules.request(now: SystemClock.bootTime()) }
    }

    func giveBack(to destination: String) {
        if self.context.options.isSeveral { self.board.giveBack(destination) }
    }

    // MARK: Held.

    /// What the own session says when it asks for more time.
    func renewal(of session: SessionID, sentAt: Instant) -> Renewal {
        let term = self.context.machine.term
        return self.rules.renewal(of: session, sentAt: sentAt, term: term) {
            self.board.report(isFull: $0)
        }
    }

    func take(_ answer: RenewalAnswer) {
        let now = SystemClock.bootTime()
        guard self.rules.take(answer, self.lease.clock.timing, now: now) else { return }
        self.board.use(self.rules.table)
        self.context.taker?.sharesChanged()
        self.askNow(now)
    }

    /// The session is closed, or storage has failed.
    func lapse() {
        if self.rules.lapse() { self.carryOut(.lapse, SystemClock.bootTime()) }
    }

    func request(_ work: [LeasedWork]) {
        let destinations = work.lazy.compactMap { item in
            if case .delivery(let delivery) = item { delivery.destination } else { nil }
        }
        let board = self.board
        self.rules.leased(destinations, now: SystemClock.bootTime()) {
            board.share(of: $0) == 0
        }
    }

    /// See `ConnectionQuotaCoordinator.abandon`.
    func abandon(_ session: SessionID) {
        self.rules.abandon(session, own: self.context.machine.session)
    }

    /// The session is to be kept.
    var mayRenew: Bool { self.rules.mayRenew(self.context.machine.session) }

    private func askNow(_ now: Instant) {
        guard self.mayRenew else { return }
        self.context.machine.renew(now: now)
        self.context.planTurn()
    }

    /// With each tick.
    func tick(_ now: Instant) {
        let lapsesAt = self.lease.clock.lapsesAt
        for action in self.rules.tick(self.context.machine, lapsesAt: lapsesAt, now: now) {
            self.carryOut(action, now)
        }
    }

    private func carryOut(_ action: ConnectionQuotaCoordinator.Action, _ now: Instant) {
        switch action {
        case .lapse:
            self.board.use(self.rules.table)
            self.context.taker?.cutConnections(sparesVerdicts: true)
        case .end: self.context.taker?.cutConnections(sparesVerdicts: false)
        case .ask: self.askNow(now)
        }
    }

    // MARK: Dealt.

    /// What a session says of its shares.
    func hear(_ renewal: Renewal, of node: NodeName, _ now: Instant) {
        let isSound = self.rules.hear(renewal, of: node, self.context.machine, now: now)
        if !isSound { self.context.metrics.peerError("shares") }
    }

    func answer(to session: SessionID, sentAt: Instant) -> RenewalAnswer {
        let now = SystemClock.bootTime()
        // Not by the limit of the leader before: its settings are about to be replaced.
        let isSettled = self.context.newSettings == nil
        let limit = isSettled ? self.context.clusterSettings.values.connectionsPerDestination : nil
        if self.rules.plan(self.context.machine, limit: limit, now: now) {
            self.rules.planned(from: now, to: SystemClock.bootTime())
        }
        return self.rules.answer(to: session, sentAt: sentAt, self.context.machine, now: now)
    }
}
