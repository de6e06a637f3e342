// IntakeBreaker.swift - a circuit breaker: open while this node refuses mail that others accept.
//
// Takes     one sample of the nodes' totals a second; the results of probes.
// Gives     whether to fail /readyz. The node still takes any mail that it can.
// Never     opens for what one sender can bring about, such as a filter's verdicts on its mail.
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

    package enum Action: Equatable {
        case wait
        /// Probe, and call `confirmFault` if that fails.
        case check
        /// Probe, and call `beginTrial` if that succeeds.
        case probe
    }

    private var refusingSeconds = 0
    /// Nil while it is closed.
    private var openSeconds: Int?
    /// It has been open, and no mail was accepted since.
    private var isOnTrial = false
    private var lastAge = 0
    /// The present refusals are known to be the node's fault.
    private var isConfirmed = false

    package init() {}

    package var isOpen: Bool { self.openSeconds != nil }

    /// - Parameter peers: those that are ready for mail.
    package mutating func record(_ own: Totals, peers: [Totals]) -> Action {
        let better = peers.filter { !$0.refusesAll }
        if own.secondsSinceAccepted < self.lastAge || better.isEmpty { self = Self() }
        self.lastAge = own.secondsSinceAccepted
        self.refusingSeconds = own.refusesAll ? self.refusingSeconds + 1 : 0
        if !own.refusesAll { self.isConfirmed = false }
        guard let seconds = self.openSeconds.map({ $0 + 1 }) else {
            // Mail that a peer accepted earlier says nothing: it may have the same fault by now.
            let isWorse = better.contains { $0.secondsSinceAccepted < self.refusingSeconds }
            if isWorse, self.isConfirmed { self.openSeconds = 0 }
            let isDue = !better.isEmpty && self.refusingSeconds % Self.probeSeconds == 1
            return isDue && !self.isConfirmed ? .check : .wait
        }
        self.openSeconds = seconds
        guard !own.refusesAll, !self.isOnTrial || seconds >= Self.retrySeconds else { return .wait }
        if seconds >= Self.openSecondsMax { self.beginTrial() }
        return self.isOpen && seconds.isMultiple(of: Self.probeSeconds) ? .probe : .wait
    }

    /// Call when something shows that no single sender explains the refusals.
    package mutating func confirmFault() { self.isConfirmed = true }

    /// Call when a probe has succeeded.
    package mutating func beginTrial() {
        if self.openSeconds.take() != nil { self.isOnTrial = true }
    }
}
