// Shortcuts.swift - TLS sessions to resume, and the hosts at which a shortcut has failed.
//
// Never     offers a session under another name, policy or source address than its first handshake.
// Standard  RFC 8446 §4.6.1 (renewed tickets must not extend a certificate's proof for ever).

import NIOCore
import OpenSSL
import Primitives
import SMTP

/// One for each loop. The order of its rows never matters.
struct Shortcuts {
    enum Limit {
        /// Each holds the host's certificates, about 15 KB. At the limit, the longer unused half is
        /// forgotten.
        static let sessions = 512
        /// From the full handshake.
        static let sessionAge = TimeAmount.minutes(10)
        /// At the limit, the older half is forgotten.
        static let failures = 10_000
        static let failureAge = TimeAmount.hours(24)
    }

    enum Kind { case resumption, chunking }

    /// All that a handshake's result depends on.
    struct SessionKey: Hashable {
        private var host: PlannedHost
        private let level: TLSLevel
        private let source: IPAddress?

        init(_ host: PlannedHost, _ level: TLSLevel, from source: IPAddress?) {
            (self.host, self.level, self.source) = (host, level, source)
            self.host.preference = 0
        }
    }

    struct Session {
        var tls: TLSSession
        /// When the host last showed its certificate.
        let provenAt: NIODeadline
    }

    private struct Failure: Hashable {
        let kind: Kind
        let host: IPAddress
    }

    private var sessions: [SessionKey: (session: Session, usedAt: NIODeadline)] = [:]
    private var failures: [Failure: NIODeadline] = [:]

    func session(for key: SessionKey, _ now: NIODeadline) -> Session? {
        guard let session = self.sessions[key]?.session else { return nil }
        return now - session.provenAt < Limit.sessionAge ? session : nil
    }

    mutating func keep(_ session: Session, for key: SessionKey, _ now: NIODeadline) {
        if self.sessions.count >= Limit.sessions, self.sessions[key] == nil {
            let median = self.sessions.values.map(\.usedAt).sorted()[Limit.sessions / 2]
            self.sessions = self.sessions.filter { $0.value.usedAt > median }
        }
        self.sessions[key] = (session, now)
    }

    mutating func forgetSessions() { self.sessions = [:] }

    /// Frees the keys of sessions that are too old.
    mutating func expire(_ now: NIODeadline) {
        for (key, row) in self.sessions where now - row.session.provenAt >= Limit.sessionAge {
            self.sessions[key] = nil
        }
    }

    func allows(_ kind: Kind, at host: IPAddress, _ now: NIODeadline = .now()) -> Bool {
        self.failures[Failure(kind: kind, host: host)].map { now - $0 >= Limit.failureAge } ?? true
    }

    mutating func noteFailure(of kind: Kind, at host: IPAddress, _ now: NIODeadline = .now()) {
        if self.failures.count >= Limit.failures {
            let median = self.failures.values.sorted()[Limit.failures / 2]
            self.failures = self.failures.filter { $0.value > median }
        }
        self.failures[Failure(kind: kind, host: host)] = now
    }
}
