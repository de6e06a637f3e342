// ConnectionQuotaAllocator.swift - the leader divides each destination's connections among nodes.
//
// A destination's connection limit applies to the whole cluster (invariant 11). So the leader sends
// each node a table of its shares when the node renews its session. Up to `rowsMax` busy
// destinations have a row of their own, and all others use an equal base share.
//
// Tables can be delayed or lost, so the leader keeps a seat for each session, with an upper bound
// on its connections. A bound falls only when a renewal confirms the newest table and reports fewer
// open connections. A share grows only into what the other bounds leave free. A session has at most
// one unconfirmed table. A closed session keeps its seat for `SessionTiming.leaderEnd`.
//
// For example, A and B each have 10 of 20 connections, and A gets a backlog. The leader first
// lowers B's share to 1. A gets 19 only after B has confirmed that and closed the rest.
//
// See       ConnectionQuotaPlan (the targets); Docs/Internals/Delivery.md#shared-limits.

package import MailQueue
package import Primitives
import QueueModel
package import Spool
import Throttle

package struct ConnectionQuotaAllocator: Sendable {
    /// Maximum destinations with individual shares.
    package static let rowsMax = ConnectionQuotaTable.rowsMax

    /// An open session in the applied state, and its disk. A disk has one process at a time.
    package struct Participant: Equatable, Sendable {
        package var session: SessionID
        package var disk: Holder
        /// `SessionTiming.leaderEnd` of the session.
        package var end: Duration

        package init(
            session: SessionID, disk: Holder, end: Duration = SessionTiming().leaderEnd
        ) {
            self.session = session
            self.disk = disk
            self.end = end
        }
    }

    private struct Row {
        var name: String
        /// Target share per session; never iterated.
        var wanted: [SessionID: UInt32] = [:]
        /// Each session's lease count, and since when it has had that many; never iterated.
        var counts: [SessionID: (leases: UInt32, since: Instant)] = [:]
        /// Since when no session has needed more than the base share.
        var quietSince: Instant?
        /// The row's own limit, if it is a `ThrottleShare`.
        var limit: UInt32 = 0
    }

    /// The term in which this node allocates; 0 if it is not the leader.
    package private(set) var term: UInt64 = 0
    /// Closed sessions first, then in session order.
    private var seats: [Seat] = []
    /// The rows are sorted by name.
    private var rows: [Row] = []
    /// The limit is 0 until the first plan is made.
    private var limit: UInt32 = 0
    /// Until this time no share is raised unless all members have reported. Sessions that closed
    /// under the previous leader may still have connections open.
    private var raisesFrom = Instant.zero
    /// All members have reported in this term, and no former member can have connections open.
    private var hasHeardAll = false
    /// Reports that were dropped.
    package private(set) var refused = 0
    /// The members last seen, and when one was last removed or replaced by a new disk. Its process
    /// may still be running.
    private var members: [Holder] = []
    private var goneAt: Instant?
    /// The longest `SessionTiming.leaderEnd` seen, including that of forgotten sessions. At least
    /// that of the default settings.
    private var endMax = SessionTiming(holdDown: .seconds(2)).leaderEnd

    package init() {}

    // MARK: Sessions and members.

    /// This node is no longer the leader.
    package mutating func end() {
        guard self.term != 0 else { return }
        self.reset(term: 0)
    }

    private mutating func reset(term: UInt64) {
        let last = self
        self = ConnectionQuotaAllocator()
        self.term = term
        self.refused = last.refused
        self.members = last.members
        self.goneAt = last.goneAt
        self.endMax = last.endMax
    }

    /// Tracks the applied state's members. Called on every node, on each tick.
    package mutating func watch(_ members: [Holder], now: Instant) {
        guard members != self.members else { return }
        if !self.members.allSatisfy({ members.contains($0) }) { self.goneAt = now }
        self.members = members
    }

    /// Updates the seats from the state of the leader of `term`. Call first for every event.
    ///
    /// - Parameters:
    ///   - participants: sorted by session.
    ///   - disks: of all members.
    ///   - endMax: the longest `SessionTiming.leaderEnd` of any session that the state knows.
    package mutating func updateParticipants(
        term: UInt64, _ participants: [Participant], disks: [Holder], endMax: Duration = .zero,
        now: Instant
    ) {
        self.watch(disks, now: now)
        self.endMax = participants.reduce(max(self.endMax, endMax)) { max($0, $1.end) }
        let isNew = term != self.term
        if isNew {
            self.reset(term: term)
            self.raisesFrom = now + self.endMax
        }
        for index in self.seats.indices where !self.seats[index].hasLeft {
            let session = self.seats[index].participant.session
            if !participants.contains(where: { $0.session == session }) {
                self.seats[index].hasLeft = true
            }
        }
        self.seats.removeAll { $0.hasLeft && now >= $0.heardAt + $0.participant.end }
        for participant in participants
        where !self.seats.contains(where: { $0.participant == participant }) {
            self.seat(participant, isUnknown: isNew, now)
        }
        let endMax = self.endMax
        guard !self.hasHeardAll, self.goneAt.map({ now >= $0 + endMax }) ?? true
        else { return }
        self.hasHeardAll = disks.allSatisfy { disk in
            self.seats.contains { $0.participant.disk == disk && !$0.hasLeft && $0.sentAt != nil }
        }
    }

    /// A new session inherits the bounds of its disk's previous session. Its first renewal reports
    /// what is still open; a dead process has nothing open. This does not apply to another disk of
    /// the same node, whose process may still be running.
    private mutating func seat(_ participant: Participant, isUnknown: Bool, _ now: Instant) {
        var seat = Seat(participant: participant, heardAt: now, isUnknown: isUnknown)
        for last in self.seats where last.hasLeft && last.participant.disk == participant.disk {
            seat.isUnknown = seat.isUnknown || last.isUnknown
            seat.base.bound = max(seat.base.bound, last.base.bound)
            for row in self.rows {
                let bound = max(seat.bound(row.name), last.bound(row.name))
                seat.rows[row.name] = Share(allocated: 0, bound: bound)
            }
        }
        self.seats.removeAll { $0.hasLeft && $0.participant.disk == participant.disk }
        self.seats.append(seat)
    }

    // MARK: Renewals.

    /// Processes a session's quota report.
    package mutating func receiveReport(_ renewal: Renewal, now: Instant) {
        guard renewal.term == self.term, self.term != 0,
            let index = self.seats.firstIndex(where: {
                $0.participant.session == renewal.session && !$0.hasLeft
            }), renewal.sentAt > self.seats[index].sentAt ?? renewal.sentAt - .nanoseconds(1)
        else { return }
        let said = renewal.shares.map {
            AllocatedShare(destination: $0.destination, share: $0.share)
        }
        guard let table = ConnectionQuotaTable(checked: renewal.base, said),
            renewal.allocation <= self.seats[index].number
        else {
            self.refused += 1
            return
        }
        if self.seats[index].number == 0 {
            self.adopt(table, renewal, at: index, now)
        } else if renewal.allocation == self.seats[index].number {
            self.confirm(renewal, at: index)
        } else {
            self.seats[index].isUnderWay = true
        }
        self.seats[index].sentAt = renewal.sentAt
        self.seats[index].heardAt = max(self.seats[index].heardAt, now)
        self.seats[index].hearRequests(renewal, now)
    }

    /// Accepts the report of a session that has no table from this leader. A row that does not fit
    /// counts towards the base bound until a table without that row is confirmed.
    private mutating func adopt(
        _ table: ConnectionQuotaTable, _ renewal: Renewal, at index: Int, _ now: Instant
    ) {
        self.insertRows(table.rows.map(\.destination).filter { self.row($0) == nil })
        var base = Share(allocated: renewal.base, bound: max(renewal.base, renewal.baseOpen))
        var rows: [String: Share] = [:]
        for held in renewal.shares {
            let bound = max(held.share, held.open)
            if self.row(held.destination) != nil {
                rows[held.destination] = Share(allocated: held.share, bound: bound)
            } else {
                base.bound = max(base.bound, bound)
            }
        }
        self.seats[index].isUnknown = false
        self.seats[index].sent = table
        self.seats[index].base = base
        self.seats[index].rows = rows
        for at in self.rows.indices {
            let name = self.rows[at].name
            let share = self.seats[index].share(name).allocated
            self.rows[at].wanted[renewal.session] = share
            if ThrottleShare.isOwn(name), share > 0 {
                self.seats[index].note(.first, of: name, now)
            }
        }
    }

    /// The session confirms the newest table, and lists destinations that exceed their share.
    private mutating func confirm(_ renewal: Renewal, at index: Int) {
        self.seats[index].isUnderWay = false
        let base = self.seats[index].base.allocated
        self.seats[index].base.bound = max(base, renewal.baseOpen)
        for row in self.rows {
            guard let share = self.seats[index].rows[row.name] else { continue }
            self.seats[index].rows[row.name] = Share(
                allocated: share.allocated, bound: share.allocated)
        }
        for held in renewal.shares {
            guard let share = self.seats[index].rows[held.destination] else { continue }
            self.seats[index].rows[held.destination] = Share(
                allocated: share.allocated, bound: max(share.allocated, held.open))
        }
    }

    // MARK: Target shares.

    private func row(_ name: String) -> Int? {
        let index = self.placeOfRow(name)
        return index < self.rows.count && self.rows[index].name == name ? index : nil
    }

    private func placeOfRow(_ name: String) -> Int {
        var (low, high) = (0, self.rows.count)
        while low < high {
            let middle = (low + high) / 2
            if self.rows[middle].name < name { low = middle + 1 } else { high = middle }
        }
        return low
    }

    /// Adds as many rows as fit. `names` are sorted and have no rows yet.
    private mutating func insertRows(_ names: [String]) {
        guard !names.isEmpty, self.rows.count < Self.rowsMax else { return }
        for name in names.prefix(Self.rowsMax - self.rows.count) {
            var row = Row(name: name)
            for seat in self.seats where !seat.hasLeft {
                row.wanted[seat.participant.session] = seat.share(name).allocated
            }
            self.rows.append(row)
        }
        self.rows.sort { $0.name < $1.name }
    }

    private var present: [SessionID] {
        self.seats.filter { !$0.hasLeft }.map(\.participant.session)
    }

    /// The base share: an equal part of each destination's limit for every session.
    private var base: UInt32 { self.base(limit: self.limit) }

    /// The base share for `limit`. A destination needs a row if a session has more leases for it.
    package func base(limit: UInt32) -> UInt32 { limit / UInt32(max(1, self.present.count)) }

    /// Destinations that have rows, ascending.
    package var destinations: [String] { self.rows.map(\.name) }

    /// - Parameter needs: lease counts of every destination that has a row, or for which a session
    ///   exceeds the base; sorted by destination, then session.
    /// - Parameter ownLimit: the limit of a `ThrottleShare`.
    package mutating func plan(
        limit: UInt32, _ needs: [LeaseCount], now: Instant,
        ownLimit: (String) -> UInt32 = { _ in 0 }
    ) {
        // Wait for all reports: no share could be raised yet, and lowering one may be needless.
        guard self.seats.allSatisfy({ $0.hasLeft || !$0.isUnknown }) else { return }
        self.limit = limit
        let base = self.base
        var needed: [String: [SessionID: UInt32]] = [:]
        var new: [String] = []
        for need in needs {
            if need.leases > base, need.destination != new.last, self.row(need.destination) == nil {
                new.append(need.destination)
            }
            needed[need.destination, default: [:]][need.session] = need.leases
        }
        self.insertRows(self.usedShares(now).filter { self.row($0) == nil })
        let requested = self.addRequests(to: &needed, now)
        self.insertRows(new + requested.filter { self.row($0) == nil && !new.contains($0) })
        let present = self.present
        for index in self.rows.indices {
            let name = self.rows[index].name
            if ThrottleShare.isOwn(name) {
                self.divide(index, limit: ownLimit(name), present, now)
            } else {
                self.plan(index, needed[name] ?? [:], present, now)
            }
        }
        self.dropRows(now)
    }

    /// The names of the `ThrottleShare`s that have users, sorted.
    private mutating func usedShares(_ now: Instant) -> [String] {
        var names: Set<String> = []
        let memory = self.rows.count < Self.rowsMax ? ShareTiming.user : ShareTiming.request
        for index in self.seats.indices where !self.seats[index].needs.isEmpty {
            self.seats[index].needs = self.seats[index].needs.filter {
                now < $0.value.at + memory
            }
            if !self.seats[index].hasLeft { names.formUnion(self.seats[index].needs.keys) }
        }
        return names.sorted()
    }

    private mutating func divide(
        _ index: Int, limit: UInt32, _ present: [SessionID], _ now: Instant
    ) {
        let row = self.rows[index]
        let needs = self.seats.filter { !$0.hasLeft }.map { $0.need(of: row.name, now) }
        let shares = ThrottleShare.divide(
            limit: limit, needs: needs, shares: present.map { row.wanted[$0] ?? 0 })
        self.rows[index].limit = limit
        self.rows[index].wanted = Dictionary(uniqueKeysWithValues: zip(present, shares))
        self.rows[index].quietSince = needs.allSatisfy { $0 == .none } ? row.quietSince ?? now : nil
    }

    /// Whether some `ThrottleShare` has too few connections for every session to have one.
    var hasScarceRows: Bool {
        self.rows.contains { $0.limit > 0 && $0.limit < self.seats.count }
    }

    /// Whether the row is one of those, and the session has none of it.
    func isShutOut(_ session: SessionID, of name: String) -> Bool {
        guard let index = self.row(name) else { return false }
        return self.rows[index].limit < self.seats.count
            && self.rows[index].wanted[session] ?? 0 == 0
    }

    /// A request carries no count, so it is treated as a request for the whole limit.
    ///
    /// - Returns: the requested destinations, sorted; none if the base equals the limit.
    private mutating func addRequests(
        to needed: inout [String: [SessionID: UInt32]], _ now: Instant
    ) -> [String] {
        var names: Set<String> = []
        for index in self.seats.indices where !self.seats[index].requests.isEmpty {
            self.seats[index].requests = self.seats[index].requests.filter {
                now < $0.value + ShareTiming.quiet
            }
            guard !self.seats[index].hasLeft, self.limit > self.base else { continue }
            let session = self.seats[index].participant.session
            for name in self.seats[index].requests.keys {
                needed[name, default: [:]][session] = self.limit
                names.insert(name)
            }
        }
        return names.sorted()
    }

    private mutating func plan(
        _ index: Int, _ needed: [SessionID: UInt32], _ present: [SessionID], _ now: Instant
    ) {
        var leases = present.map { needed[$0] ?? 0 }
        let base = self.base
        var shares = present.map { self.rows[index].wanted[$0] ?? 0 }
        if leases.contains(where: { $0 > base }) {
            self.rows[index].quietSince = nil
        } else if self.rows[index].quietSince == nil {
            self.rows[index].quietSince = now
        }
        let steady = self.noteCounts(leases, of: present, in: index, now)
        for (place, seat) in self.seats.lazy.filter({ !$0.hasLeft }).enumerated() {
            guard let usable = seat.usable[self.rows[index].name] else { continue }
            if steady.contains(place) { leases[place] = min(leases[place], usable.connections) }
        }
        if self.isQuiet(self.rows[index], now) {
            shares = present.map { _ in base }
        } else {
            shares = ConnectionQuotaPlan.moved(
                limit: self.limit, leases: leases, shares: shares, steady: steady)
        }
        self.rows[index].wanted = [:]
        for (session, share) in zip(present, shares) { self.rows[index].wanted[session] = share }
    }

    /// - Returns: the places of the sessions whose counts are steady.
    private mutating func noteCounts(
        _ leases: [UInt32], of present: [SessionID], in index: Int, _ now: Instant
    ) -> [Int] {
        if self.rows[index].counts.count > present.count { self.rows[index].counts = [:] }
        var steady: [Int] = []
        for (place, session) in present.enumerated() {
            if let last = self.rows[index].counts[session], last.leases == leases[place] {
                if now >= last.since + ShareTiming.quiet { steady.append(place) }
            } else {
                self.rows[index].counts[session] = (leases[place], now)
            }
        }
        return steady
    }

    /// If all rows are in use, a quiet row expires at once to make room.
    private func isQuiet(_ row: Row, _ now: Instant) -> Bool {
        guard let since = row.quietSince else { return false }
        return self.rows.count == Self.rowsMax || now >= since + ShareTiming.quiet
    }

    /// Drops a quiet row once no session's bound exceeds its base share. The base bound then covers
    /// the destination too, even while a node still uses a table with that row.
    private mutating func dropRows(_ now: Instant) {
        let dropped = self.rows.filter { row in
            self.isQuiet(row, now)
                && self.seats.allSatisfy { seat in
                    !seat.isUnknown && !seat.isUnderWay
                        && seat.rows[row.name].map {
                            $0.bound <= (ThrottleShare.isOwn(row.name) ? 0 : seat.base.allocated)
                        } ?? true
                }
        }
        guard !dropped.isEmpty else { return }
        for row in dropped {
            for index in self.seats.indices { self.seats[index].rows[row.name] = nil }
        }
        let names = Set(dropped.map(\.name))
        self.rows.removeAll { names.contains($0.name) }
    }

    // MARK: Answers.

    private func mayRaise(_ now: Instant) -> Bool { self.hasHeardAll || now >= self.raisesFrom }

    /// The limit minus the bounds of all other seats.
    private func room(beside index: Int, _ row: Row?) -> UInt32 {
        let name = row?.name
        var left = row.flatMap { ThrottleShare.isOwn($0.name) ? $0.limit : nil } ?? self.limit
        for other in self.seats.indices where other != index {
            left -= min(left, self.seats[other].bound(name))
        }
        return left
    }

    private func next(_ share: UInt32, _ wanted: UInt32, _ room: UInt32, _ now: Instant) -> UInt32 {
        guard wanted > share else { return wanted }
        return self.mayRaise(now) ? max(share, min(wanted, room)) : share
    }

    /// The table that goes with the answer to a renewal of this session.
    ///
    /// - Returns: nil if the session has confirmed the newest table.
    package mutating func allocate(
        to session: SessionID, now: Instant
    ) -> (number: UInt64, table: ConnectionQuotaTable)? {
        guard
            let index = self.seats.firstIndex(where: {
                $0.participant.session == session && !$0.hasLeft && $0.sentAt != nil
            })
        else { return nil }
        if !self.seats[index].isUnderWay, self.limit > 0 { self.draft(index, now) }
        guard self.seats[index].isUnderWay else { return nil }
        return (self.seats[index].number, self.seats[index].sent)
    }

    private mutating func draft(_ index: Int, _ now: Instant) {
        let seat = self.seats[index]
        var table = ConnectionQuotaTable()
        table.rows.reserveCapacity(self.rows.count)
        for row in self.rows {
            let share = seat.share(row.name)
            let wanted = row.wanted[seat.participant.session] ?? 0
            let room = wanted > share.allocated ? self.room(beside: index, row) : 0
            let allocated = self.next(share.allocated, wanted, room, now)
            self.seats[index].rows[row.name] = Share(
                allocated: allocated, bound: max(share.bound, allocated))
            table.rows.append(AllocatedShare(destination: row.name, share: allocated))
        }
        let room = self.base > seat.base.allocated ? self.room(beside: index, nil) : 0
        table.base = self.next(seat.base.allocated, self.base, room, now)
        self.seats[index].base = Share(
            allocated: table.base, bound: max(seat.base.bound, table.base))
        // Without a table of this leader, a session cannot ask for more of a `ThrottleShare`.
        guard table != seat.sent || seat.number == 0 && !seat.needs.isEmpty else { return }
        self.seats[index].sent = table
        self.seats[index].number += 1
        self.seats[index].isUnderWay = true
    }
}
