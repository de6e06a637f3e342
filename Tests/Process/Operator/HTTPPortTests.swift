// HTTPPortTests.swift - the admin port with many clients, and across a reload.

import Foundation
import Testing

extension ProcessTests {
    @Suite("The HTTP port of a running node", .timeLimit(.minutes(5))) struct HTTPPortTests {
        private static let whole = "/v1/messages?from=a@client.example&to=b@far.example"
        private static let envelope = #"{"from":"a@client.example","to":["b@far.example"]}"# + "\n"
        private static let sendType = "application/vnd.posthouse.send"

        /// Sends the header of a POST.
        private func begin(
            _ relay: Relay, _ path: String = whole, bytes: Int, type: String = "message/rfc822",
            _ fields: [String] = []
        ) throws -> Connection {
            let connection = try Connection(port: relay.adminPort)
            let lines = [
                "POST \(path) HTTP/1.1", "Host: localhost", "Content-Type: \(type)",
                "Content-Length: \(bytes)",
            ]
            try connection.send((lines + fields).joined(separator: "\r\n") + "\r\n\r\n")
            return connection
        }

        private func post(
            _ relay: Relay, _ body: String, path: String = whole, type: String = "message/rfc822",
            _ fields: [String] = []
        ) throws -> Int {
            let connection = try self.begin(relay, path, bytes: body.utf8.count, type: type, fields)
            try connection.send(body)
            return try self.head(connection).status
        }

        private func head(_ connection: Connection) throws -> (status: Int, fields: [String]) {
            let first = try #require(try connection.line())
            var fields: [String] = []
            while let line = try connection.line(), !line.isEmpty {
                fields.append(line.lowercased())
            }
            return (Int(first.split(separator: " ")[1]) ?? 0, fields)
        }

        private func reload(_ relay: Relay, says words: String = "settings reloaded") throws {
            let count = { relay.log.components(separatedBy: words).count }
            let before = count()
            try relay.writeSettings()
            relay.process?.signal(SIGHUP)
            try #require(eventually(within: 20) { count() > before })
        }

        @Test func `idle connections lock out neither SMTP, health checks nor operators`() throws {
            var settings = RelaySettings(delivers: false)
            settings.openFiles = 256
            let relay = try Relay(settings)
            let stalled = try self.begin(relay, bytes: 100, ["Expect: 100-continue"])
            #expect(try self.head(stalled).status == 100)
            try stalled.send("Subject: half\r\n")
            let idle = try (0..<300).map { _ in try Connection(port: relay.adminPort) }
            #expect(try self.head(stalled).status == 503)
            #expect(try relay.get("/readyz").status == 200)
            #expect(try idle[0].receive() == nil)
            #expect(try MailClient(port: relay.port).send(MailClient.message("x")).code == 250)
            #expect(try relay.queued() == 1)
            #expect(relay.waitForLog("HTTP connections are closed to make room"))
            withExtendedLifetime(idle) {}
        }

        @Test func `a client that expects 100 gets it, or the refusal at once`() throws {
            let relay = try Relay(RelaySettings(delivers: false))
            let expect = ["Expect: 100-Continue"]
            let taken = try self.begin(relay, bytes: 3, expect)
            #expect(try self.head(taken).status == 100)
            try taken.send("x\r\n")
            let answer = try self.head(taken)
            #expect(answer.status == 202 && !answer.fields.contains("connection: close"))
            let refused = try self.head(try self.begin(relay, bytes: 2 << 30, expect))
            #expect(refused.status == 413 && refused.fields.contains("connection: close"))
        }

        @Test func `events name the client, and return meta as it was sent`() throws {
            let relay = try Relay(RelaySettings(delivers: false))
            let nested = { (levels: Int) in
                String(repeating: #"{"a":"#, count: levels) + "[18446744073709551615,19.90]"
                    + String(repeating: "}", count: levels)
            }
            #expect(try self.post(relay, "x\r\n", ["Posthouse-Meta: \(nested(48))"]) == 400)
            #expect(try self.post(relay, "x\r\n", ["Posthouse-Meta: \(nested(47))"]) == 202)
            #expect(relay.waitForLog("accepted", #""client":"127.0.0.1""#))
            var events = ""
            let isShown = try eventually(within: 20) {
                events = try relay.command("events", "--since", "1h", "-o", "json").outputText
                return events.contains(nested(47))
            }
            #expect(isShown && events.contains(#""ip":"127.0.0.1""#), "\(events)")
        }

        @Test func `a reload changes the limits of both routes, and the token`() throws {
            var settings = RelaySettings(delivers: false)
            settings.relay = "max_message = \"10KB\"\nmax_received = 10"
            let relay = try Relay(settings)
            let large = String(repeating: "A line of text.\r\n", count: 700)
            let looped = String(repeating: "Received: from a by b\r\n", count: 11) + "\r\nx\r\n"
            let answers = { (fields: [String]) in
                try [large, looped].flatMap { message in
                    [
                        try self.post(relay, message, fields),
                        try self.post(
                            relay, Self.envelope + message, path: "/v1/send", type: Self.sendType,
                            fields),
                    ]
                }
            }
            #expect(try answers([]) == [413, 413, 400, 400])
            relay.settings.relay = "max_message = \"1MB\"\nmax_received = 11"
            let (old, new) = ("the-first-token-0123456789", "the-second-token-0123456789")
            relay.settings.extra = "token_file = \"\(try relay.folder.write("token", old))\"\n"
            try self.reload(relay)
            #expect(try answers(["Authorization: Bearer \(old)"]) == [202, 200, 202, 200])
            #expect(try self.post(relay, "x\r\n") == 401)
            _ = try relay.folder.write("token", new)
            try self.reload(relay)
            #expect(try self.post(relay, "x\r\n", ["Authorization: Bearer \(old)"]) == 401)
            #expect(try self.post(relay, "x\r\n", ["Authorization: Bearer \(new)"]) == 202)
            #expect(!relay.log.contains("need a restart"))
        }

        @Test func `a reload changes the certificate, and never opens a public port`() throws {
            let folder = try Folder()
            let token = try folder.write("token", "correct-horse-battery-staple\n")
            let files = { (certificate: String, key: String) in
                "token_file = \"\(token)\"\ncertificate = \"\(folder.path)/\(certificate).pem\"\n"
                    + "key = \"\(folder.path)/\(key).key\"\n"
            }
            for name in ["first", "second"] { try self.makeCertificate("\(folder.path)/\(name)") }
            var settings = RelaySettings(delivers: false)
            (settings.adminAddress, settings.extra) = ("0.0.0.0", files("first", "first"))
            let relay = try Relay(settings, folder: folder)
            let status = { (name: String, more: [String]) in
                let server = ["--server", "https://127.0.0.1:\(relay.adminPort)"]
                let trust = ["--ca", "\(folder.path)/\(name).pem"]
                return try run(try Relay.binary(), ["queue", "list"] + server + trust + more).status
            }
            relay.settings.extra = files("second", "first")
            try self.reload(relay, says: "settings not reloaded")
            #expect(try status("first", ["--token-file", token]) == 0)
            relay.settings.extra = files("second", "second")
            try self.reload(relay)
            #expect(try status("second", ["--token-file", token]) == 0)
            (relay.settings.adminAddress, relay.settings.extra) = ("127.0.0.1", "")
            try self.reload(relay, says: "need a restart")
            #expect(try status("second", []) == 77)
        }

        private func makeCertificate(_ path: String) throws {
            let made = try run(
                "openssl",
                [
                    "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1",
                    "-nodes", "-days", "30", "-subj", "/CN=relay.posthouse.example", "-addext",
                    "subjectAltName=IP:127.0.0.1", "-keyout", path + ".key", "-out", path + ".pem",
                ])
            guard made.status == 0 else { throw Failure(made.errorText) }
        }
    }
}
