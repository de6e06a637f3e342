// SigningTests.swift - mail leaves signed, and verifiers that are not ours agree.

import Foundation
import TestSupport
import Testing

extension ProcessTests {
    @Suite("DKIM signing", .timeLimit(.minutes(10))) struct SigningTests {
        @Test(arguments: ["relaxed/relaxed", "relaxed/simple", "simple/simple"])
        func `corner cases verify, and a changed message does not`(form: String) throws {
            let rig = try SigningRig()
            rig.publish(try rig.make("football.example.com", "s1 --ed25519"))
            rig.publish(try rig.make("own.example"))
            let relay = try Relay(
                rig.settings(
                    "own = \"own.example\"\ncanonicalization = \"\(form)\"\nexpires = \"7d\""))
            let folder = Repository.path("Tests/Unit/DKIMTests/Vectors") + "/"
            // dkimpy cannot parse a blank in front of a colon; VectorTests has that case.
            var messages = try FileManager.default.contentsOfDirectory(atPath: folder).sorted()
                .filter { $0.hasSuffix(".eml") && !$0.contains("space-colon") }
                .map { try Data(contentsOf: URL(fileURLWithPath: folder + $0)) }
                .map { String(decoding: $0, as: UTF8.self) }
            messages += ["no header at all", MailClient.message("streamed", bytes: 1_200_000)]
            let arrived = try messages.map {
                try rig.pass($0.hasSuffix("\r\n") ? $0 : $0 + "\r\n", by: relay)
            }
            let all = "football.example.com/s1,football.example.com/s1-ed,own.example/s1"
            #expect(arrived[0].signers.joined(separator: ",") == all)
            #expect(arrived[0].content.contains("c=\(form);") && arrived[0].content.contains(" x="))
            #expect(relay.waitForLog("\"dkim\":\"\(all)\""))
            #expect(relay.waitForLog("\"dkim\":\"no_key,own.example/s1\""))
            // `opendkim -t` puts a blank behind every colon, which the eighth vector lacks.
            let unexpected = try rig.objections(to: arrived.map(\.content))
                .filter { form != "simple/simple" || !$0.contains("/8: opendkim") }
            #expect(unexpected == [])
            let objections = try rig.objections(to: ["Subject: other\r\n" + arrived[0].content])
            #expect(Set(objections.map { $0.prefix(4) }).count == 3, "\(objections)")
        }

        @Test func `a stranger's mail is not signed, but local mail and reports are`() throws {
            let rig = try SigningRig()
            rig.publish(try rig.make() + rig.make("posthouse.example"))
            var settings = rig.settings()
            settings.allow = "192.0.2.0/24"
            settings.relay = "domains = [\"dest.example\"]"
            let relay = try Relay(settings)
            #expect(try rig.pass(by: relay).signers == [])
            #expect(relay.waitForLog("\"dkim\":\"stranger\""))
            rig.sink.use { $0 == .rcpt && $1.contains("gone@") ? .reply("550 5.1.1 no") : nil }
            _ = try relay.command(
                "send", "-f", "a@client.example", "b@dest.example", "gone@dest.example",
                input: MailClient.message("local"))
            let arrived = try rig.sink.wait(for: 3, seconds: 60).dropFirst()
            #expect(arrived.map(\.signers) == [["client.example/s1"], ["posthouse.example/s1"]])
            #expect(try rig.objections(to: arrived.map(\.content)) == [])
        }

        @Test func `keys change while the relay runs`() throws {
            let rig = try SigningRig()
            let relay = try Relay(rig.settings())
            func waitForSigner(_ selector: String) throws -> Bool {
                try eventually(within: 40) {
                    try rig.pass(by: relay).signers == ["client.example/\(selector)"]
                }
            }
            let first = try rig.make("client.example", "old")
            #expect(relay.waitForLog("DKIM keys read", seconds: 30))
            #expect(try rig.pass(by: relay).signers == [])
            #expect(relay.waitForLog("\"dkim\":\"no_record\""))
            rig.publish(first)
            let second = try rig.make("client.example", "new")
            #expect(relay.waitForLog("DKIM keys read", "\"count\":2", seconds: 30))
            #expect(try waitForSigner("old"))
            rig.publish(second)
            try rig.folder.write("keys/client.example/new.pem", "-----BEGIN PRIVATE KEY-----\nMII")
            #expect(relay.waitForLog("new.pem holds no complete private key", seconds: 30))
            #expect(try waitForSigner("new"))
            try FileManager.default.removeItem(atPath: rig.keys + "/client.example/new.pem")
            #expect(try waitForSigner("old"))
        }

        @Test func `mail waits for a key that is damaged across a restart`() throws {
            let rig = try SigningRig()
            rig.publish(try rig.make())
            let relay = try Relay(rig.settings())
            #expect(try rig.pass(by: relay).signers == ["client.example/s1"])
            try relay.stop()
            let key = try String(
                contentsOfFile: rig.keys + "/client.example/s1.pem", encoding: .utf8)
            try rig.folder.write("keys/client.example/s1.pem", "")
            try relay.start()
            #expect(try MailClient(port: relay.port).send(MailClient.message("m")).code == 250)
            #expect(relay.waitForLog("\"deferred\"", "client.example/s1 cannot be read"))
            try rig.folder.write("keys/client.example/s1.pem", key)
            #expect(try rig.sink.wait(for: 2, seconds: 60)[1].signers == ["client.example/s1"])
        }

        @Test func `one signature serves 100 domains and their retries`() throws {
            let rig = try SigningRig()
            rig.publish(try rig.make())
            let domains = (0..<100).map { "d\($0).example" }
            for domain in domains { rig.names.set(domain, [.a("127.0.0.1")]) }
            var settings = rig.settings()
            (settings.sinkPort, settings.mxPort, settings.retry) = (nil, rig.sink.port, ["1h"])
            let relay = try Relay(settings)
            rig.sink.use { $0 == .rcpt && $1.contains("@d7.") ? .reply("451 4.2.0 later") : nil }
            let reply = try MailClient(port: relay.port)
                .send(to: domains.map { "r@\($0)" }, MailClient.message("m"))
            _ = try rig.sink.wait(for: 99, seconds: 60)
            #expect(relay.waitForLog("\"deferred\""))
            let id = try #require(reply.lines[0].components(separatedBy: "id=").last)
            #expect(
                try relay.command("queue", "show", id).outputText.contains("dkim=client.example/s1")
            )
            rig.sink.use { _, _ in nil }
            #expect(try relay.retryUntil(seconds: 30) { rig.sink.accepted.count == 100 })
            #expect(Set(rig.sink.accepted.map(\.signers)) == [["client.example/s1"]])
            #expect(try relay.metric("posthouse_dkim_signatures_total") == 1)
        }

        @Test func `a peer signs for nodes without the key, and mail waits for it`() throws {
            let rig = try SigningRig()
            rig.publish(try rig.make())
            let fleet = try Fleet(
                RelaySettings(sinkPort: rig.sink.port, dnsPort: rig.names.port), starts: false)
            let (first, other, holder) = (fleet.nodes[0], fleet.nodes[1], fleet.nodes[2])
            holder.settings.extra += rig.table
            holder.settings.delivers = false
            try fleet.start()
            try fleet.waitUntilHealthy()
            #expect(first.waitForLog("DKIM keys of peers", seconds: 60))
            rig.sink.use { stage, _ in stage == .dot ? .reply("451 4.2.0 later") : nil }
            #expect(try MailClient(port: first.port).send(MailClient.message("m")).code == 250)
            let refused = try #require(rig.sink.arrivals.wait(seconds: 60) { $0.first })
            // Only their disks tell the restarted nodes that the key exists.
            _ = try fleet.stop()
            rig.sink.use { _, _ in nil }
            first.settings.delivers = false
            try first.launch()
            try other.start()
            #expect(other.waitForLog("DKIM key client.example/s1 (asked: c)", seconds: 90))
            #expect(rig.sink.accepted.isEmpty)
            try holder.start()
            #expect(try rig.sink.wait(for: 1, seconds: 60)[0].content == refused.content)
            #expect(try rig.objections(to: [refused.content]) == [])
        }

        @Test func `mail is signed after the node that took it has died`() throws {
            let rig = try SigningRig()
            rig.publish(try rig.make())
            rig.sink.use { stage, _ in stage == .mail ? .reply("451 4.2.0 later") : nil }
            let fleet = try Fleet(rig.settings())
            let first = fleet.nodes[0]
            try fleet.waitUntilHealthy()
            #expect(first.waitForLog("DKIM keys of peers", seconds: 60))
            for bytes in [400, 1_200_000] {
                let message = MailClient.message("m\(bytes)", bytes: bytes)
                #expect(try MailClient(port: first.port).send(message).code == 250)
            }
            first.kill()
            rig.sink.use { _, _ in nil }
            #expect(try rig.objections(to: rig.sink.wait(for: 2, seconds: 90).map(\.content)) == [])
        }
    }
}
