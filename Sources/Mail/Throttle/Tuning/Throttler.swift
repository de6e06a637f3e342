// Throttler.swift - spaces one node's messages so that all nodes together obey a rate.
//
// A provider counts the messages of a source address, whichever node sends them. Asking the leader
// before each message would stop all mail during an election. So the leader divides the rate into
// 1,000 parts, and each node spaces its own messages evenly according to the parts that it holds.
//
// A configured ("stated") rate of M messages in a period W must not be exceeded in any window. If k
// nodes have the source address, a node with the fraction f of the parts sends f (M - k + 1)
// messages in W + 1 s. In any window, each node is less than one message ahead of its fraction, so
// all nodes together send at most M. The extra second covers late timers, and messages that take
// longer to arrive. A period below a minute is first scaled up to a minute.
//
// For example, three nodes with a limit of 600 messages a minute send 598 messages in 61 seconds. A
// node with 500 parts begins a message every 204 ms.
//
// See       Docs/Internals/Delivery.md, "Why a stated limit holds".

package import Primitives
package import Settings

package struct Throttler: Sendable {
    /// The nodes divide a rate in this many parts.
    package static let parts = 1000
    /// A message that begins this late does not delay the next one.
    private static let catchUp = Duration.milliseconds(100)
    /// The margin allows for `catchUp`, and for messages that take longer than others to arrive.
    private static let margin = Duration.seconds(1)
    /// A rate per second is enforced per minute, with the messages evenly spread.
    private static let leastWindow = Duration.seconds(60)

    /// This time lies between two messages. It is zero without a limit, and nil while this node has
    /// no part of the rate.
    package private(set) var interval: Duration? = .zero
    /// The next message may begin at this time. It is nil while this node has no part of the rate.
    package private(set) var due: Instant? = .zero
    /// The node must still wait for this fraction of an interval once it has a part again.
    private var debt = 0.0
    /// After `at` plus `window`, the last message is in no window any more.
    private var last: (at: Instant, window: Duration) = (.zero, .zero)

    package init() {}

    /// A wait that has begun goes on at the new speed, and stands still without a part. So a node
    /// gains nothing from the time in which others held the rate.
    ///
    /// - Parameters:
    ///   - stated: the rate that must not be exceeded in any window.
    ///   - nodes: the number of nodes that may send.
    package mutating func use(
        _ rate: Settings.Rate?, stated: Settings.Rate?, parts: Int, nodes: Int, at now: Instant
    ) {
        var seconds = rate.map { $0.per.inSeconds / Double($0.count) } ?? 0
        self.last.window = rate.map { max($0.per, Self.leastWindow) } ?? .zero
        if let stated {
            let window = max(stated.per, Self.leastWindow)
            // Each node may be one message ahead of its even part.
            let count = Double(stated.count) * (window / stated.per) - Double(max(0, nodes - 1))
            seconds = max(seconds, (window + Self.margin).inSeconds / max(1, count))
            self.last.window = window + Self.margin
        }
        let stretch = Double(Self.parts) / Double(max(1, min(parts, Self.parts)))
        var interval: Duration? = .nanoseconds(
            Int64((min(seconds * stretch, 1e9) * 1e9).rounded(.up)))
        if parts == 0, rate != nil { interval = nil }
        guard interval != self.interval else { return }
        if let due, let old = self.interval {
            self.debt = old > .zero ? max(0, (due - now) / old) : 0
        }
        self.interval = interval
        self.due = interval.map { now + $0 * self.debt }
    }

    /// A message begins. It must be due.
    package mutating func begin(at now: Instant) {
        guard let interval, interval > .zero, let due else { return }
        self.due = max(due, now - Self.catchUp) + interval
        self.last.at = now
    }

    /// The message that has begun last is not sent after all, so another one may have its turn.
    package mutating func cancel() {
        guard let interval, let due else { return }
        self.due = due - interval
    }

    /// Returns whether a new throttler would obey the rate as well as this one.
    package func mayForget(at now: Instant) -> Bool {
        now >= self.last.at + self.last.window || self.due.map { $0 <= now } ?? (self.debt == 0)
    }
}
