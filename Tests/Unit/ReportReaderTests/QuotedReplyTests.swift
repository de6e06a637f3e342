// QuotedReplyTests.swift - the reporting program's words around a reply are not the host's.

import ReportReader
import SMTP
import Testing

@Suite("Replies that a report quotes")
struct QuotedReplyTests {
    @Test(arguments: [
        ("550 mailbox unavailable\nGiving up on 192.0.2.7.", "mailbox unavailable"),
        ("550 mailbox unavailable Giving up on 2001:db8::7.", "mailbox unavailable"),
        ("550 No. Giving up on spam", "No. Giving up on spam"),
        ("550-'Nobody here' (delivery attempts: 2)", "Nobody here"),
        ("550-\"5.1.1 It isn't here\"", "It isn't here"), ("550-'Gone'", "Gone"),
        ("550-'Your order' is spam", "'Your order' is spam"), ("550-'", "'"),
    ])
    func `quotes and remarks are left out`(pasted: String, text: String) {
        #expect(PastedReply(pasted)?.reply.lines == [text])
    }

    @Test(arguments: [
        ("550-'No such user here'", true), ("550-\"5.1.1 That account doesn't exist\"", true),
        ("550-'5.7.1 User unknown'", false), ("554-'Transaction failed'", false),
    ])
    func `a gateway's quotation is judged like the reply`(reply: String, isBad: Bool) {
        let field = "smtp; 5.1.0 - Unknown address error \(reply) (delivery attempts: 1)"
        #expect(read(Sample.failure(status: "5.0.0", field)).badMailboxes.isEmpty == !isBad)
    }

    @Test func `the address at which a host gave up is no sign of a block`() {
        let text = """
            <ann@example.org>:
            Remote host said: 550 mailbox unavailable
            Giving up on 192.0.2.7.
            """
        #expect(read(Sample.text(text)).badMailboxes == ["ann@example.org"])
    }

    @Test(arguments: [
        ("5.0.0", "550 No such user", true), ("5.1.1", "550 Your IP is blocked", false),
    ])
    func `a field of Exchange may have the reply`(status: String, reply: String, isBad: Bool) {
        let reading = read(
            Sample.status(
                """
                Final-Recipient: rfc822; ann@example.org
                Action: failed
                Status: \(status)
                X-Supplementary-Info: <in.example.org #\(status) smtp;
                 \(reply)>
                """))
        #expect(reading.recipients.map(\.diagnostic) == [reply])
        #expect(reading.badMailboxes.isEmpty == !isBad)
    }

    @Test func `the line above the copy is no reason`() {
        let reading = read(Sample.text("It failed:\n\nann@example.org\n\n--- Original message ---"))
        #expect(reading.addresses == ["ann@example.org"])
        #expect(reading.recipients.map(\.diagnostic) == [""])
    }
}
