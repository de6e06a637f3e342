// Rerouting.swift - moves waiting mail to the destination that the current routes give it.
//
// The queue groups mail by destination, and a paused or suspended destination gets no delivery
// attempts. Its mail would therefore never meet a new route. So the leader compares the queue with
// its routes, and proposes the command `reroute` for recipients that belong to another destination.
//
// For example, a smart host is down, and the operator changes the route to a second host. The
// waiting mail moves to the second host's destination, loses the first host's reply, and is due at
// once. The first host stays suspended for all other mail.
//
// Held and scheduled mail keeps its state. Mail whose host and IP pool stay the same also keeps its
// last reply and its retry time. A leased delivery, which a node may be sending, is never moved.
//
// After a reload or an election, the leader visits all messages, about 500 recipients in a step.
// Then, each second, it visits the new messages and those that were misplaced in the previous
// round, such as leased ones. A move affects only scheduling: each attempt consults the routes
// again to find its next host.
//
// See       Cluster's NodeRerouting; Docs/Internals/Delivery.md#routes.

package import Primitives
package import QueueModel
package import SMTP

/// Compares the queue with one set of routes, in rounds. The first round visits all messages. Each
/// later one visits the new messages, and those that the round before found in a wrong destination.
package struct RouteReview: Sendable {
    /// A step ends with the message that reaches this number.
    static let stepRecipients = 500

    /// The cursor is nil between rounds.
    fileprivate var cursor: QueueCursor? = QueueCursor()
    /// The last round ended at this log index.
    fileprivate var reviewedUpTo: UInt64 = 0
    /// This round must still revisit `repeats`, and the next round will revisit `misplaced`.
    fileprivate var repeats: [QueueID] = []
    fileprivate var misplaced: [QueueID] = []

    package init() {}

    package var isBetweenRounds: Bool { self.cursor == nil }
}

extension MailQueue {
    /// Performs one step of the review, which may begin or end a round.
    package func review(
        _ review: inout RouteReview, onlyMoved: Bool = false,
        destination: (Recipient, RouteClient) -> String
    ) -> [Reroute] {
        if review.isBetweenRounds {
            review.repeats = review.misplaced
            review.misplaced = []
        }
        var cursor = review.cursor ?? self.core.cursor(after: review.reviewedUpTo)
        var slots: [UInt32] = []
        var left = RouteReview.stepRecipients
        while left > 0, let id = review.repeats.popLast() {
            let slot = self.core.find(id)
            left -= slot == Slot.none ? 1 : self.core.messages[slot].recipientCount
            if slot != Slot.none { slots.append(slot) }
        }
        if left > 0 {
            // Mail may have come while the repeats took their steps.
            if cursor.isDone { cursor = self.core.cursor(after: review.reviewedUpTo) }
            self.core.walk(QueueFilter(), &cursor, steps: .max) { slot in
                slots.append(slot)
                left -= self.core.messages[slot].recipientCount
                return left > 0
            }
            review.cursor = cursor.isDone ? nil : cursor
            if cursor.isDone { review.reviewedUpTo = self.applied }
        } else {
            review.cursor = cursor
        }
        var moves: [Reroute] = []
        for slot in slots {
            let found = self.moves(of: slot, onlyMoved: onlyMoved, destination)
            if !found.isEmpty { review.misplaced.append(self.core.messages[slot].queueID) }
            moves += found.filter { self.holder(of: $0.delivery) == nil }
        }
        return moves
    }

    /// This is true if some pool has no address on any delivering node.
    package var hasPoolWithoutAddress: Bool {
        let names = Set(
            self.roster.nodes.filter(\.isMember).flatMap { $0.sources.pools.map(\.name) })
        let sources = self.roster.nodes.indices.filter { self.roster.isSource($0, self.level) }
        return names.contains { name in
            sources.allSatisfy { self.roster.sources(ofNode: $0, in: name).isEmpty }
        }
    }

    /// Returns those of the next messages that have a delivery whose pool has no address.
    package func messagesWithoutAddress(from cursor: inout QueueCursor) -> [QueueID] {
        var found: [QueueID] = []
        let room = RouteReview.stepRecipients
        self.core.walk(QueueFilter(), &cursor, steps: room, recipients: room) { message in
            for slot in self.liveDeliveries(of: message) {
                guard self.lacksAddress(slot, self.level) else { continue }
                found.append(self.core.messages[message].queueID)
                break
            }
            return true
        }
        return found
    }

    /// Compares only these messages with the routes.
    package func review(messages ids: [QueueID], destination: (Recipient, RouteClient) -> String)
        -> [Reroute]
    {
        var moves: [Reroute] = []
        for id in ids {
            let slot = self.core.find(id)
            if slot != Slot.none { moves += self.moves(of: slot, onlyMoved: false, destination) }
        }
        return moves
    }

    private func moves(
        of message: UInt32, onlyMoved: Bool, _ destination: (Recipient, RouteClient) -> String
    ) -> [Reroute] {
        let row = self.core.messages[message]
        let contents = row.contents
        let envelope = contents.envelope
        var moves: [Reroute] = []
        // This maps a move without its recipients to its index in `moves`.
        var places: [Reroute: Int] = [:]
        for (index, recipient) in envelope.recipients.enumerated()
        where row.status(index) == .pending {
            let slot = row.deliverySlot(of: index)
            if onlyMoved, self.core.steering(of: slot).moves.isEmpty { continue }
            let old = self.core.groupName(of: slot)
            var client = self.client(ofDelivery: slot, contents)
            client.provider = self.core.knownProvider(of: slot)
            let routed = destination(recipient, client)
            let new = envelope.waivesTLSPolicy ? QueueGroup.tlsOptional(routed) : routed
            guard new != old, self.core[slot].deferredVerb == .nothing,
                !envelope.isSimulated(recipient.address)
            else { continue }
            let move = Reroute(delivery: self.core.id(of: slot), recipients: [], destination: new)
            let place = places[move] ?? moves.count
            if place == moves.count { moves.append(move) }
            places[move] = place
            moves[place].recipients.append(UInt16(index))
        }
        return moves
    }

    /// Rechecks each move, since the delivery may have been leased or split meanwhile.
    mutating func reroute(_ moves: [Reroute]) -> CommandResult {
        guard moves.allSatisfy(\.isWellFormed) else { return .refused(.malformed) }
        var changed: UInt32 = 0
        for move in moves {
            let slot = self.core.slot(of: move.delivery)
            var chosen: [UInt16]? = move.recipients
            guard slot != Slot.none, self.narrow(&chosen, to: slot) else { continue }
            let row = self.core[slot]
            guard row.state != .leased, row.deferredVerb == .nothing,
                self.core.destinations[row.destination].name != move.destination
            else { continue }
            self.regroup(slot, chosen, into: move.destination)
            changed += 1
        }
        return .changed(deliveries: changed, inFlight: 0)
    }

    /// Gives recipients of a waiting delivery another group, other rules, or both. In another
    /// group they are due at once, unless they are held or scheduled.
    ///
    /// - Parameter chosen: the recipients that get a delivery of their own, or nil for all.
    mutating func regroup(
        _ whole: UInt32, _ chosen: [UInt16]?, into group: String, with steering: Steering? = nil
    ) {
        let row = self.core[whole]
        let old = self.core.destinations[row.destination].group
        let new = QueueGroup(group)
        // Another expiry or provider mark does not change what the host has said.
        let keepsWay = self.core.readsGroupMarks && old.host == new.host && old.pool == new.pool
        var slot = whole
        if let chosen { slot = self.core.split(whole, chosen) } else { self.leave(whole) }
        let destination = self.core.destinations.slot(group)
        self.core.changeLane(of: slot, to: destination, with: steering)
        if row.state == .held { return self.enter(slot, .held, isEvent: false) }
        let isRepeat = self.firstCopies.isClaimant(self.core.messages[row.message].queueID)
        guard destination != row.destination, !keepsWay, !isRepeat else {
            return self.enter(slot, row.state, payload: row.payload, isEvent: false)
        }
        // The old host's replies, and the wait or address that they ask for, no longer apply.
        for recipient in (chosen ?? self.core.pendingRecipients(of: slot)).map(Int.init) {
            self.core.setVerdict(0, for: recipient, of: row.message)
        }
        self.enter(slot, .queued)
    }
}
