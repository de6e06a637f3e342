// ServerFailover.swift - chooses which DNS server a query tries next.
//
// Takes     timeouts and failures of servers, identified by their index in the settings.
// Gives     the index of the next server, or that all have failed.
// Never     sees answers: the first valid answer from any server ends the query.
// Standard  resolv.conf(5): servers in their order, the next one only if the one before fails.

import Primitives

struct ServerFailover: Equatable {
    enum Step: Equatable {
        case ask(Int)
        /// A server may still answer.
        case wait
        case giveUp
    }
    enum Limit {
        /// Attempts per query, to allow for packet loss. With more servers, each gets one attempt.
        static let attempts = 4
    }

    /// Server indexes in the order to try them.
    private let order: [Int]
    private var attempts = 0
    private var failed: Set<Int> = []
    private var asked: Set<Int> = []
    /// The position in `order` of the last server queried.
    private var last = -1

    init(_ order: [Int]) { self.order = order }

    /// Call for the first attempt, and whenever `Resolver.Limits.failoverDelay` passes unanswered.
    mutating func next() -> Step {
        guard self.failed.count < self.order.count else { return .giveUp }
        guard self.attempts < max(Limit.attempts, self.order.count) else { return .wait }
        repeat {
            self.last = (self.last + 1) % self.order.count
        } while self.failed.contains(self.order[self.last])
        self.attempts += 1
        self.asked.insert(self.order[self.last])
        return .ask(self.order[self.last])
    }

    /// A server cannot be reached, or answered with an error; it is not asked again.
    mutating func serverFailed(_ place: Int) -> Step {
        self.failed.insert(place)
        guard self.failed.count < self.order.count else { return .giveUp }
        // All others have been asked too, and may still answer.
        return self.asked.union(self.failed).count == self.order.count ? .wait : self.next()
    }
}

/// Tracks whether a server responds. An unresponsive server is tried last, so that it delays only a
/// few queries.
///
///     question ─ silence ─▶ suspected ─ trial ─ silence ─▶ resting ─ every `rest` a trial
///
/// A trial is a probe that any server can answer. An ordinary timeout proves nothing, because the
/// name's authoritative servers may be down. Any response marks the server healthy.
struct ServerHealth: Equatable {
    enum Limit {
        static let rest = Duration.seconds(10)
    }
    private enum State: Equatable {
        case well
        case suspected
        case resting(until: Instant)
    }

    private var state = State.well
    private var lastHeard = Instant.zero

    var isResting: Bool {
        if case .resting = self.state { return true }
        return false
    }

    mutating func heard(at now: Instant) {
        self.lastHeard = now
        self.state = .well
    }

    /// Sending failed. That causes no delay, so the server keeps its position.
    mutating func failed() {
        if self.state == .suspected { self.state = .well }
    }

    /// Records a timeout of the query sent at `sent`. Returns true if a trial should start.
    mutating func unanswered(since sent: Instant, isTrial: Bool, at now: Instant) -> Bool {
        guard self.lastHeard <= sent else { return false }
        if isTrial {
            self.state = .resting(until: now + Limit.rest)
            return false
        }
        guard self.state == .well else { return false }
        self.state = .suspected
        return true
    }

    /// True once per `Limit.rest` while the server is resting.
    mutating func needsTrial(at now: Instant) -> Bool {
        guard case .resting(let end) = self.state, end <= now else { return false }
        self.state = .resting(until: now + Limit.rest)
        return true
    }
}
