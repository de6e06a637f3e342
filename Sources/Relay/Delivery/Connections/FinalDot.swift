// FinalDot.swift - when the final write of a message leaves, and how long TCP may retransmit it.
//
// The final dot ends a message in SMTP. It must not reach the host after this node's lease has
// ended, because another node may then send the message too. The dot is therefore sent with a TCP
// user timeout that ends with the lease. That timeout must not also cover earlier bytes of the
// message, so the connection first polls the kernel until the host has acknowledged them all.
//
// For example, the last slice of a message is acknowledged after 20 ms. The connection polls after
// pauses of 1, 2, 4, 8 and 16 ms, and then sends the dot. These types only compute the times.
// ClientConnection has the clock and the socket.
//
// Standard  RFC 9293 §3.8 (what is acknowledged is at the peer), RFC 5321 §4.5.3.2.5.

package import NIOCore
import Primitives

/// The TCP user timeout of a final write, which grows with each renewal of the lease.
///
/// For example, the uplink fails when a dot is written with 3.5 s of lease time left. A second
/// later the lease again has 3.5 s left, so the timeout becomes 4.5 s. If the process then freezes,
/// the kernel still stops in time.
package struct DotGuard: Sendable {
    /// Bounds the delay on a path that never carries the write, such as one with a wrong MTU.
    package static let timeoutMax = Duration.seconds(30)

    private let writtenAt: NIODeadline
    /// Counted from the write, as the kernel does.
    package private(set) var timeout: Duration

    package init(writtenAt: NIODeadline, leaseTime: Duration) {
        self.writtenAt = writtenAt
        self.timeout = min(leaseTime, Self.timeoutMax)
    }

    /// Never shortens the timeout, since a confirmed renewal stays valid.
    ///
    /// - Returns: false if the time is over.
    package mutating func extend(_ now: NIODeadline, leaseTime: Duration) -> Bool {
        let waited = Duration(now - self.writtenAt)
        self.timeout = max(self.timeout, min(waited + leaseTime, Self.timeoutMax))
        return waited < self.timeout
    }
}

/// The wait between the last slice of a large message and its final write. The TCP user timeout
/// starts with the dot only if the peer has acknowledged all earlier bytes.
package struct AcknowledgementWait: Equatable, Sendable {
    package enum Limit {
        /// The wait ends after this many polls. They last slightly longer than the three-minute
        /// data block timeout (RFC 5321 §4.5.3.2.5), which normally ends the wait first.
        package static let looks = 4_000
    }
    package enum Step: Equatable, Sendable {
        case go
        case lookAgain(after: Duration)
        case giveUp
    }
    private var looks = 0
    private var pauses = Backoff(from: .milliseconds(1), to: .milliseconds(50))

    package init() {}

    /// - Parameter isIdle: nothing that was written is unsent or unacknowledged.
    package mutating func look(isIdle: Bool) -> Step {
        self.looks += 1
        if isIdle { return .go }
        guard self.looks < Limit.looks else { return .giveUp }
        return .lookAgain(after: self.pauses.next())
    }
}
