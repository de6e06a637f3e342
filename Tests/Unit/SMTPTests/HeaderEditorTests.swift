import SMTP
import Testing

import struct NIOCore.ByteBuffer

@Suite("The header of clients as they are, RFC 5322 §3.4 and §3.6")
struct HeaderEditorTests {
    private static let rewriting = AddressRewriting(
        local: LocalAddresses(hostname: "relay.example", domain: "ours.example", routes: []),
        rules: AddressRewriting.Rules(
            endings: [".corp.internal", "xn--bro-hoa.example", "fixed.example"]
        ) { _, address, part in
            let old = Recipient(address: address)
            if address.lowercased() == "root@db1.corp.internal" {
                return .init(address: "dba@ours.example")
            }
            if old.domain.hasSuffix(".corp.internal") {
                return .init(address: "\(old.local)@ours.example")
            }
            if old.domain == "xn--bro-hoa.example" { return .init(address: "office@ours.example") }
            let isFixed = old.domain == "fixed.example" && part == .from
            return isFixed ? .init(address: "all@ours.example", setsReplyTo: true) : nil
        }, removing: ["X-Origin"])

    /// What becomes of `text` in pieces of every size; all must agree.
    private func edit(_ text: String, isTrusted: Bool = true) -> String {
        let bytes = Array(text.utf8)
        var results: Set<String> = []
        for size in 1...max(1, bytes.count) {
            var editor = HeaderEditor(isTrusted ? Self.rewriting : nil)
            var out: [UInt8] = []
            var rest = bytes[...]
            repeat {
                let piece = ByteBuffer(bytes: rest.prefix(size))
                rest = rest.dropFirst(size)
                if let given = editor.edit(piece, isLast: rest.isEmpty) {
                    out += given.readableBytesView
                }
            } while !rest.isEmpty
            results.insert(String(decoding: out, as: UTF8.self))
        }
        #expect(results.count == 1)
        return results.first ?? ""
    }

    @Test func `the relay's own fields are removed for clients that may relay`() {
        let own = "POSTHOUSE-expires-in :\r\n\t15m \r\n"
        let rest = "Posthouse-Other: x\r\n\r\nPosthouse-List: body\r\n"
        #expect(self.edit(own + rest) == rest)
        #expect(self.edit(own + rest, isTrusted: false) == own + rest)
        var editor = HeaderEditor(Self.rewriting)
        _ = editor.edit(ByteBuffer(string: own + own + rest), isLast: true)
        #expect(editor.ownFields[.expiresIn] == "15m" && editor.ownFields[.list] == nil)
        #expect(editor.ownFields.fault == nil)
    }

    @Test(arguments: [0, 1]) func `an own field's value has a limit`(excess: Int) {
        let value = String(repeating: "x", count: OwnFields.valueBytesMax - 2 + excess)
        var editor = HeaderEditor(Self.rewriting)
        _ = editor.edit(ByteBuffer(string: "Posthouse-List:\(value)\r\n\r\n"), isLast: true)
        #expect(editor.ownFields.fault == (excess == 0 ? nil : .tooLong(.list)))
    }

    @Test(arguments: [
        ("To: b@fixed.example\r\n", "\r\nReply-To: body\r\n", true), ("", "", true),
        ("reply-to: b@fixed.example\r\n", "\r\n", false),
    ])
    func `a replaced From goes into Reply-To, unless there is one`(
        fields: String, rest: String, isKept: Bool
    ) {
        let kept = isKept ? "Reply-To: A\r\n <a@fixed.example>\r\n" : ""
        #expect(
            self.edit("From: A\r\n <a@fixed.example>\r\n" + fields + rest)
                == "From: A\r\n <all@ours.example>\r\n" + fields + kept + rest)
    }

    @Test func `listed fields are removed from the header of clients that may relay`() {
        let kept = "X-Origin-Id: 1\r\n\r\nX-Origin: body\r\n"
        let text = "x-ORIGIN : a\r\n\tb\r\nX-Origin:\r\n" + kept
        #expect(self.edit(text) == kept)
        #expect(self.edit(text, isTrusted: false) == text)
    }

    @Test func `a field that is too long to hold is removed too`() {
        let long = String(repeating: "x", count: HeaderEditor.Limit.fieldBytes)
        var editor = HeaderEditor(Self.rewriting)
        let out = ["A: 1\r\nX-Origin: " + long, "x\r\n", " y\r\n", "B: 2\r\n\r\n"].compactMap {
            editor.edit(ByteBuffer(string: $0), isLast: false)
        }
        #expect(out.flatMap(\.readableBytesView) == Array("A: 1\r\nB: 2\r\n\r\n".utf8))
    }

    @Test(arguments: [
        ("a@db2.corp.internal", "a@ours.example"),
        ("<A.b@DB2.Corp.Internal>", "<A.b@ours.example>"),
        ("Root@db1.corp.internal", "dba@ours.example"),
        (
            "\"a@db2.corp.internal, x\" <a@db2.corp.internal> (a@db2.corp.internal (b))",
            "\"a@db2.corp.internal, x\" <a@ours.example> (a@db2.corp.internal (b))"
        ),
        (
            "=?utf-8?q?J=C3=B6rg?=\r\n <a@db2.corp.internal>,\r\n\tb@x.example, c@db3.corp.internal",
            "=?utf-8?q?J=C3=B6rg?=\r\n <a@ours.example>,\r\n\tb@x.example, c@ours.example"
        ),
        (
            "Team: a@db2.corp.internal, b@x.example;, c@db2.corp.internal",
            "Team: a@ours.example, b@x.example;, c@ours.example"
        ),
        ("\"j d\"@db2.corp.internal", "\"j d\"@ours.example"),
        ("Scanner 3 a@db2.corp.internal", "Scanner 3 a@ours.example"),
        ("a@büro.example", "office@ours.example"), ("a@corp.internal", "a@corp.internal"),
        ("root", "root@ours.example"), ("root (Cron Daemon)", "root@ours.example (Cron Daemon)"),
        ("\"(Cron Daemon)\" <root@localhost>", "\"(Cron Daemon)\" <root@ours.example>"),
        ("undisclosed-recipients:;", "undisclosed-recipients:;"), ("John Doe", "John Doe"),
        ("a@[IPv6:2001:db8::1], <b@[192.0.2.1]>", "a@[IPv6:2001:db8::1], <b@[192.0.2.1]>"),
        ("\"open <a@db2.corp.internal>", "\"open <a@db2.corp.internal>"),
        ("(open a@db2.corp.internal", "(open a@db2.corp.internal"), ("<a@db2", "<a@db2"),
    ]) func `an address is changed where it stands, and nothing else`(
        given: String, expected: String
    ) {
        func text(_ value: String) -> String {
            "Subject: a@db2.corp.internal\r\nreply-to : \(value)\r\nX: y\r\n\r\n"
                + "To: a@db2.corp.internal\r\n"
        }
        #expect(self.edit(text(given)) == text(expected))
        #expect(self.edit(text(given), isTrusted: false) == text(given))
    }

    @Test func `lines of mailbox files in front of the header become trace fields, for everybody`()
    {
        let line = "From root Mon Jan  5 03:10:00 2026\r\n"
        let rest = "Subject: x\r\n\r\nFrom me\r\n"
        for isTrusted in [true, false] {
            let edit = { self.edit($0, isTrusted: isTrusted) }
            #expect(edit(line + rest) == "X-Mailbox-Line: \(line)\(rest)")
            #expect(
                edit(">\(line)>>\(line)\(rest)")
                    == "X-Mailbox-Line: >\(line)X-Mailbox-Line: >>\(line)\(rest)")
            #expect(edit("\u{FEFF}" + rest) == rest)
            for text in [
                "From the desk of Bob\r\n\r\nHello\r\n", "From : a@x.example\r\n\r\n",
                "\u{FEFF}Hello\r\n", line, "", "From", "\r\n\(line)\(rest)",
            ] {
                #expect(edit(text) == text)
            }
        }
    }

    @Test func `who got a blind copy stays hidden, if the client may relay`() {
        let text =
            "To: a@x.example\r\nBCC: b@x.example,\r\n c@x.example\r\nResent-Bcc : d@x.example\r\n"
            + "Subject: x\r\n\r\nBcc: e\r\n"
        #expect(self.edit(text) == "To: a@x.example\r\nSubject: x\r\n\r\nBcc: e\r\n")
        #expect(self.edit(text, isTrusted: false) == text)
    }

    @Test func `needed fields without a value are taken out`() {
        #expect(
            self.edit("From:\r\nDate: \r\n \r\nMessage-ID: <>\r\nTo:\r\nSubject:\r\n\r\nDate:\r\n")
                == "To:\r\nSubject:\r\n\r\nDate:\r\n")
    }

    @Test func `a field of the limit is edited, a longer one stays`() {
        let address = "a@db2.corp.internal"
        for (extra, changed) in [(0, true), (2, false)] {
            var editor = HeaderEditor(Self.rewriting)
            let length = HeaderEditor.Limit.fieldBytes - address.utf8.count - 6 + extra
            let head = "To: \(address)\r\n" + String(repeating: " ", count: length)
            var out = editor.edit(ByteBuffer(string: head), isLast: false) ?? ByteBuffer()
            if var more = editor.edit(ByteBuffer(string: "\r\n\r\n"), isLast: true) {
                out.writeBuffer(&more)
            }
            #expect(String(buffer: out).hasPrefix("To: a@ours") == changed)
        }
    }

    @Test(arguments: [1, 7, 4096, 1 << 20])
    func `behind a field that is too long to edit the others are edited`(_ size: Int) {
        let many = String(repeating: "a@x.example,\r\n ", count: 20_000)
        let long = "To: \(many)b@x.example\r\n"
        let text = Array("\(long)Bcc: c@x.example\r\nSubject: x\r\n\r\nBcc: d\r\n".utf8)
        var editor = HeaderEditor(Self.rewriting)
        var out = ByteBuffer()
        for start in stride(from: 0, to: text.count, by: size) {
            let end = min(start + size, text.count)
            let piece = ByteBuffer(bytes: text[start..<end])
            if var more = editor.edit(piece, isLast: end == text.count) { out.writeBuffer(&more) }
        }
        #expect(String(buffer: out) == "\(long)Subject: x\r\n\r\nBcc: d\r\n")
    }

    @Test func `of a header without an end no more is kept than a field`() {
        var editor = HeaderEditor(Self.rewriting)
        let piece = String(repeating: "x: y\r\n", count: 1000) + "x: "
        for _ in 0..<1000 {
            _ = editor.edit(ByteBuffer(string: piece), isLast: false)
            #expect(editor.keptBytes <= 2 * HeaderEditor.Limit.fieldBytes)
        }
    }

    @Test func `an address field in another encoding stays as it is`() {
        let text: [UInt8] = Array("To: B".utf8) + [0xFC] + Array("ro\r\n\r\n".utf8)
        var editor = HeaderEditor(Self.rewriting)
        let out = editor.edit(ByteBuffer(bytes: text), isLast: true)
        #expect(out.map { Array($0.readableBytesView) } == text)
    }

    @Test func `senders of envelopes: completed, then the first rule, once; none stays none`() {
        let sender = Self.rewriting.sender
        #expect(sender("") == "")
        #expect(sender("root") == "root@ours.example")
        #expect(sender("root@db1.corp.internal") == "dba@ours.example")
        #expect(sender("x+y@a.b.corp.internal") == "x+y@ours.example")
        #expect(sender("x@corp.internal") == "x@corp.internal")
        #expect(sender("x@evilcorp.internal") == "x@evilcorp.internal")
    }

    @Test func `a session edits for clients that may relay, by DATA and BDAT`() {
        for isTrusted in [true, false] {
            let t = ServerTrace(isTrusted: isTrusted)
            t.rewriting = Self.rewriting
            t.send("EHLO c\r\nMAIL FROM:<a@x>\r\nRCPT TO:<b@y>\r\nDATA\r\nFrom: root\r\n.\r\n")
            t.send("MAIL FROM:<a@x>\r\nRCPT TO:<b@y>\r\nBDAT 7\r\nFrom: rBDAT 4 LAST\r\noot\r")
            let from = isTrusted ? "From: root@ours.example\r\n" : "From: root\r\n"
            #expect(t.text == from + (isTrusted ? "From: root@ours.example" : "From: root") + " ")
            #expect(
                t.submissions.map(\.added)
                    == Array(repeating: isTrusted ? [.date, .messageID] : [], count: 2))
            #expect(t.submissions.map(\.bytes).reduce(0, +) == UInt64(t.content.count))
        }
    }
}
