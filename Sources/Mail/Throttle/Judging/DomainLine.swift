// DomainLine.swift - one node's schedule for the mail of a domain that has a learnt rate.
//
// A provider may limit the rate of one sender domain. If that domain's mail waited on a node, it
// would hold leases that other mail for the provider needs. The node therefore gives each message a
// "turn", the time at which it may be sent, and returns the message to the queue until then. The
// stored result of the attempt (the verdict) carries the turn, so whichever node gets the message
// next honours the turn.
//
// Each node gives out turns for an equal part of the rate, up to a minute ahead. Later mail gets
// only a time to ask again, because the rate may rise.
//
// For example, with 3,600 messages an hour and three nodes, a node's turns are three seconds apart.
// If 100 messages reach the node at once, about 20 get a turn, and the others ask again later.

import Charges
import Primitives

struct DomainLine: Sendable {
    private typealias Limit = Threshold.Limit

    /// The queue cannot keep mail for less than this time, so an earlier turn is taken at once.
    static let grain = Duration.seconds(1)

    /// This is the first turn that no message has.
    private(set) var next: QueueTime
    private(set) var busySince: QueueTime
    /// The next message without a turn should ask again at this time.
    private var tail = QueueTime.zero

    init(at now: QueueTime) {
        self.next = now
        self.busySince = now
    }

    /// Returns the next free turn. If that turn is far away, the message gets no turn, but a time
    /// to ask again, because the rate may have risen by then.
    ///
    /// - Parameter isUrgent: the message gets a turn twice as far ahead, so that it passes the mail
    ///   that has no turn yet.
    mutating func takeTurn(every interval: Duration, isUrgent: Bool, at now: QueueTime)
        -> (time: QueueTime, isFirm: Bool)
    {
        if self.next + Self.grain < now { self.busySince = now }
        let turn = max(self.next, now)
        guard turn > now + Limit.turnHorizon * (isUrgent ? 2 : 1) else {
            self.next = turn + interval
            return (turn, true)
        }
        let early = now + (turn - now - Limit.turnHorizon / 2)
        let time = min(max(self.tail, early), now + Limit.longestPause)
        self.tail = time + interval / 2
        return (time, false)
    }
}
