// HostCircuitBreaker.swift - which next hosts this node passes over in favour of their fallbacks.
//
// Takes     hosts that could not be reached, and hosts that have answered; the time.
// Gives     for each lease part, whether it skips a host.
// Why       a host that drops packets costs a time-out for each try. So only one lease part in a
//           while waits for it, and the others go on to the fallback.
// Durable   nothing: every node finds out for itself.

import Primitives

struct HostCircuitBreaker {
    enum Limit {
        /// Between two tries of a host that is passed over.
        static let pause = Duration.seconds(60)
        /// Hosts that are remembered. A full table is cleared.
        static let hosts = 10_000
    }

    private var nextTries: [String: Instant] = [:]

    mutating func open(for host: String, at now: Instant) {
        if self.nextTries.count >= Limit.hosts { self.nextTries = [:] }
        self.nextTries[host] = now + Limit.pause
    }

    mutating func close(for host: String) { self.nextTries[host] = nil }

    mutating func skips(_ host: String, at now: Instant) -> Bool {
        guard let next = self.nextTries[host] else { return false }
        guard now >= next else { return true }
        // After a time without mail, the old failure says nothing about the host.
        self.nextTries[host] = now - next < Limit.pause ? now + Limit.pause : nil
        return false
    }
}
