import Primitives
import Settings
import Testing

@Suite("Settings of sites, pools and accounts")
struct ThrottleSettingsTests {
    private static let yahoo = "[[provider]]\nname = \"yahoo\"\n"
    private static let pool = "[[pool]]\nname = \"main\"\naddresses = [\"192.0.2.1\"]\n"

    private static func rule(_ reply: String, _ reaction: String = "slower") -> String {
        "[[provider.on]]\nreply = '\(reply)'\ndo = '\(reaction)'\n"
    }

    private func parse(_ more: String) throws -> Settings {
        try SettingsParser.parse(good(more), path: "f")
    }

    @Test(arguments: [
        ("600/m", "600/m"), ("600 per Minute", "600/m"), ("50_000 / hr", "50000/h"),
        ("5/10m", "5/10m"), ("1/day", "1/d"), ("0/s", nil), ("5", nil), ("5/2d", nil),
        ("5/ms", nil), ("5/", nil),
    ])
    func `rates are read in their usual spellings`(text: String, expected: String?) {
        #expect(Settings.Rate(text)?.description == expected)
    }

    @Test(arguments: [
        ("aab", "aaab", true), ("a*b*a", "xAxxBa", true), ("a*b*a", "ab", false),
        ("a b", "a \n b", true), ("abab", "abaab", false),
    ])
    func `a pattern matches anywhere`(pattern: String, reply: String, matches: Bool) {
        #expect(ReplyPattern(pattern).matches(ReplyPattern.fold(reply)) == matches)
    }

    @Test(arguments: [
        (yahoo + rule("/(a+)+$/"), "f:9: provider.on.reply: /(a+)+$/ is a regular expression"),
        (yahoo + rule("*"), "f:9: provider.on.reply: the pattern has no text"),
        (yahoo + rule(String(repeating: "a", count: 201)), "f:9: provider.on.reply: 201 bytes"),
        (yahoo + rule("a", "pause"), "f:10: provider.on.do: \"pause\" is not a reaction"),
        (yahoo + rule("a") + "scope = 'recipient'", "f:11: \"slower\" contradicts the scope"),
        (yahoo + rule("a") + rule("A", "nothing"), "f:12: the rule on line 8 says \"slower\""),
        (yahoo + yahoo, "f:9: the provider yahoo is also on line 7"),
        ("[[provider]]\nname = 'yaho'", "f:7: the provider yaho is not built in"),
        ("[[provider]]\nname = '*'\nconnections = 1", "f:7: the provider \"*\" takes only"),
        (
            yahoo + "mx = ['a.example']\n[[provider]]\nname = 'b'\nmx = ['A.example']",
            "f:11: a.example also belongs to the provider yahoo on line 8"
        ),
        (pool + "warm_up = '2027-02-29'", "f:9: there is no day 2027-02-29"),
        ("[[pool]]\nname = 'a'\naddresses = []", "f:8: the pool has no addresses"),
        (pool + "[[account]]\nname = 'a'\npool = 'mian'", "f:11: no [[pool]] is named mian; did"),
    ])
    func `a fault names its line`(text: String, start: String) {
        let found = faults(good(text))
        #expect(found.count == 1 && found[0].hasPrefix(start), "\(found)")
    }

    @Test(arguments: [
        (yahoo + rule("too many") + rule("421 too many * now", "nothing"), 12, "never applies"),
        (yahoo + rule("blocked.*spamhaus"), 9, "stands only for itself"),
    ])
    func `what can match nothing is warned of`(text: String, line: Int, words: String) throws {
        let warnings = try self.parse(text).warnings
        #expect(warnings.contains { $0.line == line && $0.what.contains(words) }, "\(warnings)")
    }

    @Test(arguments: [(nil, false), (599, true), (600, false)] as [(Int?, Bool)])
    func `a stated limit for users below an account's rate is warned of`(
        limit: Int?, isWarned: Bool
    ) throws {
        let relay = limit.map { "[relay]\nmax_messages_per_user_per_hour = \($0)\n" } ?? ""
        let account = "[[account]]\nname = 'a'\nusers = ['u']\nrate = '10/m'"
        let warnings = try self.parse(relay + account).warnings
        #expect(warnings.contains { $0.what.contains("below this rate") } == isWarned)
    }

    @Test func `the default pool is the one so named, else the first that no account names`() throws
    {
        let account = "[[account]]\nname = 'a'\npool = 'main'\n"
        let other = { "[[pool]]\nname = '\($0 as String)'\naddresses = ['192.0.2.2']\n" }
        #expect(try self.parse("").defaultPool == "")
        #expect(try self.parse(Self.pool + account).defaultPool == "main")
        #expect(try self.parse(Self.pool + other("b") + account).defaultPool == "b")
        #expect(try self.parse(Self.pool + other("default")).defaultPool == "default")
    }

    @Test func `only an upgraded cluster sends other mail from a route's pool`() throws {
        let route = "[[route]]\ndomains = ['a.example']\nvia = 'mx'\npool = 'main'\n"
        let other = "[[pool]]\nname = 'b'\naddresses = ['192.0.2.2']\n"
        #expect(try self.parse(Self.pool + route).dedicationFaults.count == 1)
        var settings = try self.parse(Self.pool + other + route)
        #expect(settings.defaultPool == "b")
        #expect(settings.dedicationFaults.isEmpty)
        settings.isUpgraded = true
        #expect(settings.defaultPool == "main")
        #expect(settings.dedicationFaults.count == 1)
    }

    @Test func `a warm-up begins at midnight UTC`() throws {
        let settings = try self.parse(Self.pool + "warm_up = 2028-02-29\n")
        #expect(settings.pools[0].warmUp?.rfc3339 == "2028-02-29T00:00:00.000Z")
    }

    @Test func `one address of a pool can warm up, with daily numbers of its own`() throws {
        let pool = "[[pool]]\nname = 'a'\naddresses = ['192.0.2.1', '192.0.2.2']\n"
        let date = "warm_up = 2028-02-29\n"
        let lists = "warm_up_addresses = ['192.0.2.2']\nwarm_up_daily = [5, 5, 20]\n"
        let settings = try self.parse(pool + date + lists)
        #expect(settings.warmUps.mapValues(\.steps) == ["192.0.2.2": [5, 5, 20]])
        let plain = try self.parse(pool + date)
        #expect(plain.warmUps.count == 2)
        for fault in [lists, date + "warm_up_daily = [9, 8]", date + "warm_up_daily = [0]"] {
            #expect(throws: (any Error).self) { try self.parse(pool + fault) }
        }
    }
}
