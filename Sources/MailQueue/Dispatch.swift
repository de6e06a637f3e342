// Dispatch.swift - what the leader proposes: leases for what is due.
//
// Takes     the state and the leader's queue time.
// Gives     commands; nothing changes until they apply. Grants go round-robin over destinations.
// Cost      O(log n) per item; items that are not due are never visited.
// See       Deadlines (due times, delay notices, expiry).

import DequeModule
import Primitives
package import Spool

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
    ///   - isThere: whether a node appears alive. Other nodes get no new leases, which would be
    ///     stuck for seconds until their sessions expire.
    package mutating func nextWork(
        now: QueueTime, limit: Int, term: UInt64, isThere: (Holder) -> Bool = { _ in true }
    ) -> [Command] {
        var commands: [Command] = []
        self.promote(now: now, limit: 4 * limit)
        self.trimOwed()
        // This runs after each entry and usually finds nothing, so avoid allocating in that case.
        if !self.owed.isEmpty || self.destinations.ringFirst != Slot.none,
            self.sessions.indices.contains(where: { self.canLease($0, isThere) })
        {
            self.deal(now: now, limit: limit, term: term, isThere, into: &commands)
        }
        // Expire after the grants, so that mail leased now gets no delay notice.
        let overdue = self.overdue(now: now, limit: min(limit, Grant.itemsMax))
        if !overdue.isEmpty { commands.append(Command(.expire(overdue))) }
        if commands.isEmpty, let wake = self.timedWake, wake <= now.milliseconds {
            commands.append(Command(.tick))
        }
        return commands
    }

    /// Grants for what is ready.
    private func deal(
        now: QueueTime, limit: Int, term: UInt64, _ isThere: (Holder) -> Bool,
        into commands: inout [Command]
    ) {
        var room = self.sessions.indices.map { place in
            self.canLease(place, isThere)
                ? self.sessions[place].credit - self.sessions[place].leases : 0
        }
        var grants = [Grant?](repeating: nil, count: self.sessions.count)
        var left = limit
        self.dealReports(&grants, &room, &left, term)
        self.dealDeliveries(&grants, &room, &left, now, term)
        for grant in grants { if let grant { commands.append(Command(.grant(grant))) } }
    }

    private func canLease(_ place: Int, _ isThere: (Holder) -> Bool) -> Bool {
        guard self.canLease(place) else { return false }
        let node = self.nodes[Int(self.sessions[place].node)]
        return isThere(Holder(node: node.name, incarnation: node.incarnation))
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
        if let first = self.gatherings.first { wake = min(wake, first.dueAt) }
        if let first = self.destinations.resumes.first { wake = min(wake, first) }
        return wake == .max ? nil : QueueTime(milliseconds: wake)
    }

    private func dealReports(
        _ grants: inout [Grant?], _ room: inout [UInt32], _ left: inout Int, _ term: UInt64
    ) {
        for offset in 0..<min(self.owed.count, left) {
            let id = self.owed[offset]
            guard self.isWaiting(id), let found = self.findReport(id) else { continue }
            let holders = self.messages[found.message].holders
            guard let place = self.choose(lastNode: .max, holders: holders, room, grants)
            else { return }
            self.add(&grants, place, term) { $0.reports.append(id) }
            room[place] -= 1
            left -= 1
        }
    }

    /// Grants round-robin: one delivery per destination in each round.
    private func dealDeliveries(
        _ grants: inout [Grant?], _ room: inout [UInt32], _ left: inout Int, _ now: QueueTime,
        _ term: UInt64
    ) {
        var turns: [(next: UInt32, room: UInt32)] = []
        var destination = self.destinations.ringFirst
        while destination != Slot.none, turns.count < left {
            let row = self.destinations[destination]
            turns.append((row.readyFirst, self.settings.leasesPerDestination - row.leased))
            destination = row.ringNext
        }
        while left > 0, !turns.isEmpty {
            for i in turns.indices where left > 0 {
                let slot = turns[i].next
                turns[i].next = self.deliveries[slot].next
                let row = self.deliveries[slot]
                guard
                    self.level >= FeatureLevel.lastAttempts
                        || self.expiry(row.message) > now.milliseconds
                else { continue }
                let holders = self.messages[row.message].holders
                guard
                    let place = self.choose(
                        lastNode: row.lastNode, holders: holders, room, grants)
                else { return }
                self.add(&grants, place, term) { $0.deliveries.append(self.id(of: slot)) }
                room[place] -= 1
                turns[i].room -= 1
                left -= 1
            }
            turns.removeAll { $0.next == Slot.none || $0.room == 0 }
        }
    }

    private func add(
        _ grants: inout [Grant?], _ place: Int, _ term: UInt64, _ body: (inout Grant) -> Void
    ) {
        var grant =
            grants[place]
            ?? Grant(session: self.sessions[place].id, deliveries: [], reports: [], term: term)
        grants[place] = nil
        body(&grant)
        grants[place] = grant
    }

    /// Prefers the node of the last attempt (greylisting knows its address), then a node that has
    /// the body, then the one with the most free credit.
    private func choose(
        lastNode: UInt16, holders: UInt16, _ room: [UInt32], _ grants: [Grant?]
    ) -> Int? {
        var best: Int?
        var bestRank = (0, UInt32(0))
        for place in self.sessions.indices where room[place] > 0 {
            if let grant = grants[place],
                grant.deliveries.count + grant.reports.count >= Grant.itemsMax
            {
                continue
            }
            let node = self.sessions[place].node
            let name = self.nodes[Int(node)].name
            let rank =
                node == lastNode
                ? 2 : self.holderSets[holders].contains { $0.node == name } ? 1 : 0
            if best == nil || (rank, room[place]) > bestRank {
                best = place
                bestRank = (rank, room[place])
            }
        }
        return best
    }

    // Applying grants and releases.

    /// Leases the items that are still free, due, reachable and within credit. Skips the rest.
    mutating func grant(_ grant: Grant, _ effects: inout [Effect]) -> CommandResult {
        guard let place = self.openPlace(of: grant.session) else {
            return .refused(.sessionClosed)
        }
        var granted: UInt32 = 0
        for id in grant.reports where self.canLease(place) && self.isDue(id) {
            self.leaseReport(id, to: place, &effects)
            granted += 1
        }
        for id in grant.deliveries where self.canLease(place) {
            let slot = self.slot(of: id)
            guard slot != Slot.none, self.isGrantable(slot) else { continue }
            self.leave(slot)
            self.lease(slot, to: place, &effects)
            granted += 1
        }
        return .changed(deliveries: granted, inFlight: 0)
    }

    private func isGrantable(_ slot: UInt32) -> Bool {
        let row = self.deliveries[slot]
        let now = self.time.milliseconds
        let destination = self.destinations[row.destination]
        guard destination.suspendedUntil <= now,
            destination.leased < self.settings.leasesPerDestination
        else { return false }
        switch row.state {
        case .queued: return true
        case .deferred: return row.payload <= now
        case .leased, .held, .ended: return false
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
            let isDelay = self.rules < FeatureLevel.recipientVerbs || !self.isAsked(slot)
            if rests && isDelay { self.oweNotice(slot, &effects) }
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
