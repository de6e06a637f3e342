// ConnectionTimes.swift - how many messages a connection carries while another one opens.

import NIOCore

/// Moving averages for one source address at one provider.
struct ConnectionTimes {
    private enum Guess {
        /// Opening with STARTTLS takes six round trips, and a message one or two.
        static let messages = 4
        static let messagesMax = 6
        /// A connection that shows no progress for this long is not waited for.
        static let stallTimeoutMax = TimeAmount.seconds(1)
    }

    private var opening: Int64?
    private var transaction: Int64?

    mutating func opened(after time: TimeAmount) { Self.add(time, to: &self.opening) }
    mutating func finished(after time: TimeAmount) { Self.add(time, to: &self.transaction) }

    private static func add(_ time: TimeAmount, to average: inout Int64?) {
        average = (3 * (average ?? time.nanoseconds) + time.nanoseconds) / 4
    }

    var hasOpened: Bool { self.opening != nil }

    var messagesPerOpening: Int {
        guard let opening, let transaction else { return Guess.messages }
        return min(Guess.messagesMax, Int((opening + transaction / 2) / max(1, transaction)))
    }

    /// How long a connection may take to open, or for one message, before it counts as stalled.
    var stallTimeout: TimeAmount {
        min(
            Guess.stallTimeoutMax,
            self.opening.map { .nanoseconds(2 * $0) } ?? Guess.stallTimeoutMax)
    }
}
