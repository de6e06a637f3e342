// TextReportTests.swift - reports without status fields, and mail that only looks like one.

import ReportReader
import Testing

@Suite("Reports in words")
struct TextReportTests {
    @Test(arguments: [
        "These addresses failed:\n\n  ann@example.org\n    host mx [192.0.2.1]: 550 5.1.1 User unknown",
        "<ann@example.org>:\nThere is no mailbox here by that name. (#5.1.1)",
        "Ask <help@example.org> for help.\n\n<ann@example.org>: mx said: 550 No such\n    user",
        "Your message\n\n  To: list@example.org\n  Subject: x\n\nfailed for:\n\n"
            + "ann@example.org on Monday\n  #550 5.1.1 RESOLVER.ADR.RecipNotFound; not found",
        "--- Transcript of session ---\n550 5.1.1 <ann@example.org>... User unknown",
        "We could not deliver to <ann@example.org>.\n\nThe host said:\n550 5.1.1 User unknown",
        "Mail from back@bounces.example.com\n\n * \"ann@example.org\":\n550 User unknown",
    ])
    func `the usual layouts name the recipient and the reason`(text: String) {
        let reading = read(Sample.text(text))
        #expect(reading.kind == .failed && !reading.isStandard)
        #expect(reading.addresses == ["ann@example.org"] && reading.badMailboxes.count == 1)
        #expect(reading.returned("x-mark") == ["abc def"])
    }

    @Test func `each recipient has its own reason`() {
        let text = """
            bob@example.org: 552 5.2.2 Mailbox full
            ann@example.org: 550 5.1.1 User unknown
            eve@example.org: timeout
            """
        let reading = read(Sample.text(text))
        #expect(reading.recipients.count == 3 && reading.badMailboxes == ["ann@example.org"])
    }

    @Test func `a header field may name the recipient`() {
        let reading = read(
            Sample.text(
                "Leider nicht.", subject: "?", fields: "X-Failed-Recipients: bob@example.org\n"))
        #expect(reading.kind == .failed && reading.addresses == ["bob@example.org"])
    }

    @Test(arguments: [
        "ann@example.org\n  (generated from team@example.org)\n  550 5.1.1 User unknown",
        "ann@example.org: User unknown", "550 5.1.1 User unknown",
        "ann@example.org: 550 5.1.1 User unknown\n\nThis is a permanent error. It has been delayed.",
        "<ann@example.org>:\nConnected to mx but sender was rejected.\nIt said: 550 5.1.1 User unknown",
    ])
    func `in doubt the failure is no bad mailbox`(text: String) {
        let reading = read(Sample.text(text))
        #expect(reading.kind == .failed && reading.recipients.count == 1)
        #expect(reading.badMailboxes.isEmpty)
    }

    @Test(arguments: [
        ("Warning: could not send for 4 hours", "Delivery attempts will continue."),
        ("Delivery Status Notification", "This is a warning only."),
        ("Delayed: Your order failed", ""), ("Delivery failure", "The message will be retried."),
    ])
    func `a delay is no failure, whatever reply it quotes`(subject: String, words: String) {
        let reading = read(
            Sample.text("\(words)\n\nann@example.org: 550 5.1.1 Gone", subject: subject))
        #expect(reading.kind == .delayed && reading.badMailboxes.isEmpty)
    }

    @Test func `the sender's subject does not change the kind`() {
        let text = "  Subject: Your flight is delayed\n\nann@example.org: 550 5.1.1 User unknown"
        let reading = read(Sample.text(text, subject: "Undeliverable: Your flight is delayed"))
        #expect(reading.kind == .failed && reading.badMailboxes.count == 1)
    }

    @Test(arguments: [
        ("Out of office: Undeliverable", ""), ("=?utf-8?Q?R=C3=A9ponse_automatique?=", ""),
        ("Re: Your order", "Auto-Submitted: auto-replied\n"), ("Thanks", "Return-Path: <>\n"),
    ])
    func `an automatic reply is no failure`(subject: String, fields: String) {
        let reading = read(
            Sample.mail(
                from: "ann@example.org", subject: subject, fields: fields,
                "ann@example.org has left.\nCall 550 1234."))
        #expect(reading.kind == .autoReply && reading.about("ann@example.org") == nil)
    }

    @Test func `a read receipt is an automatic reply, unless a host refuses mail with it`() {
        func receipt(from author: String, _ text: String) -> ReportReading {
            read(
                Sample.multipart(
                    from: author,
                    [
                        ("text/plain", text),
                        ("message/disposition-notification", "Disposition: x; deleted"),
                    ]))
        }
        #expect(receipt(from: "ann@example.org", "It was deleted.").kind == .autoReply)
        #expect(receipt(from: Sample.daemon, "It was displayed.").kind == .autoReply)
        #expect(
            receipt(from: Sample.daemon, "Mail to <ann@example.org> was rejected.").kind == .failed)
    }

    @Test func `people who write about a bounce suppress nothing`() {
        let words = "It could not be delivered:\n\nann@example.org: 550 5.1.1 User unknown"
        let status = ("message/delivery-status", Sample.unknownUser)
        let ordinary = [
            Sample.mail(from: "bob@example.org", subject: "Question", words),
            Sample.mail(
                from: "bob@example.org", subject: "Fwd: Returned mail",
                words + "\n\n" + Sample.original),
            Sample.multipart(
                as: "mixed", from: "bob@example.org", subject: "Fwd: Returned mail", [status]),
            Sample.multipart(
                as: "mixed", from: "bob@example.org",
                [("message/rfc822", Sample.status(boundary: "in"))]),
        ]
        for message in ordinary { #expect(read(message).kind == .notAReport) }
        let byPostmaster = [
            Sample.mail(from: "postmaster@example.org", subject: "Errors", words),
            Sample.text(words, subject: "Re: Errors"),
            Sample.multipart(as: "mixed", subject: "Fwd: Returned mail", [status]),
        ]
        for message in byPostmaster { #expect(read(message).badMailboxes.isEmpty) }
    }

    @Test func `a text is read in the charset that it states`() {
        let reply = "ann@example.org: 550 5.1.1 "
        let stated = Sample.multipart(
            as: "mixed",
            [
                (
                    "text/plain; charset=koi8-r\nContent-Transfer-Encoding: quoted-printable",
                    reply + "=EE=C5=D4"
                ), ("message/rfc822", Sample.original),
            ])
        let plain = [("text/plain", reply + "Нет"), ("message/rfc822", Sample.original)]
        #expect(read(stated).addresses == ["ann@example.org"])
        #expect(read(stated) == read(Sample.multipart(as: "mixed", plain)))
    }

    @Test func `HTML and Japanese text are read`() {
        let html =
            "<style>a@b.c {}</style><p>Not delivered:</p><p>&lt;ann@example.org&gt;<br>550 User unknown"
        let parts = [("text/html", html), ("message/rfc822", Sample.original)]
        #expect(read(Sample.multipart(as: "mixed", parts)).badMailboxes == ["ann@example.org"])
        #expect(
            read(Sample.text("\u{1B}$B0a@a\u{1B}(B\n\nbob@example.org")).addresses == [
                "bob@example.org"
            ])
    }

    @Test func `the older complaints of Microsoft have no report part`() {
        let part = (
            "message/rfc822", "X-HmXmrOriginalRecipient: bob@example.org\n" + Sample.original
        )
        let subject = "complaint about message from 192.0.2.1"
        let reading = read(
            Sample.multipart(as: "mixed", from: "staff@example.org", subject: subject, [part]))
        #expect(reading.isComplaint && reading.addresses == ["bob@example.org"])
        #expect(read(Sample.multipart(as: "mixed", [part])).kind == .failed)
        let bare = read(part.1)
        #expect(bare.isComplaint && bare.addresses == ["bob@example.org"])
        #expect(bare.returned("X-Mark") == ["abc def"] && !read(Sample.original).isComplaint)
    }
}
