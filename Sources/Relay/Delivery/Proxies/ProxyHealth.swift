// ProxyHealth.swift - what one node knows about one proxy, and whether a failure is the proxy's.
//
// Takes     whether the proxy lets the node in; whether it has reached a host.
// Gives     down (no mail goes through it), doubted (its failures count against no host), or sound.
// Why       a sender chooses the hosts. So no answer about a host may take a proxy out of use.
// See       ProxyWatch (the driver); Docs/Internals/Delivery.md#proxies.

import Primitives

struct ProxyHealth {
    enum Limit {
        /// Destinations that fail in a row before the proxy is doubted: of those that it has
        /// reached before (any, if it has reached none), and of all.
        static let knownFailures = 2
        static let failures = 10
        /// Destinations that are remembered as reached.
        static let remembered = 1000
        /// After a failure, a doubted proxy comes last for this long.
        static let avoidance = Duration.seconds(60)
        /// A doubt ends after this long without a failure.
        static let doubt = Duration.seconds(900)
    }

    /// Why it does not let this node in; nil: it does.
    var outage: String?
    /// Since it last reached a host.
    private(set) var failed: [String] = []
    private var reached: Set<String> = []
    private var lastFailure: (detail: String, at: Instant)?
    private var isSuspect = false

    mutating func reach(_ destination: String) {
        if self.reached.count >= Limit.remembered { self.reached = [] }
        self.reached.insert(destination)
        (self.failed, self.lastFailure, self.isSuspect) = ([], nil, false)
    }

    /// - Parameter isDeclined: the proxy itself says that the host is not the cause.
    mutating func miss(_ destination: String, _ detail: String, isDeclined: Bool, at now: Instant) {
        if let last = self.lastFailure, now - last.at >= Limit.doubt {
            (self.failed, self.isSuspect) = ([], false)
        }
        self.lastFailure = (detail, now)
        if self.failed.count < Limit.failures, !self.failed.contains(destination) {
            self.failed.append(destination)
        }
        let known = self.failed.count { self.reached.isEmpty || self.reached.contains($0) }
        if isDeclined || known >= Limit.knownFailures || self.failed.count >= Limit.failures {
            self.isSuspect = true
        }
    }

    /// Another proxy has reached this destination, so its hosts work.
    mutating func compare(withSuccessAt destination: String) {
        if self.failed.contains(destination) { self.isSuspect = true }
    }

    func isDoubted(at now: Instant) -> Bool { self.isSuspect(within: Limit.doubt, of: now) }
    func isAvoided(at now: Instant) -> Bool { self.isSuspect(within: Limit.avoidance, of: now) }

    private func isSuspect(within time: Duration, of now: Instant) -> Bool {
        self.isSuspect && self.lastFailure.map { now - $0.at < time } == true
    }

    /// For the status, after the proxy's URL; nil: it is sound.
    func fault(at now: Instant) -> String? {
        if let outage { return "cannot be used: \(outage)" }
        guard self.isDoubted(at: now), let lastFailure else { return nil }
        return "reaches no host; the last was \(lastFailure.detail)"
    }
}
