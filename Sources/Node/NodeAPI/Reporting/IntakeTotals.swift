// IntakeTotals.swift - how one node has lately answered the clients that relay through it.
//
// See       IntakeCounts, which counts them.

package struct IntakeTotals: Equatable, Sendable {
    /// The time that `accepted` and `refused` cover.
    package static let windowSeconds = 30
    /// Fewer refusals in a row are no pattern.
    package static let refusalsMin = 5
    /// Refusals that have begun later than this may be a slow moment.
    package static let patienceSeconds = 10

    package var accepted = 0
    /// Without refusals for a client's own limits.
    package var refused = 0
    package var secondsSinceAccepted = Int(Int32.max)
    /// The reply that any message would get now.
    package var obstacle: String?
    /// Set while the node only answers "try again later", whatever the cause.
    package var replyToAll: String?
    /// The most refused first.
    package var clients: [RefusedClient] = []
    /// Those of the peers' `shutOut` whose mail this node accepts.
    package var acceptedClients: [String] = []
    /// Peers shut clients out, and this node has lately had no other senders than theirs.
    package var hasNoOtherSenders = false

    package init() {}

    package var refusesAll: Bool { self.replyToAll != nil }
    package var isAccepting: Bool { self.secondsSinceAccepted < Self.patienceSeconds }

    /// The clients that this node still refuses, other than for a limit or for its queue.
    package var shutOut: [RefusedClient] {
        self.clients.filter { one in
            guard one.cause == .client || one.cause == .node else { return false }
            guard self.isAccepting else {
                return one.secondsSinceLast < min(self.secondsSinceAccepted, Self.windowSeconds)
            }
            return one.count >= Self.refusalsMin && one.secondsSinceLast < Self.patienceSeconds
        }
    }
}

/// A client that has got only refusals since its last accepted message.
package struct RefusedClient: Equatable, Sendable {
    /// Raw values are sent to peers.
    package enum Cause: Int, Sendable {
        /// A permanent refusal, a failed handshake or login, or what any node would defer.
        case client = 0
        /// The client's own rate limit or quota.
        case limit
        /// The queue is not available, which the node's readiness says already.
        case queue
        /// Any other temporary refusal.
        case node
    }

    package var count: Int
    package var secondsSinceFirst: Int
    package var secondsSinceLast: Int
    package var cause: Cause
    package var client: String
    /// Empty without one.
    package var account: String
    /// The most frequent one.
    package var reply: String
}
