// RouteTrial.swift - tests one next host for `posthouse check route`, and records the dialogue.
//
// An operator wants to know whether a route works before mail depends on it. A separate test client
// could behave differently from real delivery. The trial therefore gives a probe to a real
// `DeliveryLoop`, which finds hosts, applies TLS policies, connects and authenticates as it does
// for mail.
//
// That loop belongs to the trial alone, and has a stand-in for the node. It shares the resolver,
// the TLS trust and policies, and the OAuth tokens with real delivery. It reuses no open connection
// and pauses no host for other mail, and its connections do not count against a provider's limit.
//
// A trial normally ends after the login, and never sends DATA. Only a host that a route names gets
// MAIL and RCPT, and only on request. The report shows a command only if the command is known to
// contain no secret. For example, after a wrong password the report has `AUTH PLAIN (secret)` and
// the host's 535 reply.
//
// A trial is confined to its event loop.

import MailPolicy
import NIOCore
import Networking
import NodeAPI
import OpenSSL
import Primitives
import SMTP
import Settings

final class RouteTrial {
    /// The trial's delivery loop ticks at this interval.
    private static let tickInterval: Duration = .milliseconds(250)
    /// The trial's delivery loop gets this much time to stop.
    private static let stopTime: TimeAmount = .seconds(3)

    enum Limit {
        static let time = TimeAmount.seconds(90)
        /// These time-outs are shorter than for mail, so that the time suffices for several hosts.
        static let connect = Duration.seconds(10)
        static let reply = Duration.seconds(40)
        static let lines = 1000
    }

    /// The step says what the next reply of the host answers.
    private enum Step {
        case opening, login, sender, recipient, rest
    }

    private let owner: DeliveryLoop
    /// If the envelope is nil, the trial ends after the login.
    private let envelope: (sender: String, recipient: String)?
    private var step = Step.opening
    /// This text describes how the connection was opened.
    private var opening = ""
    private let done: (HostReport) -> Void
    private var report: HostReport
    private var timer: Scheduled<Void>?
    private var hasEnded = false

    /// The trial begins at once.
    @discardableResult
    init(
        _ host: NextHost, for mail: TrialMail, on owner: DeliveryLoop,
        _ done: @escaping (HostReport) -> Void
    ) {
        self.report = HostReport(via: host.hop?.settings.viaText ?? "mx")
        (self.owner, self.done) = (owner, done)
        let isRouted = host.hop?.settings.namesHost == true
        self.envelope = mail.offeredRecipient.flatMap { isRouted ? (mail.sender, $0) : nil }
        owner.trial = self
        owner.start(tick: Self.tickInterval)
        self.timer = owner.loop.assumeIsolated().scheduleTask(in: Limit.time) {
            self.report.result = "no result in \(Limit.time.nanoseconds / 1_000_000_000) s"
            self.end()
        }
        // The probe is answered once no host is left. The trial ends in a later task, so that the
        // destination can finish its step.
        var probe = Probe(address: self.envelope?.recipient ?? "postmaster@\(host.domain)") { _ in
            owner.loop.execute { owner.trial?.end() }
        }
        probe.sender = self.envelope?.sender ?? ""
        owner.probe(probe, host, from: mail.pool)
    }

    func note(_ text: String) { self.add(.note, text) }

    private func add(_ kind: HostReport.Line.Kind, _ text: String) {
        if self.report.lines.count < Limit.lines { self.report.lines.append(.init(kind, text)) }
    }

    func found(_ result: HostPlanResult) {
        switch result {
        case .hosts: break
        case .deferred(let reply, _), .failed(let reply), .absent(let reply, _): self.failed(reply)
        }
    }

    func dials(_ connection: ClientConnection) {
        self.step = .opening
        self.report.refused = nil
        let host = connection.host
        let source = connection.sendingIP.address.map { " from \($0)" } ?? ""
        let proxy = connection.contact.proxy.map { " through \($0)" } ?? ""
        let address = host.name.hasPrefix("[") ? "" : " [\(host.address)]"
        let place = host.socket ?? "\(host.name)\(address) port \(host.port)"
        self.note("connecting to \(place)\(source)\(proxy)")
    }

    func sent(_ bytes: ByteBuffer) {
        for line in String(buffer: bytes).split(separator: "\r\n", omittingEmptySubsequences: false)
            .dropLast()
        {
            let words = line.split(separator: " ")
            if words.first == "AUTH" { self.step = .login }
            switch words.first {
            case "EHLO", "HELO", "LHLO", "STARTTLS", "MAIL", "RCPT", "RSET", "QUIT", nil:
                self.add(.sent, String(line))
            case "AUTH" where words.count == 2: self.add(.sent, String(line))
            case "AUTH" where words.count > 2: self.add(.sent, "AUTH \(words[1]) (secret)")
            case _: self.add(.sent, "(secret)")
            }
        }
    }

    func received(_ reply: Reply) {
        let enhanced = reply.enhanced.map { "\($0) " } ?? ""
        for (index, line) in reply.lines.enumerated() {
            let separator = index == reply.lines.count - 1 ? " " : "-"
            self.add(.received, "\(reply.code)\(separator)\(enhanced)\(line)")
        }
        switch self.step {
        case .opening, .rest: break
        case .login: if reply.isPermanent { self.report.refused = .login }
        case .sender where reply.isPositive: self.step = .recipient
        case .sender: self.conclude(.sender, reply)
        case .recipient:
            // A host that only lacks this mailbox does relay.
            let lacksMailbox = reply.enhanced == EnhancedCode(5, 1, 1)
            self.conclude(reply.isPositive || lacksMailbox ? nil : .recipient, reply)
        }
    }

    private func conclude(_ refused: HostReport.Refusal?, _ reply: Reply) {
        guard let (sender, recipient) = self.envelope else { return }
        self.step = .rest
        self.report.works = refused == nil
        self.report.refused = refused
        self.report.result =
            switch refused {
            case nil: "\(self.opening), and relays mail from \(sender)"
            case .sender, .login: "the host refuses the sender \(sender): \(reply.summary)"
            case .recipient:
                "the host refuses mail from \(sender) to \(recipient): \(reply.summary)"
            }
        let owner = self.owner
        owner.loop.execute { owner.trial?.end() }
    }

    func handshakeFailed(_ failure: TLSFailure) {
        guard case .handshake(let error) = failure,
            ClientTrust.notGood.contains(error.label) || error.label == "tls_renegotiation"
        else { return }
        self.verificationFailed(failure.detail)
    }

    func verificationFailed(_ reason: String) { self.report.failedVerification = reason }

    func tlsFailed(_ reply: Reply) { self.report.failedTLS = reply.summary }

    /// A connection has ended, or no host is found.
    func failed(_ reply: Reply) {
        guard reply.code >= 400, !self.hasEnded, self.step != .rest else { return }
        self.note("failed: \(reply.summary)")
        self.report.result = reply.summary
    }

    /// - Returns: false if the connection is to go on with MAIL and RCPT.
    func endsAtOpening(of connection: ClientConnection) -> Bool {
        let user = connection.session.options.credentials?.user
        self.report.refused = nil
        self.opening =
            "\(connection.host.name) is ready for mail, "
            + (connection.session.isUnderTLS ? "with TLS" : "without TLS")
            + (user.map { ", signed in as \($0)" } ?? ", without a sign-in")
        guard self.envelope == nil else {
            self.step = .sender
            self.report.result = "\(self.opening), but the sender could not be tried"
            return false
        }
        self.report.works = true
        self.report.result = self.opening
        self.end()
        return true
    }

    private func end() {
        guard !self.hasEnded else { return }
        self.hasEnded = true
        self.timer?.cancel()
        if self.report.result.isEmpty {
            self.report.result =
                "no address or proxy of the pool can be used for this host; see "
                + "posthouse cluster status"
        }
        let stopped = self.owner.loop.makePromise(of: Void.self)
        stopped.futureResult.assumeIsolated().whenComplete { _ in
            self.owner.trial = nil
            self.done(self.report)
        }
        self.owner.stop(by: self.owner.now + Self.stopTime, stopped)
    }
}
