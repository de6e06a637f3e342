import NIOCore
import SMTP
import Testing

@Suite("Client session: what the server offers, RFC 1870, 6152, 6531, 3461")
struct ClientCapabilityTests {
    private static func sent(_ mail: ClientMail, _ keywords: String) -> String {
        var trace = ClientTrace.open(keywords)
        return trace.begin(mail).sent
    }

    private static func rich() -> ClientMail {
        var mail = ClientMail(
            sender: "a@b.example",
            recipients: [
                Recipient(
                    address: "x@y.example", notify: [.explicit, .success, .delay],
                    orcpt: "rfc822;X@y.example"),
                Recipient(address: "z@y.example", notify: [.explicit, .never]),
                Recipient(address: "d@y.example"),
            ], eightBit: true, utf8: true, ret: .headers, envid: "QQ+2B1", bytes: 4711)
        mail.utf8 = true
        return mail
    }

    @Test func `everything is passed on to a server that has everything`() {
        #expect(
            Self.sent(Self.rich(), "PIPELINING SIZE_10000 8BITMIME SMTPUTF8 DSN")
                == "MAIL FROM:<a@b.example> SIZE=4711 BODY=8BITMIME SMTPUTF8 RET=HDRS ENVID=QQ+2B1\r\n"
                + "RCPT TO:<x@y.example> NOTIFY=SUCCESS,DELAY ORCPT=rfc822;X@y.example\r\n"
                + "RCPT TO:<z@y.example> NOTIFY=NEVER\r\nRCPT TO:<d@y.example>\r\nDATA\r\n")
    }

    @Test func `nothing is said that was not offered; 8-bit mail goes unchanged`() {
        var mail = Self.rich()
        mail.utf8 = false
        #expect(
            Self.sent(mail, "PIPELINING")
                == "MAIL FROM:<a@b.example>\r\nRCPT TO:<x@y.example>\r\n"
                + "RCPT TO:<z@y.example>\r\nRCPT TO:<d@y.example>\r\nDATA\r\n")
    }

    @Test func `SIZE at the limit and one byte above`() {
        let trace = ClientTrace.open("SIZE_1000")
        var mail = ClientTrace.mail("x@y.example")
        mail.bytes = 1000
        #expect(trace.session.obstacle(to: mail) == nil)
        mail.bytes = 1001
        guard case .all(.unfit(let reply))? = trace.session.obstacle(to: mail) else {
            Issue.record("a message above SIZE was not refused")
            return
        }
        #expect(reply.code == 552 && reply.enhanced == EnhancedCode(5, 3, 4))
    }

    @Test(arguments: ["SIZE", "SIZE_0", "SIZE_x"])
    func `SIZE without a number is no limit`(keyword: String) {
        let trace = ClientTrace.open(keyword)
        var mail = ClientTrace.mail("x@y.example")
        mail.bytes = 1 << 40
        #expect(trace.session.obstacle(to: mail) == nil)
    }

    @Test func `SMTPUTF8 lacking where it is needed: 5.6.7`() {
        let trace = ClientTrace.open("PIPELINING")
        var mail = ClientTrace.mail("jörg@y.example")
        mail.utf8 = true
        guard case .all(.unfit(let reply))? = trace.session.obstacle(to: mail) else {
            Issue.record("not refused")
            return
        }
        #expect(reply.enhanced == EnhancedCode(5, 6, 7))
    }

    @Test func `success report asked for, no DSN at the server: relayed`() {
        for (keywords, relayed) in [("PIPELINING", true), ("PIPELINING DSN", false)] {
            var trace = ClientTrace.open(keywords)
            var mail = ClientTrace.mail("x@y.example", "z@y.example")
            mail.recipients[1].notify = [.explicit, .success]
            _ = trace.begin(mail)
            for text in ["250 ok", "250 ok", "250 ok", "354 go"] { _ = trace.say(text) }
            trace.session.bodySent()
            guard case .finished(let result) = trace.say("250 q").action else {
                Issue.record("not finished")
                return
            }
            #expect(result[0] == .delivered(reply(250, "q")))
            #expect(
                result[1] == (relayed ? .relayed(reply(250, "q")) : .delivered(reply(250, "q"))))
        }
    }

    @Test func `hidden keywords and mechanisms are not used`() {
        var trace = ClientTrace {
            $0.hiddenExtensions = ["PIPELINING", "AUTH PLAIN"]
            $0.credentials = .init(user: "jo", password: "secret")
            $0.authenticatesInPlain = true
        }
        _ = trace.say("220 mx.example")
        #expect(trace.hello(["pipelining", "AUTH=plain login"]).sent == "AUTH LOGIN\r\n")
        for text in ["334 user", "334 password", "235 ok"] { _ = trace.say(text) }
        #expect(trace.begin(ClientTrace.mail("x@y.example")).sent == "MAIL FROM:<a@b.example>\r\n")
    }

    @Test func `LMTP without DSN: stored, and we report; with DSN the server was asked to`() {
        for (keywords, asked) in [("PIPELINING", false), ("PIPELINING DSN", true)] {
            var trace = ClientTrace.open(keywords) { $0.dialect = .lmtp }
            var mail = ClientTrace.mail("x@y.example")
            mail.recipients[0].notify = [.explicit, .success]
            #expect(trace.begin(mail).sent.contains("NOTIFY=SUCCESS") == asked)
            for text in ["250 ok", "250 ok", "354 go"] { _ = trace.say(text) }
            trace.session.bodySent()
            let stored = reply(250, "stored")
            #expect(
                trace.say("250 stored").action
                    == .finished(.each([asked ? .delivered(stored) : .stored(stored)])))
        }
    }

    @Test(arguments: ["x@y\r\nRCPT TO:<z@z>", "x\u{0}@y", "x\u{7F}@y"])
    func `an address that could end its command is never sent`(address: String) {
        let trace = ClientTrace.open("PIPELINING")
        #expect(trace.session.obstacle(to: ClientTrace.mail(address)) != nil)
        #expect(trace.session.obstacle(to: ClientTrace.mail("x@y", from: address)) != nil)
    }
}
