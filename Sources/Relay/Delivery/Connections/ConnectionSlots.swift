// ConnectionSlots.swift - counts one loop's connections and queues destinations for a free slot.
//
// Takes     destinations that need another connection; connections that have become idle.
// Gives     the next destination to serve; an idle connection to close for it.
// Cost      constant per event, however many destinations wait.

import DequeModule
import Primitives

struct ConnectionSlots {
    var taken = 0
    /// FIFO, without duplicates.
    private var waiting = Deque<Destination>()
    /// Connections that were idle when added, without duplicates.
    private var idle = Deque<ClientConnection>()

    /// - Returns: false if the destination is already waiting.
    mutating func wait(_ destination: Destination) -> Bool {
        guard !destination.awaitsSlot else { return false }
        destination.awaitsSlot = true
        self.waiting.append(destination)
        return true
    }

    /// The next waiting destination that still has work.
    mutating func nextWaiting() -> Destination? {
        while let next = self.waiting.popFirst() {
            next.awaitsSlot = false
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

    /// Drops entries that are no longer idle. Runs on each tick, to free closed connections.
    mutating func dropBusy() {
        for _ in 0..<self.idle.count {
            guard let next = self.idle.popFirst() else { break }
            next.isNotedIdle = false
            if next.isIdle { self.noteIdle(next) }
        }
    }
}
