// Pacer.swift - spaces one node's messages so that all nodes together keep a rate.
//
// Takes     the cluster's rate and this node's part of it; the time.
// Gives     when the next message may begin; the rate that was reached.
// See       Docs/Design/Pace.md, "Why a stated rate holds".

package import Primitives
package import Settings

package struct Pacer: Sendable {
    /// The nodes divide a rate in this many parts.
    package static let parts = 1000
    /// A message that begins this late does not delay the next one.
    private static let catchUp = Duration.milliseconds(100)
    /// For `catchUp`, and for messages that take longer than others to arrive.
    private static let margin = Duration.seconds(1)
    /// A rate per second is kept per minute, evenly spread.
    private static let leastWindow = Duration.seconds(60)

    /// Between two messages; zero: no limit; nil: this node has no part of the rate.
    package private(set) var interval: Duration? = .zero
    private var last: Instant?
    /// Accepted messages of this half minute and of the one before.
    private var recent: (start: Instant, count: Int)?
    private var before: (start: Instant, count: Int)?

    package init() {}

    /// - Parameters:
    ///   - isStated: the rate must not be exceeded in any window.
    ///   - nodes: how many may send.
    package mutating func use(_ rate: Settings.Rate?, isStated: Bool, parts: Int, nodes: Int) {
        guard let rate else {
            self.interval = .zero
            return
        }
        guard parts > 0 else {
            self.interval = nil
            return
        }
        var window = max(rate.per, Self.leastWindow).inSeconds
        var count = Double(rate.count) * window / rate.per.inSeconds
        if isStated {
            // Each node may be one message ahead of its even part.
            count = max(1, count - Double(max(0, nodes - 1)))
            window += Self.margin.inSeconds
        }
        let seconds = window / count * Double(Self.parts) / Double(min(parts, Self.parts))
        self.interval = .nanoseconds(Int64(min(seconds, 1e9) * 1e9) + 1)
    }

    /// When the next message may begin; nil: not until this node has a part of the rate.
    package var due: Instant? {
        self.interval.map { interval in self.last.map { $0 + interval } ?? .zero }
    }

    /// A message begins. It must be due.
    package mutating func begin(at now: Instant) {
        self.last = self.last == nil ? now : max(self.due ?? now, now - Self.catchUp)
    }

    package mutating func accepted(at now: Instant) {
        if self.recent.map({ now - $0.start >= .seconds(30) }) ?? true {
            self.before = self.recent.flatMap { now - $0.start < .seconds(60) ? $0 : nil }
            self.recent = (now, 0)
        }
        self.recent?.count += 1
    }

    /// Messages per hour that the site has lately accepted from this node.
    package func reached(at now: Instant) -> Double {
        guard let recent else { return 0 }
        let count = Double(recent.count + (self.before?.count ?? 0))
        return count * 3600 / max(1, (now - (self.before ?? recent).start).inSeconds)
    }
}
