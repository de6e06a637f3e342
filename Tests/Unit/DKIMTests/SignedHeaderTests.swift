// SignedHeaderTests.swift - whose mail a message is, and which of its fields are signed.

import DKIM
import Testing

@Suite("The signed header, RFC 6376 §5.4") struct SignedHeaderTests {
    private func header(_ text: String) -> SignedHeader {
        var header = SignedHeader()
        _ = Array(text.utf8).withUnsafeBytes { header.add($0) }
        return header
    }

    @Test(arguments: [
        ("a@Example.COM", "example.com"), ("\"b@evil.example\" <a@example.com>", "example.com"),
        ("a@example.com (b@evil.example)", "example.com"),
        ("A\r\n <a@example.com.>", "example.com"),
        ("a@example.com, b@example.com", "example.com"), ("Doe, J <a@example.com>", "example.com"),
        ("j@Bücher.example", "xn--bcher-kva.example"), ("nobody:;", nil), ("a@", nil), ("", nil),
    ])
    func `the author is the domain of the From address`(value: String, domain: String?) {
        #expect(self.header("FROM : \(value)\r\n\r\n").author == .success(Author(domain: domain)))
    }

    @Test func `a message needs exactly one author`() {
        #expect(self.header("To: a@b.example\r\n\r\nFrom: a@b.example").author == .failure(.noFrom))
        #expect(self.header("From: a@b.example\r\nfrom: x\r\n").author == .failure(.twoFrom))
        #expect(self.header("From: a@b.example, a@c.example\r\n").author == .failure(.twoFrom))
    }

    @Test func `fields that lists add are not oversigned, and trace fields are not signed`() {
        let header = self.header(
            "Received: x\r\nFrom: a\r\nContent-Type: x\r\nList-Unsubscribe: x\r\nBcc: x\r\n"
                + "List-Unsubscribe-Post: x\r\nDKIM-Signature: x\r\n\r\n")
        let lists = ":list-unsubscribe:list-unsubscribe-post"
        #expect(
            header.names(oversigns: true).joined(separator: ":")
                == "from:from:reply-to:subject:to:cc:date:message-id:content-type:content-type"
                + lists)
        #expect(
            header.names(oversigns: false).joined(separator: ":") == "from:content-type" + lists)
    }

    @Test(arguments: [0, 1]) func `only signed fields count toward the limits`(excess: Int) {
        let from = "From:a@b.example\r\n"
        let many = String(
            repeating: "To: x\r\nX: y\r\n", count: SignedHeader.Limit.fields - 1 + excess)
        let long = "To:" + String(repeating: "x", count: SignedHeader.Limit.bytes - 17 + excess)
        for rest in [many, long + "\r\n"] {
            #expect((self.header(from + rest).author == .failure(.headerTooLarge)) == (excess == 1))
        }
    }
}
