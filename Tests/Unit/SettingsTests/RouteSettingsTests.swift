import Settings
import SettingsFiles
import Testing

@Suite("Settings of routes")
struct RouteSettingsTests {
    /// One line for the header, and one for each key.
    private static func route(_ keys: String...) -> String {
        (["[[route]]"] + keys).map { $0 + "\n" }.joined()
    }

    private static let (all, host) = ("domains = ['*']", "via = 'smtps://h.test'")
    private static let shop = route("from = ['*@shop.test']", host)

    private static func fallback(_ via: String) -> String { "[[route.fallback]]\nvia = '\(via)'" }

    private static func fallbacks(_ count: Int) -> String {
        (0..<count).map { Self.fallback("smtp://h\($0).test") }.joined(separator: "\n")
    }

    private static func refusing(_ reply: String) -> String {
        Self.route(Self.all, "via = 'refuse'", "reply = '\(reply)'")
    }

    static let faulty: [(String, String)] = [
        (route(all, host) + shop, "f:9: mail never uses this route: the route on line 6"),
        (route(all, "from = []", host), "f:8: route.from is empty"),
        (route("from = ['shop.test']", host), "f:7: route.from: "),
        (shop + "verify = 'rcpt'", "f:9: verify does not apply to a route by sender"),
        (shop + "unverified = 'accept'", "f:9: unverified does not apply"),
        (route(all, host, "verify_via = 'discard'"), "f:9: verify_via needs an SMTP or LMTP host"),
        (
            route(all, host, "verify_via = 'smtp://h.test'", "user = 'u'", "password = 'p'"),
            "f:9: verify_via would get the password"
        ),
        (route(all, "via = 'lmtp:unix:run/lmtp'"), "f:8: route.via: "),
        (route(all, "via = 'mx://10.0.0.1'"), "f:8: route.via: "),
        (route(all, "via = 'mx'", "tls = 'verify'"), "f:9: tls does not apply to via = \"mx\""),
        (route(all, host, "reply = 'No'"), "f:9: reply does not apply"),
        (route(all, "via = 'discard'", "reply = '550 No'"), "f:9: discarded mail is accepted"),
        (route(all, "via = 'refuse'", "sign = false"), "f:9: sign does not apply"),
        (route(all, "via = 'https://u:p#w@h.test/'"), "f:8: route.via: the value is not an http"),
        (route(all, host, "format = 'ses'"), "f:9: format does not apply"),
        (
            route(all, "via = 'https://u:p@h.test/key'", "tls = 'none'"),
            "f:9: tls does not apply to via = \"https://h.test:443\""
        ),
        (
            route(all, "via = 'https://u@h.test'", "user = 'v'", "password = 'p'"),
            "f:9: the URL in via already has a user"
        ),
        (route(all, host, fallback("https://h.test")), "f:9: a URL can neither have a fallback"),
        (refusing("250 Fine"), "f:9: route.reply: 250 cannot refuse"),
        (refusing("421 Bye"), "f:9: route.reply: 421 cannot refuse"),
        (refusing("550 4.7.1 No"), "f:9: route.reply: 4.7.1 is no status of a 550 reply"),
        (refusing("Grüße"), "f:9: route.reply: a reply may have only printable ASCII"),
        (refusing(String(repeating: "a", count: 401)), "f:9: route.reply: the reply has 401"),
        (route(all, host, "sign_fields = ['To']"), "f:9: a signature must cover From"),
        (route(all, host, "sign_except = ['FROM']"), "f:9: a signature must cover From"),
        (route(all, host, "sign = false", "sign_except = ['To']"), "f:10: sign_except, but sign"),
        (route(all, host, fallback("discard")), "f:10: a fallback needs a next host"),
        (route(all, host, fallback("smtps://h.test")), "f:10: smtps://h.test:465 cannot be"),
        (route(all, "via = 'refuse'", fallback("mx")), "f:9: a fallback is never used"),
        (route(all, host, fallback("smtps://b.test"), "user = 'u'"), "f:11: user without password"),
        (route(all, host, fallbacks(5)), "5 fallbacks, 4 are allowed"),
    ]

    @Test(arguments: faulty)
    func `a fault names its line`(text: String, expected: String) {
        let found = faults(good(text))
        #expect(found.count == 1 && found[0].contains(expected), "\(found)")
    }

    @Test func `at the limits`() {
        #expect(faults(good(Self.route(Self.all, Self.host, Self.fallbacks(4)))) == [])
        #expect(faults(good(Self.refusing(String(repeating: "a", count: 400)))) == [])
    }

    private static let fixed = "[[rewrite]]\nfrom = '*@*'\nto = "

    /// The start of the one warning; "": none.
    static let unused: [(String, String)] = [
        (shop + route("from = ['a@shop.test']", host), "f:9: this route never matches: the route"),
        (shop + route("from = ['a@shop.test', 'a@b.test']", host), ""),
        (route("from = ['*@shop.test', '!a@*']", host) + route("from = ['a@shop.test']", host), ""),
        (
            shop + route("from = ['<>']", host) + route("from = ['<>', 'a@shop.test']", host),
            "f:12: this route never matches"
        ),
        (route("domains = ['*.a.test']", host) + route("to = ['x@b.a.test']", host), "f:9: this"),
        (route("domains = ['a.test']", "to = ['x@b.test']", host), "f:8: this route never"),
        (route("domains = ['a.test']", "to = ['x@*']", host), ""),
        (shop + fixed + "'relay@b.test'", "f:7: this route never matches: the [[rewrite]]"),
        (shop + fixed + "'relay@shop.test'", ""),
    ]

    @Test(arguments: unused)
    func `routes that cannot do what they say`(text: String, expected: String) throws {
        let found = try SettingsParser.parse(good(text), path: "f", files: memory([:])).warnings
            .map { $0.text(in: "f") }.filter { $0.contains("this route") }
        #expect(
            found.map { $0.hasPrefix(expected) } == (expected.isEmpty ? [] : [true]), "\(found)")
    }

    @Test func `an account that the settings lack is a warning, as the cluster may keep it`() throws
    {
        let text = good(Self.route("accounts = ['shop']", Self.host))
        let found = try SettingsParser.parse(text, path: "f", files: memory([:])).warnings
        #expect(found.contains { $0.text(in: "f").hasPrefix("f:7: no [[account]] is named shop") })
    }

    private static let partner = "[[tls_override]]\ndomains = ['p.test']\ntls = 'encrypt'\n"

    @Test(arguments: [
        ("domains = ['*']", "via = 'smtp://h.test'", false),
        ("domains = ['*']", "via = 'smtp://h.test'\ntls = 'may'", true),
        ("domains = ['*.test']", "via = 'mx://h.test'\ntls = 'none'", true),
        ("from = ['*@a.test']", "via = 'smtp://h.test'\ntls = 'none'", true),
        ("to = ['jo@p.test']", "via = 'smtp://h.test'\ntls = 'none'", true),
        ("to = ['jo@q.test']", "via = 'smtp://h.test'\ntls = 'none'", false),
        ("domains = ['q.test']", "via = 'smtp://h.test'\ntls = 'none'", false),
        ("domains = ['*']", "via = 'smtps://h.test'\ntls = 'may'", false),
        ("domains = ['*']", "via = 'lmtp://127.0.0.1'\ntls = 'none'", false),
        ("domains = ['*']", "via = 'smtp://h.test'\nhide_extensions = ['STARTTLS']", true),
    ])
    func `a route that contradicts an override is named`(
        condition: String, host: String, isNamed: Bool
    ) throws {
        let text = good(Self.route(condition, host) + Self.partner)
        let found = try SettingsParser.parse(text, path: "f", files: memory([:])).warnings
        #expect(found.contains { $0.what.contains("tls_override for p.test") } == isNamed)
    }

    @Test func `a stated tls reaches other nodes`() throws {
        let parse = { try SettingsParser.parse(good($0), path: "f", files: memory([:])) }
        let plain = try parse(Self.route(Self.all, "via = 'smtp://h.test'") + Self.partner)
        let text = Self.route(Self.all, "via = 'smtp://h.test'", "tls = 'may'") + Self.partner
        let stated = try parse(text)
        #expect(plain.routes[0].followsTLSOverrides)
        for copy in [stated, try combined("", over: try stored(anyListener + text)).settings] {
            #expect(!copy.routes[0].followsTLSOverrides)
        }
    }

    @Test(arguments: ["", "tls = 'verify'", "tls = 'verify'\nmoves_keep_tls = false"])
    func `the stored settings demand the same TLS for moved mail`(keys: String) throws {
        let text = Self.route(
            Self.all, "via = 'smtp://h.test'", "user = 'u'", "password = 'p'", keys)
        let route = try combined("", over: try stored(anyListener + text)).settings.routes[0]
        #expect(route.tls == .verify)
        #expect((route.tlsOfMovedMail != nil) == (keys == "tls = 'verify'"))
    }

    @Test func `the cluster gets every key of a route`() throws {
        let text = Self.route(
            "from = ['*@shop.test', '!a@*']", "via = 'mx://a.test'", "sign = 'once'",
            Self.fallback("smtps://b.test"), "user = 'u'", "password = 'hidden'")
        let parse = { try SettingsParser.parse(good($0), path: "f", files: memory([:])) }
        let settings = try parse(text)
        let bundle = try stored(anyListener + text)
        #expect(!bundle.text.contains("hidden"))
        let copy = try combined("", over: bundle).settings
        #expect(copy.routes.map(\.handover) == settings.routes.map(\.handover))
        #expect(copy.routes.map(\.from) == settings.routes.map(\.from))
    }
}
