// ClientSession+Auth.swift - signs in with a password or a token.
//
// Standard  RFC 4954 §4; RFC 4616 (PLAIN); XOAUTH2 as Google and Microsoft describe it.

import Primitives

package import struct NIOCore.ByteBuffer

extension ClientSession {
    enum AuthStep: Equatable {
        /// The password is too long for the command, and waits for 334.
        case plainCommand
        case plain, loginUser, loginPassword, loginEnd
        /// The driver is getting the token; nothing has been sent.
        case noToken
        /// The token is too long for the command, and waits for 334.
        case tokenCommand
        case token
        /// The server has sent its objection as a challenge, and owes the final reply.
        case tokenRefused
    }

    /// RFC 5321 §4.5.3.1.4, which RFC 4954 §4 applies to an initial response.
    private static let commandBytesMax = 512

    mutating func authenticate(into out: inout ByteBuffer) -> Action {
        guard let credentials = self.options.credentials else {
            self.phase = .open
            return .ready
        }
        self.phase = .auth(.plain)
        guard self.isUnderTLS || self.options.authenticatesInPlain else {
            let secret = credentials.isToken ? "token" : "password"
            let text = "the \(secret) would have to be sent without TLS"
            return self.fail(.obstacle(Reply(451, EnhancedCode(4, 7, 11), text)), into: &out)
        }
        let hidesAuth = self.options.hiddenExtensions.contains { $0.hasPrefix("AUTH") }
        let note = hidesAuth ? ", apart from what hide_extensions hides" : ""
        if credentials.isToken {
            self.phase = .auth(.noToken)
            if self.capabilities.authToken { return .getToken }
            return self.lackToken("the host does not offer AUTH XOAUTH2" + note, into: &out)
        }
        if self.capabilities.authPlain {
            let fits = Self.begin("PLAIN", credentials.plainMessage, into: &out)
            self.phase = .auth(fits ? .plain : .plainCommand)
            return .proceed
        }
        if self.capabilities.authLogin {
            self.phase = .auth(.loginUser)
            out.writeStaticString("AUTH LOGIN\r\n")
            return .proceed
        }
        let text =
            self.capabilities.authToken
            ? "the host takes only OAuth tokens, no password"
            : "the host offers no AUTH that we know"
        return self.fail(.obstacle(Reply(451, EnhancedCode(4, 7, 0), text + note)), into: &out)
    }

    /// Answers `.getToken`.
    package mutating func use(token: String, into out: inout ByteBuffer) -> Action {
        invariant(self.phase == .auth(.noToken), "a token that nobody asked for")
        self.token = token
        let fits = Self.begin("XOAUTH2", self.tokenMessage, into: &out)
        self.phase = .auth(fits ? .token : .tokenCommand)
        return .proceed
    }

    /// Writes the command. Returns false if the message is too long to be its initial response.
    private static func begin(_ mechanism: String, _ message: String, into out: inout ByteBuffer)
        -> Bool
    {
        let command = "AUTH \(mechanism)"
        let bytes = command.utf8.count + Base64.encode(Array(message.utf8)).count + 3
        guard bytes <= Self.commandBytesMax else {
            out.writeString(command + "\r\n")
            return false
        }
        out.writeString(command + " ")
        ClientCommands.authAnswer(message, into: &out)
        return true
    }

    /// Answers `.getToken` if there is none.
    package mutating func lackToken(_ why: String, into out: inout ByteBuffer) -> Action {
        invariant(self.phase == .auth(.noToken), "a token that nobody asked for")
        return self.fail(.obstacle(Reply(451, EnhancedCode(4, 7, 0), why)), into: &out)
    }

    private var tokenMessage: String {
        let user = self.options.credentials?.user ?? ""
        return "user=\(user)\u{1}auth=Bearer \(self.token ?? "")\u{1}\u{1}"
    }

    mutating func authAnswered(
        _ reply: Reply, _ step: AuthStep, into out: inout ByteBuffer
    ) -> Action {
        guard let credentials = self.options.credentials else {
            unreachable("AUTH without credentials")
        }
        switch (step, reply.code) {
        case (.plain, 235), (.loginEnd, 235), (.token, 235):
            self.phase = .open
            return .ready
        case (.loginUser, 334): return self.answer(credentials.user, .loginPassword, into: &out)
        case (.loginPassword, 334): return self.answer(credentials.password, .loginEnd, into: &out)
        case (.plainCommand, 334): return self.answer(credentials.plainMessage, .plain, into: &out)
        case (.tokenCommand, 334): return self.answer(self.tokenMessage, .token, into: &out)
        case (.token, 334): return self.answer("", .tokenRefused, into: &out)
        case (_, _):
            if reply.isPermanent, step == .token || step == .tokenRefused {
                self.isTokenRefused = true
            }
            return self.fail(.reply(self.withoutSecrets(reply)), into: &out)
        }
    }

    private mutating func answer(
        _ text: String, _ next: AuthStep, into out: inout ByteBuffer
    ) -> Action {
        self.phase = .auth(next)
        ClientCommands.authAnswer(text, into: &out)
        return .proceed
    }

    /// The reply without what it repeats of the AUTH exchange.
    package func withoutSecrets(_ reply: Reply) -> Reply {
        guard self.options.credentials != nil else { return reply }
        return Reply(reply.code, reply.enhanced, reply.lines.map(Redaction(self.secrets).apply))
    }

    /// What the AUTH exchange sends.
    package var secrets: [[UInt8]] {
        guard let credentials = self.options.credentials else { return [] }
        let sent =
            credentials.isToken
            ? [self.tokenMessage] : [credentials.plainMessage, credentials.password]
        return sent.map { Base64.encode(Array($0.utf8)) } + [Array((self.token ?? "").utf8)]
    }
}

extension ClientOptions.Credentials {
    /// The authorization identity is empty (RFC 4616 §2).
    fileprivate var plainMessage: String { "\0\(self.user)\0\(self.password)" }
}
