// SessionTiming.swift - the node session timeout and the durations derived from it.
//
// Order     a session keeps the timing that was in force when it opened. So its node and every
//           leader use the same values, even if the settings change.
// See       Replication's LeaseClock (the node's half), SessionExpiry (the leader's),
//           ConnectionQuotaAllocator.

package import Primitives

/// The timeout T, the hold-down H, and clock drift. Clocks are never compared. Each side measures
/// on its own clock: the node shortens the durations, and the leader lengthens them.
package struct SessionTiming: Hashable, Sendable {
    /// T: a session that is not renewed for this long expires. Whole milliseconds.
    package var timeout: Duration
    /// H: how long the leases of an expired session wait. Whole milliseconds.
    package var holdDown: Duration
    /// Maximum clock rate error in either direction, in thousandths.
    package var driftPermille: Int64

    package init(
        timeout: Duration = .seconds(4), holdDown: Duration = .seconds(3), driftPermille: Int64 = 50
    ) {
        self.timeout = timeout
        self.holdDown = holdDown
        self.driftPermille = driftPermille
    }

    /// `renewalMax` of the shortest T that may be set, 2 s.
    package static let renewalLeast = Duration.milliseconds(500)

    /// Maximum interval between renewals; three of them may be lost.
    package var renewalMax: Duration { self.timeout / 4 }

    /// Maximum guard time G for the final dot. The other half of T is left for transactions.
    package var guardMax: Duration { self.timeout / 2 }

    /// The holder's leases lapse after this, counted from the renewal that it sent last.
    package var holderTimeout: Duration { self.timeout.scaled(permille: 1000 - self.driftPermille) }

    /// The leader expires the session this long after the last renewal arrived. By then even a
    /// partitioned holder knows that its leases have lapsed.
    package var leaderTimeout: Duration { self.timeout.scaled(permille: 1000 + self.driftPermille) }

    /// By default, a node that is only silent keeps its leases for this long after its session has
    /// expired. It then survives a fault of 20 s, and a lost machine's mail moves within 35 s.
    package static let silence = Duration.seconds(27)

    /// A holder without renewals waits this long for the answers to its final dots, measured like
    /// `holderTimeout`. By then, other nodes may have sent the mail again.
    package var holderEnd: Duration { self.holderTimeout + max(self.holdDown, Self.silence) }

    /// After this time, measured like `leaderTimeout`, the leader gives the session's connections
    /// to others. Only those past their final dot may still be open.
    package var leaderEnd: Duration {
        (self.timeout + self.holdDown).scaled(permille: 1000 + self.driftPermille)
    }

    // Format: ms T, ms H, varint drift.

    package func encode(into writer: inout ByteWriter) {
        writer.milliseconds(self.timeout)
        writer.milliseconds(self.holdDown)
        writer.varint(UInt64(self.driftPermille))
    }

    package init(from reader: inout ByteReader) throws(CodecError) {
        self.init(
            timeout: try reader.milliseconds(), holdDown: try reader.milliseconds(),
            driftPermille: Int64(try reader.count(atMost: 500)))
    }
}
