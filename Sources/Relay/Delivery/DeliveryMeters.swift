// DeliveryMeters.swift - delivery metrics; handles are created once.

import Metrics
import NIOCore
import SMTP
import Synchronization

/// Shared by all loops.
final class DeliveryMeters: Sendable {
    private let delivered = Counter(label: "posthouse_delivered_total")
    private let deferred = Counter(label: "posthouse_deferred_total")
    private let failed = Counter(label: "posthouse_failed_total")
    private let open = Gauge(label: "posthouse_delivery_connections")
    private let refusals = ReplyClass.allCases.map {
        Counter(label: "posthouse_refusals_total", dimensions: [("class", $0.label)])
    }
    /// Open connections per loop.
    private let counts = Mutex<[ObjectIdentifier: (open: Int, idle: Int)]>([:])

    /// One recipient's verdict.
    func count(_ kind: Verdict.Kind) {
        switch kind {
        case .delivered, .relayed, .stored: self.delivered.increment()
        case .deferred: self.deferred.increment()
        case .failed: self.failed.increment()
        }
    }

    func count(_ refusal: ReplyClass) { self.refusals[Int(refusal.rawValue)].increment() }

    /// - Returns: the total across all loops.
    func connections(_ slots: ConnectionSlots, on loop: any EventLoop) -> (open: Int, idle: Int) {
        let own = (open: slots.taken, idle: slots.idleCount)
        let sum = self.counts.withLock { counts in
            counts[ObjectIdentifier(loop)] = own
            return counts.values.reduce((open: 0, idle: 0)) {
                ($0.open + $1.open, $0.idle + $1.idle)
            }
        }
        self.open.record(sum.open)
        return sum
    }
}
