// FinalDot.swift - polling schedule that delays the final write of a large message.
//
// Takes     whether the kernel still holds unacknowledged bytes for the connection.
// Gives     send, poll again, or give up.
// Never     clocks, sockets: ClientConnection has those.
// Standard  RFC 9293 §3.8 (what is acknowledged is at the peer), RFC 5321 §4.5.3.2.5.

import Primitives

/// The wait between the last slice of a large message and its final write. The TCP user timeout
/// starts with the dot only if the peer has acknowledged all earlier bytes.
package struct AcknowledgementWait: Equatable, Sendable {
    package enum Limit {
        /// First polling interval; doubles after each poll.
        package static let firstPause = Duration.milliseconds(1)
        /// Maximum polling interval.
        package static let longestPause = Duration.milliseconds(50)
        /// Maximum polls. They last slightly longer than the three-minute data block timeout
        /// (RFC 5321 §4.5.3.2.5), which normally ends the wait first.
        package static let looks = 4_000
    }
    package enum Step: Equatable, Sendable {
        case go
        case lookAgain(after: Duration)
        case giveUp
    }
    private var looks = 0
    private var pause = Limit.firstPause

    package init() {}

    /// - Parameter isIdle: nothing that was written is unsent or unacknowledged.
    package mutating func look(isIdle: Bool) -> Step {
        self.looks += 1
        if isIdle { return .go }
        guard self.looks < Limit.looks else { return .giveUp }
        defer { self.pause = min(self.pause + self.pause, Limit.longestPause) }
        return .lookAgain(after: self.pause)
    }
}
