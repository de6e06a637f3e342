// ClientTokenTests.swift - AUTH XOAUTH2, as Google and Microsoft describe it.

import NIOCore
import SMTP
import Testing

@Suite("Client session, XOAUTH2") struct ClientTokenTests {
    private typealias Step = ClientTrace.Step

    /// After the answer to EHLO.
    private func trace(
        user: String = "u", offering: String = "AUTH LOGIN XOAUTH2", inPlain: Bool = true,
        _ step: (Step) -> Void = { #expect($0 == Step(.getToken)) }
    ) -> ClientTrace {
        var trace = ClientTrace {
            $0.credentials = .init(user: user, password: "")
            $0.credentials?.isToken = true
            $0.authenticatesInPlain = inPlain
        }
        _ = trace.say("220 mx.example")
        step(trace.hello([offering]))
        return trace
    }

    private func use(_ token: String, _ trace: inout ClientTrace) -> String {
        var out = ByteBuffer()
        let action = trace.session.use(token: token, into: &out)
        #expect(action == .proceed)
        return String(buffer: out)
    }

    private static func failure(_ step: Step) -> String? {
        if case .failed(let failure) = step.action { failure.reply.summary } else { nil }
    }

    @Test func `a short token goes with the command`() {
        var trace = self.trace(user: "jo@example.com")
        #expect(
            self.use("abc", &trace)
                == "AUTH XOAUTH2 dXNlcj1qb0BleGFtcGxlLmNvbQFhdXRoPUJlYXJlciBhYmMBAQ==\r\n")
        #expect(trace.say("235 2.7.0 Accepted") == Step(.ready))
    }

    @Test func `a command never exceeds 512 bytes`() {
        var fitting = self.trace()
        #expect(self.use(String(repeating: "t", count: 351), &fitting).utf8.count == 511)
        var trace = self.trace()
        #expect(self.use(String(repeating: "t", count: 352), &trace) == "AUTH XOAUTH2\r\n")
        #expect(trace.say("334 ").sent.hasPrefix("dXNlcj11AWF1dGg9"))
        #expect(trace.say("235 2.7.0 Accepted") == Step(.ready))
    }

    @Test(arguments: [(369, false), (370, true)])
    func `a password that is too long for the command waits for 334`(count: Int, waits: Bool) {
        var trace = ClientTrace {
            $0.credentials = .init(user: "u", password: String(repeating: "p", count: count))
            $0.authenticatesInPlain = true
        }
        _ = trace.say("220 mx.example")
        let sent = trace.hello(["AUTH PLAIN"]).sent
        #expect(sent.utf8.count == (waits ? 12 : 509))
        if waits { #expect(trace.say("334 ").sent.hasPrefix("AHUAcHBw")) }
        #expect(trace.say("235 2.7.0 Accepted") == Step(.ready))
    }

    @Test(arguments: [("535 5.7.8 no", true), ("454 4.7.0 later", false)])
    func `an objection gets an empty line, and only 5yz refuses the token`(
        reply: String, isRefused: Bool
    ) {
        var trace = self.trace()
        _ = self.use("abc", &trace)
        #expect(trace.say("334 eyJzdGF0dXMiOiI0MDEifQ==") == Step(.proceed, "\r\n"))
        #expect(Self.failure(trace.say(reply)) == reply)
        let found = trace.session.isTokenRefused
        #expect(found == isRefused)
    }

    @Test func `what a reply repeats of the token is removed`() {
        var trace = self.trace()
        let token = "ya29.a-token-that-opens-the-mailbox"
        let sent = self.use(token, &trace)
        let step = trace.say("500 unknown: \(sent.prefix(60))... with \(token.prefix(20))")
        #expect(Self.failure(step) == "500 unknown: AUTH XOAUTH2 (secret)... with (secret)")
    }

    @Test func `no token is asked for without TLS or without the mechanism`() {
        _ = self.trace(inPlain: false) {
            #expect(Self.failure($0)?.hasPrefix("451 4.7.11") == true)
        }
        _ = self.trace(offering: "AUTH PLAIN") {
            #expect(Self.failure($0) == "451 4.7.0 the host does not offer AUTH XOAUTH2")
        }
    }
}
