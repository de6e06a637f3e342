// ClientLimitTests.swift - real clients that close early, or take what others need.

import Foundation
import Testing

extension ProcessTests {
    @Suite("Limits of clients", .timeLimit(.minutes(5))) struct ClientLimitTests {
        private static let script =
            "EHLO client.example\r\nMAIL FROM:<a@client.example>\r\nRCPT TO:<b@dest.example>\r\n"
            + "DATA\r\nX-Marker: m\r\n\r\nhello\r\n.\r\nQUIT\r\n"

        @Test func `who sends all at once and closes its side reads every reply`() throws {
            let tool = try #require(
                ["nc.openbsd", "nc"].first { hasProgram($0) },
                "nc is missing: install the package netcat-openbsd")
            let sink = try Sink()
            let relay = try Relay(RelaySettings(sinkPort: sink.port))
            let ended = try run(
                tool, ["-N", "127.0.0.1", "\(relay.port)"], input: Self.script)
            let lines = ended.outputText.split(separator: "\r\n")
            #expect(lines.count > 2, "\(ended.errorText)")
            #expect(lines.dropLast().last?.hasPrefix("250 2.0.0 Ok id=") == true)
            #expect(lines.last == "221 2.0.0 Bye")
            #expect(try sink.wait(for: 1).map(\.marker) == ["m"])
        }

        @Test func `close_notify behind the message closes one side only`() throws {
            let folder = try Folder()
            let (certificate, key) = (folder.path + "/cert.pem", folder.path + "/key.pem")
            let made = try run(
                "openssl",
                [
                    "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1",
                    "-nodes", "-days", "30", "-subj", "/CN=relay.posthouse.example", "-keyout",
                    key, "-out", certificate,
                ])
            guard made.status == 0 else { throw Failure(made.errorText) }
            let sink = try Sink()
            var settings = RelaySettings(sinkPort: sink.port)
            settings.listeners = [
                "tls = \"implicit\"\ncertificate = \"\(certificate)\"\nkey = \"\(key)\""
            ]
            let relay = try Relay(settings, folder: folder)
            // Over memory, since a socket of Python's ssl does not read on behind `unwrap`.
            let client = """
                import socket, ssl, sys
                context = ssl._create_unverified_context()
                into, out = ssl.MemoryBIO(), ssl.MemoryBIO()
                tls = context.wrap_bio(into, out)
                s = socket.create_connection(("127.0.0.1", int(sys.argv[1])), 20)
                def until(step):
                    while True:
                        try: return step()
                        except ssl.SSLWantReadError: pass
                        s.sendall(out.read())
                        more = s.recv(65536)
                        into.write(more) if more else into.write_eof()
                until(tls.do_handshake)
                until(lambda: tls.read(1000))
                tls.write(sys.stdin.buffer.read())
                try: tls.unwrap()
                except ssl.SSLError: pass
                said = b""
                try:
                    while more := until(lambda: tls.read(1000)): said += more
                except ssl.SSLZeroReturnError: pass
                print(*said.decode().split("\\r\\n")[-3:], sep="\\n", end="")
                """
            let ended = try run(
                "python3", ["-c", client, "\(relay.port)"], input: Self.script)
            let lines = ended.outputText.split(separator: "\n")
            #expect(lines.first?.hasPrefix("250 2.0.0 Ok id=") == true, "\(ended.errorText)")
            #expect(lines.last == "221 2.0.0 Bye")
            #expect(try sink.wait(for: 1).map(\.marker) == ["m"])
        }

        @Test func `out of files new clients read 421, and mail and health go on`() throws {
            let sink = try Sink()
            var settings = RelaySettings(sinkPort: sink.port)
            settings.openFiles = 256
            let relay = try Relay(settings)
            let first = try MailClient(port: relay.port)
            let crowd = try (0..<200).map { _ in try MailClient(port: relay.port, greets: false) }
            let codes = crowd.map(\.banner.code)
            #expect(Set(codes) == [220, 421])
            #expect(codes.count { $0 == 220 } > 20)
            #expect(relay.waitForLog("connection refused", "open files"))
            #expect(try relay.get("/readyz").status == 200)
            #expect(try first.send(MailClient.message("m")).code == 250)
            #expect(try sink.wait(for: 1).map(\.marker) == ["m"])
            for client in crowd { client.connection.close() }
            let isBack = try eventually(within: 10) {
                try MailClient(port: relay.port, greets: false).banner.code == 220
            }
            #expect(isBack)
        }
    }
}
