import Primitives
import Settings
import Testing

@Suite("import postfix, the same effect")
struct ImportEffectTests {
    private static let login = """
        smtp_sasl_password_maps = inline:{out.example=jo:secret}
        smtp_sasl_auth_enable = yes
        smtp_tls_security_level = encrypt

        """

    @Test(arguments: [
        ("", "127.0.0.1/32"), ("local_header_rewrite_clients = static:all", ""),
        ("local_header_rewrite_clients = permit_mynetworks", "127.0.0.1/32 10.0.0.0/8"),
        ("remote_header_rewrite_domain = $myorigin", ""),
    ])
    func `canonical tables change the header only of Postfix's local clients`(
        line: String, clients: String
    ) throws {
        let main = "sender_canonical_maps = inline:{a@b.example=c@b.example}\n" + line
        let rules = try ImportedPostfix(main).settings.rewrites
        let author = try #require(rules.last { $0.parts.contains(.from) })
        #expect(author.clients.map(\.description).joined(separator: " ") == clients)
        #expect(rules.first { $0.parts.contains(.envelope) }?.clients == [])
    }

    @Test(arguments: [
        ("/FROM:.*/ REPLACE From: box@b.example", true),
        ("/^From:(.*)<.*>/ REPLACE From:${1}<box@b.example>", true),
        ("~^From:[[:space:]]+([^<]*)~i replace From: box@b.example (Box)", true),
        ("/^From:.*root@/ REPLACE From: box@b.example", false),
        ("/^From:\\s*$/ REPLACE From: box@b.example", false),
        ("/^From:.*<>/ REPLACE From: box@b.example", false),
        ("!/^From:.*/ REPLACE From: box@b.example", false),
        ("/^From:(.*)@.*/ REPLACE From: $1@b.example", false),
    ])
    func `a rule for every From is found in any spelling`(rule: String, isForAll: Bool) throws {
        let imported = try ImportedPostfix("smtp_header_checks = pcre:/etc/postfix/h", ["h": rule])
        #expect(imported.settings.rewrites.map(\.to) == (isForAll ? ["box@b.example"] : []))
        #expect(imported.changesMailFlow)
    }

    @Test(arguments: [100, 101])
    func `a hundred senders are rewritten with their tags`(count: Int) throws {
        let table = (1...count).map { "u\($0)@a.example v\($0)@b.example\n" }.joined()
        let imported = try ImportedPostfix(
            "recipient_delimiter = +-\nsender_canonical_maps = hash:/etc/postfix/s", ["s": table])
        #expect(imported.settings.rewrites.contains { $0.to == "v100$1@b.example" })
        #expect(imported.changesMailFlow == (count > 100))
    }

    @Test func `extensions stay hidden from clients, and unused at MX hosts`() throws {
        let settings = try ImportedPostfix(
            """
            smtputf8_enable = no
            smtpd_discard_ehlo_keywords = silent-discard, dsn, etrn
            smtp_discard_ehlo_keywords = pipelining
            relayhost =
            """
        ).settings
        #expect(settings.listeners.map { $0.hiddenExtensions.sorted() } == [["DSN", "SMTPUTF8"]])
        #expect(
            settings.providers.map { [$0.name] + $0.hiddenExtensions } == [["*", "PIPELINING"]])
    }

    @Test(arguments: [
        ("smtp_sasl_mechanism_filter = login", "1.2 AUTH PLAIN"),
        ("smtp_sasl_mechanism_filter = !gssapi, !login, static:rest", "1.2 AUTH LOGIN"),
        ("smtp_discard_ehlo_keywords = pipelining", "1.2 PIPELINING"),
        ("smtp_tls_mandatory_protocols = >=TLSv1", "1.0"),
        ("smtp_tls_mandatory_protocols = TLSv1.3", "1.3"),
        ("smtp_tls_mandatory_protocols = !SSLv2, !SSLv3", "1.2"),
        ("smtp_tls_protocols = >=TLSv1", "1.2"),
    ])
    func `a route keeps its versions and extensions`(line: String, words: String) throws {
        let imported = try ImportedPostfix(Self.login + line)
        let route = try #require(imported.settings.routes.last)
        let found = [route.minimumTLS.rawValue] + route.hiddenExtensions
        #expect(found.joined(separator: " ") == words && !imported.changesMailFlow)
    }

    @Test(arguments: [("provider.example:587", true), ("[provider.example]:587", false)])
    func `a login that may be for an MX host is missed`(host: String, isGrave: Bool) throws {
        let imported = try ImportedPostfix(Self.login + "relayhost = \(host)")
        #expect(imported.has("main.cf:1: STOPS MAIL") == isGrave)
    }

    @Test(arguments: [
        ("smtp_destination_rate_delay = 5", "out.example 1/5s"),
        ("default_destination_rate_delay = 2m", "out.example 1/2m"),
        (
            "smtp_destination_rate_delay = 1s\nrelayhost = [smtp.office365.com]",
            "smtp.office365.com 1/2s"
        ),
        (
            "relay_destination_rate_delay = 3s\ntransport_maps = inline:{slow.example=relay:}",
            "slow.example 1/3s"
        ),
    ])
    func `a pause between messages becomes a rate`(main: String, throttled: String) throws {
        let imported = try ImportedPostfix(main)
        let provider = try #require(imported.settings.providers.first)
        #expect(
            "\((provider.mx + provider.domains).joined()) \(provider.rate?.description ?? "")"
                == throttled)
        #expect(imported.settings.providers.map(\.connections) == [1] && !imported.changesMailFlow)
    }
}
