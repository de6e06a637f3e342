import NIOCore
import Primitives
import SMTP
import Testing

@Suite("Received, Date, Message-ID: RFC 5321 §4.4, RFC 5322 §3.6")
struct MessageHeadTests {
    private let time = WallTime(milliseconds: 1_772_471_045_678)

    private func head(
        helo: String = "client.example", client: String = "192.0.2.7",
        keyword: ProtocolKeyword = .esmtp, tls: (String, String)? = nil,
        recipient: String? = "b@y.example", sender: String = "a@x.example",
        added: AddedFields = []
    ) -> String {
        guard let address = IPAddress(client) else { return "" }
        let trace = TraceHead(
            helo: helo, client: address, hostname: "mx.example", domain: "x.example",
            keyword: keyword, tls: tls)
        return String(
            buffer: trace.head(
                id: "1D-4KZ", at: self.time, recipient: recipient, sender: sender, added: added))
    }

    @Test func `a plain Received field`() {
        #expect(
            self.head()
                == "Received: from client.example ([192.0.2.7])\r\n"
                + "\tby mx.example with ESMTP id 1D-4KZ\r\n"
                + "\tfor <b@y.example>; \(self.time.rfc5322)\r\n")
    }

    @Test func `TLS, IPv6, several recipients`() {
        #expect(
            self.head(
                client: "2001:db8::7", keyword: .esmtpsa,
                tls: ("TLSv1.3", "TLS_AES_256_GCM_SHA384"), recipient: nil)
                == "Received: from client.example ([IPv6:2001:db8::7])\r\n"
                + "\t(using TLSv1.3 with cipher TLS_AES_256_GCM_SHA384)\r\n"
                + "\tby mx.example with ESMTPSA id 1D-4KZ; \(self.time.rfc5322)\r\n")
    }

    @Test(
        arguments: [
            ("192.0.2.7", nil, "from [192.0.2.7] ([192.0.2.7])\r\n\tby mx with HTTP"),
            ("::1", 33, "from localhost ([IPv6:::1])\r\n\tby mx (from userid 33) with HTTP"),
            ("", 0, "by mx (from userid 0) with local"),
        ] as [(String, UInt32?, String)])
    func `mail over HTTP and from sendmail names its origin`(
        client: String, userID: UInt32?, words: String
    ) {
        let trace = TraceHead(
            httpClient: IPAddress(client), userID: userID, hostname: "mx", domain: "x.example")
        let head = trace.head(id: "1-1", at: self.time, recipient: "b@y", sender: "", added: [])
        #expect(String(buffer: head).hasPrefix("Received: \(words) id 1-1\r\n\tfor <b@y>;"))
    }

    @Test func `lines have at most 78 columns where words allow it`() {
        for length in 1...60 {
            let text = self.head(
                helo: String(repeating: "h", count: length),
                recipient: String(repeating: "r", count: length) + "@y",
                added: [.date, .messageID])
            for line in text.split(separator: "\r\n") {
                #expect(line.replacing("\t", with: "        ").utf8.count <= 78, "\(line)")
            }
        }
    }

    @Test func `what a client said cannot break out of its place`() {
        let text = self.head(helo: "a(b)\\<\"é;\r\nX: y")
        #expect(text.contains("from a?b?????????X:?y ([192.0.2.7])\r\n\tby"))
    }

    @Test func `what is asked for is added, with a domain that others can answer to`() {
        let text = self.head(added: [.date, .messageID, .from, .emptyLine])
        #expect(text.contains("\r\nDate: Mon, 2 Mar 2026 17:04:05 +0000\r\nMessage-ID: <1D-4KZ."))
        #expect(text.hasSuffix("@x.example>\r\nFrom: a@x.example\r\n\r\n"))
        let report = self.head(sender: "", added: .from)
        #expect(report.hasSuffix("\r\nFrom: MAILER-DAEMON@x.example\r\n"))
    }

    private func added(_ text: String, mayRelay: Bool) -> AddedFields {
        var scanner = HeaderScanner()
        Array(text.utf8).withUnsafeBytes { scanner.scan($0) }
        scanner.finish()
        return AddedFields(missingIn: scanner, mayRelay: mayRelay)
    }

    @Test(
        arguments: [
            ("Subject: x\r\nDate: y\r\n\r\nFrom: a\r\n", [.messageID, .from]),
            ("DATE : y\r\nfrom:a\r\nMessage-Id\t: <1@x>\r\n\r\n", []),
            ("From: a\r\nno field\r\nDate: y\r\nMessage-ID: <1@x>\r\n\r\n", []),
            ("From: a\r\nno field\r\n\r\nDate: y\r\n", [.messageID, .date]),
            ("From: a\r\n Date: y\r\n\r\n", [.messageID, .date]),
            ("text\r\n", [.date, .messageID, .from, .emptyLine]),
            ("", [.date, .messageID, .from, .emptyLine]),
        ] as [(String, AddedFields)])
    func `clients that may relay get what is missing, others nothing`(
        text: String, expected: AddedFields
    ) {
        #expect(self.added(text, mayRelay: true) == expected)
        #expect(self.added(text, mayRelay: false) == expected.intersection(.emptyLine))
    }

    @Test func `dates are those of RFC 5322, at turns of month and year`() {
        for milliseconds: Int64 in [
            0, 951_782_399_000, 951_868_800_000, 4_102_444_799_999, 1_767_225_600_000,
        ] {
            var out = ByteBuffer()
            DateField.write(WallTime(milliseconds: milliseconds), into: &out)
            #expect(String(buffer: out) == WallTime(milliseconds: milliseconds).rfc5322)
        }
    }

    @Test(arguments: [
        (false, false, false, false, "SMTP"), (true, false, false, false, "ESMTP"),
        (true, false, true, false, "ESMTPS"), (true, false, false, true, "ESMTPA"),
        (true, false, true, true, "ESMTPSA"), (true, true, false, false, "UTF8SMTP"),
        (true, true, true, false, "UTF8SMTPS"), (true, true, false, true, "UTF8SMTPA"),
        (true, true, true, true, "UTF8SMTPSA"),
    ]) func `the keyword behind with, RFC 3848`(
        isExtended: Bool, utf8: Bool, tls: Bool, authenticated: Bool, text: String
    ) {
        let keyword = ProtocolKeyword(
            isExtended: isExtended, utf8: utf8, tls: tls, authenticated: authenticated)
        #expect("\(keyword.text)" == text)
    }
}
