// ConnectionSurge.swift - notices that a loop has begun a backlog for many providers at once.
//
// Why       its own handshakes and signatures then slow every connection down. That looks like
//           stalled hosts, and further connections would make it worse.
// See       ConnectionGrowth, which fills the present connections during a surge.

import NIOCore

struct ConnectionSurge {
    enum Limit {
        /// A surge begins with so many new connections within one tick, while so many batches wait.
        /// A loop has only its part of a backlog, which all nodes and their loops share.
        static let connections = 16
        static let waitingAtStart = 100
        static let waitingAtEnd = 20
        /// Mail that waits for throttled providers must not prolong it for ever.
        static let ticks = 30
        /// During a surge, so many batches may wait for each connection, and for so long.
        /// A provider's window has more, so that a lasting backlog still gets all connections.
        static let messages = 6
        static let stallTimeout = TimeAmount.seconds(5)
    }

    private var dialled = 0
    private var ticksLeft = 0

    var isOn: Bool { self.ticksLeft > 0 }

    mutating func dial(waiting: @autoclosure () -> Int) {
        self.dialled += 1
        if self.dialled.isMultiple(of: Limit.connections), waiting() >= Limit.waitingAtStart {
            self.ticksLeft = Limit.ticks
        }
    }

    mutating func tick(waiting: @autoclosure () -> Int) {
        self.dialled = 0
        if self.isOn { self.ticksLeft = waiting() < Limit.waitingAtEnd ? 0 : self.ticksLeft - 1 }
    }
}
