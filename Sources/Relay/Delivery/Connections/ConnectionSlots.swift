// ConnectionSlots.swift - counts one loop's connections and queues destinations for a free slot.
//
// `delivery.connections` limits a node's outgoing connections; `ConnectionBudget` has these slots.
// When all slots are taken, a few busy providers could keep them for ever. A destination that gets
// no slot therefore joins a waiting line. A destination is "starved" if its provider has no
// connection at all, and starved destinations get the next free slots.
//
// The loops also free a slot for a starved destination. A connection closes between transactions if
// its provider has no more work, or if its provider has several connections and its last message
// took at least a second.
//
// For example, slow providers hold all slots, with ten connections each, when a message for
// example.org arrives. The next connection that finishes a slow message closes, and example.org
// gets its slot.
//
// Each event takes constant time on average, however many destinations wait.

import DequeModule

struct ConnectionSlots {
    var taken = 0
    /// The loop is serving a starved destination, for which the budget has reserved a slot.
    var hasReservation = false
    /// The providers of these waiting destinations had no connection, so these destinations go
    /// first.
    private var starved = Deque<Destination>()
    /// The destinations are in order of arrival, without duplicates.
    private var waiting = Deque<Destination>()
    /// The members of `starved` and of `waiting`.
    private var starvedIDs: Set<ObjectIdentifier> = []
    private var waitingIDs: Set<ObjectIdentifier> = []
    /// These connections were idle when they were added. The list has no duplicates.
    private var idle = Deque<ClientConnection>()

    /// This is exact after `dropBusy`.
    var idleCount: Int { self.idle.count }

    /// - Returns: false if the destination is already waiting.
    mutating func wait(_ destination: Destination) -> Bool {
        let id = ObjectIdentifier(destination)
        if !self.starvedIDs.contains(id), destination.provider.connectionCount == 0 {
            self.starvedIDs.insert(id)
            self.starved.append(destination)
        }
        guard self.waitingIDs.insert(id).inserted else { return false }
        self.waiting.append(destination)
        return true
    }

    func isWaiting(_ destination: Destination) -> Bool {
        self.waitingIDs.contains(ObjectIdentifier(destination))
    }

    mutating func demand() -> ConnectionBudget.Demand {
        let starved = self.hasStarved() ? self.starved.first : nil
        return ConnectionBudget.Demand(
            starvedParty: starved?.waitingParties.first,
            isWaiting: !self.waiting.isEmpty)
    }

    /// Returns whether a provider with work has no connection, and waits for a slot.
    private mutating func hasStarved() -> Bool {
        while let first = self.starved.first {
            if first.waiting > 0, first.provider.connectionCount == 0 { return true }
            self.starvedIDs.remove(ObjectIdentifier(self.starved.removeFirst()))
        }
        return false
    }

    mutating func nextStarved() -> Destination? {
        guard self.hasStarved() else { return nil }
        let next = self.starved.removeFirst()
        self.starvedIDs.remove(ObjectIdentifier(next))
        return next
    }

    /// Removes and returns the next waiting destination that still has work.
    mutating func nextWaiting() -> Destination? {
        while let next = self.waiting.popFirst() {
            self.waitingIDs.remove(ObjectIdentifier(next))
            if next.waiting > 0 { return next }
        }
        return nil
    }

    mutating func noteIdle(_ connection: ClientConnection) {
        guard !connection.isNotedIdle else { return }
        connection.isNotedIdle = true
        self.idle.append(connection)
    }

    mutating func nextIdle() -> ClientConnection? {
        while let next = self.idle.popFirst() {
            next.isNotedIdle = false
            if next.isIdle { return next }
        }
        return nil
    }

    /// Drops the connections that are no longer idle. Each tick calls this to free closed
    /// connections.
    mutating func dropBusy() {
        for _ in 0..<self.idle.count {
            guard let next = self.idle.popFirst() else { break }
            next.isNotedIdle = false
            if next.isIdle { self.noteIdle(next) }
        }
    }
}
