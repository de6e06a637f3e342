import NIOCore
import SMTP
import Testing

@Suite("Client session: a transaction in one write, RFC 3030 §4.2")
struct ClientChunkTests {
    typealias Step = ClientTrace.Step
    private static let mail = ClientTrace.mail("x@y.example")
    private static let offers = "250-mx.example\r\n250 CHUNKING"

    private static func open(_ keywords: [String] = ["PIPELINING", "CHUNKING"]) -> ClientTrace {
        var trace = ClientTrace { $0.beginsWithTLS = true }
        _ = trace.secured()
        _ = trace.say("220 mx.example")
        #expect(trace.hello(keywords).action == .ready)
        return trace
    }

    /// What was written; empty if the content needs DATA.
    private static func begin(_ trace: inout ClientTrace, _ parts: String...) -> String {
        var out = ByteBuffer()
        let content = parts.map { ByteBuffer(string: $0) }
        let hasBegun = trace.session.begin(Self.mail, content: content[...], into: &out)
        let isIdle = trace.session.isIdle
        #expect(hasBegun != isIdle)
        return String(buffer: out)
    }

    /// The second transaction of a connection, after these replies.
    private static func sent(_ replies: [String]) -> ClientTrace {
        var trace = Self.open()
        trace.send(Self.mail)
        _ = trace.say("250 queued")
        _ = Self.begin(&trace, "Hello.\r\n")
        for text in replies { #expect(trace.say(text) == Step(.proceed)) }
        return trace
    }

    private static func ending(_ action: ClientSession.Action) -> RecipientEnding? {
        if case .failed(let failure) = action { failure.result?[0] } else { nil }
    }

    @Test func `the content follows the envelope, with its dots unchanged`() {
        var trace = Self.open()
        #expect(
            Self.begin(&trace, "A: b\r\n\r\n", ".\r\n")
                == "MAIL FROM:<a@b.example>\r\nRCPT TO:<x@y.example>\r\nBDAT 11 LAST\r\n"
                + "A: b\r\n\r\n.\r\nEHLO me.example\r\n")
        #expect(trace.say("250 ok") == Step(.proceed))
        #expect(trace.say("250 ok") == Step(.proceed))
        #expect(trace.say("250 queued") == Step(.proceed))
        #expect(trace.say(Self.offers) == Step(.finished(.all(.delivered(reply(250, "queued"))))))
    }

    @Test(arguments: [(2, Self.offers), (3, "451 full"), (4, "550 no"), (11, "250 ok")])
    func `replies out of step leave the outcome unknown`(acceptances: Int, last: String) {
        var trace = Self.sent(Array(repeating: "250 ok", count: acceptances))
        guard case .deferred(_, by: .us)? = Self.ending(trace.say(last).action) else {
            Issue.record("the outcome counts as known")
            return
        }
    }

    @Test(arguments: [1, 8]) func `surplus acceptances end the connection`(surplus: Int) {
        var trace = Self.sent(Array(repeating: "250 ok", count: 3 + surplus))
        #expect(Self.ending(trace.say(Self.offers).action) == .delivered(reply(250, "ok")))
    }

    @Test func `it needs TLS, both extensions and exactly one recipient`() {
        let answers = [
            Self.open().session.canChunk(Self.mail),
            Self.open().session.canChunk(ClientTrace.mail("x@y.example", "z@y.example")),
            Self.open(["CHUNKING"]).session.canChunk(Self.mail),
            Self.open(["PIPELINING"]).session.canChunk(Self.mail),
            ClientTrace.open("PIPELINING CHUNKING").session.canChunk(Self.mail),
        ]
        #expect(answers == [true, false, false, false, false])
    }

    @Test func `content that could be commands, or lacks its line end, needs DATA`() {
        var trace = Self.open()
        for before in 0..<40 {
            for after in [0, 40] {
                let head = String(repeating: "a", count: before)
                let tail = String(repeating: "a", count: after)
                #expect(Self.begin(&trace, head + "rC", "Pt\t" + tail + "\r\n") == "")
            }
        }
        #expect(Self.begin(&trace, "A: b\r\n\r\ndata\r\nFrom: somebody else\r\n") == "")
        #expect(Self.begin(&trace, "A: b\r\n\r\nBDAT 0 LAST\r\n") == "")
        #expect(Self.begin(&trace, "no line end") == "")
        #expect(Self.begin(&trace, "AAAArcptAAA data AAAAAAAAAAAAAAA\r\n") != "")
    }

    @Test(arguments: 0...3) func `silence leaves the outcome unknown`(afterReplies count: Int) {
        var trace = Self.sent(Array(repeating: "250 ok", count: count))
        let stage = trace.session.stage
        #expect(stage == .finalDot)
        let unknown = FailureTable.ending(at: .finalDot, .lost("reset"))
        #expect(Self.ending(trace.session.end(.lost("reset"))) == unknown)
    }

    @Test func `a refusal makes the outcome known`() {
        var trace = Self.sent(["250 ok", "451 later"])
        let stage = trace.session.stage
        #expect(stage == .data)
        #expect(Self.ending(trace.session.end(.lost("reset"))) == .elsewhere(reply(451, "later")))
        trace = Self.sent([])
        #expect(Self.ending(trace.say("421 enough").action) == .newConnection(reply(421, "enough")))
    }

    @Test func `after a refusal, the EHLO clears the transaction`() {
        let cases: [([String], String, RecipientEnding)] = [
            (["451 later", "503 no"], "503 no", .elsewhere(reply(451, "later"))),
            (["250 ok", "550 who"], "554 no", .failed(reply(550, "who"))),
            (["250 ok", "250 ok"], "554 spam", .failed(reply(554, "spam"))),
        ]
        for (first, last, ending) in cases {
            var trace = Self.sent(first)
            #expect(trace.say(last) == Step(.proceed))
            guard case .finished(let result) = trace.say(Self.offers).action else {
                Issue.record("no result after \(first)")
                continue
            }
            #expect(result[0] == ending)
        }
    }

    @Test func `a server that reads content as commands loses its connection, not the mail`() {
        var trace = Self.sent(["250 ok", "451 later"])
        _ = trace.say("503 no")
        #expect(Self.ending(trace.say("500 what").action) == .elsewhere(reply(451, "later")))
        trace = Self.sent(["250 ok", "250 ok"])
        #expect(Self.ending(trace.say("502 what").action) == .newConnection(reply(502, "what")))
    }
}
