// ProviderReport.swift - a late bounce or a complaint, and its way to the cluster by SMTP.
//
// Standard  RFC 3464 (bounces), RFC 5965 (complaints).

import NIOCore
import NIOPosix

struct ProviderReport: Sendable {
    let to: String
    /// With LF as the end of lines.
    let text: String

    /// - Parameter header: the lines of the message that it is about.
    init(_ kind: Providers.Report, on recipient: String, returnPath: String, header: [String]) {
        let (from, subject, type, facts): (String, String, String, String)
        switch kind {
        case .bounce:
            self.to = returnPath
            (from, subject) = ("mailer-daemon@corpmail.example", "Your message was not delivered")
            type = "delivery-status"
            facts = """
                Reporting-MTA: dns; mx.corpmail.example

                Final-Recipient: rfc822; \(recipient)
                Action: failed
                Status: 5.1.1
                Diagnostic-Code: smtp; 550 5.1.1 No such user here
                """
        case .complaint:
            self.to = "complaints@\(Cast.returnDomain)"
            (from, subject) = ("feedback@inboxly.example", "A reader has marked your mail as spam")
            type = "feedback-report"
            facts = "Feedback-Type: abuse\nUser-Agent: inboxly/1\nVersion: 1"
        }
        self.text = """
            From: \(from)
            To: \(self.to)
            Subject: \(subject)
            MIME-Version: 1.0
            Content-Type: multipart/report; report-type=\(type); boundary=part

            --part
            Content-Type: text/plain

            \(subject).
            --part
            Content-Type: message/\(type)

            \(facts)

            --part
            Content-Type: text/rfc822-headers

            \(header.joined(separator: "\n"))

            --part--
            """
    }

    /// Tries once. A report that no node takes is only missing from the scenery.
    func send(toPort port: Int, on loop: any EventLoop) {
        let lines = [
            "EHLO reports.example", "MAIL FROM:<>", "RCPT TO:<\(self.to)>", "DATA",
            self.text.replacing("\n", with: "\r\n") + "\r\n.", "QUIT",
        ]
        _ = ClientBootstrap(group: loop)
            .channelInitializer { $0.add(ReportSession(lines)) }
            .connect(host: "127.0.0.1", port: port)
    }
}

/// Says the next line after each positive reply.
private final class ReportSession: ClosingHandler {
    typealias InboundIn = ByteBuffer

    private var unsaid: ArraySlice<String>
    private var lines = LineReader()

    init(_ lines: [String]) { self.unsaid = lines[...] }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        var part = self.unwrapInboundIn(data)
        self.lines.append(&part)
        while let line = self.lines.next().map({ String(buffer: $0) }) {
            if line.dropFirst(3).first == "-" { continue }
            guard line.hasPrefix("2") || line.hasPrefix("3"), let next = self.unsaid.popFirst()
            else { return context.close(promise: nil) }
            context.writeAndFlush(NIOAny(ByteBuffer(string: next + "\r\n")), promise: nil)
        }
    }

}
