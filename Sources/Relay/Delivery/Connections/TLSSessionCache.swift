// TLSSessionCache.swift - TLS sessions to resume.
//
// Never     offers a session under another name, policy or source address than its first handshake.
// Standard  RFC 8446 §4.6.1 (renewed tickets must not extend a certificate's proof for ever).

import NIOCore
import OpenSSL
import Primitives
import SMTP

/// One for each loop. The order of its rows never matters.
struct TLSSessionCache {
    enum Limit {
        /// Each holds the host's certificates, about 15 KB. At the limit, the longer unused half is
        /// forgotten.
        static let sessions = 512
        /// From the full handshake.
        static let sessionAge = TimeAmount.minutes(10)
    }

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

    private var sessions: [SessionKey: (session: Session, usedAt: NIODeadline)] = [:]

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
}
