import NIOCore
import SMTP
import Testing

@Suite("Client session: transactions, RFC 5321 §3.3, RFC 2920, RFC 2033")
struct ClientTransactionTests {
    typealias Step = ClientTrace.Step

    private static func finished(_ ending: RecipientEnding) -> Step {
        Step(.finished(.all(ending)))
    }

    @Test func `a group in one write, then the body, then the verdict`() {
        var trace = ClientTrace.open("PIPELINING")
        #expect(
            trace.begin(ClientTrace.mail("x@y.example", "z@y.example"))
                == Step(
                    .proceed,
                    "MAIL FROM:<a@b.example>\r\nRCPT TO:<x@y.example>\r\n"
                        + "RCPT TO:<z@y.example>\r\nDATA\r\n"))
        #expect(trace.say("250 ok") == Step(.proceed))
        #expect(trace.say("250 ok") == Step(.proceed))
        #expect(trace.say("250 ok") == Step(.proceed))
        #expect(trace.say("354 go") == Step(.sendBody))
        trace.session.bodySent()
        #expect(trace.say("250 queued") == Self.finished(.delivered(reply(250, "queued"))))
        let isIdle = trace.session.isIdle
        #expect(isIdle)
    }

    @Test func `without PIPELINING every command waits for its answer`() {
        var trace = ClientTrace.open("8BITMIME")
        #expect(
            trace.begin(ClientTrace.mail("x@y.example", "z@y.example"))
                == Step(.proceed, "MAIL FROM:<a@b.example>\r\n"))
        #expect(trace.say("250 ok") == Step(.proceed, "RCPT TO:<x@y.example>\r\n"))
        #expect(trace.say("250 ok") == Step(.proceed, "RCPT TO:<z@y.example>\r\n"))
        #expect(trace.say("251 ok") == Step(.proceed, "DATA\r\n"))
        #expect(trace.say("354 go") == Step(.sendBody))
        trace.session.bodySent()
        #expect(trace.say("250 queued") == Self.finished(.delivered(reply(250, "queued"))))
    }

    @Test func `lost behind the dot: unknown, in our words`() {
        var trace = ClientTrace.open("PIPELINING")
        trace.send(ClientTrace.mail("x@y.example"))
        let action = trace.session.end(.lost("reset"))
        guard case .failed(let failure) = action,
            case .all(.deferred(let reply, by: .us))? = failure.result
        else {
            Issue.record("\(action)")
            return
        }
        #expect(failure.stage == .finalDot && failure.speaker == .us)
        #expect(reply.enhanced == EnhancedCode(4, 4, 2))
        #expect(reply.lines[0].contains("may be sent more than once"))
    }

    @Test func `a time-out behind the dot is unknown too; before it another host may try`() {
        var behind = ClientTrace.open("PIPELINING")
        _ = behind.begin(ClientTrace.mail("x@y.example"))
        for text in ["250 ok", "250 ok", "354 go"] { _ = behind.say(text) }
        var before = ClientTrace.open("PIPELINING")
        _ = before.begin(ClientTrace.mail("x@y.example"))
        behind.session.bodySent()
        guard case .failed(let unknown) = behind.session.end(.timedOut),
            case .failed(let known) = before.session.end(.timedOut),
            case .all(.deferred)? = unknown.result, case .all(.elsewhere)? = known.result
        else {
            Issue.record("not as expected")
            return
        }
        #expect(known.stage == .mail)
    }

    @Test(arguments: [("450 later", false), ("550 5.7.1 no", true)])
    func `MAIL refused, pipelined: the others' answers are read and do not matter`(
        text: String, isPermanent: Bool
    ) {
        var trace = ClientTrace.open("PIPELINING")
        _ = trace.begin(ClientTrace.mail("x@y.example"))
        #expect(trace.say(text) == Step(.proceed))
        #expect(trace.say("503 no MAIL") == Step(.proceed))
        let step = trace.say("503 no MAIL")
        guard case .finished(let result) = step.action else {
            Issue.record("\(step)")
            return
        }
        // The recipient's own 503 must not hide what MAIL was told.
        switch result[0] {
        case .failed(let said, by: .host):
            #expect(isPermanent && said.enhanced == EnhancedCode(5, 7, 1))
        case .elsewhere: #expect(!isPermanent)
        case _: Issue.record("\(result)")
        }
    }

    @Test(arguments: [
        ["250 ok", "550 no", "354 go"], ["250 ok", "250 ok", "250 ok", "550 5.1.1 no"],
        ["250 ok", "250 ok", "250 ok", "550 no", "354 go"], ["550 no", "354 go"],
    ])
    func `a refusal among replies that are out of step fails nobody`(replies: [String]) {
        var trace = ClientTrace.open("PIPELINING")
        var step = trace.begin(ClientTrace.mail("x@y.example", "z@y.example"))
        for text in replies { step = trace.say(text) }
        guard case .failed(let failure) = step.action, case .all(.ownTransaction)? = failure.result
        else {
            Issue.record("\(step)")
            return
        }
    }

    @Test func `MAIL refused without PIPELINING ends the transaction at once`() {
        var trace = ClientTrace.open("SIZE")
        _ = trace.begin(ClientTrace.mail("x@y.example"))
        #expect(trace.say("550 no") == Self.finished(.failed(reply(550, "no"))))
        let isIdle = trace.session.isIdle
        #expect(isIdle)
    }

    @Test func `some recipients refused: the rest is delivered`() {
        var trace = ClientTrace.open("PIPELINING")
        _ = trace.begin(ClientTrace.mail("x@y.example", "no@y.example", "later@y.example"))
        for text in ["250 ok", "250 ok", "550 no", "450 later", "354 go"] { _ = trace.say(text) }
        trace.session.bodySent()
        #expect(
            trace.say("250 queued").action
                == .finished(
                    .each([
                        .delivered(reply(250, "queued")), .failed(reply(550, "no")),
                        .elsewhere(reply(450, "later")),
                    ])))
    }

    @Test func `all recipients refused without PIPELINING: no DATA, RSET`() {
        var trace = ClientTrace.open("SIZE")
        _ = trace.begin(ClientTrace.mail("x@y.example"))
        _ = trace.say("250 ok")
        #expect(trace.say("550 no") == Step(.proceed, "RSET\r\n"))
        #expect(trace.say("250 ok").action == .finished(.each([.failed(reply(550, "no"))])))
    }

    @Test func `all recipients refused with PIPELINING: RSET behind the refused DATA`() {
        var trace = ClientTrace.open("PIPELINING")
        _ = trace.begin(ClientTrace.mail("x@y.example"))
        _ = trace.say("250 ok")
        _ = trace.say("550 no")
        #expect(trace.say("554 no valid recipients") == Step(.proceed, "RSET\r\n"))
        #expect(trace.say("250 ok").action == .finished(.each([.failed(reply(550, "no"))])))
        let isIdle = trace.session.isIdle
        #expect(isIdle)
    }

    @Test func `354 without a recipient gets an empty message, RFC 2920 §3.1`() {
        var trace = ClientTrace.open("PIPELINING")
        _ = trace.begin(ClientTrace.mail("x@y.example"))
        _ = trace.say("250 ok")
        _ = trace.say("550 no")
        #expect(trace.say("354 go") == Step(.proceed, ".\r\n"))
        #expect(
            trace.say("554 no recipients").action == .finished(.each([.failed(reply(550, "no"))])))
    }

    @Test func `354 behind a refused MAIL is cut off without a word`() {
        var trace = ClientTrace.open("PIPELINING")
        _ = trace.begin(ClientTrace.mail("x@y.example"))
        _ = trace.say("550 no")
        _ = trace.say("250 odd")
        let step = trace.say("354 go")
        guard case .failed(let failure) = step.action else {
            Issue.record("\(step)")
            return
        }
        #expect(step.sent == "" && failure.result == .all(.failed(reply(550, "no"))))
    }

    @Test(arguments: [("450 later", false), ("554 no", true)])
    func `DATA refused: RSET, the accepted recipients get that answer`(
        text: String, isPermanent: Bool
    ) {
        var trace = ClientTrace.open("PIPELINING")
        _ = trace.begin(ClientTrace.mail("x@y.example"))
        _ = trace.say("250 ok")
        _ = trace.say("250 ok")
        #expect(trace.say(text) == Step(.proceed, "RSET\r\n"))
        let code: UInt16 = isPermanent ? 554 : 450
        let said = reply(code, String(text.dropFirst(4)))
        #expect(
            trace.say("250 ok") == Self.finished(isPermanent ? .failed(said) : .elsewhere(said)))
    }

    @Test func `RSET refused: what was found out stands, the connection does not`() {
        var trace = ClientTrace.open("PIPELINING")
        _ = trace.begin(ClientTrace.mail("x@y.example"))
        for text in ["250 ok", "250 ok", "554 no"] { _ = trace.say(text) }
        guard case .failed(let failure) = trace.say("500 what?").action else {
            Issue.record("not failed")
            return
        }
        #expect(failure.result == .all(.failed(reply(554, "no"))) && failure.remedy == .reconnect)
    }

    @Test(arguments: [UInt16(452), 552])
    func `too many recipients: the rest goes in the next transaction`(code: UInt16) {
        var trace = ClientTrace.open("PIPELINING")
        _ = trace.begin(ClientTrace.mail("x@y.example", "z@y.example"))
        for text in ["250 ok", "250 ok", "\(code) too many", "354 go"] { _ = trace.say(text) }
        trace.session.bodySent()
        #expect(
            trace.say("250 q").action
                == .finished(
                    .each([.delivered(reply(250, "q")), .nextTransaction(reply(code, "too many"))]))
        )
    }

    @Test func `452 and 552 to the first recipient are what they say`() {
        for (code, expected) in [
            (UInt16(452), RecipientEnding.elsewhere(reply(452, "full"))),
            (552, .failed(reply(552, "full"))),
        ] {
            var trace = ClientTrace.open("SIZE")
            _ = trace.begin(ClientTrace.mail("x@y.example"))
            _ = trace.say("250 ok")
            _ = trace.say("\(code) full")
            #expect(trace.say("250 ok").action == .finished(.each([expected])))
        }
    }

    @Test(arguments: [
        ("550 spam", RecipientEnding.failed(reply(550, "spam"))),
        ("451 disk", .elsewhere(reply(451, "disk"))),
    ])
    func `the verdict behind the dot`(text: String, ending: RecipientEnding) {
        var trace = ClientTrace.open("PIPELINING")
        _ = trace.begin(ClientTrace.mail("x@y.example"))
        for text in ["250 ok", "250 ok", "354 go"] { _ = trace.say(text) }
        trace.session.bodySent()
        #expect(trace.say(text) == Self.finished(ending))
    }

    @Test(arguments: [0, 1, 2, 3])
    func `421 at any step: another host, the connection is over`(step: Int) {
        var trace = ClientTrace.open("PIPELINING")
        _ = trace.begin(ClientTrace.mail("x@y.example"))
        for text in ["250 ok", "250 ok", "354 go"].prefix(step) { _ = trace.say(text) }
        if step == 3 { trace.session.bodySent() }
        let last = trace.say("421 shutting down")
        guard case .failed(let failure) = last.action else {
            Issue.record("\(last)")
            return
        }
        #expect(last.sent == "")
        #expect(failure.result == .all(.elsewhere(reply(421, "shutting down"))))
    }

    @Test func `5yz to MAIL counts on a fresh connection only`() {
        let reply = Reply(554, EnhancedCode(5, 5, 0), "Too many messages in this session")
        let ending = { FailureTable.ending(at: $0, .reply(reply), isUsed: $1) }
        #expect(ending(.mail, true) == .newConnection(reply))
        #expect(ending(.mail, false) == .failed(reply))
        #expect(ending(.recipient, true) == .failed(reply))
        let many = Reply(550, EnhancedCode(5, 5, 3), "Too many recipients")
        #expect(
            FailureTable.ending(at: .recipient, .reply(many), accepted: 3) == .nextTransaction(many)
        )
        #expect(FailureTable.ending(at: .recipient, .reply(many)) == .failed(many))
    }

    @Test func `a sender that is refused costs no connection for each of its messages`() {
        let refusal = reply(550, "sender is blocked")
        var trace = ClientTrace.open("SIZE")
        for _ in 0..<3 {
            _ = trace.begin(ClientTrace.mail("x@y.example"))
            #expect(trace.say("550 sender is blocked") == Self.finished(.failed(refusal)))
        }
        // Once it has taken a message, the connection may be the reason.
        var used = ClientTrace.open("PIPELINING")
        used.send(ClientTrace.mail("x@y.example"))
        _ = used.say("250 one")
        _ = used.begin(ClientTrace.mail("x@y.example"))
        guard case .failed(let failure) = used.say("550 sender is blocked").action else {
            Issue.record("it goes on")
            return
        }
        #expect(failure.result == .all(.newConnection(refusal)))
    }

    /// What the connection is to blame for, not the message.
    @Test(arguments: [
        "452 4.5.3 enough", "452 4.4.5 enough", "452 4.0.0 enough", "452 enough",
        "421 4.7.0 enough",
    ])
    func `a used connection refuses: the same host over a new one, and then it counts`(
        text: String
    ) {
        var trace = ClientTrace.open("PIPELINING")
        trace.send(ClientTrace.mail("x@y.example"))
        _ = trace.say("250 one")
        _ = trace.begin(ClientTrace.mail("x@y.example"))
        let used = trace.say(text)
        var fresh = ClientTrace.open("SIZE")
        _ = fresh.begin(ClientTrace.mail("x@y.example"))
        let first = fresh.say(text)
        guard case .failed(let failure) = used.action, case .all(.newConnection)? = failure.result
        else {
            Issue.record("\(used)")
            return
        }
        #expect(failure.remedy == .reconnect && failure.speaker == .host)
        #expect(used.sent == (text.hasPrefix("421") ? "" : "QUIT\r\n"))
        switch first.action {
        case .finished(.all(.elsewhere)): #expect(text.hasPrefix("452"))
        case .failed(let failure):
            guard text.hasPrefix("421"), case .all(.elsewhere)? = failure.result else {
                Issue.record("\(first)")
                return
            }
        case _: Issue.record("\(first)")
        }
    }

    @Test func `a used connection is lost before the message: the same host over a new one`() {
        var trace = ClientTrace.open("PIPELINING")
        trace.send(ClientTrace.mail("x@y.example"))
        _ = trace.say("250 one")
        _ = trace.begin(ClientTrace.mail("x@y.example"))
        guard case .failed(let failure) = trace.session.end(.lost("reset")),
            case .all(.newConnection(_, by: .us))? = failure.result
        else {
            Issue.record("not as expected")
            return
        }
    }

    @Test func `450 4.3.2 to the first recipient: postscreen wants a new connection`() {
        var trace = ClientTrace.open("PIPELINING")
        _ = trace.begin(ClientTrace.mail("x@y.example", "z@y.example"))
        _ = trace.say("250 ok")
        let step = trace.say("450 4.3.2 service unavailable")
        guard case .failed(let failure) = step.action, case .all(.newConnection)? = failure.result
        else {
            Issue.record("\(step)")
            return
        }
    }

    @Test(arguments: [
        ("550 5.1.10 not found", true), ("552 5.2.2 full", true), ("452 4.2.2 full", true),
        ("553 5.1.8 no such sender", false), ("550 5.7.1 spam", false), ("550 not found", false),
    ])
    func `refused behind the dot for what may be one of several: each alone`(
        text: String, isAlone: Bool
    ) {
        for count in 1...2 {
            var trace = ClientTrace.open("PIPELINING")
            let recipients = ["x@y.example", "z@y.example"].prefix(count)
            trace.send(
                ClientMail(
                    sender: "a@b.example", recipients: recipients.map { Recipient(address: $0) }))
            let action = trace.say(text).action
            if case .finished(.all(.ownTransaction)) = action {
                #expect(isAlone && count == 2)
            } else {
                #expect(!isAlone || count == 1)
            }
        }
    }

    @Test func `DATA may be answered by any 3yz, and by no 2yz`() {
        for (text, isGo) in [("350 go", true), ("250 ok", false)] {
            var trace = ClientTrace.open("PIPELINING")
            _ = trace.begin(ClientTrace.mail("x@y.example"))
            _ = trace.say("250 ok")
            _ = trace.say("250 ok")
            let action = trace.say(text).action
            if case .failed(let failure) = action {
                guard !isGo, case .all(.elsewhere(let reply, by: .us))? = failure.result else {
                    Issue.record("\(failure)")
                    return
                }
                #expect(reply.lines[0].contains("unexpected reply 250"))
            } else {
                #expect(isGo && action == .sendBody)
            }
        }
    }

    @Test func `a refusal in the middle of the body counts`() {
        var trace = ClientTrace.open("PIPELINING")
        _ = trace.begin(ClientTrace.mail("x@y.example"))
        for text in ["250 ok", "250 ok", "354 go"] { _ = trace.say(text) }
        let step = trace.say("552 too big")
        guard case .failed(let failure) = step.action else {
            Issue.record("\(step)")
            return
        }
        #expect(step.sent == "" && failure.result == .all(.failed(reply(552, "too big"))))
    }

    @Test func `a stray reply on an idle connection ends it without harm`() {
        var trace = ClientTrace.open()
        guard case .failed(let failure) = trace.say("421 idle too long").action else {
            Issue.record("not failed")
            return
        }
        #expect(failure.remedy == .reconnect && failure.result == nil)
    }

    @Test func `LMTP: each accepted recipient is answered behind the dot, RFC 2033 §4.2`() {
        var trace = ClientTrace.open("PIPELINING") { $0.dialect = .lmtp }
        _ = trace.begin(ClientTrace.mail("x@y.example", "no@y.example", "z@y.example"))
        for text in ["250 ok", "250 ok", "550 no", "250 ok", "354 go"] { _ = trace.say(text) }
        trace.session.bodySent()
        #expect(trace.say("250 x stored") == Step(.proceed))
        #expect(trace.say("552 z full") == Step(.proceed, "QUIT\r\n"))
        #expect(
            trace.say("221 bye").action
                == .finished(
                    .each([
                        .stored(reply(250, "x stored")), .failed(reply(550, "no")),
                        .failed(reply(552, "z full")),
                    ])))
    }

    @Test func `LMTP lost between two verdicts: the first stands, the second is unknown`() {
        var trace = ClientTrace.open("PIPELINING") { $0.dialect = .lmtp }
        _ = trace.begin(ClientTrace.mail("x@y.example", "z@y.example"))
        for text in ["250 ok", "250 ok", "250 ok", "354 go"] { _ = trace.say(text) }
        trace.session.bodySent()
        _ = trace.say("250 x stored")
        guard case .failed(let failure) = trace.session.end(.lost("reset")),
            let result = failure.result
        else {
            Issue.record("not failed")
            return
        }
        #expect(result[0] == .stored(reply(250, "x stored")))
        guard case .deferred = result[1] else {
            Issue.record("\(result)")
            return
        }
    }

    @Test(arguments: [
        ("MAIL", "554 5.1.0 no null sender"), ("RCPT", "554 5.7.1 client host blocked"),
        ("RCPT", "554 5.7.1 <>: Sender address rejected"), ("RCPT", "550 5.7.1 relaying denied"),
        ("RCPT", "503 5.5.1 wrong order"),
    ])
    func `what is not about the recipient says nothing of it`(verb: String, text: String) {
        var trace = ClientTrace.open("PIPELINING")
        var mail = ClientTrace.mail("x@y.example", from: "")
        mail.isProbe = true
        _ = trace.begin(mail)
        _ = trace.say(verb == "MAIL" ? text : "250 ok")
        _ = trace.say(verb == "MAIL" ? "503 no MAIL" : text)
        guard case .finished(let result) = trace.say("250 reset").action, case .deferred = result[0]
        else {
            Issue.record("taken for a refusal of the recipient")
            return
        }
    }

    @Test func `a probe asks about the recipient and sends no DATA`() {
        for keywords in ["PIPELINING", "SIZE"] {
            var trace = ClientTrace.open(keywords)
            var mail = ClientTrace.mail("x@y.example", from: "")
            mail.isProbe = true
            var sent = trace.begin(mail).sent
            sent += trace.say("250 ok").sent
            sent += trace.say("550 no").sent
            let last = trace.say("250 reset")
            #expect(sent == "MAIL FROM:<>\r\nRCPT TO:<x@y.example>\r\nRSET\r\n")
            #expect(last.action == .finished(.each([.failed(reply(550, "no"))])))
            _ = trace.begin(mail)
            _ = trace.say("250 ok")
            _ = trace.say("250 fine")
            #expect(
                trace.say("250 reset").action == .finished(.each([.delivered(reply(250, "fine"))])))
        }
    }
}
