// LeaseGrants.swift - what the leader proposes: leases for what is due.
//
// Takes     the state and the leader's queue time.
// Gives     commands; nothing changes until they apply. DeliveryChoice.swift chooses the
//           deliveries, and LeaseNodeChoice.swift their nodes.
// Cost      O(log n) per item; items that are not due are never visited.
// See       Deadlines (due times, delay notices, expiry).

import DequeModule
package import Primitives
import SMTP
package import Spool

/// Leases that are being chosen together, and are not in the queue yet. The arrays are by session.
struct GrantBatch {
    struct Picks {
        var leases = 0
        var bulkLeases = 0
        var recipients = 0
        /// Leases. Never iterated.
        var bySite: [String: Int] = [:]
    }

    let term: UInt64
    let rules: DispatchRules
    let now: QueueTime
    /// The session delivers, and its node appears alive.
    let isAlive: [Bool]
    fileprivate(set) var room: [UInt32]
    fileprivate(set) var picks: [Picks]
    /// Empty until the first one.
    fileprivate(set) var grants: [Grant?] = []
    fileprivate(set) var left: Int

    var hasRoom: Bool { self.left > 0 && self.room.contains { $0 > 0 } }

    /// Counts a lease that the session is to get (1) or to lose (-1).
    mutating func count(_ mail: MailToPlace, for index: Int, _ change: Int = 1) {
        self.room[index] = UInt32(clamping: Int(self.room[index]) - change)
        if mail.isBulk { self.picks[index].bulkLeases += change }
        guard self.rules.spreading != nil else { return }
        self.picks[index].leases += change
        self.picks[index].recipients += change * mail.recipients
        self.picks[index].bySite[mail.siteName, default: 0] += change
    }

    mutating func add(
        _ mail: MailToPlace, to index: Int, _ session: SessionID, _ body: (inout Grant) -> Void
    ) {
        if self.grants.isEmpty { self.grants = Array(repeating: nil, count: self.room.count) }
        var grant =
            self.grants[index].take()
            ?? Grant(session: session, deliveries: [], reports: [], term: self.term)
        body(&grant)
        let isFull = grant.deliveries.count + grant.reports.count >= Grant.itemsMax
        self.grants[index] = grant
        self.count(mail, for: index)
        if isFull { self.room[index] = 0 }
        self.left -= 1
    }
}

extension MailQueue {
    /// Maximum deliveries made ready per entry. The rest wait for the next entry or `nextWork`.
    static let promotionsPerEntry = 64

    /// The commands to propose at `now`. Call after an entry is applied and at `nextWake`. Do not
    /// call again until these commands are applied or dropped, or they are returned twice. `apply`
    /// ignores such duplicates, but they waste work.
    ///
    /// - Parameters:
    ///   - limit: maximum number of leases, and of overdue deliveries.
    ///   - term: the leader's, for `Grant`.
    ///   - isAlive: whether a node appears alive. Other nodes get no new leases, which would be
    ///     stuck for seconds until their sessions expire.
    package mutating func nextWork(
        now: QueueTime, limit: Int, term: UInt64, rules: DispatchRules = DispatchRules(),
        isAlive: (Holder) -> Bool = { _ in true }
    ) -> [Command] {
        var commands: [Command] = []
        if self.absences.watchedSince == nil { self.absences.watchedSince = now }
        self.promote(now: now, limit: 4 * limit)
        self.trimOwed()
        // This runs after each entry and usually finds nothing, so avoid allocating in that case.
        if !self.owed.isEmpty || self.turns.firstSender != Slot.none,
            self.sessions.indices.contains(where: {
                self.canLease($0) && self.takesWork($0, isAlive)
            })
        {
            var batch = self.batch(limit: limit, term: term, rules, now, isAlive)
            self.pickReports(&batch)
            self.pickDeliveries(&batch, now: now)
            for case let grant? in batch.grants { commands.append(Command(.grant(grant))) }
        }
        // Expire after the grants, so that mail leased now gets no delay notice.
        let overdue = self.overdue(now: now, limit: min(limit, Grant.itemsMax))
        if !overdue.isEmpty { commands.append(Command(.expire(overdue))) }
        if commands.isEmpty, let wake = self.timedWake, wake <= now.milliseconds {
            commands.append(Command(.tick))
        }
        return commands
    }

    func batch(
        limit: Int, term: UInt64, _ rules: DispatchRules, _ now: QueueTime,
        _ isAlive: (Holder) -> Bool
    ) -> GrantBatch {
        let takers = self.sessions.indices.map { self.takesWork($0, isAlive) }
        let room = zip(self.sessions, takers).map { $1 ? $0.credit - $0.leases : 0 }
        return GrantBatch(
            term: term, rules: rules, now: now, isAlive: takers, room: room,
            picks: Array(repeating: GrantBatch.Picks(), count: room.count), left: limit)
    }

    func hasBulkRoom(_ index: Int, _ batch: GrantBatch) -> Bool {
        batch.room[index] > 0 && self.sessions[index].bulkRoom > batch.picks[index].bulkLeases
    }

    func takesWork(_ index: Int, _ isAlive: (Holder) -> Bool) -> Bool {
        let node = Int(self.sessions[index].node)
        guard self.sessions[index].isOpen, self.sessions[index].delivers,
            !self.nodes[node].draining
        else { return false }
        return isAlive(
            Holder(node: self.nodes[node].name, incarnation: self.nodes[node].incarnation))
    }

    /// The next time-driven state change. It needs a log entry to take effect.
    private var timedWake: UInt64? {
        var wake = self.destinations.forgets.first ?? .max
        for session in self.sessions where !session.isOpen { wake = min(wake, session.freeAt) }
        return wake == .max ? nil : wake
    }

    /// When time alone will next give `nextWork` something to propose; nil: never. A past time
    /// means immediately.
    package var nextWake: QueueTime? {
        var wake = self.timedWake ?? .max
        if let first = self.due.first { wake = min(wake, first.key) }
        if let first = self.openReports.first { wake = min(wake, first.dueAt) }
        if let first = self.destinations.resumes.first { wake = min(wake, first) }
        if let first = self.turns.parkedLanes.first { wake = min(wake, first) }
        if let first = self.turns.parkedFlows.first { wake = min(wake, first) }
        if let first = self.turns.parkedSenders.first { wake = min(wake, first) }
        return wake == .max ? nil : QueueTime(milliseconds: wake)
    }

    private func pickReports(_ batch: inout GrantBatch) {
        guard !self.owed.isEmpty else { return }
        var room = self.roomForReports
        for offset in 0..<min(self.owed.count, batch.left) {
            let id = self.owed[offset]
            guard self.isWaiting(id), let found = self.findReport(id) else { continue }
            let recipients = self.messages[found.message].recipientCount
            guard room.admits(recipients) else { continue }
            let mail = MailToPlace(holders: self.holderSets[self.messages[found.message].holders])
            guard let index = self.chooseNode(for: mail, among: nil, batch)?.session else { return }
            batch.add(mail, to: index, self.sessions[index].id) { $0.reports.append(id) }
            room.take(recipients)
        }
    }

    // Applying grants and releases.

    /// Leases the items that are still free, due, reachable and within credit. Skips the rest.
    mutating func grant(_ grant: Grant, _ effects: inout [Effect]) -> CommandResult {
        guard let index = self.openSessionIndex(of: grant.session) else {
            return .refused(.sessionClosed)
        }
        var granted: UInt32 = 0
        for id in grant.reports where self.canLease(index) && self.isDue(id) {
            self.leaseReport(id, to: index, &effects)
            granted += 1
        }
        for id in grant.deliveries where self.canLease(index) {
            let slot = self.slot(of: id)
            guard slot != Slot.none, self.isGrantable(slot), self.hasCredit(for: slot, at: index)
            else { continue }
            self.leave(slot)
            if let part = grant.parts.first(where: { $0.delivery == id }) {
                self.shorten(slot, toRecipients: Int(part.recipients))
            }
            let charge = self.rateCharge(of: slot)
            if self.screen(slot, &effects) {
                self.lease(slot, to: index, &effects)
            } else if let charge, charge.sender.stream != .test {
                self.refund(charge)
            }
            granted += 1
        }
        return .changed(deliveries: granted, inFlight: 0)
    }

    private func isGrantable(_ slot: UInt32) -> Bool {
        let row = self.deliveries[slot]
        let now = self.time.milliseconds
        guard self.destinations[row.destination].suspendedUntil <= now, !self.isPaused(slot),
            self.hasRoom(flow: self.turns.lanes[row.lane].flow, at: self.entryLevel)
        else { return false }
        switch row.state {
        case .queued: return true
        case .deferred: return row.payload <= now
        case .leased, .held, .scheduled, .ended: return false
        }
    }

    mutating func giveBack(
        _ deliveries: [DeliveryID], _ reports: [ReportID], by session: SessionID,
        _ effects: inout [Effect]
    ) -> CommandResult {
        var released: UInt32 = 0
        for id in deliveries {
            let slot = self.slot(of: id)
            guard slot != Slot.none, self.deliveries[slot].state == .leased,
                self.deliveries[slot].payload == session.raw
            else { continue }
            // A release for an unreachable destination counts as a delay, but not as an attempt.
            let destination = self.deliveries[slot].destination
            let rests = self.destinations[destination].suspendedUntil > self.time.milliseconds
            // No delay notice after an operator's recall: the mail may never be retried.
            let isDelay =
                self.entryLevel < FeatureLevel.recipientVerbs || !self.hasDeferredAction(slot)
            if rests && isDelay { self.oweNotice(slot, &effects) }
            if isDelay, self.entryLevel >= FeatureLevel.attemptEvents { self.recordStop(slot) }
            if !self.deliveries[slot].flags.contains(.attempted),
                let charge = self.rateCharge(of: slot)
            {
                self.refund(charge)
            }
            self.returnLease(slot, byHolder: true, &effects)
            released += 1
        }
        for id in reports {
            guard let found = self.findReport(id), found.row.session == session else { continue }
            self.unleaseReport(id)
            self.dropFromSession(id, session)
            released += 1
        }
        return .changed(deliveries: released, inFlight: 0)
    }
}
