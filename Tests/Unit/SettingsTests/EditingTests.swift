import Settings
import SettingsFiles
import Testing

@Suite("Editing the text of the settings")
struct EditingTests {
    private func set(_ key: String, _ value: String, in text: String) throws -> String {
        var settings = try SettingsText(text)
        try settings.set(SettingKey(key), to: value, folder: "/home")
        return settings.text
    }

    private func unset(_ key: String, in text: String) throws -> String {
        var settings = try SettingsText(text)
        try settings.unset(SettingKey(key))
        return settings.text
    }

    private func add(_ fragment: String, to text: String) throws -> String {
        var settings = try SettingsText(text)
        try settings.add(fragment, name: "fragment", folder: "/home")
        return settings.text
    }

    /// What the cluster stores when the operator's file is sent with its layout.
    private func applied(_ text: String, over old: SettingsBundle? = nil) throws -> SettingsBundle {
        var sent = try SettingsBundle.read("/all", files: machine(["/all": text])).bundle
        sent.keep(written: text)
        return try SettingsBundle(encoded: sent.encoded).completed(from: old)
    }

    @Test(arguments: [
        ("[delivery]\n  expire='5d'  # why\n", "[delivery]\n  expire=\"3d\"  # why\n"),
        ("# a\ndelivery . 'expire' = '5d'", "# a\ndelivery . 'expire' = \"3d\"\n"),
        ("delivery.cells = 1 # b\n", "delivery.cells = 1 # b\ndelivery.expire = \"3d\"\n"),
        ("delivery = { cells=1 } # c\n", "delivery = { cells=1, expire = \"3d\" } # c\n"),
        ("[delivery] # d\n\n# e\n[dns]\n", "[delivery] # d\nexpire = \"3d\"\n\n# e\n[dns]\n"),
        ("[delivery]\nexpire = '''\n5d''' # f\n", "[delivery]\nexpire = \"3d\" # f\n"),
        ("[delivery]\nexpire = '72h' # g\n", "[delivery]\nexpire = '72h' # g\n"),
        ("# h\n", "# h\n\n[delivery]\nexpire = \"3d\"\n"),
        ("", "[delivery]\nexpire = \"3d\"\n"),
    ])
    func `only the bytes of the changed value differ`(before: String, after: String) throws {
        #expect(try self.set("delivery.expire", "3d", in: before) == after)
    }

    @Test func `text inside a string is neither a header nor a comment`() throws {
        let rule =
            "[[access]]\ndo = 'reject'\nreply = \"\"\"\n[delivery]\nexpire = '1d' # no\"\"\"\n"
        let changed = try self.set("delivery.expire", "3d", in: rule)
        #expect(changed == rule + "\n[delivery]\nexpire = \"3d\"\n")
    }

    @Test(arguments: [
        ("relay.max_recipients", "500", "max_recipients = 500"),
        ("suppression.enabled", "true", "enabled = true"),
        ("delivery.retry", "1m, 5m", #"retry = ["1m", "5m"]"#),
        ("delivery.retry", "[1m,5m]", #"retry = ["1m", "5m"]"#),
        ("delivery.retry", "['1m']", #"retry = ["1m"]"#),
        ("relay.allow", "10.0.0.0/8", #"allow = ["10.0.0.0/8"]"#),
        ("relay.allow", "[]", "allow = []"),
        ("route.user", "123", #"user = "123""#),
        ("route.password", #""a\b" # c"#, #"password = "\"a\\b\" # c""#),
        ("route.password_file", "secret", #"password_file = "/home/secret""#),
        ("sso.roles.mail admins", "admin", #"roles = { "mail admins" = "admin" }"#),
    ])
    func `a value is read as its setting needs it`(key: String, typed: String, line: String) throws
    {
        #expect(try self.set(key, typed, in: route("a.example")).hasSuffix("\n\(line)\n"))
    }

    @Test(arguments: [
        ("delivery.expyre", "3d", "did you mean delivery.expire?"),
        ("expire", "3d", "delivery.expire"),
        ("delivery.expire", "soon", "is not a duration"),
        ("delivery.expire", "3d\n[relay]", "is not a duration"),
        ("relay.allow", "", "expected a list"),
        ("relay.allow[1]", "10.0.0.0/8", "only as a whole"),
        ("relay", "1", "is a table"),
        ("route.tls", "verify", "2 tables match"),
        ("route[3].tls", "verify", "no [[route]] matches"),
        ("pool.name", "a", "have no [[pool]]"),
        ("sso.roles.staff", "root", "unknown role"),
    ])
    func `a refusal names its cause`(key: String, typed: String, cause: String) {
        let text = route("a.example") + route("b.example")
        #expect(refusal { try self.set(key, typed, in: text) }.contains(cause))
    }

    @Test(arguments: ["route[2]", "route[b.example]", "route[\"B.example\"]"])
    func `one of several tables is chosen by position or by its first value`(table: String) throws {
        let first = "# first\n" + route("a.example")
        let fallback = "[[route.fallback]]\nvia = 'mx'\n"
        let second = "\n# second\n" + route("b.example")
        let text = first + second + fallback
        let changed = try self.set("\(table).tls", "verify", in: text)
        #expect(changed == first + second + "tls = \"verify\"\n" + fallback)
        #expect(try self.unset(table, in: text) == first)
        #expect(try self.unset("\(table).fallback", in: text) == first + second)
        let keys = [#"route["a.example"].via"#, #"route["b.example"].via"#, "relay.allow"]
        #expect(try SettingKey("\(table).via").select(from: keys) == [1])
    }

    @Test func `a secret replaces its file, and a removed key leaves the comments`() throws {
        let text = route("a.example", "# ask Finance\npassword_file = '/p'\n")
        let changed = try self.set("route.password", "new", in: text)
        #expect(changed == route("a.example", "# ask Finance\npassword = \"new\"\n"))
        let single = "[delivery]\n# agreed\nexpire = '1d'\ncells = 1\n"
        #expect(
            try self.unset("delivery.expire", in: single) == "[delivery]\n# agreed\ncells = 1\n")
        #expect(try self.unset("delivery.retry", in: single) == single)
    }

    @Test func `the entries of a long list keep their comments`() throws {
        let list = { (lines: String) in "[relay]\nallow = [ # ours\n\(lines)]\n" }
        let office = "  '10.0.0.0/8', # office, 2nd floor\n"
        let text = list(office + "  # lab\n  '192.168.0.0/16'\n")
        let longer = try self.add("relay.allow = ['172.16.0.0/12', '10.0.0.0/8']", to: text)
        #expect(longer == list(office + "  # lab\n  '192.168.0.0/16',\n  \"172.16.0.0/12\",\n"))
        #expect(try self.set("relay.allow", "10.0.0.0/8", in: text) == list(office))
    }

    @Test func `a fragment brings its comments, and adding it twice changes nothing`() throws {
        let general = "# all mail\n[[route]]\ndomains = ['*']\nvia = 'mx'\n"
        let partner = "# contract 7\n" + route("a.example")
        let fragment = partner + "[relay]\nallow = ['10.0.0.0/8']\n"
        let merged = try self.add(fragment, to: general)
        let allow = #"allow = ["127.0.0.0/8", "::1/128", "10.0.0.0/8"]"#
        #expect(merged == "\(partner)\n\(general)\n[relay]\n\(allow)\n")
        #expect(try self.add(fragment, to: merged) == merged)
        #expect(try self.add(general, to: partner) == "\(partner)\n\(general)")
    }

    @Test func `a comment in a fragment follows its key into an existing table`() throws {
        let fragment = "# printers\nrelay.allow = ['10.2.0.0/24'] # floor 2\n# open\n" + anyListener
        let merged = try self.add(fragment, to: "[relay]\nallow = []\n" + anyListener)
        let allow = "[relay]\n# printers\n# floor 2\nallow = [\"10.2.0.0/24\"]\n"
        #expect(merged == allow + "[[listener]]\n# open\naddress = '0.0.0.0:25'\n")
        #expect(try self.add(fragment, to: merged) == merged)
    }

    @Test func `a comment in a fragment's list stays with its entry`() throws {
        let fragment =
            "relay.allow = [\n  '10.2.0.0/24', # floor 2\n  # lab\n  '10.3.0.0/24' # floor 3\n]\n"
        let merged = try self.add(fragment, to: "[relay]\nallow = ['10.1.0.0/24']\n")
        #expect(merged.hasPrefix("[relay]\nallow = [\n    '10.1.0.0/24',\n"))
        #expect(merged.contains("    \"10.2.0.0/24\", # floor 2\n"))
        #expect(merged.hasSuffix("    # floor 3\n    \"10.3.0.0/24\", # lab\n]\n"))
        #expect(try self.add(fragment, to: merged) == merged)
    }

    @Test func `a fragment updates its table, but no login passes to another host`() throws {
        let updated = try self.add(anyListener + "mode = 'submission'\n", to: tlsListener)
        #expect(updated == tlsListener + "mode = 'submission'\n")
        let other = "[[route]]\ndomains = ['a.example']\nvia = \"smtps://b.example\"\n"
        #expect(try self.add(other, to: signedInRoute("a.example", password: "p")) == other)
        let own = refusal { try self.add("\n[node]\nname = 'b'\n", to: "") }
        #expect(own.hasPrefix("fragment:3: node.name belongs to one machine"))
    }

    @Test(arguments: [
        ("alias", "match = ['a@x.example', 'b@y.example']", "match = '*@x.example'"),
        ("alias", "match = 'a@x.example'", "match = ['a@x.example', 'b@x.example']"),
        ("rewrite", "from = '*@x.example'", "from = '*@*'"),
        ("route", "to = ['a@b.x.example']", "domains = ['*.x.example']"),
        ("route", "domains = ['x.example']", "incoming = true"),
        ("route", "incoming = true", "domains = ['*']"),
        ("access", "clients = ['10.1.0.0/16']", "clients = ['10.0.0.0/8']"),
        ("access", "to = ['a@y.example']", "to = ['!*@x.example']"),
        ("alias", "table = 'virtual'", "match = '*@x.example'"),
    ])
    func `the narrower rule comes first`(table: String, narrow: String, wide: String) throws {
        let first = "[[\(table)]]\n\(narrow)\n"
        let second = "[[\(table)]]\n\(wide)\n"
        #expect(try self.add(first, to: second) == "\(first)\n\(second)")
        #expect(try self.add(second, to: first) == "\(first)\n\(second)")
    }

    @Test(arguments: [
        (
            "access", "from = ['a@x.example']\ndo = 'refuse'",
            "from = ['*@x.example']\ndo = 'refuse'"
        ),
        (
            "access", "from = ['a@x.example', 'b@x.example']",
            "from = ['a@x.example', 'c@x.example']"
        ),
        ("route", "domains = ['x.example']", "incoming = true\nvia = 'refuse'"),
    ])
    func `a new block comes first`(table: String, stored: String, added: String) throws {
        let first = "[[\(table)]]\n\(added)\n"
        let second = "[[\(table)]]\n\(stored)\n"
        #expect(try self.add(first, to: second) == "\(first)\n\(second)")
    }

    @Test func `each rule of a fragment finds its own place among many`() throws {
        func aliases(_ patterns: [String]) -> String {
            patterns.map { "[[alias]]\nmatch = '\($0)'\n" }.joined(separator: "\n")
        }
        let domains = (1...20).map { "d\($0).example" }
        let stored = aliases(domains.flatMap { ["a@\($0)", "*@*.\($0)"] })
        let added = aliases(domains.flatMap { ["*@\($0)", "b@in.\($0)"] })
        let merged = aliases(
            domains.flatMap { ["a@\($0)", "*@\($0)", "b@in.\($0)", "*@*.\($0)"] })
        #expect(try self.add(added, to: stored) == merged)
        #expect(try self.add(added, to: merged) == merged)
    }

    @Test func `a rule that sinks below an unrelated rule names that rule`() throws {
        var text = try SettingsText("")
        let notes = try [
            "to = ['a@x.example']", "from = ['*@y.example']\nvia = 'discard'",
            "domains = ['x.example']",
        ]
        .map { try text.add("[[route]]\n\($0)\n", name: "fragment", folder: "/") }
        #expect(notes.map(\.count) == [0, 1, 1])
        #expect(notes[2].first?.hasPrefix("route[1] precedes") == true)
    }

    @Test(arguments: [
        (
            "copy", "from = ['*@x.example']\nbcc = 'a@z'", "from = ['*@x.example']\nbcc = 'b@z'",
            true
        ),
        (
            "copy", "from = ['*@x.example']\nbcc = 'a@z'", "from = ['a@x.example']\nbcc = 'b@z'",
            true
        ),
        ("access", "to = ['postmaster@*']", "from = ['*@x.example']\ndo = 'refuse'", true),
        ("access", "from = ['!*@x.example']", "from = ['!*@y.example']", true),
        ("route", "domains = ['x.example']", "from = ['*@y.example']", true),
        ("route", "to = ['/^ticket-/']", "domains = ['x.example']", true),
        ("rewrite", "from = 'root@*'", "from = '*@x.example'", true),
        ("route", "domains = ['x.example']", "domains = ['y.example']", false),
        ("route", "domains = ['*']", "domains = ['y.example']", false),
        ("access", "clients = ['10.1.0.0/16']", "clients = ['10.2.0.0/16']", false),
    ])
    func `a rule that takes mail from a stored rule names that rule`(
        table: String, stored: String, added: String, isNamed: Bool
    ) throws {
        var text = try SettingsText("[[\(table)]]\n\(stored)\n")
        let notes = try text.add("[[\(table)]]\n\(added)\n", name: "fragment", folder: "/")
        #expect(notes.map { $0.contains("\(table)[") } == (isNamed ? [true] : []))
    }

    @Test func `a route that begins to refuse loses its recipient check`() throws {
        let route = "[[route]]\ndomains = ['x.example']\n"
        let stored = route + "via = 'smtp://mail.x.example'\nverify = 'rcpt'\n"
        #expect(try !self.add(route + "via = 'refuse'\n", to: stored).contains("verify"))
    }

    @Test func `a route is known by its name, else by all its conditions`() throws {
        let general = "[[route]]\ndomains = ['*']\nvia = 'mx'\n"
        let tagged = "[[route]]\nname = 'n'\ndomains = ['*']\ntags = ['a']\nvia = 'discard'\n"
        let both = try self.add(tagged, to: general)
        #expect(both.hasPrefix(tagged) && both.hasSuffix(general))
        let changed = try self.add("[[route]]\nname = 'n'\ntags = ['b']\n", to: both)
        #expect(changed.ranges(of: "[[route]]").count == 2 && !changed.contains("'a'"))
    }

    @Test func `a new host gets no login, and the route keeps its other keys`() throws {
        let text = signedInRoute("a.example", password: "p") + "sign = false\n"
        let refused = refusal { try self.set("route.via", "smtps://b.example", in: text) }
        #expect(refused.contains("has a login"))
        #expect(try self.set("route.via", "smtps://a.example:2", in: text).contains("password"))
        let other = "[[route]]\ndomains = ['a.example']\nvia = 'smtps://b.example'\n"
        let merged = try self.add(other, to: text)
        #expect(merged.contains("b.example") && merged.contains("sign = false"))
        #expect(!merged.contains("password") && !merged.contains("user"))
        let ses = other.replacing("b.example", with: "email-smtp.eu-west-1.amazonaws.com")
        let unsigned = ses + "sign = false\n"
        #expect(try !self.add(other, to: unsigned).contains("sign"))
        #expect(try self.add(ses.replacing("west", with: "north"), to: unsigned).contains("sign"))
    }

    @Test func `a repeated change reports what it would undo of a colleague's change`() throws {
        let old = "[relay]\nallow = ['10.0.0.0/8']\n" + route("a.example")
        let new = try self.add(
            "relay.allow = ['172.16.0.0/12']", to: self.set("route.tls", "verify", in: old))
        func undone(_ own: String) throws -> [String] {
            try SettingsText(own).undoneChanges(from: SettingsText(old), to: SettingsText(new))
        }
        #expect(try undone(self.set("route.user", "jo", in: new)).isEmpty)
        #expect(try undone(self.add("relay.allow = ['192.168.0.0/16']", to: new)).isEmpty)
        #expect(try undone(self.set("relay.allow", "10.0.0.0/8", in: new)).count == 1)
        #expect(try undone(self.unset("route", in: new)).count == 1)
        let replaced = try undone(self.set("route.tls", "encrypt", in: new))
        #expect(replaced == ["+ route.tls = \"verify\""])
    }

    @Test func `a commented secret is masked after another key`() throws {
        let bundle = try self.applied("# user = 'me', password = 'x'\ndelivery.expire = '3d'\n")
        #expect(bundle.comments == ["# user = 'me', password = \"(not stored)\""])
    }

    @Test func `the package's listener is kept unless its port is taken`() throws {
        let submission = "[[listener]]\naddress = '0.0.0.0:587'\n"
        let loopback = "\n[[listener]]\naddress = \"127.0.0.1:25\"\n"
        for (before, after) in [(submission, submission + loopback), (anyListener, anyListener)] {
            var settings = try SettingsText(before)
            settings.keepFirstListener(at: Settings.firstListeners[0])
            #expect(settings.text == after)
        }
    }

    @Test func `the stored layout has the comments, but no secret and no machine's key`() throws {
        let text =
            "# Version 3, stored 2026-01-02 03:04:05 UTC by root.\n\n# ours\n[node]\nname = 'a'\n"
            + signedInRoute("a.example", password: "present") + "#password = 'former'\n"
            + "fallback = [{ via = 'smtps://b.example', user = 'jo', password = 'inline' }] # end\n"
        let bundle = try self.applied("\u{FEFF}" + text.replacing("\n", with: "\r\n"))
        let written = try #require(bundle.written)
        #expect(bundle.comments == ["# ours", "#password = \"(not stored)\"", "# end"])
        for hidden in ["present", "former", "inline", "node", "Version", "\r"] {
            #expect(written.utf8.firstRange(of: hidden.utf8) == nil, "\(hidden)")
        }
        #expect(!bundle.text.contains("#"))
        #expect(try SettingsBundle(encoded: bundle.encoded) == bundle)
        #expect(try self.applied(written, over: bundle).written == written)
        #expect(try bundle.unpacked().text.contains("password = \"inline\" }] # end"))
    }

    @Test func `a client that sends no layout leaves the comments in place`() throws {
        let first = try self.applied("# ours\ndelivery.expire = '72h' # agreed\n")
        let second = try stored(first.text + anyListener, over: first)
        let listener = "\n[[listener]]\naddress = \"0.0.0.0:25\"\n"
        #expect(second.written == "# ours\ndelivery.expire = '72h' # agreed\n" + listener)
    }

    @Test func `single sign-on needs named proxies and a good secret`() throws {
        let files = [
            "/good": String(repeating: "s", count: 16), "/short": String(repeating: "s", count: 15),
        ]
        let load = { (proxies: String, file: String) in
            let table = "[sso]\nproxies = ['\(proxies)']\nsecret_file = '\(file)'\nroles.a = 'read'"
            return try combined(anyListener + table, files, over: nil).settings.sso
        }
        #expect(try load("10.0.0.5/32", "/good").secret == files["/good"])
        #expect(refusal { try load("10.0.0.5/32", "/short") }.contains("too short"))
        #expect(refusal { try load("10.0.0.5/32", "") }.contains("needs sso.secret_file"))
        #expect(refusal { try load("0.0.0.0/0", "/good") }.contains("any machine"))
    }
}
