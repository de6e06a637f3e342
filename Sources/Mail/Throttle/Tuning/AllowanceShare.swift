// AllowanceShare.swift - divides the rest of a warm-up's daily allowance among the nodes.
//
// Several nodes may send from one address, for example through a proxy. A node learns of the other
// nodes' messages only after the cluster has committed their outcomes. If each node could use the
// whole rest of the allowance until then, a burst would exceed the allowance several times over.
//
// Each node therefore limits its recent messages, which the replicated record may not have counted
// yet, to an equal share of the rest. For example, with three nodes and 90 messages left, a node
// sends 30 messages. The node then waits until the record has counted them, and takes a third of
// what is left. A smallest share ensures that a single busy node soon uses up the allowance.
//
// The shares assume that the record shows a message within `countingTime`. If commits are slower,
// `SendingIP` still stops each node when its own messages have used up the allowance.

package import Primitives

package struct AllowanceShare: Sendable {
    /// This allows half a second for the commit, and a second until `NodeThrottle` shows the new
    /// count.
    private static let countingTime: Duration = .milliseconds(1500)
    private static let smallestShare: UInt64 = 3

    /// The provider has accepted these messages in the current period and in the period before.
    private var accepted: (current: UInt64, previous: UInt64) = (0, 0)
    private var periodStart: Instant = .zero
    private var lastAcceptance: Instant = .zero

    package init() {}

    package var hasRecentMessages: Bool { self.accepted.current + self.accepted.previous > 0 }

    package mutating func countAcceptedMessage(at now: Instant) {
        self.accepted.current += 1
        self.lastAcceptance = now
    }

    /// Forgets the messages that are old enough to be included in a record that is read now.
    package mutating func recordWasRead(at now: Instant) {
        if now - self.lastAcceptance >= Self.countingTime {
            self.accepted = (0, 0)
        } else if now - self.periodStart >= Self.countingTime {
            self.accepted = (0, self.accepted.current)
            self.periodStart = now
        }
    }

    /// Returns whether the node must wait before it begins another message.
    ///
    /// - Parameters:
    ///   - rest: the part of the allowance that the record shows as unused.
    ///   - nodes: the number of nodes that have the address.
    ///   - running: the number of this node's transactions that await their reply.
    package func isUsedUp(rest: UInt64, nodes: Int, running: UInt64) -> Bool {
        guard nodes > 1 else { return false }
        let share: UInt64 = max(Self.smallestShare, (rest + UInt64(nodes - 1)) / UInt64(nodes))
        return self.accepted.current + self.accepted.previous + running >= share
    }
}
