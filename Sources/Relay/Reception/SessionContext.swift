// SessionContext.swift - state shared by all SMTP sessions of one listener.

import Admission
import Logging
import MailPolicy
import Networking
import NodeAPI
import OpenSSL
import Primitives
import SMTP
import Settings
import Synchronization

/// Limits enforced by `SessionHandler`. Protocol limits are in `ServerLimits`.
struct SessionLimits: Sendable {
    var sessions: Int
    var sessionsPerAddress: Int
    var idle: Duration
    var session: Duration
    var earlyTalkerDelay: Duration
    /// Timeout for the complete TLS handshake.
    var handshake = Duration.seconds(30)
    /// Timeout from MAIL to the final dot, even if the client is active. For comparison, clients
    /// wait 5 min for a RCPT reply and 3 min per data block (RFC 5321 §4.5.3.2).
    var transaction = Duration.seconds(3600)
    /// Content bytes that extend the transaction timeout by one second. A client with a higher
    /// average rate never reaches that timeout.
    var bytesPerSecond: UInt64 = 1000
    /// Descriptors from this number on are for the node itself (`FileQuota`).
    var files: Int32

    /// - Parameter files: this process's file descriptor budget.
    init(_ relay: Settings.Relay, files: FileQuota) {
        self.sessions = relay.maxSessions
        self.sessionsPerAddress = relay.maxSessionsPerAddress
        self.idle = relay.idleTimeout
        self.session = relay.sessionTimeout
        self.earlyTalkerDelay = relay.earlyTalkerDelay
        self.files = Int32(clamping: files.clients)
    }

    /// The timeout of a transaction that has received `bytes` of content.
    func transaction(bytes: UInt64) -> Duration {
        self.transaction + .seconds(Int(clamping: bytes / self.bytesPerSecond))
    }

    /// Whether this connection uses a file descriptor reserved for the node.
    func isBeyondFiles(_ descriptor: Int32?) -> Bool {
        descriptor.map { $0 >= self.files } ?? false
    }
}

/// What the `SessionRules` of all listeners are made of, besides the settings.
struct NodeRules: Sendable {
    var signIn: SignInPolicy
    var admission: AdmissionRules
    var dovecot: Dovecot?
}

/// The rules that a reload swaps atomically. A class, so reading it copies only one reference.
final class SessionRules: Sendable {
    let listener: ListenerPolicy
    let signIn: SignInPolicy
    /// With this listener's filters.
    let admission: AdmissionRules
    private let withAuth: ServerOptions
    private let withoutAuth: ServerOptions
    let limits: SessionLimits
    let dovecot: Dovecot?
    private let fronts: [AddressRange]

    /// The cluster's first user brings AUTH without a reload.
    var options: ServerOptions { self.signIn.hasUsers ? self.withAuth : self.withoutAuth }

    var authOffer: AuthOffer {
        // With SCRAM, the server must prove that it knows the password.
        if self.listener.acceptsAnyLogin { return .passwords }
        return self.dovecot?.offer ?? self.signIn.authOffer
    }

    /// Whether the client may relay to any domain without AUTH.
    func trusts(_ caller: Caller) -> Bool { self.listener.range(trusting: caller) != nil }

    /// Nil: that of the certificates' context, which is TLS 1.2.
    func minimumTLS(for caller: Caller) -> TLSVersion? {
        if self.listener.allowsOldTLS(caller) { return .tls10 }
        return self.listener.settings.minimumTLS == .tls13 ? .tls13 : nil
    }

    func allowsXClient(_ caller: Caller) -> Bool {
        !self.fronts.isEmpty && caller.mayBeTrusted
            && self.fronts.contains { $0.contains(caller.address) }
    }

    init(_ settings: Settings, _ listener: Settings.Listener, _ shared: NodeRules) {
        self.signIn = shared.signIn
        self.admission = shared.admission.narrowed(to: listener)
        self.dovecot = shared.dovecot
        self.fronts = listener.xclientTrusted
        self.limits = SessionLimits(
            settings.relay,
            files: FileQuota(
                deliveries: settings.delivery.connections, api: settings.api.connections))
        self.listener = ListenerPolicy(listener, settings.relay, isHost: ContainerHost().contains)
        let (hostname, limits) = (settings.node.hostname, shared.admission.policy.limits)
        self.withAuth = self.listener.options(hostname: hostname, limits: limits, hasUsers: true)
        self.withoutAuth = self.listener.options(
            hostname: hostname, limits: limits, hasUsers: false)
    }
}

/// A listener's TLS and PROXY configuration. Open connections keep the one they started with.
struct ListenerTransport: Sendable {
    /// Nil: no TLS.
    var certificates: CertificateStore?
    /// TLS begins with the connection.
    var isImplicit = false
    /// Each connection begins with a PROXY header; nil: none does.
    var proxy: ProxyTrust?
}

/// One per listener.
final class SessionContext: Sendable {
    let admission: AdmissionService
    let limiter: SessionLimiter
    let authenticator: Authenticator
    let meters: ReceptionMeters
    let log: Logger
    let transcripts: TranscriptRecorder?
    /// A reload has closed the listener.
    let isRetired = Atomic<Bool>(false)
    private let state: Mutex<(rules: SessionRules, transport: ListenerTransport)>

    init(
        admission: AdmissionService, limiter: SessionLimiter, authenticator: Authenticator,
        meters: ReceptionMeters, log: Logger, transport: ListenerTransport = ListenerTransport(),
        rules: SessionRules
    ) {
        self.admission = admission
        self.limiter = limiter
        self.authenticator = authenticator
        self.meters = meters
        self.log = log
        self.transcripts = admission.intake.transcripts
        self.state = Mutex((rules, transport))
    }

    var intake: any MessageIntake { self.admission.intake }  // existential: the node's, or a test's

    /// For the status, in case a client has relayed from there before PROXY was required.
    func count(_ refusal: ProxyRefusal, from peer: IPAddress) {
        self.admission.meter.refuse(
            OfferingClient(.smtp, peer, name: nil), "PROXY protocol: \(refusal.rawValue)")
    }

    /// The rules for new SMTP sessions.
    var currentRules: SessionRules { self.state.withLock { $0.rules } }

    /// The TLS and PROXY configuration for new connections.
    var currentTransport: ListenerTransport { self.state.withLock { $0.transport } }

    func use(_ rules: SessionRules) { self.state.withLock { $0.rules = rules } }

    func use(_ transport: ListenerTransport) { self.state.withLock { $0.transport = transport } }
}
