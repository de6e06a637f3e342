import Primitives
import Settings
import Testing

@Suite("Settings, warnings of what is allowed and dangerous")
struct WarningTests {
    /// A text without a warning; `more` follows it, from line 6 on.
    private static func quiet(_ more: String) -> String {
        self.withPostmaster(good(more))
            .replacing("relay.example.com", with: "relay.posthouse.test")
    }

    private static func withPostmaster(_ text: String) -> String {
        text + (text.contains("[delivery]") ? "" : "[delivery]\n")
            + "postmaster = \"ops@posthouse.test\"\n"
    }

    private static func warnings(
        _ text: String, exposure: [String: FileAccess.Exposure] = [:]
    ) throws -> [String] {
        var files = memory(usualFiles)
        files.exposure = { exposure[$0] ?? [] }
        return try SettingsParser.parse(text, path: "f", files: files).warnings
            .map { $0.text(in: "f") }
    }

    private static let tls = "tls = \"starttls\"\ncertificate = \"/c.pem\"\nkey = \"/c.key\"\n"

    /// What follows `quiet`, and the one warning that it makes; "": none.
    static let single: [(String, String)] = [
        ("", ""),
        (
            "[[filter]]\nname = \"a\"\naddress = \"inet:localhost:11332\"\n"
                + "[[filter]]\nname = \"b\"\naddress = \"inet:127.0.0.1:11332\"\n",
            "f:11: the filters a and b both ask inet:127.0.0.1:11332"
        ),
        ("[relay]\nallow = [\"0.0.0.0/1\"]\n", "f:7: relay.allow 0.0.0.0/1 is almost an open"),
        (
            "[relay]\nallow = [\"0.0.0.0/1\", \"128.0.0.0/1\"]\n",
            "f:7: relay.allow 0.0.0.0/1, 128.0.0.0/1 is almost an open relay"
        ),
        ("[relay]\nallow = [\"10.0.0.0/8\", \"fc00::/7\", \"9.0.0.0/8\"]\n", ""),
        ("[relay]\nallow = [\"10.1.2.3/8\"]\n", "f:7: 10.1.2.3/8 means all of 10.0.0.0/8"),
        (
            "proxy_protocol = true\nproxy_trusted = [\"0.0.0.0/1\", \"128.0.0.0/1\"]\n"
                + "[relay]\nallow = []\n",
            "f:7: proxy_trusted 0.0.0.0/1, 128.0.0.0/1 lets a large part of the internet spoof"
        ),
        ("[relay]\ndomains = [\"*.com\"]\n", "f:7: relay.domains \"*.com\" matches other people's"),
        (
            "[relay]\ndomains = [\"*.co.uk\"]\n",
            "f:7: relay.domains \"*.co.uk\" matches other people's"
        ),
        ("[relay]\ndomains = [\"*.shop.uk\", \"*.internal\", \"co.uk\"]\n", ""),
        ("[relay]\nmax_queued_bytes = \"1MB\"\n", "f:7: max_queued_bytes 1MB is less than one"),
        (
            "[relay]\nsession_timeout = \"1m\"\n",
            "f:7: session_timeout 1m ends sessions before idle_timeout 5m"
        ),
        ("[relay]\nusers = \"/users\"\n", "f:7: no user can authenticate: that needs TLS"),
        ("mode = \"submission\"\n", "f:6: listener 127.0.0.1:2525: no user can send here"),
        (tls + "mode = \"submission\"\n", "f:9: listener 127.0.0.1:2525: no user can send here"),
        (tls + "mode = \"submission\"\n[relay]\nusers = \"/users\"\n", ""),
        ("[delivery]\nhelo = \"mail\"\n", "f:7: delivery.helo \"mail\" has no domain"),
        ("[[listener]]\naddress = \"127.0.0.1:465\"\n", "f:7: clients begin with TLS on port 465"),
        (
            "[[listener]]\naddress = \"127.0.0.1:587\"\n"
                + tls.replacing("starttls", with: "implicit"),
            "f:7: clients begin without TLS on port 587"
        ),
        (Self.route("smtp://h.test:465"), "f:8: smtp://h.test:465: port 465 begins with TLS"),
        (Self.route("smtps://h.test:25"), "f:8: smtps://h.test:25: port 25 begins without TLS"),
        (Self.route("lmtp://h.test:25"), "f:8: lmtp://h.test:25: port 25 is for SMTP"),
        (Self.route("smtp://h.test:24"), "f:8: smtp://h.test:24: port 24 is for LMTP"),
        (Self.route("smtps://h.test"), ""),
        (Self.route("smtp://127.0.0.1:2525"), "f:8: smtp://127.0.0.1:2525 is the listener 127."),
        (Self.route("smtp://localhost:2525"), "f:8: smtp://localhost:2525 is the listener 127."),
        (Self.route("smtp://127.0.0.1:2526"), ""),
        (Self.route("smtp://127.0.0.2:2525"), ""),
    ]

    private static func route(_ via: String) -> String {
        "[[route]]\ndomains = [\"*\"]\nvia = \"\(via)\"\n"
    }

    @Test(arguments: single)
    func `each is told with its line and a remedy`(more: String, expected: String) throws {
        let found = try Self.warnings(Self.quiet(more))
        #expect(found.count == (expected.isEmpty ? 0 : 1), "\(found)")
        #expect(found.allSatisfy { $0.hasPrefix(expected) && $0.contains("; ") }, "\(found)")
    }

    @Test(arguments: [
        ("localhost", "is the loopback name"), ("mail", "has no domain"),
        ("mx.example.org", "is reserved for examples"),
        ("mail.office.lan", "is known in your own network only"),
    ])
    func `names that other hosts do not accept`(name: String, what: String) throws {
        let text = Self.withPostmaster(good()).replacing("relay.example.com", with: name)
        let found = try Self.warnings(text)
        #expect(found.count == 1 && found[0].hasPrefix("f:3: node.hostname \"\(name)\" "))
        #expect(found[0].contains(what))
        if name.hasSuffix(".lan") {
            #expect(try Self.warnings(text + Self.route("smtp://192.0.2.1")) == [])
        }
    }

    @Test(arguments: ["", "postmaster@relay.posthouse.test"])
    func `a postmaster without a mailbox`(address: String) throws {
        let text = good("[delivery]\npostmaster = \"\(address)\"\n")
            .replacing("relay.example.com", with: "relay.posthouse.test")
        let found = try Self.warnings(text)
        #expect(found.count == 1 && found[0].hasPrefix("f:7: delivery.postmaster names no mailbox"))
        for route in ["*", "relay.posthouse.test", "*.posthouse.test"] {
            let way = "[[route]]\ndomains = [\"\(route)\"]\nvia = \"smtp://h.test\"\n"
            #expect(try Self.warnings(text + way).isEmpty, "\(route)")
        }
    }

    @Test func `a listener of all addresses answers at each of this machine`() throws {
        let text = good().replacing("127.0.0.1:2525", with: "0.0.0.0:2525")
        let settings = try SettingsParser.parse(text, path: "f")
        let (own, other) = (try #require(IPAddress("192.0.2.1")), IPAddress("192.0.2.2"))
        #expect(settings.listener(at: own, port: 2525, local: []) == nil)
        #expect(settings.listener(at: own, port: 2525, local: [own]) == settings.listeners[0])
        #expect(settings.listener(at: own, port: 25, local: [own]) == nil)
        #expect(settings.listener(at: try #require(other), port: 2525, local: [own]) == nil)
    }

    @Test func `files that others may read or change`() throws {
        let text = Self.quiet(
            Self.tls + "[relay]\nusers = \"/users\"\n[admin]\ntoken_file = \"/secret\"\n"
                + "[[route]]\ndomains = [\"*\"]\nvia = \"smtps://h.test\"\nuser = \"u\"\n"
                + "password = \"p\"\n")
        let everything: FileAccess.Exposure = [.readable, .writable]
        let found = try Self.warnings(
            text,
            exposure: [
                "/c.key": .readable, "/c.pem": .readable, "/users": everything,
                "/secret": .readable, "f": .readable,
            ])
        #expect(
            found == [
                "f:8: every user of this machine can read /c.key; chmod o-rwx /c.key",
                "f:10: every user of this machine can read and change /users; chmod o-rwx /users",
                "f:12: every user of this machine can read /secret; chmod o-rwx /secret",
                "f:17: every user of this machine can read f; chmod o-rwx f",
            ])
        let others = try Self.warnings(
            Self.quiet(Self.tls), exposure: ["/c.pem": everything, "f": .readable])
        #expect(others == ["f:7: every user of this machine can change /c.pem; chmod o-w /c.pem"])
    }
}
