import TestSupport
import Testing

@Suite("Finding a node, and saying why none is found")
struct FindingNodeTests {
    private let folder = Folder()

    /// The environment of a machine whose settings have this `[admin]`, and faults elsewhere.
    private func machine(_ admin: String) -> [String: String] {
        ["POSTHOUSE_CONFIG": self.folder.write("node.toml", "[relay]\nx = 1\n[admin]\n\(admin)\n")]
    }

    @Test func `the settings give address and token, but the token goes to no other server`() {
        let node = FakeNode { _ in .init(status: 200, body: "x") }
        defer { node.stop() }
        let token = self.folder.write("token", "\n0123456789abcdef \r\n")
        let machine = self.machine(
            "listen = \"127.0.0.1:\(node.port)\"\ntoken_file = \"\(token)\"")
        #expect(run("message", "cat", "1-1", environment: machine).out == "x")
        #expect(node.request(0).headers["authorization"] == "Bearer 0123456789abcdef")
        #expect(run("message", "cat", "1-1", "--server", node.url, environment: machine).out == "x")
        #expect(node.request(1).headers["authorization"] == nil)
    }

    @Test func `settings that cannot be read send the command to no node`() {
        let ended = run("queue", "drop", "--all", "--yes", environment: self.machine("listen = \""))
        #expect(
            ended.status == 78 && ended.messages.joined().contains("node.toml:4"),
            "\(ended.messages)")
    }

    @Test func `over https the node must show the certificate of the settings`() throws {
        let path = self.folder.path
        #expect(run("ca", "init", path, now: .real).status == 0)
        for name in ["a", "b"] {
            #expect(run("ca", "issue", path, "--node", name, now: .real).status == 0)
        }
        try withOpenSSLServer(["-www", "-cert", "\(path)/a.pem", "-key", "\(path)/a.key"]) { port in
            for (name, status) in [("a", Int32(0)), ("b", 69)] {
                let machine = self.machine(
                    "listen = \"0.0.0.0:\(port)\"\ncertificate = \"\(path)/\(name).pem\"")
                #expect(run("message", "cat", "1-1", environment: machine).status == status)
            }
            let ask = { (scheme: String, environment: [String: String]) in
                let url = "\(scheme)://127.0.0.1:\(port)"
                return run("message", "cat", "1-1", "--server", url, environment: environment)
                    .messages.joined()
            }
            #expect(ask("http", [:]).hasSuffix("use https://127.0.0.1:\(port)"))
            #expect(ask("https", [:]).contains("with --ca"))
            #expect(
                ask("https", ["POSTHOUSE_CA": "\(path)/ca.pem"]).contains(
                    "that the certificate has"))
        }
    }

    @Test func `a closed port is told in plain words`() {
        let node = FakeNode { _ in .init(status: 200, body: "") }
        node.stop()
        #expect(
            run("queue", "list", "--server", node.url).messages == [
                "posthouse: no node answers at 127.0.0.1:\(node.port): connection refused; check "
                    + "that it is running, or choose another with --server"
            ])
    }
}
