// ConnectionTLS.swift - prepares a connection's handshake, and learns from its result.
//
// A resumed session saves most of a handshake's cost, but some hosts fail with it. For example, a
// host hangs up when it is offered a ticket. The next connection then makes a full handshake, and
// only if that fails too may opportunistic TLS fall back to plain text.

import NIOCore
import Networking
import OpenSSL
import SMTP

final class ConnectionTLS {
    /// A handshake whose session may be kept. It lasts until the SMTP session is open.
    private struct Resumption {
        let tls: TLSConnection
        let key: TLSSessionCache.SessionKey
        let offered: TLSSessionCache.Session?
    }

    private let contact: HostContact
    private var resumption: Resumption?

    init(_ contact: HostContact) { self.contact = contact }

    private var owner: DeliveryLoop { self.contact.owner }
    private var host: PlannedHost { self.contact.host }

    func make() throws(OpenSSLError) -> TLSConnection {
        let level = self.contact.options.tls
        let hostOptions = self.contact.destination.hostOptions
        let tls = try self.owner.trust.connection(
            verifies: level == .verify, host: self.host, identity: hostOptions.identity,
            authority: hostOptions.authority,
            log: self.owner.log)
        if let minimum = hostOptions.minimumTLS {
            try tls.set(minimum: minimum)
            // Other routes to the host must not resume a weak session.
            if minimum < .tls12 { return tls }
        }
        // A session would go on using a client certificate that has been replaced. It would also
        // carry the word of one route's authority to another route.
        guard hostOptions.identity == nil, hostOptions.authority == nil,
            !self.owner.hostQuirks.knows(.breaksResumption, of: self.host, self.owner.now)
        else { return tls }
        let key = TLSSessionCache.SessionKey(
            self.host, level, from: self.contact.sendingIP.address)
        let now = self.owner.now
        let offered =
            self.isResumptionStalled(now)
            ? nil : self.owner.tlsSessions.session(for: key, now)
        if let offered { tls.resume(offered.tls) }
        self.resumption = Resumption(tls: tls, key: key, offered: offered)
        return tls
    }

    /// Whether another connection to the host hangs since it has offered a session. A ticket makes
    /// the first message larger, which some hosts never answer.
    private func isResumptionStalled(_ now: NIODeadline) -> Bool {
        self.contact.sendingIP.connections.contains {
            $0.tls.resumption?.offered != nil && $0.host.address == self.host.address
                && now >= $0.takenAt
                    + self.contact.destination.growth.stallTimeout(of: self.contact.sendingIP)
        }
    }

    /// Call after a reply: TLS 1.3 sends its tickets after the handshake.
    func keepSession() {
        guard let used = self.resumption.take(), let session = used.tls.session else { return }
        let now = self.owner.now
        let earlier = used.tls.isResumed ? used.offered?.provenAt : nil
        self.owner.tlsSessions.keep(
            .init(tls: session, provenAt: earlier ?? now), for: used.key, now)
    }

    /// Whether the offered session may have caused the failure. The host then gets a full
    /// handshake, before anything falls back to plain text or to another host.
    func blamesResumption(for failure: ClientFailure) -> Bool {
        guard self.resumption?.offered != nil, failure.speaker == .us,
            [.handshake, .greeting, .hello].contains(failure.stage)
        else { return false }
        self.owner.hostQuirks.note(.breaksResumption, of: self.host, self.owner.now)
        return true
    }

    /// Records what the failure reveals about opportunistic TLS at this host.
    func note(_ failure: ClientFailure, isUnderTLS: Bool) {
        let host = self.host.address
        guard self.host.tls?.level ?? self.contact.destination.hostOptions.tls == .may
        else { return }
        let reason = failure.reply.lines.joined(separator: " ")
        if failure.remedy == .sameHostInPlain {
            self.owner.plaintextFallback.handshakeFailed(
                host, at: SystemClock.bootTime(), reason: reason)
        } else if isUnderTLS && failure.stage != .idle && self.contact.transactions == 0 {
            switch failure.speaker {
            case .host: self.owner.plaintextFallback.answered(host)
            case .us: self.owner.plaintextFallback.brokeOff(host, reason: reason)
            }
        }
    }

    static func obstacle(_ failure: TLSFailure) -> TLSObstacle {
        guard case .handshake(let error) = failure, ClientTrust.notGood.contains(error.label)
        else {
            return .handshakeFailed
        }
        return .certificateNotGood
    }
}
