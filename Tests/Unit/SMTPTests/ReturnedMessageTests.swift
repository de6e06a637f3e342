import NIOCore
import SMTP
import Testing

@Suite("Messages that reports return, RFC 6522 §3", .timeLimit(.minutes(1)))
struct ReturnedMessageTests {
    /// The third part of a report of failure, read by Python's parser: type, header, texts.
    private static func returned(_ original: String) throws -> (
        type: String, subject: String, texts: [String]
    ) {
        let report = ReportTests.report(
            ReportTests.line("x@d.example", .failed, ReportTests.no))
        let (composed, text) = ReportTests.compose(report, original)
        #expect(!composed.eightBit && text.utf8.allSatisfy { $0 < 0x80 && $0 != 0 })
        for line in text.split(separator: "\r\n") { #expect(line.utf8.count <= 998) }
        let parsed = try ReportTests.python(text)
        #expect(parsed["defects"] as? [String] == [])
        return (
            (parsed["types"] as? [String])?.last ?? "", parsed["returned_subject"] as? String ?? "",
            parsed["returned_texts"] as? [String] ?? []
        )
    }

    @Test func `a stored report gets another author in its own header only`() {
        let text = { (author: String) in
            Array(
                ("Received: by a.example\r\nFrom: Mail Delivery System <\(author)>\r\n\r\n"
                    + "From: Mail Delivery System <MAILER-DAEMON@a.example>\r\n").utf8)
        }
        let changed = ReportComposer.report(text("MAILER-DAEMON@a.example"), from: "pm@b.example")
        #expect(changed == text("pm@b.example"))
        #expect(ReportComposer.report(text("pm@b.example"), from: "pm@b.example") == nil)
    }

    @Test func `a line may have 998 bytes, with one more the text is encoded`() throws {
        for length in [998, 999, 5000] {
            let line = String(repeating: "x", count: length)
            let original = "Subject: s\r\n\r\n\(line)\r\nend =3D\r\n"
            let returned = try Self.returned(original)
            #expect(returned.type == "message/rfc822")
            #expect(returned.texts == ["\(line)\nend =3D\n"], "\(length)")
        }
    }

    @Test func `text and subject in UTF-8 without labels come back readable`() throws {
        let returned = try Self.returned(
            "From: \"Müller, Jörg\" <j@a.example>\r\nSubject: Grüße  aus Köln\r\n\r\nSüß. \r\n")
        #expect(returned.subject == "Grüße  aus Köln")
        #expect(returned.texts == ["Süß. \n"])
    }

    @Test func `each part is encoded by its own rule`() throws {
        let long = String(repeating: "QUJD", count: 400)
        let original = """
            Subject: s\r
            MIME-Version: 1.0\r
            Content-Type: multipart/mixed; boundary="b 1"\r
            Content-Transfer-Encoding: 8bit\r
            \r
            Präambel\r
            --b 1\r
            Content-Type: multipart/alternative; boundary=b\r
            \r
            --b\r
            Content-Type: text/plain; charset=utf-8\r
            Content-Transfer-Encoding: 8bit\r
            \r
            süß\r
            --b\r
            \r
            plain\r
            --b--\r
            \r
            --b 1\r
            Content-Type: text/plain\r
            Content-Transfer-Encoding: base64\r
            \r
            \(long)\r
            --b 1\r
            Content-Type: text/plain\r
            Content-Transfer-Encoding: quoted-printable\r
            \r
            a=3D=\r
            b\(String(repeating: "=3D", count: 400))\r
            --b 1--\r

            """
        let returned = try Self.returned(original)
        #expect(returned.type == "message/rfc822")
        #expect(
            returned.texts == [
                "süß", "plain", String(repeating: "ABC", count: 400),
                "a=b" + String(repeating: "=", count: 400),
            ])
    }

    @Test func `of a message that cannot be read its header comes back`() throws {
        for type in ["multipart/mixed", "multipart/mixed; boundary=b", "message/partial; id=1"] {
            let returned = try Self.returned(
                "Subject: süß\r\nContent-Type: \(type)\r\n\r\nsüß\r\n")
            #expect(returned.type == "text/rfc822-headers", "\(type)")
        }
    }

    @Test func `parts within parts end somewhere`() throws {
        var original = "Subject: s\r\n"
        for depth in 0..<50 {
            original += "Content-Type: multipart/mixed; boundary=b\(depth)\r\n\r\n--b\(depth)\r\n"
        }
        #expect(try Self.returned(original + "\r\nsüß\r\n").type == "text/rfc822-headers")
    }

    @Test(arguments: [
        (
            "application/pdf; name=\"Rechnung März.pdf\"",
            "application/pdf; name*=utf-8''Rechnung%20M%C3%A4rz.pdf"
        ),
        (
            "attachment; size=3; filename = \"ä;\\\"b\\\".txt\" ; x=\"y; z\"",
            "attachment; size=3; filename*=utf-8''%C3%A4%3B%22b%22.txt; x=\"y; z\""
        ),
        ("text/plain; name*=utf-8''ä%20b", "text/plain; name*=utf-8''%C3%A4%20b"),
        ("text/plän", "text/pl??n"), ("text/plain; name=\"a b\"", "text/plain; name=\"a b\""),
    ]) func `names of files that are not ASCII, RFC 2231`(given: String, expected: String) {
        let lines = FieldWriter.field("Content-Type", Array(given.utf8), inASCII: true) ?? []
        #expect(
            lines.filter { $0 != 0x0D && $0 != 0x0A } == Array("Content-Type: \(expected)".utf8))
    }

    @Test func `a header line that is too long is folded`() throws {
        let words = Array(repeating: "word", count: 400).joined(separator: " ")
        #expect(try Self.returned("Subject: \(words)\r\n\r\nx\r\n").subject == words)
    }
}
