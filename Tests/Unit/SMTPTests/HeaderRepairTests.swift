// HeaderRepairTests.swift - headers of clients that may relay, as they are signed and sent on.

import NIOCore
import SMTP
import Testing

@Suite("Repair of the header, RFC 6376 §5.3")
struct HeaderRepairTests {
    private func accept(_ text: String) -> (text: String, repairs: RepairNotes) {
        let (result, repairs) = Repairing.accept(text.replacing("\n", with: "\r\n"))
        return (result.replacing("\r\n", with: "\n"), repairs)
    }

    @Test(arguments: [
        "Pump 2 has stopped\n", "Pump 2\n\nhas stopped\n",
        "Alarm\nState: off\nDate: 2026-03-02\n\n.",
        "Call\nFrom: 5550100\nTo: root\n\nend\n", "See this\nSubject: old\nBcc: a@x.example\n\n",
        "No empty line follows\nX-Mailer: x\n", "From the cellar\n", "ü",
        "1\n2\n3\n4\n5\n6\nMIME-Version: 1.0\n\n",
        "She wrote\nFrom: a@x.example\nCc: b@x.example\n\nHelp\n",
        "Quoted\nResent-To: b@x.example\nMIME-Version: 1.0\n\n",
        "Quoted\nMIME-Version: 1.0\nBcc: b@x.example\n\n",
        "It answered\nHTTP/1.1 500\nContent-Type: application/json\nX-Request-Id: 7\n\n{}\n",
    ]) func `text right below the header gets its empty line, and stays whole`(text: String) {
        let result = self.accept("Subject: s\n" + text)
        #expect(result.text == "Subject: s\n\n" + text)
        #expect(result.repairs.doneText == "missing empty line")
    }

    @Test(arguments: [
        "Subject: Your order\n|of today\nMIME-Version: 1.0\n",
        "Subject: s\n|1\n|2\n|3\n|4\n|5\nMIME-Version: 1.0\n",
        "Subject: =?utf-8?Q?a?=\n|=?utf-8?Q?b?=\n", "Content-Type: text/plain;\n|charset=utf-8\n",
        "To: a@x.example,\n|B <b@x.example>,\n|c@x.example\n", "From: Ann\n|<a@x.example>\n",
        "References: <a@x>\n|<b@x>\n",
    ]) func `a fold without its blank is indented`(header: String) {
        let result = self.accept(header.replacing("|", with: "") + "\ntext\n")
        #expect(result.text == header.replacing("|", with: " ") + "\ntext\n")
        #expect(result.repairs.doneText == "broken fold")
    }

    @Test func `the rest of a broken Bcc is removed with it`() {
        #expect(self.accept("Bcc: a@x.example,\nb@x.example\nX: y\n\n").text == "X: y\n\n")
    }

    @Test(
        arguments: [
            ("From: Tea, Ltd. <a@x.example>", "From: \"Tea, Ltd.\" <a@x.example>"),
            ("From: tea, cake, more <a@x.example>", "From: \"tea, cake, more\" <a@x.example>"),
            ("From: Tea; Cake <root>", "From: \"Tea; Cake\" <root@ours.example>"),
            ("From: [Tea] Desk: 1 <a@x.example>", "From: \"[Tea] Desk: 1\" <a@x.example>"),
            ("From: Jo @ Tea <a@x.example>", "From: \"Jo @ Tea\" <a@x.example>"),
            ("From: a@x.example <a@x.example>", "From: \"a@x.example\" <a@x.example>"),
            ("From: Tea, Ltd.", nil), ("From: <a@x.example> Tea, Ltd.", nil),
            ("From: b@y.example <a@x.example>", nil), ("From: b@y.example, A <a@x.example>", nil),
            ("From: J. \"a, b\" (c, d) <a@x.example>", nil),
            (
                "To: Lee, Jo <a@x.example>, b@x.example",
                "To: \"Lee, Jo\" <a@x.example>, b@x.example"
            ),
            ("To: root, Jo <a@x.example>", "To: root@ours.example, Jo <a@x.example>"),
            ("Cc: Team: Lee, Jo <a@x.example>;", "Cc: Team: \"Lee, Jo\" <a@x.example>;"),
            ("Reply-To: Ä <a@büro.example>", "Reply-To: Ä <a@xn--bro-hoa.example>"),
        ] as [(String, String?)])
    func `names are quoted, domains become A-labels, and no address is made up`(
        given: String, expected: String?
    ) {
        #expect(self.accept(given + "\n\n").text == (expected ?? given) + "\n\n")
    }

    @Test(arguments: [
        (
            "To: a@x.example\nX: y\nTO : B <b@x.example>\n",
            "To: a@x.example,\n B <b@x.example>\nX: y\n"
        ),
        ("Cc: a@x.example,\nCc:\nCc: root\nCc: root\n", "Cc: a@x.example,\n root@ours.example\n"),
        (
            "To: a@x.example\nTo: Lee, Jo <b@x.example>\n",
            "To: a@x.example,\n \"Lee, Jo\" <b@x.example>\n"
        ),
        ("To:\nTo: a@x.example\n", "To: a@x.example\n"), ("To:\nTo:\n", "To:\n"),
        ("Subject: one\n two\nSubject: three\n four\n", "Subject: one\n two\n"),
        ("Message-ID: <>\nMessage-Id: <1@x>\nMessage-ID: <2@x>\n", "Message-Id: <1@x>\n"),
        (
            "MIME-Version: 1.0\nDate: a\nMIME-Version: 1.0\nDate: b\n",
            "MIME-Version: 1.0\nDate: a\n"
        ),
        ("From: A <a@x.example>\nFrom:  A <a@x.example>\n", "From: A <a@x.example>\n"),
    ]) func `a field that may occur once is joined or dropped`(given: String, expected: String) {
        let result = self.accept(given + "\nTo: text\n")
        #expect(result.text == expected + "\nTo: text\n")
        #expect(result.repairs.done.contains(.repeatedField) && result.repairs.left.isEmpty)
    }

    @Test func `repeated fields are found above a missing empty line, and at the very end`() {
        #expect(
            self.accept("Subject: a\nSubject: b\nSome text\n").text == "Subject: a\n\nSome text\n")
        #expect(
            self.accept("To: a@x.example\nTo: b@x.example").text
                == "To: a@x.example,\n b@x.example\n")
    }

    @Test(arguments: [
        "From: a@x.example\nFrom: b@x.example\n", "Sender: a@x.example\nSender: b@x.example\n",
        "To: a@x.example (Ann\nTo: b@x.example\n",
    ]) func `different authors stay, and so do lists that cannot be joined`(header: String) {
        let result = self.accept(header + "\n")
        #expect(result.text == header + "\n")
        #expect(result.repairs.leftText == "repeated field: a repair would change its meaning")
    }

    @Test(
        arguments: [
            ("\"Scanner\" <>", "Scanner <s@x.example>"), ("Copier 3", "Copier 3 <s@x.example>"),
            ("Tea,\r\n Ltd.", "\"Tea, Ltd.\" <s@x.example>"),
            ("=?utf-8?Q?J=C3=B6?=", "=?utf-8?Q?J=C3=B6?= <s@x.example>"),
            ("root", nil), ("Cron <root>", nil), ("<>", nil), ("", nil), ("Ann <a@y.example", nil),
        ] as [(String, String?)])
    func `a From with only a name gets the sender's address`(given: String, expected: String?) {
        for signature in ["", "DKIM-Signature: v=1\r\n"] {
            var repair = HeaderRepair(sender: "s@x.example")
            let out = repair.take(
                ByteBuffer(string: "From: \(given)\r\n\(signature)"), isLast: true)
            let value = signature.isEmpty ? expected ?? given : given
            #expect(out.map(String.init(buffer:)) == "From: \(value)\r\n\(signature)")
        }
    }

    @Test func `an address that needs SMTPUTF8 anyway keeps its domain`() {
        let bytes = Array("To: ä@büro.example\r\n\r\n".utf8)
        #expect(Repairing.accept(bytes).bytes == bytes)
    }

    @Test(arguments: [
        "DKIM-Signature: v=1\nSubject: s\ntext\n", "Subject: s\nt\nDKIM-Signature: v=1\n\n",
        "From: Tea, Ltd. <a@büro.example>\nTo: Lee, Jo <b@x.example>\nDKIM-Signature: v=1\n\n",
        "To: a@x.example\nTo: b@x.example\nDKIM-Signature: v=1\n\n",
    ]) func `a header that the client has signed stays, wherever the signature is`(text: String) {
        let result = self.accept(text)
        #expect(result.text == text && result.repairs.doneText == nil)
        #expect(result.repairs.leftText?.hasSuffix(": the sender has signed it") == true)
    }

    @Test func `a long line stays in a message whose signature stands below a broken fold`() {
        let text =
            "Subject: s\nt\nDKIM-Signature: v=1\n\n" + String(repeating: "x", count: 999) + "\n"
        let result = self.accept(text)
        #expect(result.text == text && result.repairs.left == [.fold, .longLine])
    }

    @Test func `a header is repaired up to the limit, and never held beyond it`() {
        for (extra, isRepaired) in [(0, true), (1, false)] {
            let count = HeaderRepair.Limit.headerBytes - 6 + extra
            let text = "X: " + String(repeating: "x", count: count) + "\r\n:-)\r\n"
            var repair = HeaderRepair()
            let out = repair.take(ByteBuffer(string: text), isLast: false)
            #expect(out?.readableBytes == text.utf8.count + (isRepaired ? 2 : 0))
        }
    }

    @Test func `a sound message is passed on in its own buffer`() throws {
        let piece = ByteBuffer(string: "From: \"A, B\" <a@x.example>\r\nSubject: s\r\n\r\nx\r\n")
        var repair = HeaderRepair()
        let taken = repair.take(piece, isLast: false)
        let address = { (buffer: ByteBuffer) in buffer.withUnsafeReadableBytes { $0.baseAddress } }
        #expect(address(try #require(taken)) == address(piece))
    }

    @Test func `mail of other clients is not repaired`() {
        let text = "From: A, B <a@x>\r\n" + String(repeating: "x", count: 999) + "\r\n"
        for isTrusted in [true, false] {
            let t = ServerTrace(isTrusted: isTrusted)
            let local = LocalAddresses(hostname: "relay.example", domain: "", routes: [])
            t.rewriting = AddressRewriting(local: local)
            t.send("EHLO c\r\nMAIL FROM:<a@x>\r\nRCPT TO:<b@y>\r\nDATA\r\n\(text).\r\n")
            #expect((t.text != text) == isTrusted)
            #expect(t.submissions.map(\.hasLongLine) == [isTrusted])
        }
    }
}
