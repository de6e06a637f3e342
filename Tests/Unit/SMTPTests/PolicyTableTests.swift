import NIOCore
import SMTP
import Testing

@Suite("Failure table, RFC 5321 §4.2.1, §4.5.3.1.10, §5.1")
struct PolicyTableTests {
    private static let stages = ClientStage.allCases.filter { $0.isTransaction }

    @Test func `5yz fails, 4yz goes to the next host, at every stage of a transaction`() {
        for stage in Self.stages {
            #expect(
                FailureTable.ending(at: stage, .reply(reply(550, "no")))
                    == .failed(reply(550, "no")))
            #expect(
                FailureTable.ending(at: stage, .reply(reply(450, "no")))
                    == .elsewhere(reply(450, "no")))
            #expect(
                FailureTable.ending(at: stage, .reply(reply(421, "no")))
                    == .elsewhere(reply(421, "no")))
        }
    }

    @Test func `only behind the final dot is a loss unknown, and not tried elsewhere`() {
        for stage in Self.stages {
            for trouble in [ClientTrouble.lost("x"), .timedOut, .garbage(.notAReply)] {
                let ending = FailureTable.ending(at: stage, trouble)
                let reply = FailureTable.reply(at: stage, trouble)
                #expect(
                    ending
                        == (stage == .finalDot
                            ? .deferred(reply, by: .us) : .elsewhere(reply, by: .us)))
                #expect(reply.code == 451 && reply.enhanced?.kind == 4)
            }
        }
    }

    @Test func `nothing before a transaction fails a recipient; the host is out`() {
        for stage in ClientStage.allCases where !stage.isTransaction {
            let isKept = stage == .idle || stage == .quit
            #expect(FailureTable.remedy(at: stage) == (isKept ? .reconnect : .nextHost))
        }
    }

    @Test func `too many recipients counts only behind an accepted one, and only at RCPT`() {
        for code in [UInt16(452), 552] {
            let said = reply(code, "many")
            #expect(
                FailureTable.ending(at: .recipient, .reply(said), accepted: 1)
                    == .nextTransaction(said))
            #expect(
                FailureTable.ending(at: .recipient, .reply(said)) != .nextTransaction(said))
            #expect(
                FailureTable.ending(at: .finalDot, .reply(said), accepted: 1)
                    != .nextTransaction(said))
        }
    }

    @Test(arguments: [
        ("550 5.1.1 unknown", true), ("550 5.1.0 sender refused", false),
        ("553 5.1.8 your domain has no MX", false), ("552 5.2.2 full", true),
        ("550 5.7.1 recipient address rejected", true), ("554 5.7.1 denied", false),
        ("550 no such mailbox", true), ("550 blocked", false), ("554 no", false),
        ("554 user unknown", true), ("450 4.1.1 unknown", false),
    ])
    func `a refusal of the recipient, of the client, of its sender`(text: String, isTheirs: Bool) {
        var buffer = ByteBuffer(string: text + "\r\n")
        var parser = ReplyParser()
        guard case .reply(let reply) = parser.next(from: &buffer) else {
            Issue.record("no reply")
            return
        }
        #expect(FailureTable.refusesRecipient(reply) == isTheirs)
    }

    @Test func `a refusal that is passed on has an enhanced code and a few lines`() {
        #expect(reply(550, "Unrouteable").passedOn.summary == "550 5.1.0 Unrouteable")
        let coded = Reply(553, EnhancedCode(5, 1, 3), "bad")
        #expect(coded.passedOn == coded)
        let limit = Reply.passedLinesMax
        for count in [limit, limit + 1] {
            let long = Reply(550, nil, Array(repeating: "no", count: count))
            #expect(long.passedOn.lines.count == limit)
        }
    }

    @Test func `a host's words carry its name, ours name it, and a quotation is undone`() {
        let theirs = Reply(554, EnhancedCode(5, 7, 1), "go away")
        let said = Verdict(.deferred, theirs, by: .host, at: "mx.example")
        #expect(said.remoteHost == "mx.example" && said.reply == theirs)
        let ours = Verdict(.deferred, reply(451, "timed out"), by: .us, at: "mx.example")
        #expect(ours.remoteHost == nil && ours.reply.lines == ["mx.example: timed out"])
        #expect(ours.attributed == ours)
        let quoted = Verdict(.deferred, theirs.quoted(from: "[192.0.2.1]"))
        #expect(quoted.reply.summary == "554 5.7.1 host [192.0.2.1] said: go away")
        #expect(quoted.attributed == Verdict(.deferred, theirs, remoteHost: "[192.0.2.1]"))
        // Words of a host that look like a quotation stay its own.
        let sly = Verdict(.failed, theirs.quoted(from: "other"), remoteHost: "mx.example")
        #expect(sly.attributed == sly)
    }
}
