import Primitives
import Settings
import SettingsFiles
import Testing

/// The version of a cluster.
private struct Fleet {
    var bundle = SettingsBundle()

    mutating func submit(_ own: String, _ files: [String: String] = [:]) throws {
        self.bundle = try submitted(submission(anyListener + own, files), over: self.bundle)
    }

    /// How a node's files differ from the version.
    func differing(_ own: String, _ files: [String: String] = [:]) throws -> [String] {
        try submission(anyListener + own, files).comparison(with: self.bundle).differing
    }

    mutating func apply(_ text: String) throws {
        let next = try stored(text, over: self.bundle)
        try next.refuseContradictions(mainFile: "/etc/own.toml")
        self.bundle = next
    }

    /// The settings of a node that has none of the files.
    var settings: Settings { get throws { try combined(anyListener, over: self.bundle).settings } }

    var users: [String] {
        get throws {
            let combined = try combined(anyListener, over: self.bundle)
            defer { withExtendedLifetime(combined) {} }
            return try UserFile(saved: FileAccess.system.read(combined.settings.relay.users)).names
        }
    }

    var routes: String {
        get throws { try self.settings.routes.map { $0.domains[0].prefix(1) }.joined() }
    }
}

private func routes(_ letters: String) -> String {
    letters.map { route("\($0).example") }.joined()
}

@Suite("Files as inputs of the cluster's settings")
struct SubmissionTests {
    @Test func `files replace the files' part as a whole`() throws {
        var fleet = Fleet()
        try fleet.submit(routes("ab"), ["/etc/posthouse.d/1.toml": routes("c")])
        try fleet.apply(routes("x"))
        try fleet.submit(routes("da"))
        #expect(try fleet.routes == "xda")
        #expect(try submission("").comparison(with: fleet.bundle).hasHadFiles)
    }

    @Test func `an unknown table is refused even if it is empty`() throws {
        var fleet = Fleet()
        #expect(refusal { try fleet.submit("[relai]\n") }.contains("relai"))
    }

    @Test func `only a copy of join outlasts the files that lack its setting`() throws {
        let name = "/etc/posthouse.d/cluster.toml"
        let copy = [name: "\(NodeFiles.joinMark).\n[relay]\nmax_errors = 5\n" + routes("c")]
        var fleet = Fleet()
        try fleet.submit("", copy)
        #expect(try !submission("", copy).comparison(with: fleet.bundle).hasHadFiles)
        try fleet.submit(routes("a"))
        #expect(try fleet.routes == "a" && fleet.settings.relay.maxErrors == 5)
        #expect(try fleet.differing(routes("a"), copy).isEmpty)
        try fleet.submit(routes("a"), [name: "[relay]\nmax_errors = 6\n"])
        #expect(try fleet.settings.relay.maxErrors == 6)
    }

    @Test func `a relative path begins at the folder of its file`() throws {
        let login = "user = 'jo'\npassword_file = 'p'\n"
        let files = [
            "/etc/p": "main", "/etc/posthouse.d/p": "other",
            "/etc/posthouse.d/1.toml": route("b.example", login),
        ]
        var fleet = Fleet()
        try fleet.submit(route("a.example", login), files)
        #expect(try fleet.settings.routes.map(\.password) == ["other", "main"])
        let own = ["/etc/own.toml": nodeFile(route("a.example", login))]
        let read = try SettingsBundle.read(
            "/etc/own.toml", files: machine(files.merging(own) { $1 }))
        #expect(read.bundle.files.keys.sorted() == ["p", "posthouse.d/p"])
    }

    @Test func `the commands come first, the main file last, and a catch-all after all`() throws {
        var fleet = Fleet()
        try fleet.submit(routes("m"), ["/etc/posthouse.d/1.toml": routes("d")])
        try fleet.apply(routes("cm") + "[[route]]\ndomains = ['*']\nvia = 'smtp://h.example'\n")
        #expect(try fleet.routes == "cmd*")
    }

    @Test func `a contradiction is refused from either side, with the file's line`() throws {
        var fleet = Fleet()
        try fleet.submit("[relay]\nmax_errors = 5\n" + routes("a"))
        #expect(refusal { try fleet.apply("relay.max_errors = 6") }.hasPrefix("/etc/own.toml:7: "))
        let other = route("a.example", "min_tls = '1.3'\n")
        #expect(refusal { try fleet.apply(other) }.hasPrefix("/etc/own.toml:8: "))
        try fleet.apply("relay.max_errors = 5\ndelivery.expire = '2d'")
        let later = "[delivery]\nexpire = '3d'\n"
        #expect(refusal { try fleet.submit(later) }.contains("config commands"))
        try fleet.submit("[delivery]\nexpire = '48h'\n")
    }

    @Test func `a stated list replaces the default, and then grows`() throws {
        var fleet = Fleet()
        try fleet.submit("[relay]\nallow = ['10.1.0.0/16']")
        try fleet.apply("relay.allow = ['10.2.0.0/16']")
        #expect(
            try fleet.settings.relay.allow.map(\.description) == ["10.1.0.0/16", "10.2.0.0/16"])
        let narrowed = try stored("relay.allow = []", over: fleet.bundle)
        let notes = try narrowed.narrowingNotes(since: fleet.bundle, mainFile: "/etc/own.toml")
        #expect(notes == [#"relay.allow still has "10.1.0.0/16" from /etc/own.toml:7"#])
    }

    @Test func `webhooks without names differ by their URLs`() throws {
        func hook(_ host: String) -> String {
            "[[webhook]]\nurl = 'https://\(host).example/'\nsecret_file = '/secret'\n"
        }
        var fleet = Fleet()
        let files = ["/secret": "whsec_" + String(repeating: "A", count: 32)]
        try fleet.submit(hook("a"), files)
        try fleet.submit(hook("a") + hook("b"), files)
        fleet.bundle = try stored(hook("c"), files, over: fleet.bundle)
        try fleet.bundle.refuseContradictions(mainFile: "/etc/own.toml")
        #expect(try fleet.settings.webhooks.count == 3)
    }

    @Test func `paths, names and comments do not count, but contents and order do`() throws {
        func files(_ node: String, list: String, rules: String = "ab") -> [String: String] {
            [
                "/etc/posthouse.d/\(node).toml": "# \(node)\n" + routes(rules)
                    + "[[access]]\nfrom_file = '/\(node)/blocked'\ndo = 'refuse'\n",
                "/\(node)/blocked": "# of \(node)\n" + list,
            ]
        }
        func digest(_ files: [String: String]) throws -> some Equatable {
            FileSet(try submission("", files).inputs).digest
        }
        var fleet = Fleet()
        let (first, same) = (
            files("1", list: "a@a.example"), files("2", list: "a@a.example # x\r\n")
        )
        try fleet.submit("", first)
        #expect(try fleet.differing("", same).isEmpty && digest(first) == digest(same))
        let others = [
            (files("2", list: "b@a.example"), "access (/2/blocked)"),
            (files("2", list: "a@a.example", rules: "ba"), "route (in another order)"),
            (
                files("2", list: "a@a.example", rules: "a"),
                "route (missing in /etc/posthouse.d/1.toml)"
            ),
            (files("2", list: "a@a.example", rules: "abc"), "route (/etc/posthouse.d/2.toml:8)"),
        ]
        for (other, difference) in others {
            #expect(try fleet.differing("", other) == [difference])
            #expect(try digest(first) != digest(other))
        }
    }

    @Test func `a password that begins like a comment counts`() throws {
        let own = route("a.example", "user = 'jo'\npassword_file = '/p'\n")
        var fleet = Fleet()
        try fleet.submit(own, ["/p": "#one"])
        #expect(try fleet.differing(own, ["/p": "#two"]) == ["route (/p)"])
    }

    @Test func `a list means something else in the main file`() throws {
        let text = "[relay]\nallow = ['10.1.0.0/16']\n"
        var fleet = Fleet()
        try fleet.submit(text)
        #expect(try fleet.differing("", ["/etc/posthouse.d/1.toml": text]).count == 1)
    }

    @Test func `a rollback leaves the files' part, unless it undoes an adoption`() throws {
        var fleet = Fleet()
        try fleet.submit("[relay]\nusers = '/users'\n" + routes("a"))
        let first = fleet.bundle
        let (own, users) = (
            "[relay]\nusers = '/users'\n" + routes("b"), ["/users": "ann:$scrypt$x\n"]
        )
        try fleet.submit(own, users)
        let second = fleet.bundle
        try fleet.apply(routes("x"))
        fleet.bundle = try first.rolledBack(from: fleet.bundle)
        #expect(try fleet.routes == "b" && fleet.users == ["ann"])
        let adopted = try fleet.bundle.adopting(submission(own, users)).bundle
        fleet.bundle = try second.rolledBack(from: adopted)
        #expect(try fleet.routes == "b" && fleet.differing(own, users).isEmpty)
        fleet.bundle = try adopted.rolledBack(from: fleet.bundle)
        #expect(fleet.bundle.parts?.hasSameEntries(as: adopted.parts) == true)
    }
}
