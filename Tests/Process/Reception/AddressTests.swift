// AddressTests.swift - odd addresses on their whole way: in, the queue, out, the report.

import Foundation
import Testing

extension ProcessTests {
    @Suite("Odd addresses", .timeLimit(.minutes(5))) struct AddressTests {
        private static let long = "bounces+" + String(repeating: "0123456789abcdef", count: 12)

        @Test func `help for clients that may relay reaches the next host`() throws {
            let sink = try Sink()
            var settings = RelaySettings(sinkPort: sink.port)
            settings.relay = "default_domain = \"posthouse.example\""
            let relay = try Relay(settings)
            let client = try MailClient(port: relay.port)
            let to = ["\(Self.long)@d.example", "a..b@d.example", "x@d.example.", "x@D.example"]
            #expect(try client.send(from: "root", to: to, MailClient.message("one")).code == 250)
            let first = try #require(try sink.wait(for: 1).first)
            #expect(first.from == "root@posthouse.example")
            #expect(
                first.recipients == ["\(Self.long)@d.example", "\"a..b\"@d.example", "x@d.example"])
            let sent = try relay.command(
                "send", "-f", "cron@localhost", "ops", "ops@localhost", "\"j d\"@d.example",
                input: MailClient.message("two"))
            #expect(sent.status == 0, "\(sent.errorText)")
            let second = try #require(try sink.wait(for: 2).last)
            #expect(second.from == "cron@posthouse.example")
            #expect(second.recipients == ["ops@posthouse.example", "\"j d\"@d.example"])
        }

        @Test func `mail for the machine's own users goes to the postmaster, once`() throws {
            let sink = try Sink()
            let relay = try Relay(RelaySettings(sinkPort: sink.port))
            let client = try MailClient(port: relay.port)
            let to = ["root", "root@localhost", "postmaster@relay.posthouse.example"]
            #expect(try client.send(to: to, MailClient.message("m")).code == 250)
            #expect(try sink.wait(for: 1).first?.recipients == ["postmaster@posthouse.example"])
            #expect(try eventually(within: 10) { try relay.queued() == 0 })
            #expect(sink.accepted.count == 1)
        }

        @Test func `mail for a postmaster without a mailbox waits until there is one`() throws {
            let sink = try Sink { stage, text in
                stage == .rcpt && text.contains("relay.posthouse") ? .reply("550 5.1.1 no") : nil
            }
            var settings = RelaySettings(sinkPort: sink.port, retry: ["1h"], expire: "2d")
            settings.postmaster = ""
            let relay = try Relay(settings)
            let client = try MailClient(port: relay.port)
            let message = MailClient.message("complaint")
            #expect(try client.send(from: "", to: ["postmaster"], message).code == 250)
            #expect(relay.waitForLog("mail for the postmaster waits"))
            // The line is logged before the outcome is committed.
            let isDeferred = try eventually(within: 20) {
                let list = try relay.get("/v1/queue").body
                return list.contains("\"deferred\"") && list.contains("delivery.postmaster leads")
            }
            #expect(isDeferred)
            relay.settings.postmaster = "ops@d.example"
            try relay.writeSettings()
            relay.process?.signal(SIGHUP)
            #expect(relay.waitForLog("settings reloaded"))
            #expect(try relay.retryUntil(seconds: 20) { sink.accepted.count == 1 })
            #expect(sink.accepted.first?.recipients == ["ops@d.example"])
        }

        @Test func `an address in UTF-8 that the next host cannot take comes back in a report`()
            throws
        {
            let sink = try Sink()
            let relay = try Relay(RelaySettings(sinkPort: sink.port))
            let client = try MailClient(port: relay.port)
            #expect(try client.command("MAIL FROM:<me@d.example> SMTPUTF8").code == 250)
            #expect(try client.command("RCPT TO:<jörg@bücher.example>").code == 250)
            #expect(try client.command("DATA").code == 354)
            #expect(try client.command(MailClient.message("u") + ".").code == 250)
            #expect(relay.waitForLog("delivery attempt", "jörg@xn--bcher-kva.example", "5.6.7"))
            let report = try #require(try sink.wait(for: 1).first)
            #expect(report.recipients == ["me@d.example"] && report.content.contains("5.6.7"))
        }
    }
}
