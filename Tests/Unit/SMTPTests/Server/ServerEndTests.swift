import SMTP
import Testing

import struct NIOCore.ByteBuffer

@Suite("Server session, how it ends and what it says of refusals")
struct ServerEndTests {
    private let begin = "EHLO c.example\r\nMAIL FROM:<a@x.example>\r\nRCPT TO:<b@y.example>\r\n"

    // MARK: A client that closes its side, RFC 9293 §3.6

    @Test func `who closes its side behind QUIT reads all replies, then the end`() {
        let t = ServerTrace()
        t.session.receive(ByteBuffer(string: self.begin + "BDAT 3 LAST\r\nx\r\nQUIT\r\n"))
        t.session.closeInput()
        t.run()
        #expect(
            t.said().split(separator: "\n").suffix(4) == [
                "250 2.1.0 Ok", "250 2.1.5 Ok", "250 2.0.0 Ok id=A-1", "221 2.0.0 Bye",
            ])
        #expect(t.isClosed)
    }

    @Test func `without QUIT the session ends all the same, once nothing is owed`() {
        let t = ServerTrace()
        t.send(self.begin)
        t.isHolding = true
        t.session.receive(ByteBuffer(string: "BDAT 3 LAST\r\nx\r\n"))
        t.session.closeInput()
        t.run()
        #expect(t.said() == "")
        #expect(!t.isClosed)
        t.session.answerFinish(accepted: "A-2", into: &t.out)
        t.run()
        #expect(t.said() == "250 2.0.0 Ok id=A-2")
        #expect(t.isClosed)
    }

    @Test(arguments: ["DATA\r\nSubject: x\r\n\r\nx\r\n", "BDAT 9 LAST\r\nx\r\n", "BDAT 2\r\nab"])
    func `half a message is none`(_ sent: String) {
        let t = ServerTrace()
        t.send(self.begin + sent)
        t.session.closeInput()
        t.run()
        #expect(t.isClosed)
        #expect(t.submissions == [])
        #expect(t.session.unfinishedMessage?.recipient == "b@y.example")
    }

    @Test func `half a command, or STARTTLS, before the end is not waited for`() {
        for sent in ["NOO", "STARTTLS\r\n", "AUTH LOGIN\r\n"] {
            let t = ServerTrace(hasTLS: sent.hasPrefix("AUTH"))
            t.send("EHLO c\r\n" + sent)
            if t.events == ["startTLS"] { continue }
            t.session.closeInput()
            t.run()
            #expect(t.isClosed, "\(sent)")
        }
        let t = ServerTrace()
        t.session.receive(ByteBuffer(string: "STARTTLS\r\n"))
        t.session.closeInput()
        t.run()
        #expect(t.events == ["close"])
    }

    // MARK: Replies that wait

    @Test func `from the limit of unflushed replies on no command is read`() {
        let t = ServerTrace()
        let noop = "250 2.0.0 Ok\r\n".utf8.count
        // One command more than fit below the limit: its reply reaches it.
        let count = ServerSession.unflushedBytes / noop + 1
        t.session.receive(ByteBuffer(string: String(repeating: "NOOP\r\n", count: count + 1)))
        #expect(t.next() == .flush)
        #expect(t.out.readableBytes == count * noop)
        #expect(t.next() == .flush)
        #expect(t.out.readableBytes == count * noop)
        t.out.clear()
        #expect(t.next() == .read)
        #expect(t.out.readableBytes == noop)
    }

    // MARK: Time

    @Test func `what ends the session waits for its transaction, and is said behind it`() {
        let t = ServerTrace()
        t.send(self.begin + "DATA\r\n")
        #expect(t.stop(.sessionTooLong) == .wait)
        #expect(
            t.send("x\r\n.\r\nNOOP\r\n")
                == "250 2.0.0 Ok id=A-1\n421 4.4.2 The session takes too long, closing")
        let idle = ServerTrace()
        #expect(idle.stop(.sessionTooLong) == .close)
        #expect(idle.said() == "421 4.4.2 The session takes too long, closing")
    }

    // MARK: For the log

    @Test func `a refused sender, recipient and message are told once each`() {
        let t = ServerTrace()
        t.recipients = ["no@y.example": .fixed(.relayDenied)]
        t.send("EHLO c\r\nMAIL FROM:<a b@x>\r\nRCPT TO:<c@y>\r\nDATA\r\n")
        #expect(t.refusals.map(\.subject) == [.sender])
        #expect(t.refusals[0].reply.hasPrefix("501 "))
        t.refusals = []
        t.send("MAIL FROM:<a@x.example>\r\nRCPT TO:<no@y.example>\r\nRCPT TO:<b c@y.example>\r\n")
        #expect(t.refusals.map(\.recipient) == ["no@y.example", "<b c@y.example>"])
        #expect(t.refusals.map(\.sender) == ["a@x.example", "a@x.example"])
        #expect(t.refusals[0].reply == "550 5.7.1 Relaying denied")
        t.refusals = []
        t.send(
            "RCPT TO:<b@y.example>\r\nDATA\r\nMessage-ID:\r\n <1@x.example>\r\n\r\na\n.\r\n")
        #expect(t.refusals.map(\.subject) == [.message])
        #expect(t.refusals[0].recipient == "b@y.example")
        #expect(t.refusals[0].recipientCount == 1)
        #expect(t.refusals[0].messageID == "<1@x.example>")
        #expect(t.refusals[0].reply == "\(ServerReply.loneDot.text)")
    }

    @Test func `what is no mail is not told`() {
        let t = ServerTrace()
        t.send("EHLO c\r\nBOGUS\r\nRCPT TO:<c@y>\r\nDATA\r\nEXPN x\r\nMAIL FROM:<a@x>\r\nDATA\r\n")
        #expect(t.refusals == [])
    }

    @Test func `the queue's refusal is told with the message`() {
        let t = ServerTrace()
        t.verdict = Reply(452, EnhancedCode(4, 3, 1), "full")
        t.send(self.begin + "RCPT TO:<c@y.example>\r\nDATA\r\nx\r\n.\r\n")
        #expect(t.refusals.map(\.recipientCount) == [2])
        #expect(t.refusals.map(\.reply) == ["452 4.3.1 full"])
    }
}

@Suite("The Message-ID that a header scanner keeps, RFC 5322 §3.6.4")
struct MessageIDTests {
    private func scan(_ text: String, pieces size: Int = .max) -> String? {
        var scanner = HeaderScanner()
        var rest = Array(text.utf8)[...]
        while !rest.isEmpty {
            rest.prefix(size).withUnsafeBytes { scanner.scan($0) }
            rest = rest.dropFirst(size)
        }
        return scanner.messageID
    }

    @Test func `the first one, folded or not, in pieces of any size`() {
        let header =
            "Subject: x\r\nmessage-id :\r\n\t <a.b@x.example> (x)\r\nMessage-ID: <c@d>\r\n\r\n"
        for size in 1...header.utf8.count {
            #expect(self.scan(header, pieces: size) == "<a.b@x.example>")
        }
        #expect(self.scan("Message-ID: \r\nX: <a@b>\r\n\r\n") == nil)
        #expect(self.scan("Subject: x\r\n\r\nMessage-ID: <a@b>\r\n") == nil)
    }

    @Test func `up to its limit, the rest is cut`() {
        let most = HeaderScanner.Limit.messageIDBytes
        let whole = "<" + String(repeating: "a", count: most - 2) + ">"
        #expect(self.scan("Message-ID: \(whole)\r\n") == whole)
        let longer = "<a" + whole.dropFirst()
        #expect(self.scan("Message-ID: \(longer)\r\n") == String(longer.prefix(most)))
    }
}
