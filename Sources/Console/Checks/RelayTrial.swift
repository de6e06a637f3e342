// RelayTrial.swift - the answers that a client would get, for `posthouse check relay`.
//
// Gives     them from the node's own ServerSession and AdmissionPolicy. Skips what only a running
//           node knows: verification at the next host, suppression, filters, other clients.

import MailPolicy
import NIOCore
import Primitives
import SMTP
import Settings

/// A simulated SMTP session.
struct RelayTrial: ~Copyable {
    /// Stands for somebody on the internet, who is never trusted.
    private static let stranger = Caller(anonymousBy: IPAddress(v4: 0), isLocal: false)

    private let policy: AdmissionPolicy
    private let users: UserFile?
    private var session: ServerSession
    private var report: RelayReport
    /// What has allowed the last recipient.
    private var rule: RelayReport.Rule?

    /// - Parameter caller: nil: somebody on the internet.
    init(
        _ settings: Settings, _ policy: AdmissionPolicy, _ listener: Settings.Listener,
        caller: Caller?, users: UserFile?, hasTLS: Bool
    ) {
        self.policy = policy
        self.users = users
        let isTrusted = caller.flatMap(policy.relay.range(trusting:)) != nil
        self.report = RelayReport(
            Principal(smtp: caller ?? Self.stranger, user: nil, isTrusted: isTrusted))
        (self.report.listener, self.report.hasTLS) = (listener, hasTLS)
        self.session = ServerSession(
            options: SMTP.ServerOptions(
                hostname: settings.node.hostname,
                // One answer for each recipient, however many are refused.
                limits: ServerLimits(recipients: policy.limits.recipients, errors: .max),
                offersTLS: listener.tls == .starttls,
                offersAuth: settings.relay.offersAuth || users != nil,
                requiresAuth: listener.mode == .submission),
            hasTLS: hasTLS, isTrusted: isTrusted)
    }

    consuming func run(user: String?, sender: String, recipients: [String]) -> RelayReport {
        let entry = self.enter(user: user, sender: sender)
        (self.report.user, self.report.entry) = (user, entry)
        for recipient in recipients {
            self.rule = nil
            let reply = entry.hasPrefix("250") ? self.say("RCPT TO:<\(recipient)>") : entry
            self.report.answers.append(
                RelayReport.Answer(recipient: recipient, reply: reply, rule: self.rule))
        }
        return self.report
    }

    /// Everything before the first recipient.
    ///
    /// - Returns: the reply to MAIL, or to AUTH if that failed.
    private mutating func enter(user: String?, sender: String) -> String {
        var out = ByteBuffer()
        self.session.greet(into: &out)
        var last = self.say("EHLO client.example")
        if let user {
            let text = Base64.text([0] + Array(user.utf8) + [0] + Array("password".utf8))
            last = self.say("AUTH PLAIN \(text)")
            guard last.hasPrefix("235") else { return last }
        }
        return self.say("MAIL FROM:<\(sender)> SMTPUTF8")
    }

    /// The last line of the reply.
    private mutating func say(_ line: String) -> String {
        var out = ByteBuffer()
        self.session.receive(ByteBuffer(string: line + "\r\n"))
        while true {
            switch self.session.next(into: &out) {
            case .askSender(let address):
                self.session.answerSender(self.decide(sender: address), into: &out)
            case .askRecipient(let recipient):
                self.session.answerRecipient(self.decide(recipient), into: &out)
            case .authenticate(let user, _):
                let name = String(decoding: user, as: UTF8.self)
                // Without a file, Dovecot decides; this check supposes that it agrees.
                let isKnown = self.users.map { $0.hash(of: name) != nil } ?? true
                self.session.answerAuth(isKnown ? .user(name) : .failed, into: &out)
            case .refused: continue
            case .read, .wait, .flush, .close, .startTLS, .begin, .content, .abandon, .finish,
                .beginExchange, .continueExchange, .xclient, .unknownCommand:
                let lines = String(buffer: out).split(separator: "\r\n")
                return lines.last.map(String.init) ?? ""
            }
        }
    }

    private mutating func decide(sender address: String) -> ServerDecision {
        var principal = Principal(
            smtp: self.report.principal.caller ?? Self.stranger, user: self.session.user,
            isTrusted: self.session.isTrusted)
        self.policy.identify(&principal)
        self.report.principal = principal
        switch self.policy.sender(address, of: principal) {
        case .failure(let refusal): return refusal.decision
        case .success(let sender):
            self.report.sentAs = sender
            return .goAs(sender)
        }
    }

    private mutating func decide(_ given: Recipient) -> ServerDecision {
        var recipient = given
        switch self.policy.rule(for: &recipient, of: self.report.principal) {
        case .failure(let refusal): return refusal.decision
        case .success(let rule):
            self.rule = rule
            return .goAs(recipient.address)
        }
    }
}

extension RelayReport {
    /// For a message that arrives whole. Each recipient is judged as if it were the only one.
    init(
        _ policy: AdmissionPolicy, whole principal: Principal, sender: String, recipients: [String]
    ) {
        self.init(principal)
        policy.identify(&self.principal)
        let judged =
            Path.address(sender, .reverse).map { policy.sender($0.address, of: self.principal) }
            ?? .failure(.badAddress(sender))
        switch judged {
        case .success(let address):
            (self.sentAs, self.entry) = (address, ServerReply.senderOk.reply.summary)
        case .failure(let refusal): self.entry = refusal.reply.summary
        }
        for text in recipients {
            var answer = Answer(recipient: text, reply: self.entry)
            do throws(AdmissionRefusal) {
                _ = try judged.get()
                let given = Envelope(sender: sender, recipients: [Recipient(address: text)])
                var envelope = try policy.envelope(given, contentBytes: 0, of: self.principal)
                answer.rule = try policy.rule(for: &envelope.recipients[0], of: self.principal)
                    .get()
                answer.reply = ServerReply.recipientOk.reply.summary
            } catch {
                answer.reply = error.reply.summary
            }
            self.answers.append(answer)
        }
    }
}

extension AdmissionPolicy {
    /// Decides as admission does, but without asking the next host.
    fileprivate func rule(
        for recipient: inout Recipient, of principal: Principal
    ) -> Result<RelayReport.Rule, AdmissionRefusal> {
        switch self.decide(&recipient, of: principal) {
        case .refuse(let refusal): return .failure(refusal)
        case .accept(.postmaster), .verify(.postmaster): return .success(("postmaster", ""))
        case .accept(.ours), .verify(.ours):
            return .success(("domain", self.relay.pattern(of: String(recipient.domain)) ?? ""))
        case .accept(.client), .verify(.client):
            guard principal.wayIn == .smtp else {
                return .success(("way_in", principal.wayIn.rawValue))
            }
            let range = principal.caller.flatMap(self.relay.range(trusting:))
            return .success(
                range.map { ("network", $0.description) } ?? ("user", principal.user ?? ""))
        }
    }
}
