// IntakeBreaker.swift - a circuit breaker: open while this node refuses mail that others accept.
//
// Takes     one sample of the nodes' totals a second; the results of probes.
// Gives     whether to fail /readyz. The node still takes any mail that it can.
// Why       a balancer sends nothing to such a node, so only a trial can show that it works again.
//           A trial costs clients refusals, so it waits until the node's probe succeeds.

package struct IntakeBreaker: Sendable {
    /// The pause after a trial that has failed.
    package static let retrySeconds = 90
    package static let probeSeconds = 5
    /// A trial begins even without a probe's consent: it may fail for a cause that mail avoids.
    package static let openSecondsMax = 600

    package struct Totals: Sendable {
        package var refusesAll: Bool
        package var secondsSinceAccepted: Int

        package init(refusesAll: Bool, secondsSinceAccepted: Int) {
            self.refusesAll = refusesAll
            self.secondsSinceAccepted = secondsSinceAccepted
        }
    }

    package enum Action: Equatable { case wait, probe }

    private var refusingSeconds = 0
    /// Nil while it is closed.
    private var openSeconds: Int?
    /// It has been open, and no mail was accepted since.
    private var isOnTrial = false
    private var lastAge = 0

    package init() {}

    package var isOpen: Bool { self.openSeconds != nil }

    /// - Parameter peers: those that are ready for mail.
    package mutating func record(_ own: Totals, peers: [Totals]) -> Action {
        let better = peers.filter { !$0.refusesAll }
        if own.secondsSinceAccepted < self.lastAge || better.isEmpty { self = Self() }
        self.lastAge = own.secondsSinceAccepted
        self.refusingSeconds = own.refusesAll ? self.refusingSeconds + 1 : 0
        guard let seconds = self.openSeconds.map({ $0 + 1 }) else {
            // Mail that a peer accepted earlier says nothing: it may have the same fault by now.
            if better.contains(where: { $0.secondsSinceAccepted < self.refusingSeconds }) {
                self.openSeconds = 0
            }
            return .wait
        }
        self.openSeconds = seconds
        guard !own.refusesAll, !self.isOnTrial || seconds >= Self.retrySeconds else { return .wait }
        if seconds >= Self.openSecondsMax { self.beginTrial() }
        return self.isOpen && seconds.isMultiple(of: Self.probeSeconds) ? .probe : .wait
    }

    /// Call when a probe has succeeded.
    package mutating func beginTrial() {
        if self.openSeconds.take() != nil { self.isOnTrial = true }
    }
}
