// RootCheck.swift - decides when to test whether the DNS servers pass DNSSEC signatures on.
//
// Takes     lookups, servers' answers, the result of a test, the time.
// Gives     when a test begins. Lookups that need validation wait for its result.
// Never     leaves `passed`: an attacker who strips signatures must not switch DANE off.

import Primitives

struct RootCheck: Equatable {
    enum Limit {
        /// Enough for three queries that each meet a silent first server.
        static let time = Duration.seconds(8)
    }
    enum Verdict: Equatable {
        case passed, failed
        /// No server has answered anything yet, so the failure proves nothing.
        case unreached
    }
    private enum State: Equatable {
        case unwanted
        case due(Instant)
        case running(until: Instant)
        case unreached
        case passed
    }

    private var state: State
    private var wasAnswered = false
    private var pauses = Backoff(from: .seconds(30), to: .seconds(900))

    init(isWanted: Bool) { self.state = isWanted ? .due(.zero) : .unwanted }

    var hasPassed: Bool { self.state == .passed }

    /// When the running test has failed; nil if none runs.
    var deadline: Instant? { if case .running(let end) = self.state { end } else { nil } }

    /// A lookup could use validation. Returns true if a test begins.
    mutating func lookup(at now: Instant) -> Bool {
        guard case .due(let time) = self.state, now >= time else { return false }
        self.state = .running(until: now + Limit.time)
        return true
    }

    /// A server gave records or denied them. Returns true if a test begins.
    mutating func answered(at now: Instant) -> Bool {
        self.wasAnswered = true
        guard self.state == .unreached else { return false }
        self.state = .running(until: now + Limit.time)
        return true
    }

    mutating func end(isSecure: Bool, at now: Instant) -> Verdict {
        if isSecure {
            self.state = .passed
            return .passed
        }
        guard self.wasAnswered else {
            self.state = .unreached
            return .unreached
        }
        self.state = .due(now + self.pauses.next())
        return .failed
    }
}
