import Primitives
import Settings
import SettingsFiles
import Testing

/// The version of a cluster, and what each of its nodes has last submitted.
private struct Fleet {
    var bundle = SettingsBundle()
    private var last: [String: FileParts] = [:]

    mutating func submit(_ node: String, _ own: String, _ files: [String: String] = [:]) throws {
        let basis = self.last[node].map(Submission.Basis.lastSubmission) ?? .newNode
        let files = try submission(anyListener + own, files, basis: basis)
        self.bundle = try submitted(files, over: self.bundle)
        self.last[node] = files.inputs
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
    /// Both nodes begin with the routes a, b and c. The first edits, and then the second.
    @Test(arguments: [
        ("abcd", "abc", "abcd"), ("abcd", "ac", "acd"), ("ac", "abce", "ace"),
        ("dabc", "abec", "dabec"), ("cba", "abdc", "cbda"), ("abdc", "cab", "cabd"),
        ("abcd", "abcd", "abcd"), ("", "abcd", "d"),
    ])
    func `the edits of two nodes combine`(first: String, second: String, result: String) throws {
        var fleet = Fleet()
        for node in ["1", "2"] { try fleet.submit(node, routes("abc")) }
        try fleet.submit("1", routes(first))
        try fleet.submit("2", routes(second))
        #expect(try fleet.routes == result)
    }

    @Test func `the later edit of one route or key wins, and other keys stay`() throws {
        func text(_ password: String, errors: Int, received: Int) -> String {
            "[relay]\nmax_errors = \(errors)\nmax_received = \(received)\n"
                + signedInRoute("a.example", password: password)
        }
        var fleet = Fleet()
        for node in ["1", "2"] { try fleet.submit(node, text("old", errors: 5, received: 50)) }
        try fleet.submit("1", text("one", errors: 6, received: 60))
        try fleet.submit("2", text("two", errors: 7, received: 50))
        let settings = try fleet.settings
        #expect(settings.routes.map(\.password) == ["two"])
        #expect(settings.relay.maxErrors == 7 && settings.relay.maxReceived == 60)
    }

    @Test func `two nodes edit different keys of one route`() throws {
        let old = signedInRoute("a.example", password: "old")
        var fleet = Fleet()
        for node in ["1", "2"] { try fleet.submit(node, old) }
        try fleet.submit("1", signedInRoute("a.example", password: "new"))
        try fleet.submit("2", old + "messages_per_connection = 7\n")
        let route = try fleet.settings.routes[0]
        #expect(route.password == "new" && route.messagesPerConnection == 7)
    }

    @Test func `a network that one node has removed does not return with another edit`() throws {
        var fleet = Fleet()
        for node in ["1", "2"] { try fleet.submit(node, "[relay]\nallow = ['10.1.0.0/16']") }
        try fleet.submit("1", "[relay]\nallow = []")
        #expect(try fleet.settings.relay.allow.isEmpty)
        try fleet.submit("2", "[relay]\nallow = ['10.1.0.0/16', '10.2.0.0/16']")
        #expect(try fleet.settings.relay.allow.map(\.description) == ["10.2.0.0/16"])
    }

    @Test func `a secret changes as a whole, and only if its node has changed it`() throws {
        let own = route("a.example", "user = 'jo'\npassword_file = '/p'\n")
        var fleet = Fleet()
        for node in ["1", "2"] { try fleet.submit(node, own, ["/p": "old\n"]) }
        try fleet.submit("1", own, ["/p": "one\n"])
        try fleet.submit("2", own + routes("b"), ["/p": "old\n"])
        #expect(try fleet.settings.routes[0].password == "one")
        try fleet.submit("2", own, ["/p": "two\n"])
        #expect(try fleet.settings.routes[0].password == "two")
        #expect(refusal { try fleet.submit("2", own) }.contains("/p does not exist"))
    }

    @Test func `the commands come first, the main file last, and a catch-all after all`() throws {
        var fleet = Fleet()
        try fleet.submit("1", routes("m"), ["/etc/posthouse.d/1.toml": routes("d")])
        try fleet.apply(routes("cm") + "[[route]]\ndomains = ['*']\nvia = 'smtp://h.example'\n")
        #expect(try fleet.routes == "cmd*")
    }

    @Test func `a contradiction is refused from either side, with the file's line`() throws {
        var fleet = Fleet()
        try fleet.submit("1", "[relay]\nmax_errors = 5\n" + routes("a"))
        #expect(refusal { try fleet.apply("relay.max_errors = 6") }.hasPrefix("/etc/own.toml:7: "))
        let other = route("a.example", "min_tls = '1.3'\n")
        #expect(refusal { try fleet.apply(other) }.hasPrefix("/etc/own.toml:8: "))
        try fleet.apply("relay.max_errors = 5\ndelivery.expire = '2d'")
        let later = "[delivery]\nexpire = '3d'\n"
        #expect(refusal { try fleet.submit("1", later) }.contains("config commands"))
        try fleet.submit("1", "[delivery]\nexpire = '48h'\n")
    }

    @Test func `a stated list replaces the default, and then grows`() throws {
        var fleet = Fleet()
        try fleet.submit("1", "[relay]\nallow = ['10.1.0.0/16']")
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
        try fleet.submit("1", hook("a"), files)
        try fleet.submit("1", hook("a") + hook("b"), files)
        fleet.bundle = try stored(hook("c"), files, over: fleet.bundle)
        try fleet.bundle.refuseContradictions(mainFile: "/etc/own.toml")
        #expect(try fleet.settings.webhooks.count == 3)
    }

    @Test func `nodes may keep the same files at different paths`() throws {
        func text(_ node: String) -> String {
            "[relay]\nusers = '/\(node)/users'\n"
                + "[[access]]\nfrom_file = '/\(node)/blocked'\ndo = 'refuse'\n"
        }
        func files(_ node: String, _ names: String...) -> [String: String] {
            [
                "/\(node)/users": names.map { "\($0):$scrypt$x\n" }.joined(),
                "/\(node)/blocked": names.map { "\($0)@a.example\n" }.joined(),
            ]
        }
        var fleet = Fleet()
        for node in ["1", "2"] { try fleet.submit(node, text(node), files(node, "ann", "jo")) }
        let second = try submission(anyListener + text("2"), files("2", "ann", "jo"))
        #expect(try second.differences(from: fleet.bundle).isEmpty)
        var last = FileParts()
        last.skipChanges(to: second.inputs, storedIn: try #require(fleet.bundle.parts))
        #expect(last == second.inputs)
        try fleet.submit("2", text("2"), files("2", "ann"))
        #expect(try fleet.users == ["ann"] && fleet.settings.access.count == 1)
        #expect(try second.differences(from: fleet.bundle).count == 2)
    }

    /// The first node gives one route its own file. The second renews the file that both had.
    @Test(arguments: [("/other", ""), ("/other/p", "b.example")])
    func `an old copy renews no secret of a newer file`(path: String, sharer: String) throws {
        func text(_ path: String) -> String {
            let login = { "user = 'jo'\npassword_file = '\($0 as String)'\n" }
            return route("a.example", login(path))
                + (sharer.isEmpty ? "" : route(sharer, login("/p")))
        }
        var fleet = Fleet()
        for node in ["1", "2"] { try fleet.submit(node, text("/p"), ["/p": "old"]) }
        try fleet.submit("1", text(path), ["/p": "old", path: "own"])
        try fleet.submit("2", text("/p"), ["/p": "new"])
        #expect(
            try fleet.settings.routes.map(\.password) == ["own"] + (sharer.isEmpty ? [] : ["new"]))
    }

    @Test(arguments: [false, true]) func `a rollback brings no user back`(renews: Bool) throws {
        var fleet = Fleet()
        let text = "[relay]\nusers = '/users'\n"
        try fleet.submit("1", text)
        let first = fleet.bundle
        try fleet.submit("1", text, ["/users": "ann:$scrypt$x\n"])
        fleet.bundle = first.restoringParts(after: fleet.bundle, renews: renews)
        #expect(try fleet.users == ["ann"])
    }

    @Test func `a rollback keeps a renewed secret only for the same host`() throws {
        let login = "user = 'jo'\npassword_file = '/p'\n"
        for (more, password) in [("", "new"), ("min_tls = '1.3'\n", "old")] {
            var fleet = Fleet()
            try fleet.submit("1", route("a.example", login), ["/p": "old"])
            let first = fleet.bundle
            try fleet.submit("1", route("a.example", login + more), ["/p": "new"])
            fleet.bundle = first.restoringParts(after: fleet.bundle, renews: true)
            #expect(try fleet.settings.routes[0].password == password)
        }
    }
}
