import Primitives
import Settings
import SettingsFiles
import Testing

@Suite("Patterns")
struct PatternTests {
    @Test(arguments: [
        (
            "ann@example.org", "ANN@example.org \"a\\nn\"@example.org ann+x@example.org",
            "an@example.org"
        ),
        ("ann+x@example.org", "ann+x@example.org", "ann@example.org ann+y@example.org"),
        ("*@Example.org", "a@example.org \"a@b\"@example.org", "a@b.example.org a@xexample.org <>"),
        ("*@*.example.org", "a@b.example.org a@c.b.example.org", "a@example.org a@bexample.org"),
        ("ann@*", "ann@a.example ann ann@[192.0.2.1]", "anna@a.example <>"),
        ("*@bücher.example", "a@xn--bcher-kva.example", "a@bucher.example"),
        ("*@*", "a@b.example", "<>"), ("<>", "<>", "a@b.example"),
        (#"/^[\w.]+\d@/"#, "A.1@b.example \"a1\"@b.example", "a@b1.example <>"),
    ])
    func `a pattern and its index match the same addresses`(
        text: String, matched: String, others: String
    ) throws {
        let pattern = try AddressPattern(parsing: text)
        var index = PatternIndex<AddressPattern>()
        index.add(pattern, rule: 7)
        for (addresses, isMatch) in [(matched, true), (others, false)] {
            for address in addresses.split(separator: " ").map({ $0 == "<>" ? "" : String($0) }) {
                let subject = AddressPattern(address: address, tagSeparators: "+")
                #expect(pattern.covers(subject) == isMatch, "\(address)")
                #expect(index.first(subject) == (isMatch ? 7 : nil), "\(address)")
            }
        }
    }

    @Test(arguments: [
        "", "example.org", "@example.org", "a*@example.org", "a@b.*", "a b@example.org", "//",
        #"/(a)\1/"#, "/(?!a)/", "/(/", "/a/i", "/((a{1000}){1000}){1000}/",
    ])
    func `what is no pattern is refused`(text: String) {
        #expect(throws: PatternFault.self) { try AddressPattern(parsing: text) }
    }

    @Test(arguments: [#""q q"@example.org"#, #""!q"@example.org"#])
    func `a quoted local part is printed as it is read`(text: String) throws {
        let pattern = try AddressPattern(parsing: text)
        #expect(pattern.description == text && pattern.covers(AddressPattern(address: text)))
    }

    @Test func `an expression has at most 1000 bytes`() throws {
        let make = { try AddressPattern(parsing: "/\(String(repeating: "a", count: $0))/") }
        _ = try make(1000)
        #expect(throws: PatternFault.self) { try make(1001) }
    }

    @Test func `an expression gives its groups, and never backtracks`() throws {
        let pattern = try AddressPattern(parsing: "/^(.*)-(x)?(list)@/")
        #expect(pattern.groups(in: "Äb-list@b.example") == ["Äb-list@", "Äb", "", "list"])
        // A matcher that backtracks would take 2^200 steps.
        let slow = try AddressPattern(parsing: "/^(a|a?)+$/")
        #expect(slow.groups(in: String(repeating: "a", count: 200) + "@b.example") == nil)
    }

    @Test(arguments: [
        ("10.1.2.3/8", "10.255.0.1", "11.0.0.0"), ("0.0.0.0/0", "192.0.2.1", "::1"),
        ("192.0.2.7", "::ffff:192.0.2.7", "192.0.2.6"), ("::/0", "::1", "0.0.0.1"),
        ("2001:db8::/64", "2001:db8::1:1", "2001:db8:0:1::"),
        ("2001:db8::/127", "2001:db8::1", "2001:db8::2"),
    ])
    func `a network is found by its prefix`(range: String, inside: String, outside: String) throws {
        var index = PatternIndex<NetworkPattern>()
        index.add(try NetworkPattern(parsing: range), rule: 0)
        #expect(index.first(try NetworkPattern(parsing: inside)) == 0)
        #expect(index.first(try NetworkPattern(parsing: outside)) == nil)
    }
}

@Suite("Access rules")
struct AccessTests {
    /// Each rule is one line, from line 2 on.
    private func text(_ rules: [String]) -> String {
        "access = [\n" + rules.map { "{ \($0) },\n" }.joined() + "]\n" + good()
    }

    private func tables(_ rules: String...) -> String {
        good(rules.map { "[[access]]\n\($0.replacing("; ", with: "\n"))\n" }.joined())
    }

    private func warnings(_ text: String, files: [String: String] = [:]) throws -> [String] {
        try SettingsParser.parse(text, path: "f", files: memory(files)).warnings
            .filter { $0.line > 5 }.map { $0.text(in: "f") }
    }

    @Test(arguments: 0..<20) func `the index finds what trying each rule finds`(seed: UInt64) throws
    {
        var generator = Generator(seed: seed)
        let addresses = ["a@x.example", "b@x.example", "a@m.x.example", "c@y.example", ""]
        let patterns = ["*@x.example", "*@*.x.example", "a@*", "*@*", "<>", "/^b/", "c@y.example"]
        let networks = ["10.0.0.0/8", "10.1.0.0/16", "10.1.0.1", "192.0.2.1"]
        func list<Pattern>(_ texts: [String]) throws -> PatternList<Pattern> {
            var list = PatternList<Pattern>()
            for _ in 0..<[0, 1, 1, 2, 6][Int(generator.next() % 5)] {
                let text = texts[Int(generator.next() % UInt64(texts.count))]
                list.entries.append(
                    try .init(parsing: generator.next() % 6 == 0 ? "!\(text)" : text))
            }
            return list
        }
        func holds<Pattern>(_ list: PatternList<Pattern>, _ subject: Pattern?) -> Bool {
            let found = list.entries.filter { subject.map($0.pattern.covers) ?? false }
            return !found.contains(where: \.isException) && (list.isOpen || !found.isEmpty)
        }
        var (rules, indexed): ([Settings.Access], RuleList) = ([], RuleList())
        for number in 0..<30 {
            var rule = Settings.Access()
            (rule.from, rule.to) = (try list(patterns), try list(patterns))
            (rule.clients, rule.users) = (try list(networks), try list(["jo", "al", "*"]))
            rule.place = "\(number)"
            rules.append(rule)
            indexed.append(MailRule(rule))
        }
        for number in 0..<300 {
            var subject = RuleSubject(mayRelay: true)
            subject.from = AddressPattern(address: addresses[number % 5])
            subject.to = AddressPattern(address: addresses[number / 5 % 5])
            subject.user = [nil, "Jo", "zed"][number / 25 % 3].map { UserPattern(user: $0) }
            subject.client = IPAddress(["", "10.1.0.1", "10.2.0.1", "192.0.2.1"][number / 75])
                .map { NetworkPattern($0) }
            let expected = rules.first {
                holds($0.from, subject.from) && holds($0.to, subject.to)
                    && holds($0.users, subject.user) && holds($0.clients, subject.client)
            }
            #expect(indexed.first(subject)?.settings.place == expected?.place)
        }
    }

    @Test(arguments: [
        ("from = []; do = 'refuse'", "f:7: access.from is empty, so it would not restrict"),
        ("from = ['spam.example']; do = 'refuse'", "did you mean \"*@spam.example\"?"),
        ("to = ['root']; do = 'refuse'", "did you mean \"root@*\""),
        ("from = ['@spam.example']; do = 'refuse'", "did you mean \"*@spam.example\"?"),
        ("from = ['.spam.example']; do = 'refuse'", "did you mean \"*@*.spam.example\"?"),
        ("to = ['a@x.example', '!*@x.example']; do = 'hold'", "f:7: a@x.example never matches"),
        ("users = ['jo']; may_relay = false; do = 'hold'", "f:8: this rule never matches"),
        ("ways_in = ['http']; may_relay = false; do = 'hold'", "f:7: this rule never matches"),
        ("listeners = ['127.0.0.1:25']; do = 'hold'", "f:7: no [[listener]] has the address"),
        ("do = 'accept'; reply = 'Hello'", "f:8: accept has no reply"),
        ("do = 'hold'; reply = '450 Later'", "f:8: held mail is answered with 250"),
        ("do = 'refuse'; reply = '250 Ok'", "f:8: access.reply: 250 cannot refuse"),
        ("clients_file = '/secret'; do = 'refuse'", "/secret:1: \"0123456789abcdef\" is not an"),
        ("to_file = '/none'; do = 'refuse'", "/none does not exist"),
    ])
    func `a fault has its file and line`(rule: String, expected: String) {
        let found = faults(self.tables(rule))
        #expect(found.count == 1 && found[0].contains(expected), "\(found)")
    }

    @Test(arguments: [
        ("from = ['*@*.x.example']", "from = ['a@m.x.example', '*@*.m.x.example']", true),
        ("clients = ['10.0.0.0/8']", "clients = ['10.1.0.0/16']; to = ['a@*']", true),
        ("from = ['/^a/']", "from = ['a@x.example']", true),
        ("ways_in = ['smtp']", "may_relay = false", true),
        ("users = ['*']", "users = ['Jo']", true),
        ("from = ['*@*']", "from = ['<>']", false),
        ("from = ['*@x.example', '!a@*']", "from = ['a@x.example']", false),
        ("from = ['a@*']; to = ['b@*']", "from = ['a@*']", false),
        ("from = ['a@*']; may_relay = true", "from = ['a@*']", false),
        ("from = ['a@*']; list = 'other'", "from = ['a@*']", false),
    ])
    func `a rule that an opposite one hides is a fault`(
        first: String, second: String, isHidden: Bool
    ) {
        let found = faults(self.tables("\(first); do = 'hold'", "\(second); do = 'refuse'"))
        let words = "this rule never matches: the rule at f:6 comes first, and says hold"
        #expect(found.map { $0.contains(words) } == (isHidden ? [true] : []), "\(found)")
    }

    @Test func `lesser cases are warnings`() throws {
        let first = "from = ['*@x.example']; do = 'refuse'"
        let cases = [
            ("from = ['a@x.example']; do = 'refuse'", "f:9: this rule never matches"),
            ("from = ['a@x.example', 'a@y.example']; do = 'hold'", "f:9: a@x.example never"),
            ("from_file = '/list'; do = 'hold'", "f:9: this rule never matches"),
            ("clients = ['10.0.0.0/8']; do = 'accept'", "f:9: this rule changes nothing"),
        ]
        for (second, start) in cases {
            let found = try self.warnings(
                self.tables(first, second), files: ["/list": "a@x.example"])
            #expect(found.count == 1 && found[0].hasPrefix(start), "\(found)")
        }
        #expect(try self.warnings(self.tables(first, "do = 'accept'")) == [])
    }

    @Test func `there are at most 100 lists`() {
        let lists = { (0..<$0).map { "list = 'l\($0)', do = 'hold'" } }
        #expect(faults(self.text(lists(100))) == [])
        #expect(faults(self.text(lists(101))) == ["f:1: 101 lists, 100 are allowed; join some"])
    }
}

@Suite("Rules of a listener")
struct ListenerRuleTests {
    @Test(arguments: [
        ("allow = ['::/0']", "f:6: ::/0 makes an open relay"),
        ("plain_auth_clients = ['0.0.0.0/0']", "f:6: 0.0.0.0/0 in plain_auth_clients takes"),
        ("require_tls = true", "f:6: require_tls on a listener without TLS"),
        ("min_tls = '1.0'", "name devices that need less in old_tls_clients"),
        ("auth = false\nplain_auth_clients = ['10.0.0.9']", "f:7: plain_auth_clients on a"),
        ("auth = false\nallow = []\nmode = 'submission'", "f:6: nobody can send here"),
    ])
    func `a fault has its line`(keys: String, expected: String) {
        let found = faults(good(keys))
        #expect(found.count == 1 && found[0].contains(expected), "\(found)")
    }

    @Test func `vast networks are almost an open relay`() throws {
        let text = good("allow = ['0.0.0.0/1', '128.0.0.0/1']")
        let warnings = try SettingsParser.parse(text, path: "f").warnings
        #expect(warnings.contains { $0.line == 6 && $0.what.contains("almost an open relay") })
    }

    @Test(arguments: [
        ("", "allow = ['10.0.0.0/8', '127.0.0.1']", ["10.0.0.0/8 may send to anywhere"]),
        ("allow = []", "", ["127.0.0.0/8, ::1/128 may send to anywhere"]),
        ("auth = false", "", ["users may sign in at 0.0.0.0:25"]),
        ("", "plain_auth_clients = ['10.0.0.9']", ["10.0.0.9/32 may sign in without TLS"]),
        ("allow = ['10.0.0.0/8']", "allow = ['10.1.0.0/16']\nauth = false", []),
    ])
    func `a change that opens relaying is named`(old: String, new: String, named: [String]) throws {
        let found = SettingsDifference(
            from: try stored(anyListener + old), to: try stored(anyListener + new)
        ).opensRelaying
        #expect(found.elementsEqual(named) { $0.hasPrefix($1) }, "\(found)")
    }
}
