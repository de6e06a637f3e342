// Sessions.swift - opens and closes node sessions, and keeps their unacknowledged results.
//
// Limits    `ResultWindow.widthMax` commands of a session without acknowledgement.
// See       Leases.swift (what a session holds).

import Primitives
import QueueModel

/// The results of one node session's commands, starting at the oldest unacknowledged one.
struct ResultWindow: Equatable {
    /// Commands beyond this window are refused until the node acknowledges earlier results.
    static let widthMax: UInt64 = 1 << 17

    enum Entry: Equatable {
        case unknown
        case acknowledged
        case known(CommandResult)
    }
    enum Lookup {
        case fresh
        case known(CommandResult)
        case acknowledged
        case outside
    }
    /// All below are acknowledged.
    private(set) var base: UInt64 = 1
    /// Entries of `base`, `base + 1`, … start at `head`.
    private var stored: [Entry] = []
    private var head = 0

    init() {}

    init(base: UInt64, entries: [Entry]) {
        self.base = base
        self.stored = entries
    }

    var entries: ArraySlice<Entry> { self.stored[self.head...] }

    func lookup(_ sequence: UInt64) -> Lookup {
        if sequence < self.base { return .acknowledged }
        let offset = sequence - self.base
        if offset >= Self.widthMax { return .outside }
        guard offset < UInt64(self.stored.count - self.head) else { return .fresh }
        switch self.stored[self.head + Int(offset)] {
        case .unknown: return .fresh
        case .acknowledged: return .acknowledged
        case .known(let result): return .known(result)
        }
    }

    mutating func note(_ sequence: UInt64, _ result: CommandResult) {
        self.set(sequence, .known(result))
    }

    mutating func acknowledge(_ ranges: [ClosedRange<UInt64>]) {
        for range in ranges {
            let top = min(range.upperBound, self.base &+ (Self.widthMax - 1))
            var sequence = max(range.lowerBound, self.base)
            while sequence <= top {
                self.set(sequence, .acknowledged)
                sequence += 1
            }
            self.dropAcknowledged()
        }
    }

    private mutating func set(_ sequence: UInt64, _ entry: Entry) {
        guard sequence >= self.base, sequence - self.base < Self.widthMax else { return }
        let index = self.head + Int(sequence - self.base)
        while self.stored.count <= index { self.stored.append(.unknown) }
        self.stored[index] = entry
    }

    private mutating func dropAcknowledged() {
        while self.head < self.stored.count, self.stored[self.head] == .acknowledged {
            self.head += 1
            self.base += 1
        }
        if self.head == self.stored.count {
            self.stored.removeAll(keepingCapacity: true)
            self.head = 0
        } else if self.head > 1024, self.head * 2 > self.stored.count {
            self.stored.removeFirst(self.head)
            self.head = 0
        }
    }

    static func == (a: Self, b: Self) -> Bool { a.base == b.base && a.entries == b.entries }
}

extension MailQueue {
    mutating func open(_ open: OpenSession) -> CommandResult {
        let node: UInt16
        if let known = self.roster.nodeIndex(of: open.node) {
            node = UInt16(known)
            let isSameDisk = self.roster.nodes[known].incarnation == open.incarnation
            let same = self.roster.sessions.first {
                $0.isOpen && $0.node == node && $0.nonce == open.nonce
            }
            if let same, isSameDisk, self.roster.nodes[known].boot == open.boot {
                return .sessionOpened(same.id)
            }
            guard !isSameDisk || open.boot > self.roster.nodes[known].boot else {
                return .refused(.staleBoot)
            }
            guard !self.roster.nodes[known].retired.contains(open.incarnation) else {
                return .refused(.notMember)
            }
            for old in self.roster.sessions where old.node == node {
                guard old.disk == open.incarnation else {
                    // Outcomes of another disk were not replayed.
                    self.closeUnaware(old)
                    continue
                }
                guard old.isOpen || open.resumption == nil else { continue }
                let wait = open.replayed ? .zero : old.timing.holdDown
                self.stopKeepingLeases(of: old.id)
                self.close(old.id, freeAt: self.time + wait, mayRepeat: true)
            }
            if let resumption = open.resumption, isSameDisk { self.resume(resumption, on: node) }
            // The node sends the old session's outcomes and cancels before it opens a new one.
            self.roster.nodes[known].unsettled = UnsettledEnqueues()
            if !isSameDisk { self.retire(known) }
            self.roster.nodes[known].isMember = true
            self.roster.nodes[known].incarnation = open.incarnation
            self.roster.nodes[known].boot = open.boot
        } else {
            guard self.roster.nodes.count < Int(UInt16.max) else { return .refused(.malformed) }
            node = UInt16(self.roster.nodes.count)
            self.roster.nodes.append(
                NodeRow(name: open.node, incarnation: open.incarnation, boot: open.boot))
        }
        let id = SessionID(raw: self.applied)
        self.roster.sessions.append(
            Session(
                id: id, node: node, disk: open.incarnation, nonce: open.nonce, credit: open.credit,
                delivers: open.delivers,
                timing: self.settings.session)
        )
        self.effects.append(.sessionOpened(id))
        return .sessionOpened(id)
    }

    mutating func expire(_ session: SessionID, keeping: Duration) -> CommandResult {
        guard let index = self.roster.openSessionIndex(of: session) else {
            if keeping == .zero { self.stopKeepingLeases(of: session) }
            return .refused(.sessionClosed)
        }
        if keeping > .zero {
            self.core.keepLeases(of: index, until: self.time + keeping, in: &self.roster)
        }
        let freeAt = self.time + self.roster.sessions[index].timing.holdDown
        self.close(session, freeAt: freeAt, mayRepeat: true)
        return .done
    }

    /// Closes a session without its process knowing. The process may be alive, just renewed and
    /// partitioned, and then works until T ends on its own clock. An already closed session keeps
    /// its deadline. Only the next process on the same disk can shorten that.
    mutating func closeUnaware(_ session: Session) {
        guard session.isOpen else { return }
        let freeAt = self.time + session.timing.leaderTimeout + session.timing.holdDown
        self.close(session.id, freeAt: freeAt, mayRepeat: true)
    }

    /// Closes an open session. For a closed one in its hold-down, the earlier `freeAt` wins.
    ///
    /// - Parameter mayRepeat: the session's leased deliveries may be in progress.
    mutating func close(
        _ id: SessionID, freeAt: QueueTime, mayRepeat: Bool
    ) {
        guard let index = self.roster.sessionIndex(of: id) else { return }
        if self.roster.sessions[index].isOpen {
            self.roster.sessions[index].isOpen = false
            self.roster.sessions[index].freeAt = freeAt.milliseconds
            self.limitKeptLeases(toEndOf: index)
            let node = Int(self.roster.sessions[index].node)
            self.outbox.add(.nodeLeft(node))
            self.roster.nodes[node].unsettled = UnsettledEnqueues(
                of: id, self.roster.sessions[index].results)
            self.roster.sessions[index].results = ResultWindow()
            // A closed session cannot submit reports, so its report leases are freed at once.
            for report in self.roster.sessions[index].reports { self.unleaseReport(report) }
            self.effects.append(.sessionClosed(id))
            self.firstCopies.close(id, isSudden: mayRepeat, at: self.time)
            if mayRepeat { self.markLeases(of: index) }
        } else {
            self.roster.sessions[index].freeAt = min(
                self.roster.sessions[index].freeAt, freeAt.milliseconds)
        }
        self.freeLeases(of: id)
    }

    private mutating func markLeases(of index: Int) {
        for slot in self.core.leaseSlots(of: self.roster.sessions[index]) {
            self.core.touch(self.core[slot].message)
            // Only the accepting session can have started a message that is held back.
            let message = self.core.id(of: slot).message
            if message.session == self.roster.sessions[index].id || !self.holdsBack(message) {
                self.core[slot].flags.insert(.mayRepeat)
            }
        }
    }

    /// Gives the leases of a closed session back once its hold-down is over, and forgets it.
    private mutating func freeLeases(of id: SessionID) {
        guard let index = self.roster.sessionIndex(of: id), !self.roster.sessions[index].isOpen,
            self.roster.sessions[index].endsAt <= self.time.milliseconds
        else { return }
        for lease in self.leases(of: id) { self.takeOver(self.core.slot(of: lease)) }
        self.roster.sessions.removeAll { $0.id == id }
    }

    /// Frees a lease whose outcome is unknown.
    mutating func takeOver(_ slot: UInt32) {
        if self.core[slot].flags.contains(.mayRepeat) {
            self.core[slot].suspect = min(self.core[slot].suspect, 254) + 1
        }
        self.returnLease(slot)
    }

    /// Applies time-driven changes. Called for every entry.
    mutating func settleTime() {
        let now = self.time.milliseconds
        var index = 0
        while index < self.roster.sessions.count {
            if !self.roster.sessions[index].isOpen, self.roster.sessions[index].endsAt <= now {
                self.freeLeases(of: self.roster.sessions[index].id)
            } else {
                index += 1
            }
        }
        // Only the scheduler knows how long a node has been absent. See `expiryPostponed`.
        self.promote(now: self.time, limit: Self.promotionsPerEntry) { _ in true }
        self.sweepOutliers()
        self.firstCopies.endDoubts(at: self.time)
        while let wake = self.core.destinations.forgets.popFirst(upTo: now) {
            if self.core.destinations[wake.slot].forgetAt == wake.key {
                self.core.forgetSuspension(wake.slot)
            }
        }
    }
}
