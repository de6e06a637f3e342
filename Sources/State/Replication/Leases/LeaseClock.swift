// LeaseClock.swift - tracks how long the leases of this node's session remain valid.
//
// Takes     the send times of renewals that the leader has confirmed.
// Gives     whether a transaction may begin, whether a final dot may still be sent.
// Limits    session timeout (T), guard time (G) and clock drift. Measured on CLOCK_BOOTTIME and
//           checked before each action.

package import MailQueue
package import Primitives

/// The holder's side of the session timeout: leases last 0.95 T from when a renewal was *sent*.
package struct LeaseClock: Sendable {
    /// The default renewal interval.
    package static let renewal = Duration.milliseconds(400)
    /// The default G: lease time that must remain before the final dot is sent.
    package static let guardTime = Duration.seconds(1)

    /// Timing of this node's session.
    package private(set) var timing = SessionTiming()
    private var renewedAt: Instant?

    package init() {}

    /// Starts a node session. Its leases become valid with the first confirmed renewal.
    package mutating func begin(_ timing: SessionTiming) {
        self.timing = timing
        self.renewedAt = nil
    }

    /// The leader has answered the renewal that was sent at `instant`.
    package mutating func renewed(sentAt instant: Instant) {
        self.renewedAt = max(instant, self.renewedAt ?? instant)
    }

    /// The node session is closed or storage has failed.
    package mutating func end() { self.renewedAt = nil }

    /// When the leases lapse; nil without a confirmed renewal.
    package var lapsesAt: Instant? { self.renewedAt.map { $0 + self.timing.holderTimeout } }

    /// A new outbound transaction may begin.
    package func mayBegin(at now: Instant) -> Bool {
        guard let end = self.lapsesAt else { return false }
        return now < end
    }
}
