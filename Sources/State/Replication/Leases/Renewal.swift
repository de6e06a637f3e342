// Renewal.swift - the request that renews a node session, and the leader's answer.
//
// See       SessionExpiry, LeaseClock (time), ConnectionQuotaAllocator, ConnectionQuotaClient
//           (shares); PeerValueCodec.

package import Primitives

/// A request to renew a node session. It also reports the node's connection shares.
package struct Renewal: Equatable, Sendable {
    package var session: SessionID
    /// The send time on the sender's clock; echoed in the answer.
    package var sentAt: Instant
    /// The term whose leader is asked.
    package var term: UInt64
    /// Version of that leader's share table in use on the sender; 0 if none.
    package var allocation: UInt64
    /// Connections that may be open to each destination without a row.
    package var base: UInt32
    /// The highest count of open connections to any destination without a row.
    package var baseOpen: UInt32
    /// The rows, strictly ascending. If `allocation` is set, only rows whose open count exceeds the
    /// share.
    package var shares: [HeldShare]
    package init(
        session: SessionID, sentAt: Instant, term: UInt64, allocation: UInt64 = 0, base: UInt32 = 0,
        baseOpen: UInt32 = 0, shares: [HeldShare] = []
    ) {
        self.session = session
        self.sentAt = sentAt
        self.term = term
        self.allocation = allocation
        self.base = base
        self.baseOpen = baseOpen
        self.shares = shares
    }
}

package struct HeldShare: Equatable, Sendable {
    /// As `share`: the node is at its own limit, and can use no more than `open`.
    package static let unusable = UInt32.max

    package var destination: String
    package var share: UInt32
    package var open: UInt32
    package init(destination: String, share: UInt32, open: UInt32) {
        self.destination = destination
        self.share = share
        self.open = open
    }
}

package struct RenewalAnswer: Equatable, Sendable {
    package var session: SessionID
    /// From the renewal.
    package var sentAt: Instant
    package var term: UInt64
    /// Version of this leader's share table for the session; 0 if the answer has no table.
    package var allocation: UInt64
    /// Connections that may be open to each destination without a row.
    package var base: UInt32
    /// All rows, strictly ascending. They replace the previous table.
    package var shares: [AllocatedShare]
    package init(
        session: SessionID, sentAt: Instant, term: UInt64, allocation: UInt64 = 0, base: UInt32 = 0,
        shares: [AllocatedShare] = []
    ) {
        self.session = session
        self.sentAt = sentAt
        self.term = term
        self.allocation = allocation
        self.base = base
        self.shares = shares
    }
}

package struct AllocatedShare: Equatable, Sendable {
    package var destination: String
    package var share: UInt32
    package init(destination: String, share: UInt32) {
        self.destination = destination
        self.share = share
    }
}
