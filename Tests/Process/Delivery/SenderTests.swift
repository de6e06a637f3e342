// SenderTests.swift - what people who send mail get to see, by the real program.

import Foundation
import Testing

extension ProcessTests {
    @Suite("Senders", .timeLimit(.minutes(2))) struct SenderTests {
        /// What Exim does with a line of more than 998 bytes.
        private static let refusesLongLines: Sink.Script = { stage, text in
            let isLong = text.split(separator: "\r\n").contains { $0.utf8.count > 998 }
            return stage == .dot && isLong ? .reply("550 message has lines too long") : nil
        }

        @Test func `a host that refuses long lines takes the report of its refusal`() throws {
            let sink = try Sink(extensions: [], script: Self.refusesLongLines)
            let relay = try Relay(RelaySettings(sinkPort: sink.port))
            let line = String(repeating: "süß ", count: 600)
            // Signed, or the relay would repair the line.
            let message = "DKIM-Signature: v=1\r\nSubject: lang\r\n\r\n\(line)\r\n"
            #expect(try MailClient(port: relay.port).send(message).code == 250)
            let arrivals = try sink.wait(for: 1)
            let report = try #require(arrivals.first { $0.accepted })
            #expect(report.from == "" && report.header("Subject") == "Undeliverable: lang")
            #expect(report.content.utf8.allSatisfy { $0 < 0x80 })
            #expect(report.content.contains("\r\nDiagnostic-Code: smtp; 550 message has lines"))
            #expect(report.content.contains("s=C3=BC=C3=9F s=C3=BC=C3=9F"))
        }

        @Test func `send adds what a message must have to what was typed`() throws {
            let sink = try Sink()
            let relay = try Relay(RelaySettings(sinkPort: sink.port))
            for text in ["Subject: hello\n\nHello.\n", "Hello.\n"] {
                let sent = try relay.command(
                    "send", "-f", "me@client.example", "rcpt@dest.example", input: text)
                #expect(sent.status == 0, "\(sent.errorText)")
            }
            for arrival in try sink.wait(for: 2) {
                #expect(arrival.header("From") == "me@client.example")
                #expect(arrival.header("Date") != nil && arrival.header("Message-ID") != nil)
                #expect(arrival.content.hasSuffix("\r\n\r\nHello.\r\n"))
            }
        }

        @Test func `check config warns of next hosts that the DNS cannot tell`() throws {
            let names = try NameServer([
                "known.posthouse.test": [.a("127.0.0.2")], "mute.posthouse.test": [.fails],
            ])
            var settings = RelaySettings()
            settings.dnsPort = names.port
            settings.extra = ["known", "mute", "unknown"].map { name in
                "\n[[route]]\ndomains = [\"\(name).example\"]\nvia = \"smtp://\(name).posthouse.test\"\n"
            }.joined()
            let relay = try Relay(settings, starts: false)
            try relay.writeSettings()
            let checked = try run(
                try Relay.binary(), ["check", "config", "--config", relay.configuration])
            #expect(checked.status == 0)
            let hosts = checked.errorText.split(separator: "\n").filter { $0.contains("next hop") }
            #expect(hosts.count == 2, "\(checked.errorText)")
            #expect(hosts.first?.contains("mute.posthouse.test cannot be looked up") == true)
            #expect(hosts.last?.contains("the next hop unknown.posthouse.test has no") == true)
        }
    }
}
