// TruthTests.swift - what commands say about paused mail, duplicates and all nodes, by the real
// program.

import Foundation
import Testing

extension ProcessTests {
    @Suite("Commands tell the truth", .timeLimit(.minutes(4))) struct TruthTests {
        @Test func `a pause shows everywhere, and the next host's plain name ends it`() throws {
            let block = "554 5.7.1 Your IP address 127.0.0.1 is listed in zen.spamhaus.org"
            let sink = try Sink { stage, _ in stage == .connect ? .reply(block) : nil }
            let relay = try Relay(RelaySettings(sinkPort: sink.port))
            let client = try MailClient(port: relay.port)
            func says(_ text: String, _ words: String...) throws -> Bool {
                try eventually(within: 30) { try relay.command(words).outputText.contains(text) }
            }
            #expect(try client.send(MailClient.message("first")).code == 250)
            let headline = "MAIL STOPPED   1 critical problem\nCritical "
            try #require(try says(headline, "cluster", "status"))
            #expect(try client.send(MailClient.message("second")).code == 250)
            #expect(try says("2 deliveries wait: ", "queue", "retry", "--all", "--yes"))
            #expect(try says("posthouse provider resume", "queue", "retry", "--all", "--yes"))
            #expect(try says("due 0   sending 0   deferred 2", "cluster", "status"))
            #expect(try says("due 0   sending or waiting 0   deferred 2", "why", "dest.example"))
            #expect(try relay.command("cluster", "health").status == 0)
            #expect(try relay.get("/readyz").status == 200)
            #expect(try says("zen.spamhaus.org", "events", "--since", "1h", "--event", "deferred"))
            #expect(try says("deferred", "trace", "@dest.example"))

            sink.use { _, _ in nil }
            #expect(try relay.command("provider", "resume", "smtp:127.0.0.1:1").status == 66)
            try relay.command("provider", "resume", "smtp:127.0.0.1:\(sink.port)").ends(0)
            #expect(try sink.wait(for: 2, seconds: 60).count >= 2)
        }

        @Test func `a host that hangs up after the final dot may have the message`() throws {
            let sink = try Sink { stage, _ in stage == .dot ? .close : nil }
            var settings = RelaySettings(sinkPort: sink.port)
            settings.retry = ["1h"]
            let relay = try Relay(settings)
            #expect(try MailClient(port: relay.port).send(MailClient.message("m")).code == 250)
            #expect(try eventually(within: 30) { try relay.possibleDuplicates() == 1 })
        }

        @Test func `check sender covers all nodes, and the authority is not removed unasked`()
            throws
        {
            let names = try NameServer([
                "a.out.example": [.a("192.0.2.1")], "b.out.example": [.a("192.0.2.2")],
            ])
            let machines = try Machine.make(2)
            for (index, (machine, name)) in zip(machines, ["a", "b"]).enumerated() {
                machine.relay.settings.dnsPort = names.port
                machine.relay.settings.delivers = true
                machine.relay.settings.delivery =
                    "helo = '\(name).out.example'\npublic_address = ['192.0.2.\(index + 1)']"
                try machine.relay.writeSettings()
            }
            let (a, b) = (machines[0].relay, machines[1].relay)
            try machines[0].initialize().ends(0)
            try a.folder.write("posthouse.d/z.toml", "[cluster]\nshare_ca_key = false\n")
            try a.start()
            try machines[1].enter(machines[0], as: "b")
            let check = ["check", "sender", "news.example", "--config", a.configuration]
            let record = "v=spf1 ip4:192.0.2.1 ip4:192.0.2.2 ~all"
            #expect(try eventually(within: 60) { try a.command(check).outputText.contains(record) })

            try b.command("cluster", "promote", "b").ends(0)
            let preview = ["cluster", "remove", "a", "--force-dead"]
            try b.command(preview).ends(77, "only a has the authority's key")
            a.kill()
            let alone = try a.command(check).outputText
            #expect(alone.contains("the other nodes are not checked") && !alone.contains("v=spf1"))
        }
    }
}
