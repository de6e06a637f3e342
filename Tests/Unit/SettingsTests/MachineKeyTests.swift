import Primitives
import Settings
import SettingsFiles
import Testing

@Suite("A machine's keys beside the cluster's settings")
struct MachineKeyTests {
    private static let clustered = """
        [cluster]
        name = 'c'
        listen = '10.0.0.1:7650'
        seeds = ['a@10.0.0.1:7650']
        ca = '/c.pem'
        certificate = '/c.pem'
        key = '/c.key'

        """

    @Test func `a machine's key replaces the stored one, and is not submitted`() throws {
        let bundle = try stored("relay = { max_sessions = 900, max_errors = 5 }\n" + anyListener)
        let own = "[relay]\nmax_sessions = 700\n[[listener]]\naddress = '10.0.0.1:25'\n"
        #expect(try submission(own).inputs.isEmpty)
        let found = try combined(own, over: bundle)
        #expect(found.settings.relay.maxSessions == 700 && found.settings.relay.maxErrors == 5)
        #expect(found.overrides.map(\.key) == ["listener", "relay.max_sessions"])
        #expect(found.faults(closingListeners: ["0.0.0.0:25"]).map(\.file) == ["/etc/own.toml:6"])
        #expect(found.faults(closingListeners: ["10.0.0.1:25"]).isEmpty)
        let origins = Dictionary(uniqueKeysWithValues: found.values.map { ($0.key, $0.origin) })
        #expect(origins["relay.max_errors"] == "cluster version 7")
        #expect(origins["relay.max_received"] == "default")
        #expect(origins["relay.max_sessions"] == "/etc/own.toml:5")
    }

    @Test func `only a member takes the stored times of the cluster`() throws {
        let bundle = try stored("cluster.hold_down = '9s'")
        #expect(
            try combined(Self.clustered, over: bundle).settings.cluster?.holdDown == .seconds(9))
        #expect(try combined(anyListener, over: bundle).settings.cluster == nil)
    }

    @Test func `the package's listener gives way, but only to the cluster's listeners`() throws {
        let first = "[[listener]]\naddress = '127.0.0.1:25'\n"
        let host = { (own: String, text: String) in
            try combined(own, over: stored(text)).settings.listeners.map(\.address.host)
        }
        #expect(try host(first, anyListener) == ["0.0.0.0"])
        #expect(try host(first, route("a.example")) == ["127.0.0.1"])
        #expect(try host(first + "mode = 'submission'\n", anyListener) == ["127.0.0.1"])
    }

    @Test func `a stored file is read from memory, under a new name when it changes`() throws {
        let text = tlsListener.replacing("/c.pem", with: "/only-here.pem")
        let load = { (pem: String) in
            try combined("", over: stored(text, ["/only-here.pem": pem])).settings
        }
        var name = ""
        do {
            let all = try [certificate, certificate, certificate + certificate].map(load)
            let names = all.map(\.listeners[0].certificate)
            #expect(names[0] == "cluster:/only-here.pem" && names[1] == names[0])
            #expect(names[2] == "cluster:/only-here.pem#2")
            name = names[0]
            defer { withExtendedLifetime(all) {} }
            #expect(try FileAccess.system.read(name) == Array(certificate.utf8))
        }
        #expect(throws: FileAccess.Failure.missing) { try FileAccess.system.read(name) }
    }

    @Test func `what was adopted hides no later change, however a node has written it`() throws {
        let own = tlsListener + route("a.example", "user = 'jo'\npassword_file = '/secret'\n")
        let first = try adopted(own).bundle
        let later = try stored(anyListener + route("b.example"), over: first)
        let joined =
            tlsListener + signedInRoute("a.example", password: "0123456789abcdef") + "tls = 'may'"
        for text in [own, joined] {
            let found = try combined(text, over: later)
            #expect(found.settings.routes.map(\.domains) == [["b.example"]])
            #expect(found.settings.listeners[0].tls == .off)
            #expect(found.overrides.isEmpty)
        }
        #expect(try combined(own, over: stored(anyListener, over: later)).settings.routes.isEmpty)
    }

    @Test func `an adopted listener stays adopted when its files change`() throws {
        let first = try adopted(tlsListener).bundle
        let found = try combined(tlsListener, ["/c.pem": certificate + certificate], over: first)
        #expect(found.settings.listeners[0].certificate.hasPrefix("cluster:/c.pem"))
    }

    @Test func `an adoption adds to the commands' part, and leaves what others lack`() throws {
        let own = "[relay]\nusers = '/users'\nmax_errors = 5\n[[listener]]\naddress = '10.0.0.1:25'"
        let before = try stored(signedInRoute("a.example", password: "p"))
        let draft = try adopted(own, over: before)
        #expect(draft.left == ["node.name", "node.hostname", "listener", "relay.users"])
        let changes = SettingsDifference(from: before, to: draft.bundle).changes
        #expect(changes.map(\.key) == ["relay.max_errors", "relay.users"])
        #expect(changes.map(\.file) == [nil, "posthouse.toml"])
        let again = try adopted(own, over: draft.bundle).bundle
        #expect(
            again.adoptedHashes == draft.bundle.adoptedHashes && again.text == draft.bundle.text)
    }

    @Test func `an adoption leaves what only files can hold`() throws {
        var generator = Generator(seed: 1)
        let names = (0..<400_000).map { _ in "\(String(generator.next(), radix: 36))@a.example\n" }
        let files = ["/aliases": "team: :include:/team\n", "/team": "jo@b.example\n"]
            .merging(["/blocked": names.joined()]) { $1 }
        let alias = "[[alias]]\nfile = '/aliases'\n"
        let rule = "[[access]]\nfrom_file = '/blocked'\ndo = 'refuse'\n"
        let own = anyListener + "[relay]\nmax_errors = 5\n" + alias + rule
        var before = try stored("[[alias]]\nmatch = 'x@a.example'\nto = ['y@b.example']\n")
        before.parts = FileParts()
        let node = try submission(own, files)
        let draft = try node.checked(over: before, version: nil).bundle.adopting(node)
        #expect(draft.left == ["node.name", "node.hostname", "access", "alias"])
        #expect(draft.bundle.text.contains("max_errors") && draft.bundle.text.contains("x@a.ex"))
        let settings = try node.checked(over: draft.bundle, version: nil).settings.settings
        #expect(settings.aliases.count == 2 && settings.access.count == 1)
    }

    @Test func `a cluster's rule may name the listener of another machine`() throws {
        func rule(_ addresses: String) -> String {
            "[[access]]\ndo = 'refuse'\nfrom = ['*@a.example']\nlisteners = [\(addresses)]\n"
        }
        func warnings(_ addresses: String) throws -> Int {
            try combined(anyListener + Self.clustered + rule(addresses), over: nil)
                .settings.warnings.count { $0.what.hasPrefix("no [[listener]]") }
        }
        #expect(try warnings("'10.0.0.2:25'") == 1)
        #expect(try warnings("'10.0.0.2:25', '0.0.0.0:25'") == 0)
        #expect(try warnings("'0.0.0.0:26', '0.0.0.0:25'") == 1)
        #expect(refusal { try warnings("'0.0.0.0:26'") }.contains("no [[listener]]"))
        let single = refusal { try combined(anyListener + rule("'10.0.0.2:25'"), over: nil) }
        #expect(single.contains("no [[listener]]"))
    }

    @Test func `the admin port of a cluster's node needs no token and no certificate`() {
        #expect(faults(good(Self.clustered + "[admin]\nlisten = '0.0.0.0:8680'")).isEmpty)
    }
}
