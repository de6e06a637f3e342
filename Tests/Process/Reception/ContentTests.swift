// ContentTests.swift - messages as programs send them, on their whole way through two relays.

import Foundation
import Testing

extension ProcessTests {
    @Suite("Odd messages", .timeLimit(.minutes(5))) struct ContentTests {
        /// Sends standard input as it is, by Python's smtplib.
        private static let script = """
            import smtplib, sys
            with smtplib.SMTP('127.0.0.1', int(sys.argv[1]), 'db1') as s:
                s.sendmail(sys.argv[2], ['b@dest.example'], sys.stdin.buffer.read())
            """

        private static let rewrite = """

            [[rewrite]]
            from = "*@*.corp.internal"
            to = "*@posthouse.example"

            """

        @Test func `cron's mail arrives as other hosts take it, mended once by two relays`() throws
        {
            let sink = try Sink()
            let second = try Relay(RelaySettings(sinkPort: sink.port))
            var settings = RelaySettings(sinkPort: second.port)
            settings.relay = "default_domain = \"posthouse.example\""
            settings.extra = Self.rewrite
            let first = try Relay(settings)
            let text = """
                From root Mon Jan  5 03:10:00 2026
                From: "(Cron Daemon)" <root>
                To: admins@db1.corp.internal, b@dest.example
                Subject: backup

                10 %\r20 %
                .profile
                .

                """
            let sent = try run(
                "/usr/bin/python3", ["-c", Self.script, "\(first.port)", "root@db1.corp.internal"],
                input: text)
            #expect(sent.status == 0, "\(sent.errorText)")
            let arrival = try #require(try sink.wait(for: 1).first)
            #expect(arrival.from == "root@posthouse.example")
            let added = try #require(arrival.content.range(of: "\r\nDate: "))
            let lines = arrival.content[added.lowerBound...].split(
                separator: "\r\n", omittingEmptySubsequences: false)
            #expect(
                lines[2].hasPrefix("Message-ID: <") && lines[2].hasSuffix("@posthouse.example>"))
            #expect(
                lines[3...] == [
                    "X-Mailbox-Line: From root Mon Jan  5 03:10:00 2026",
                    "From: \"(Cron Daemon)\" <root@posthouse.example>",
                    "To: admins@posthouse.example, b@dest.example", "Subject: backup", "", "10 %",
                    "20 %", ".profile", ".", "", "",
                ])
            for name in ["\r\nDate:", "\r\nMessage-ID:", "\r\nFrom:"] {
                #expect(arrival.content.components(separatedBy: name).count == 2)
            }
        }
    }
}
