// RepairPlanner.swift - decides which under-replicated bodies this node copies.
//
// Each message's body is stored on R nodes (`cluster.copies`), its holders. When a holder is lost,
// another node must fetch the body. Every node runs this planner on the replicated queue, and ranks
// the candidates by zone and by the same hash of the message's id. So the nodes divide the work
// without a coordinator.
//
// For example, A and B hold a body, and B's disk is lost. C and D both compute that D ranks first,
// so only D fetches the body from A. If B is merely unreachable, D waits 5 minutes first.
//
// Messages with the fewest copies go first. A node copies at most 16 bodies or 8 MiB at a time, and
// retries after 30 s if all sources fail. If no copy is left, the leader fails the message after
// one minute.
//
// The planner also adds a copy to messages whose R copies are in too few zones. That work is
// rate-limited, and follows the repairs. A hash of the set of holders chooses one node for all
// messages with that set, because the queue can store only a limited number of distinct sets.
//
// See       MailQueue `underReplicated`, `replicaAdded`; Docs/Internals/Storage.md.

package import Primitives

/// A message with fewer copies than it should have.
package struct BodyShortage: Hashable, Sendable {
    package var message: QueueID
    /// The size of the body on one disk.
    package var storedBytes: UInt64
    /// The holders in the applied state, including absent ones, in sorted order.
    package var holders: [Holder]

    package init(message: QueueID, storedBytes: UInt64, holders: [Holder]) {
        self.message = message
        self.storedBytes = storedBytes
        self.holders = holders
    }
}

/// One node's repair state. It is not durable; a restart rebuilds it from the applied state.
package struct RepairPlanner: Hashable, Sendable {
    /// How long a node must be absent before its copies are replaced.
    package static let repairAfter = Duration.seconds(300)
    /// Delay before a message without copies is declared lost; a new copy may be about to commit.
    package static let lostAfter = Duration.seconds(60)
    /// A message whose sources all failed is tried again after this.
    package static let retryAfter = Duration.seconds(30)
    /// Stored bytes being copied to this node at once; one body may be larger by itself.
    package static let bytesInFlightMax: UInt64 = 8 << 20
    package static let copiesInFlightMax = 16
    /// Maximum failed or copyless messages tracked at once. Others are handled later.
    package static let waitingMax = 1024
    /// The rate of copies that only add a zone. They use at most half of `copiesInFlightMax`.
    package static let spreadPerSecondMax = 250
    package static let spreadBytesPerSecondMax: UInt64 = 8 << 20

    package enum Action: Hashable, Sendable {
        /// Allocate a queue id in this node's session, store the body under it, and sync. Only then
        /// propose `replicaAdded` under that same id. Call `settled` whatever the result.
        case copy(message: QueueID, from: Holder)
        /// Propose `bodyLost`, without origin.
        case giveUp(QueueID)
    }

    private struct Copy: Hashable {
        let message: QueueID
        let storedBytes: UInt64
        var tried: [Holder]
    }
    private struct Waiting: Hashable {
        let message: QueueID
        let until: Instant
    }
    private struct Absence: Hashable {
        let holder: Holder
        let since: Instant
    }

    /// This planner's value of `repairAfter`.
    package var waitsFor = Self.repairAfter
    /// This planner's value of `lostAfter`.
    package var lostBodyTimeout = Self.lostAfter
    package var zones = ZoneMap()

    private let own: Holder
    /// The copies in progress are sorted by message.
    private var copies: [Copy] = []
    private var failed: [Waiting] = []
    /// Messages without any copy, and when each is declared lost.
    private var hopeless: [Waiting] = []
    private var absences: [Absence] = []
    /// Each copy that adds a zone moves this on by its share of a second.
    private var spreadAt = Instant.zero

    package init(own: Holder) { self.own = own }

    package var bytesInFlight: UInt64 { self.copies.reduce(0) { $0 + $1.storedBytes } }

    /// Members that have been away for `waitsFor`: what they hold counts as missing.
    ///
    /// - Parameter members: all of them, this node too.
    package mutating func absent(_ members: [BodyPeer], now: Instant) -> [Holder] {
        let away = members.filter { !$0.isUp && $0.holder != self.own }.map(\.holder).sorted()
        self.absences = away.map { holder in
            let known = self.absences.first { $0.holder == holder }
            return known ?? Absence(holder: holder, since: now)
        }
        return self.absences.filter { now >= $0.since + self.waitsFor }.map(\.holder)
    }

    /// Decides which repairs to start now.
    ///
    /// - Parameters:
    ///   - shortages: those with the fewest present copies first, as `underReplicated` gives them
    ///     for the holders that `absent` names.
    ///   - absent: what `absent(_:now:)` gave.
    ///   - copies: R.
    ///   - isLeader: only the leader declares messages lost.
    package mutating func plan(
        _ shortages: [BodyShortage], members: [BodyPeer], absent: [Holder], copies: Int,
        isLeader: Bool, now: Instant
    ) -> [Action] {
        var actions: [Action] = []
        self.failed.removeAll { $0.until <= now }
        self.hopeless.removeAll { waiting in
            !shortages.contains { $0.message == waiting.message && $0.holders.isEmpty }
        }
        for shortage in shortages {
            if shortage.holders.isEmpty {
                if isLeader, self.isHopeless(shortage.message, now) {
                    actions.append(.giveUp(shortage.message))
                }
                continue
            }
            guard let source = self.source(of: shortage, members, absent, copies) else { continue }
            actions.append(self.begin(shortage, from: source))
        }
        return actions
    }

    /// How many messages `spread` should be offered now, so that it finds some it can begin.
    package func spreadWindow(now: Instant) -> Int {
        guard !self.zones.isEmpty, self.maySpread(now) else { return 0 }
        return self.failed.count + Self.copiesInFlightMax
    }

    /// Whether this node is to add a zone to the messages with these holders. All of them go to
    /// one node, so their placement becomes one other placement, and not many.
    package func spreads(
        _ holders: [Holder], members: [BodyPeer], absent: [Holder], copies: Int
    ) -> Bool {
        let present = holders.filter { !absent.contains($0) }
        guard present.count >= copies, self.zones.span(present, atMost: copies) < copies,
            members.contains(where: { $0.isUp && holders.contains($0.holder) })
        else { return false }
        let outside = members.filter {
            !holders.contains($0.holder) && !self.zones.isCovered($0.holder, by: present)
        }
        let number = holders.reduce(0) { BodyCandidates.rank($0, $1) }
        return BodyCandidates.order(outside, own: Self.nobody, stream: number).first == self.own
    }

    /// Starts copies of messages for which `spreads` holds. Call after `plan`: repairs go first.
    package mutating func spread(
        _ narrow: [BodyShortage], members: [BodyPeer], now: Instant
    ) -> [Action] {
        var actions: [Action] = []
        for shortage in narrow where self.maySpread(now) && self.mayBegin(shortage) {
            guard let source = self.source(of: shortage, members) else { continue }
            let share = max(
                1_000_000 / UInt64(Self.spreadPerSecondMax),
                shortage.storedBytes * 1_000_000 / Self.spreadBytesPerSecondMax)
            self.spreadAt = max(self.spreadAt, now) + .microseconds(share)
            actions.append(self.begin(shortage, from: source))
        }
        return actions
    }

    /// A fetch failed. Tries another source, or schedules a retry.
    ///
    /// - Parameter holders: the message's holders in the applied state; empty if it has ended.
    package mutating func failed(
        _ message: QueueID, holders: [Holder], members: [BodyPeer], now: Instant
    ) -> [Action] {
        guard let i = self.copies.firstIndex(where: { $0.message == message }) else { return [] }
        let tried = self.copies[i].tried
        let next = holders.first { holder in
            !tried.contains(holder) && members.contains { $0.holder == holder && $0.isUp }
        }
        if let next {
            self.copies[i].tried.append(next)
            return [.copy(message: message, from: next)]
        }
        self.copies.remove(at: i)
        if self.failed.count < Self.waitingMax {
            self.failed.append(Waiting(message: message, until: now + Self.retryAfter))
        }
        return []
    }

    /// `replicaAdded` has a result, or the copy was abandoned (for example, the message ended).
    package mutating func settled(_ message: QueueID) {
        self.copies.removeAll { $0.message == message }
    }

    /// Messages that are being copied here, ascending.
    package var underWay: [QueueID] { self.copies.map(\.message) }

    // MARK: Internals.

    private static let nobody = Holder(node: "", incarnation: Incarnation(raw: 0))

    /// The planner may be asked only once a second, so it may run a second ahead.
    private func maySpread(_ now: Instant) -> Bool {
        self.copies.count < Self.copiesInFlightMax / 2 && self.spreadAt < now + .seconds(1)
    }

    private mutating func begin(_ shortage: BodyShortage, from source: Holder) -> Action {
        self.copies.append(
            Copy(message: shortage.message, storedBytes: shortage.storedBytes, tried: [source]))
        self.copies.sort { $0.message < $1.message }
        return .copy(message: shortage.message, from: source)
    }

    private func mayBegin(_ shortage: BodyShortage) -> Bool {
        self.hasRoom(for: shortage.storedBytes)
            && !self.copies.contains { $0.message == shortage.message }
            && !self.failed.contains { $0.message == shortage.message }
    }

    private mutating func isHopeless(_ message: QueueID, _ now: Instant) -> Bool {
        if let known = self.hopeless.first(where: { $0.message == message }) {
            return known.until <= now
        }
        if self.hopeless.count < Self.waitingMax {
            self.hopeless.append(Waiting(message: message, until: now + self.lostBodyTimeout))
        }
        return false
    }

    /// Returns the holder to copy from, or nil if this node should not copy the message now.
    private func source(
        of shortage: BodyShortage, _ members: [BodyPeer], _ absent: [Holder], _ copies: Int
    ) -> Holder? {
        let present = shortage.holders.filter { !absent.contains($0) }
        guard present.count < copies, self.mayBegin(shortage),
            self.isChosen(shortage, members, present: present, count: copies - present.count)
        else { return nil }
        return self.source(of: shortage, members)
    }

    /// Chooses among reachable holders by a per-message hash, to spread the reads.
    private func source(of shortage: BodyShortage, _ members: [BodyPeer]) -> Holder? {
        let up = shortage.holders.filter { holder in
            members.contains { $0.holder == holder && $0.isUp }
        }
        let number = shortage.message.session.raw ^ shortage.message.sequence
        return up.min { a, b in
            (BodyCandidates.rank(number, a), a) < (BodyCandidates.rank(number, b), b)
        }
    }

    private func hasRoom(for bytes: UInt64) -> Bool {
        guard self.copies.count < Self.copiesInFlightMax else { return false }
        return self.copies.isEmpty || self.bytesInFlight + bytes <= Self.bytesInFlightMax
    }

    /// Whether this node is one of the members that are to make the missing copies. All members
    /// choose alike, as long as they see the same members up.
    private func isChosen(
        _ shortage: BodyShortage, _ members: [BodyPeer], present: [Holder], count: Int
    ) -> Bool {
        let lacking = members.filter { !shortage.holders.contains($0.holder) }
        let number = shortage.message.sequence &+ shortage.message.session.raw << 32
        let order = self.zones.widestFirst(
            BodyCandidates.order(lacking, own: Self.nobody, stream: number), beyond: present)
        return order.prefix(count).contains(self.own)
    }
}
