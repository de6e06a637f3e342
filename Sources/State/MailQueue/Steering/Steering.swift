// Steering.swift - applies an operator's moves and limits to deliveries.
//
// An operator can move queued mail to another IP pool or route, or limit its rate, and can later
// undo that. For example, `queue move --pool news --to-pool spare` selects mail by its pool. The
// moved mail no longer matches that selector, so the selector cannot find the mail again.
//
// A move or a limit is therefore a stored rule, and each delivery that the rule has selected
// carries the rule's id. An id has no effect once its rule has ended, so ending a rule takes one
// small log entry, however much mail the rule has selected. A leased delivery, which a node may be
// sending, is never changed. Its lease is recalled, and the delivery gets the id when the lease
// ends.
//
// Moved mail joins the queue group of its new pool or route, so a suspension of the old group no
// longer stops it. The replicated queue cannot read the routes, so it uses the route's usual group,
// which is stored in the rule. The leader's review of the routes corrects the exceptions, and
// brings the mail back when the move ends. The leader reviews moved mail even while a node has
// an older version of the settings.
//
// Since     `FeatureLevel.steering`.
// See       SteeringTable.swift; Scheduler/RuleLimits.swift; Rerouting.swift (the end of a move).

import Primitives
import QueueModel
import SMTP

/// This value lists the rules that have selected one delivery.
struct Steering: Hashable, Sendable {
    /// These ids are in the order of the moves. The last move that is still in force applies.
    var moves: [UInt64] = []
    /// These ids are in ascending order. All of the limits apply at once.
    var limits: [UInt64] = []

    var isEmpty: Bool { self.moves.isEmpty && self.limits.isEmpty }
    var rules: [UInt64] { self.moves + self.limits }

    /// Returns whether the rule has already selected the delivery, or is a move that a later move
    /// replaces.
    func hasSeen(_ row: RuleRow) -> Bool {
        row.rule.verb == .move ? row.id <= self.moves.max() ?? 0 : self.limits.contains(row.id)
    }
}

/// This rule has selected some recipients of a leased delivery, and applies when the lease ends.
struct DeferredSteering: Equatable {
    var rule: UInt64
    /// These are envelope indexes, in ascending order.
    var recipients: [UInt16]
}

extension MailQueue {
    /// Applies a `move` or a `limit` to one delivery.
    ///
    /// - Parameter chosen: some of the pending recipients, or nil for all of them.
    /// - Returns: whether the delivery has changed, or will change when its lease ends.
    mutating func steer(
        _ slot: UInt32, _ chosen: [UInt16]?, by id: UInt64
    ) -> Bool {
        let row = self.core[slot]
        let group = self.core.destinations[row.destination].name
        guard let order = self.records.steeringOrder(id, at: self.time),
            group != Simulation.destination,
            order.target == nil || self.isMovable(slot),
            row.deferredVerb == .nothing
        else { return false }
        let recipients = chosen ?? self.core.pendingRecipients(of: slot)
        let old = self.core.steering(of: slot)
        let new = self.adding(id, to: old)
        let parts = self.groups(of: recipients, in: slot, under: order).filter {
            $0.group != group || new != old
        }
        guard !parts.isEmpty || self.core.deferredSteering[slot] != nil else { return false }
        guard row.state != .leased else {
            self.deferSteering(of: recipients, in: slot, by: id)
            self.effects.append(.recalled(self.core.id(of: slot), SessionID(raw: row.payload)))
            return true
        }
        for part in parts {
            if case .pool = order { self.inheritProvider(of: row.destination, for: part.group) }
            let isRest = part.recipients.count == Int(self.core[slot].pending)
            self.regroup(slot, isRest ? nil : part.recipients, into: part.group, with: new)
        }
        if order.target != nil, self.core.messages[row.message].order != self.applied {
            self.core.turns.steerings.movedCount += 1
        }
        return true
    }

    /// Mail stays where it is if its usual route stores, refuses or discards it.
    func isMovable(_ slot: UInt32) -> Bool {
        self.core.group(of: slot).usesPools
            || self.move(of: slot) != nil
    }

    /// Rules that have ended are left out, so the lists are never longer than the table of rules.
    func adding(_ id: UInt64, to steering: Steering) -> Steering {
        guard let order = self.records.steeringOrder(id, at: self.time) else { return steering }
        let old = order.target == nil ? steering.limits : steering.moves
        let ids =
            old.filter { $0 != id && self.records.steeringOrder($0, at: self.time) != nil } + [id]
        var result = steering
        if order.target == nil { result.limits = ids.sorted() } else { result.moves = ids }
        return result
    }

    /// `apply` has no routes, so a route's group is only the usual one for that route. The leader's
    /// review corrects the exceptions, and each attempt asks the routes anyway.
    private func groups(of recipients: [UInt16], in slot: UInt32, under order: SteeringOrder)
        -> [(group: String, recipients: [UInt16])]
    {
        let row = self.core[slot]
        let current = self.core.destinations[row.destination].name
        switch order {
        case .rate: return [(current, recipients)]
        case .pool(let pool):
            var group = self.core.group(of: slot)
            group.pool = pool
            let name = group.isTLSOptional ? QueueGroup.tlsOptional(group.name) : group.name
            return [(name, recipients)]
        case .route(_, let usual):
            // The mail keeps its provider and its expiry.
            var marks = QueueGroup(usual)
            marks.provider = self.core.group(of: slot).provider
            marks.expireSeconds = self.core.group(of: slot).expireSeconds
            let group = marks.name
            guard group.isEmpty || group.hasPrefix(";") else { return [(group, recipients)] }
            var byGroup: [String: [UInt16]] = [:]
            let addresses = self.core.messages[row.message].recipients(at: recipients)
            let folding = CaseFolding.stable
            for (index, recipient) in zip(recipients, addresses) {
                let domain = folding.lower(String(recipient.domain))
                byGroup[domain.isEmpty ? current : domain + group, default: []].append(index)
            }
            return byGroup.sorted { $0.value[0] < $1.value[0] }.map { ($0.key, $0.value) }
        }
    }

    /// Mail that changes its pool keeps its provider, whose pauses and warm-ups then apply at once.
    private mutating func inheritProvider(of old: UInt32, for group: String) {
        let provider = self.core.destinations[old].provider
        guard provider != old else { return }
        let new = self.core.destinations.slot(group)
        if self.core.destinations[new].live == 0 { self.core.destinations.move(new, to: provider) }
    }

    /// Returns the holds, limits and other rules that select newly moved mail by its new pool or
    /// next host.
    func catches(after applied: [RuleMatch], of message: UInt32) -> [RuleMatch] {
        let book = self.records.ruleBook
        let row = self.core.messages[message]
        let moved = Set(applied.filter { $0.row.rule.verb == .move }.flatMap(\.indexes))
        var matches: [RuleMatch] = []
        for (number, rule) in book.catching.enumerated() where rule.rule.verb != .move {
            let filter = rule.rule.filter
            guard filter[.pool] != nil || filter.domain.map(QueueGroup.isHop) == true else {
                continue
            }
            var mail = self.traits(ofMessage: message)
            guard book.permits(number, mail, at: self.time) else { continue }
            let seen = applied.first { $0.row.id == rule.id }?.indexes ?? []
            let indexes = moved.subtracting(seen).sorted().filter {
                row.status(Int($0)) == .pending
            }
            let selector = book.index.selectors[number]
            var match = RuleMatch(row: rule, indexes: [])
            for (index, recipient) in zip(indexes, row.recipients(at: indexes)) {
                let slot = row.deliverySlot(of: Int(index))
                self.describe(recipient: Int(index), of: slot, for: selector.conditions, in: &mail)
                mail.recipient = recipient.address
                if selector.matches(mail, ignoring: []) { match.indexes.append(index) }
            }
            matches.append(match)
        }
        return matches
    }

    // MARK: Leased deliveries.

    private mutating func deferSteering(of recipients: [UInt16], in slot: UInt32, by id: UInt64) {
        var all = self.core.deferredSteering[slot] ?? []
        let earlier = all.first { $0.rule == id }?.recipients ?? []
        all = all.filter {
            $0.rule != id && self.records.steeringOrder($0.rule, at: self.time) != nil
        }
        all.append(DeferredSteering(rule: id, recipients: Set(earlier + recipients).sorted()))
        self.core.setDeferred(steering: all, of: slot)
    }

    typealias OwedSteering = (delivery: DeliveryID, message: UInt32, rules: [DeferredSteering])

    /// Call this when a lease has ended. `applySteering` must follow once the delivery has its next
    /// state, and before its message is finished.
    mutating func takeDeferredSteering(of slot: UInt32) -> OwedSteering? {
        guard !self.core.deferredSteering.isEmpty,
            let rules = self.core.deferredSteering[slot]
        else { return nil }
        self.core.setDeferred(steering: [], of: slot)
        return (self.core.id(of: slot), self.core[slot].message, rules)
    }

    mutating func applySteering(_ owed: OwedSteering) {
        var hasChanged = false
        for one in owed.rules {
            // A hold or an earlier rule may have split the delivery.
            let message = self.core.messages[owed.message]
            let pending = one.recipients.filter {
                $0 < message.recipientCount && message.status(Int($0)) == .pending
            }
            let parts = Dictionary(grouping: pending) { message.delivery(of: Int($0)) }
            for (index, recipients) in parts.sorted(by: { $0.key < $1.key }) {
                let slot = message.deliverySlot(index)
                if self.steer(slot, recipients, by: one.rule) { hasChanged = true }
            }
        }
        if hasChanged { self.effects.append(.deferredActionApplied(owed.delivery)) }
    }

    /// Call when the groups' pools begin to count. `apply` reads the flows, so they must be the
    /// same as on a node that restores a checkpoint.
    mutating func separateFlowsByPool() {
        for slot in 0..<UInt32(self.core.deliveries.rows.count) {
            let row = self.core[slot]
            guard row.state != .ended, self.core.destinations[row.destination].group.pool != nil
            else {
                continue
            }
            self.leave(slot)
            self.core.changeLane(of: slot)
            self.enter(slot, row.state, payload: row.payload, isEvent: false)
        }
    }

    func move(of slot: UInt32) -> MoveTarget? {
        for id in self.core.steering(of: slot).moves.reversed() {
            if let order = self.records.steeringOrder(id, at: self.time) { return order.target }
        }
        return nil
    }

    func limits(ofLane lane: UInt32, at now: QueueTime) -> [(rule: UInt64, rate: AccountRate)] {
        let number = self.core.turns.lanes[lane].steering
        guard number != Slot.none else { return [] }
        return self.core.turns.steerings[number].limits.compactMap { id in
            guard case .rate(let rate) = self.records.steeringOrder(id, at: now) else { return nil }
            return (id, rate)
        }
    }

    func isLimited(_ slot: UInt32) -> Bool {
        !self.limits(ofLane: self.core[slot].lane, at: self.time).isEmpty
    }

    /// The due deliveries of a destination that are under a limit.
    func limitedCount(ofDestination slot: UInt32, at now: QueueTime) -> Int {
        guard !self.core.turns.steerings.isEmpty else { return 0 }
        var count = 0
        for lane in self.core.lanes(to: slot)
        where !self.limits(ofLane: lane, at: now).isEmpty {
            count += Int(self.core.turns.lanes[lane].ready)
        }
        return count
    }
}
