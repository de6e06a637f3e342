// BounceCommandTests.swift - posthouse bounce test.

import Testing

@Suite("posthouse bounce test")
struct BounceCommandTests {
    private let folder = Folder()
    private let report = """
        From: MAILER-DAEMON@mx.example.org
        Content-Type: multipart/report; boundary=b

        --b
        Content-Type: message/delivery-status

        Final-Recipient: rfc822; bob@example.org
        Action: delayed

        Final-Recipient: rfc822; ann@example.org
        Action: failed
        Status: 5.1.1
        Diagnostic-Code: smtp; 550 User\u{1B} unknown
        --b--
        """

    @Test func `JSON lists the recipients of the report's kind apart from the others`() {
        let path = self.folder.write("bounce.eml", self.report)
        let out = run("bounce", "test", path, "-o", "json").out
        #expect(
            out.hasPrefix(
                #"{"schema":"posthouse.bounce_test/1","kind":"failed","recipients":[{"address":"#
                    + #""ann@example.org","status":"5.1.1","kind":"failed","final_address":null,"#
                    + #""diagnostic":"550 User unknown","class":"bad_mailbox","bad_mailbox":true}],"#
                    + #""other_recipients":[{"address":"bob@example.org","status":null,"#))
    }

    @Test func `the table says what counts towards suppression`() {
        let out = run("bounce", "test", "-", input: self.report).out
        #expect(out.hasPrefix("kind         failed\n\nrecipient    bob@example.org\n"))
        #expect(out.hasSuffix("class        bad_mailbox: counts towards suppression\n"))
        #expect(
            run("bounce", "test", "-", input: "Subject: Hi\n\nHello").out
                == "kind         not_a_report\n")
    }

    @Test func `the table tells when the event gets another class`() {
        let forwarded = self.report.replacing(
            "Final-Recipient: rfc822; ann@",
            with: "Original-Recipient: rfc822; al@example.org\nFinal-Recipient: rfc822; ann@")
        let out = run("bounce", "test", "-", input: forwarded).out
        #expect(out.hasSuffix("in doubt, so its event has unknown, and it suppresses nothing\n"))
    }

    @Test func `what is no message is refused`() {
        let outlook = self.folder.write("a.msg", bytes: [0xD0, 0xCF, 0x11, 0xE0, 0xA1])
        #expect(run("bounce", "test", outlook).status == 65)
        #expect(run("bounce", "test", "-").status == 65)
        #expect(run("bounce", "test", self.folder.path + "/none").status == 66)
        #expect(run("bounce", "test", self.folder.path).status == 74)
    }
}
