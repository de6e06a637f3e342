// UserLimitTests.swift - the limits for a user hold over three nodes.

import Foundation
import Testing

extension ProcessTests {
    @Suite("A user's limits in a cluster", .timeLimit(.minutes(5))) struct UserLimitTests {
        private func client(of node: Relay) throws -> MailClient {
            let client = try MailClient(port: node.port)
            #expect(try client.command("XCLIENT LOGIN=app").code == 220)
            #expect(try client.command("EHLO client.example").code == 250)
            return client
        }

        @Test func `messages count once for all, also those under way, and after a crash`() throws {
            let sink = try Sink()
            var settings = RelaySettings(sinkPort: sink.port)
            settings.relay = "max_messages_per_user_per_hour = 4"
            settings.listeners = ["tls = \"off\"\nxclient_trusted = [\"127.0.0.1/32\"]"]
            let fleet = try Fleet(settings)
            try fleet.waitUntilHealthy()
            // All pass MAIL before the first message ends.
            let clients = try (fleet.nodes + fleet.nodes).map(self.client)
            for client in clients {
                for line in ["MAIL FROM:<a@client.example>", "RCPT TO:<b@dest.example>", "DATA"] {
                    #expect(try client.command(line).code < 400)
                }
            }
            let codes = try clients.map { try $0.command("Subject: x\r\n\r\nx\r\n.").code }
            #expect(codes == [250, 250, 250, 250, 450, 450])
            fleet.nodes[try fleet.leader()].kill()
            try fleet.start()
            try fleet.waitUntilHealthy()
            for node in fleet.nodes {
                let reply = try self.client(of: node).command("MAIL FROM:<a@client.example>")
                #expect(reply.lines[0].hasPrefix("450 4.7.1 Too many messages of this user"))
            }
        }

        /// The reply to AUTH.
        private func signIn(_ password: String, at node: Relay) throws -> String {
            let secret = Data("\0app\0\(password)".utf8).base64EncodedString()
            let ended = try run(
                "openssl", ["s_client", "-quiet", "-crlf", "-connect", "127.0.0.1:\(node.port)"],
                input: "EHLO client.example\nAUTH PLAIN \(secret)\nQUIT\n")
            let lines = ended.outputText.split(whereSeparator: \.isNewline)
            return String(lines.first { !$0.hasPrefix("220") && !$0.hasPrefix("250") } ?? "")
        }

        @Test func `wrong passwords count once for all`() throws {
            let folder = try Folder()
            let (users, password) = (folder.path + "/users", folder.path + "/password")
            try Fleet.certify(folder.path + "/ca", ["a"])
            _ = FileManager.default.createFile(
                atPath: password, contents: Data("right\n".utf8),
                attributes: [.posixPermissions: 0o600])
            let added = try run(
                Relay.binary(),
                ["user", "add", "app", "--file", users, "--password-file", password])
            #expect(added.status == 0, "\(added.errorText)")
            var settings = RelaySettings(sinkPort: 9)
            settings.relay = "users = \"\(users)\""
            let files = folder.path + "/ca/a"
            settings.listeners = [
                "tls = \"implicit\"\ncertificate = \"\(files).pem\"\nkey = \"\(files).key\""
            ]
            let fleet = try Fleet(settings)
            try fleet.waitUntilHealthy()
            for number in 0..<10 {
                let said = try self.signIn("guess \(number)", at: fleet.nodes[number % 2])
                #expect(said.hasPrefix("535"), "\(said)")
            }
            // This node has seen none of them, and a repeated guess adds none.
            #expect(
                try eventually(within: 10) {
                    try self.signIn("guess 0", at: fleet.nodes[2]).hasPrefix("421")
                })
        }
    }
}
