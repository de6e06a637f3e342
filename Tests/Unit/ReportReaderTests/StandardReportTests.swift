// StandardReportTests.swift - reports that have the fields of a standard.

import Primitives
import ReportReader
import SMTP
import Testing

@Suite("Reports of RFC 3464, 6533 and 5965")
struct StandardReportTests {
    @Test func `a failure gives its recipient, its reason and the returned header`() throws {
        let reading = read(
            Sample.status(Sample.unknownUser + "\nRemote-MTA: dns; in.example.org (tls)"))
        #expect(reading.kind == .failed && reading.isStandard && !reading.isComplaint)
        let ann = try #require(reading.about("Ann@EXAMPLE.org"))
        #expect(ann.status == EnhancedCode(5, 1, 1) && ann.replyCode == 550)
        #expect(ann.diagnostic == "550 5.1.1 <ann@example.org>: User unknown")
        #expect(ann.remoteHost == "in.example.org" && ann.isBadMailbox)
        #expect(reading.returned("X-Mark") == ["abc def"])
        #expect(reading.returnedSender == "back@bounces.example.com")
    }

    @Test(arguments: [
        ("failed", "4.4.7", ReportReading.Kind.failed), ("Delayed", "5.1.1", .delayed),
        ("delivered", "2.0.0", .delivered), ("relayed", "2.0.0", .delivered),
        ("expanded", "2.0.0", .delivered), ("(sorry) FAILED", "4.0.0 (expired)", .failed),
        ("lost", "5.1.1", .failed),
    ])
    func `the action decides the kind`(action: String, status: String, kind: ReportReading.Kind) {
        let reading = read(Sample.failure(status: status, "smtp; 550 User unknown", action: action))
        #expect(reading.kind == kind && reading.addresses == ["ann@example.org"])
        #expect(reading.badMailboxes.isEmpty)
    }

    @Test(arguments: ["\n\n", "\n", "\n\n\n"])
    func `each recipient keeps its own fields, and the worst is the kind`(gap: String) {
        let bob = "Final-Recipient: rfc822; bob@example.org\nAction: delayed\nStatus: 4.2.2"
        let reading = read(Sample.status(bob + gap + Sample.unknownUser))
        #expect(reading.kind == .failed && reading.recipients.map(\.kind) == [.delayed, .failed])
        #expect(reading.badMailboxes == ["ann@example.org"])
        #expect(reading.about("bob@example.org")?.status == EnhancedCode(4, 2, 2))
    }

    @Test(arguments: ["Action: delayed", "Status: 4.2.2"])
    func `a recipient that lacks a field takes none of the next one`(only: String) {
        let fields = """
            Final-Recipient: rfc822; bob@example.org
            \(only)

            Original-Recipient: rfc822; al@example.org
            Final-Recipient: rfc822; ann@example.org
            Action: failed
            Status: 5.1.1
            """
        let recipients = read(Sample.status(fields)).recipients
        #expect(recipients.map(\.address) == ["bob@example.org", "al@example.org"])
    }

    @Test(arguments: [
        ("RFC822;<ann@example.org>", "ann@example.org"),
        ("rfc822 (type);\n ann@example.org (Ann)", "ann@example.org"),
        ("rfc822; \"ann (b)\"@example.org", "\"ann (b)\"@example.org"),
        ("rfc822; @hop.example:ann@example.org", "ann@example.org"),
        ("ann+2B@example.org", "ann+2B@example.org"), ("x400; /S=Ann/O=Org/", "/S=Ann/O=Org/"),
        ("utf-8; j\\x{F6}rg@example.org", "jörg@example.org"),
        ("utf-8; jörg@bücher.example", "jörg@bücher.example"),
    ])
    func `addresses have types, comments and escapes`(field: String, address: String) {
        let reading = read(
            Sample.status("Final-Recipient: \(field)\nAction: failed\nStatus: 5.0.0"))
        #expect(reading.addresses == [address])
    }

    @Test func `the global types may be encoded`() {
        func encoded(_ type: String, _ text: String) -> (String, String) {
            ("\(type)\nContent-Transfer-Encoding: base64", Base64.text(Array(text.utf8)))
        }
        let fields = "Final-Recipient: utf-8; jörg@bücher.example\nAction: failed\nStatus: 5.1.1"
        let reading = read(
            Sample.multipart([
                encoded("message/global-delivery-status", fields),
                (
                    "message/global-headers\nContent-Transfer-Encoding: quoted-printable",
                    "X-Mark: gr=C3=\n=BCn"
                ),
            ]))
        #expect(reading.about("jörg@xn--bcher-kva.example")?.isBadMailbox == true)
        #expect(reading.returned("x-mark") == ["grün"])
    }

    @Test func `a forwarded copy fails, but only the last address is a bad mailbox`() {
        let reading = read(
            Sample.status("Original-Recipient: rfc822;team@example.org\n" + Sample.unknownUser))
        #expect(reading.addresses == ["team@example.org"] && reading.badMailboxes.isEmpty)
        #expect(reading.about("ann@example.org")?.isBadMailbox == true)
        for other in ["team@example.org", "bob@example.org"] {
            #expect(reading.about(other)?.kind == .failed)
            #expect(reading.about(other)?.isBadMailbox == false)
        }
    }

    @Test(arguments: [
        ("5.1.1", "smtp; 550 Your address is listed at zen.spamhaus.org"),
        ("5.2.2", "smtp; 552 5.2.2 Mailbox full"), ("5.0.0", "smtp; 550 5.7.1 User unknown"),
        ("5.1.1", "smtp; 450 4.1.1 User unknown"), ("4.4.7", "smtp; 550 5.1.1 User unknown"),
        ("5.1.1", "smtp; 550 5.1.1 <bob@example.net>: User unknown"),
        (
            "5.1.1",
            "smtp; 550 5.1.1 <back@bounces.example.com>: Sender address rejected: User unknown"
        ),
        ("5.0.0", "smtp; 550-Callout said: 550 5.1.1 User unknown\n 550 Sender verify failed"),
        ("5.0.0", "x-local; something went wrong"),
    ])
    func `other failures are no bad mailbox`(status: String, diagnostic: String) {
        let reading = read(Sample.failure(status: status, diagnostic))
        #expect(reading.kind == .failed && reading.badMailboxes.isEmpty)
    }

    @Test func `the text tells which command was refused, and a missing reason`() {
        let fields = "Final-Recipient: rfc822; ann@example.org\nAction: failed\nStatus: 5.0.0"
        let refusal = "<ann@example.org>: host mx said: 550 5.1.1 User unknown (in reply to "
        for fields in [fields, fields + "\nDiagnostic-Code: smtp; 550 5.1.1 User unknown"] {
            #expect(
                read(Sample.status(fields, text: refusal + "RCPT TO command)")).badMailboxes.count
                    == 1)
            #expect(
                read(Sample.status(fields, text: refusal + "MAIL FROM command)")).badMailboxes
                    .isEmpty)
        }
    }

    @Test func `a reply that repeats the sender's subject proves nothing`() {
        let report = Sample.failure(status: "5.0.0", "smtp; 550 Refused: no such user here")
        #expect(read(report).badMailboxes.count == 1)
        #expect(
            read(report.replacing("Your order", with: "no such user here")).badMailboxes.isEmpty)
    }

    @Test func `a report that contradicts itself names no bad mailbox`() {
        let success = "Final-Recipient: rfc822; ANN@example.org\nAction: delivered\nStatus: 2.0.0"
        for groups in [[success, Sample.unknownUser], [Sample.unknownUser, success]] {
            let reading = read(Sample.status(groups.joined(separator: "\n\n")))
            #expect(reading.recipients.map(\.kind) == [.failed] && reading.badMailboxes.isEmpty)
        }
    }

    @Test(arguments: [
        ("abuse", true), ("Fraud", true), ("opt-out", true), ("auth-failure", false),
        ("not-spam", false), ("virus", false), ("other", false), ("", false),
    ])
    func `only some feedback is a complaint`(type: String, isComplaint: Bool) {
        let reading = read(Sample.feedback("Feedback-Type: \(type)"))
        #expect(reading.kind == .complaint && reading.isComplaint == isComplaint)
        #expect(reading.addresses == ["ann@example.org"] && reading.badMailboxes.isEmpty)
    }

    @Test func `feedback names its envelope, or nobody`() {
        let fields = """
            Feedback-Type: abuse
            Original-Mail-From: <x@example.com>
            Original-Rcpt-To: <bob@example.org>
            Original-Rcpt-To: eve@example.org
            """
        let named = read(Sample.feedback(fields))
        #expect(named.addresses == ["bob@example.org", "eve@example.org"])
        #expect(named.returnedSender == "x@example.com")
        let masked = read(
            Sample.feedback("Feedback-Type: abuse", returning: "To: hidden\nX-Mark: a"))
        #expect(
            masked.isComplaint && masked.recipients.isEmpty && masked.returned("x-mark") == ["a"])
    }
}
