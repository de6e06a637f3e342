// RelayDryRun.swift - the answers that a client would get, for `posthouse check relay`.
//
// Gives     them from the node's own ServerSession and AdmissionSession. Skips what only a running
//           node knows: verification at the next host, suppression, filters, other clients.

import API
import MailPolicy
import NIOCore
import Networking
import NodeAPI
import Primitives
import SMTP
import Settings
import Tenants

/// A simulated SMTP session.
struct RelayDryRun: ~Copyable {
    /// Stands for somebody on the internet, who is never trusted.
    static let stranger = Caller(anonymousBy: IPAddress(v4: 0), isLocal: false)

    private let admission: AdmissionTrial
    private let listener: ListenerPolicy
    private let users: UserFile?
    private var session: ServerSession
    private var report: RelayReport
    /// What is known of the last recipient.
    private var answer = RelayReport.Answer(recipient: "")

    /// - Parameter caller: nil: somebody on the internet.
    init(
        _ settings: Settings, _ admission: AdmissionTrial, _ listener: Settings.Listener,
        caller: Caller?, users: UserFile?, keyed: RelayAccount?, hasTLS: Bool
    ) {
        self.admission = admission
        self.users = users
        self.listener = ListenerPolicy(listener, settings.relay, isHost: ContainerHost().contains)
        let (caller, at) = (caller ?? Self.stranger, self.listener)
        let isTrusted = at.range(trusting: caller) != nil
        self.report = RelayReport(
            principal: Principal(smtp: caller, user: nil, isTrusted: isTrusted, at: at),
            stored: keyed, settings: settings, listener: listener, hasTLS: hasTLS)
        self.session = ServerSession(
            options: at.options(
                hostname: settings.node.hostname,
                // One answer for each recipient, however many are refused.
                limits: ServerLimits(recipients: admission.policy.limits.recipients, errors: .max),
                hasUsers: settings.relay.offersAuth || users != nil || keyed != nil),
            hasTLS: hasTLS, isTrusted: isTrusted)
        self.session.isExemptFromTLS = at.exemptsFromTLS(caller)
    }

    consuming func run(user: String?, sender: String, recipients: [String]) -> RelayReport {
        let entry = self.enter(user: user, sender: sender)
        (self.report.user, self.report.entry) = (user, entry)
        for recipient in recipients {
            self.answer = RelayReport.Answer(recipient: recipient)
            let reply = entry.hasPrefix("250") ? self.say("RCPT TO:<\(recipient)>") : entry
            self.answer.reply = reply
            self.report.answers.append(self.answer)
        }
        self.report.finish(self.report.answers.indices, by: self.admission)
        return self.report
    }

    /// Everything before the first recipient.
    ///
    /// - Returns: the reply to MAIL, or to AUTH if that failed.
    private mutating func enter(user: String?, sender: String) -> String {
        var out = ByteBuffer()
        self.session.greet(into: &out)
        // Like a real client, the check uses only what the listener offers.
        let offers = self.lines(answering: "EHLO client.example").map { $0.dropFirst(4) }
        if let user {
            let mechanisms = offers.first { $0.hasPrefix("AUTH ") }?.split(separator: " ") ?? []
            let reply = self.signIn(user, usesLogin: !mechanisms.contains("PLAIN"))
            guard reply.hasPrefix("235") else { return reply }
        }
        return self.say("MAIL FROM:<\(sender)>" + (offers.contains("SMTPUTF8") ? " SMTPUTF8" : ""))
    }

    private mutating func signIn(_ user: String, usesLogin: Bool) -> String {
        let (name, password) = (Array(user.utf8), Array("password".utf8))
        guard usesLogin else {
            let response: [UInt8] = [0] + name + [0] + password
            return self.say("AUTH PLAIN \(Base64.text(response))")
        }
        let reply = self.say("AUTH LOGIN \(Base64.text(name))")
        return reply.hasPrefix("334") ? self.say(Base64.text(password)) : reply
    }

    /// The last line of the reply.
    private mutating func say(_ line: String) -> String { self.lines(answering: line).last ?? "" }

    private mutating func lines(answering line: String) -> [String] {
        var out = ByteBuffer()
        self.session.receive(ByteBuffer(string: line + "\r\n"))
        while true {
            switch self.session.next(into: &out) {
            case .askSender(let address):
                self.session.answerSender(self.decide(sender: address), into: &out)
            case .askRecipient(let recipient):
                self.session.answerRecipient(self.decide(recipient), into: &out)
            case .authenticate(let user, _):
                let name = user.utf8Text
                // Without a file, Dovecot decides; this check supposes that it agrees.
                let isKnown = self.users.map { $0.hash(of: name) != nil } ?? true
                self.session.answerAuth(isKnown ? .user(name) : .failed, into: &out)
            case .refused: continue
            case .read, .wait, .flush, .close, .startTLS, .begin, .content, .abandon, .finish,
                .beginExchange, .continueExchange, .xclient, .unknownCommand:
                return String(buffer: out).split(separator: "\r\n").map(String.init)
            }
        }
    }

    private mutating func decide(sender address: String) -> ServerDecision {
        let principal = Principal(
            smtp: self.report.principal.caller ?? Self.stranger, user: self.session.user,
            isTrusted: self.session.isTrusted, at: self.listener)
        return Self.decision(self.report.begin(from: address, of: principal, by: self.admission))
    }

    private mutating func decide(_ given: Recipient) -> ServerDecision {
        Self.decision(self.report.ask(self.admission, about: given, &self.answer))
    }

    private static func decision(_ result: Result<String, AdmissionRefusal>) -> ServerDecision {
        switch result {
        case .success(let address): .goAs(address)
        case .failure(let refusal): refusal.decision
        }
    }
}

extension RelayReport {
    /// For a message that arrives whole. Each recipient is judged as if it were the only one.
    init(
        _ settings: Settings, _ admission: AdmissionTrial, whole principal: Principal,
        keyed: RelayAccount?, sender: String, recipients: [String]
    ) {
        self.init(principal: principal, stored: keyed, settings: settings)
        let address = Path.address(sender, .reverse)?.address
        let judged =
            address.map { self.begin(from: $0, of: principal, by: admission) }
            ?? .failure(.badAddress(sender))
        switch judged {
        case .success: self.entry = ServerReply.senderOk.reply.summary
        case .failure(let refusal): self.entry = refusal.reply.summary
        }
        for (index, text) in recipients.enumerated() {
            var answer = Answer(recipient: text, reply: self.entry)
            do throws(AdmissionRefusal) {
                _ = try judged.get()
                _ = try self.begin(from: self.givenSender, of: principal, by: admission).get()
                let given = Envelope(sender: sender, recipients: [Recipient(address: text)])
                let envelope = try admission.policy.envelope(given, contentBytes: 0, of: principal)
                _ = try self.ask(admission, about: envelope.recipients[0], &answer).get()
                answer.reply = ServerReply.recipientOk.reply.summary
            } catch {
                answer.reply = error.reply.summary
            }
            self.answers.append(answer)
            self.finish(index..<index + 1, by: admission)
        }
    }

    fileprivate mutating func begin(
        from address: String, of principal: Principal, by admission: AdmissionTrial
    ) -> Result<String, AdmissionRefusal> {
        var principal = principal
        if let keyed = self.stored {
            principal.bind(to: keyed.document.name, isTest: false)
            principal.key = keyed.key
        }
        let result = admission.sender(address, of: principal)
        self.principal = admission.principal
        self.givenSender = address
        if case .success(let sender) = result { self.sentAs = sender }
        return result
    }

    fileprivate func ask(
        _ admission: AdmissionTrial, about given: Recipient, _ answer: inout Answer
    ) -> Result<String, AdmissionRefusal> {
        let found = admission.recipient(given)
        answer.access = found.access
        if let (address, rule) = found.permitted {
            answer.address = address
            answer.admission = self.describe(
                rule, for: Recipient(address: address), admission.policy)
        } else if case .success = found.result {
            let isComplaint = given.local.lowercased() == self.settings.feedback.complaints
            let value = isComplaint ? "complaints" : "return address, if valid"
            answer.admission = ("feedback", value, self.settings.origins["feedback.domain"])
        }
        return found.result
    }

    /// A refusal of the message is the last word for its recipients, which are at `indexes`.
    fileprivate mutating func finish(_ indexes: Range<Int>, by admission: AdmissionTrial) {
        guard let refusal = admission.finish() else { return }
        for index in indexes where self.answers[index].isAccepted {
            self.answers[index].reply = refusal.reply.summary
            self.answers[index].address = nil
        }
    }

    private func describe(
        _ rule: RelayPolicy.Rule, for recipient: Recipient, _ policy: AdmissionPolicy
    ) -> Rule {
        let (principal, relay, origins) = (
            self.principal, self.settings.relay, self.settings.origins
        )
        switch rule {
        case .postmaster: return ("postmaster", "", nil)
        case .ours:
            let pattern = policy.relay.pattern(of: String(recipient.domain)) ?? ""
            let index = relay.domains.firstIndex(of: pattern)
            return (
                "domain", pattern,
                origins[index.map { "relay.domains[\($0)]" } ?? "relay.domain_tables"]
            )
        case .client:
            guard let listener = principal.listener else {
                return ("way_in", principal.wayIn.rawValue, nil)
            }
            guard let range = principal.caller.flatMap(listener.range(trusting:)) else {
                return (
                    "user", principal.user ?? "", origins["relay.users"] ?? origins["relay.auth"]
                )
            }
            let index = relay.allow.firstIndex(of: range) ?? relay.allowed.firstIndex(of: .host)
            let path =
                listener.settings.allow == nil
                ? index.map { "relay.allow[\($0)]" }
                : self.settings.listeners.firstIndex(of: listener.settings)
                    .map { "listener[\($0)].allow" }
            return ("network", range.description, path.flatMap { origins[$0] })
        }
    }
}
