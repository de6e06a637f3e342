import Primitives
import Settings
import Testing

/// What a running Postfix makes of tables is compared in Tests/EndToEnd/operators/postfix_import.
@Suite("import postfix, tables")
struct ImportTablesTests {
    @Test(arguments: [
        "check_sender_access inline:{corp.example=OK}, permit_mynetworks, reject",
        "check_client_access cidr:{{0.0.0.0/0 OK}}, permit_mynetworks, reject_unauth_destination",
        "permit_mynetworks, permit, reject",
    ])
    func `nobody relays by what anybody can claim`(restrictions: String) throws {
        let imported = try ImportedPostfix("smtpd_relay_restrictions = \(restrictions)")
        #expect(imported.settings.relay.allow.map(\.description) == ["10.0.0.0/8"])
        #expect(imported.has("main.cf:1: STOPS MAIL"), "\(imported.notes)")
    }

    @Test func `a table of clients lets them relay, if every list does`() throws {
        let relay = "smtpd_relay_restrictions = check_client_access hash:/etc/postfix/c, reject"
        let table = ["c": "192.0.2 OK\n192.0.2.9 REJECT\n10.1 OK"]
        let wide = try ImportedPostfix(relay, table)
        #expect(wide.settings.relay.allow.map(\.description) == ["192.0.2.0/24", "10.1.0.0/16"])
        #expect(wide.settings.access.map(\.action) == [.refuse] && !wide.changesMailFlow)
        let both = try ImportedPostfix(
            relay + "\nsmtpd_recipient_restrictions = permit_mynetworks, reject", table)
        #expect(both.settings.relay.allow.map(\.description) == ["10.1.0.0/16"])
    }

    @Test func `a refusal that only warns lets nobody relay`() throws {
        let imported = try ImportedPostfix(
            "smtpd_relay_restrictions = warn_if_reject check_client_access cidr:/etc/postfix/c, reject",
            ["c": "10.1.2.3 REJECT\n10.0.0.0/8 OK"])
        #expect(imported.settings.access.map(\.action) == [.accept, .refuse])
        #expect(imported.settings.access.first?.clients.entries.last?.isException == true)
    }

    @Test func `a sender's password stays with the transports that had it`() throws {
        let imported = try ImportedPostfix(
            """
            smtp_sasl_auth_enable = yes
            smtp_sender_dependent_authentication = yes
            smtp_sasl_password_maps = inline:{ann@corp.example=ann:secret}
            transport_maps = inline:{partner.example=partner:[in.example]}
            """,
            ["master.cf": "partner unix - - y - - smtp -o smtp_sasl_password_maps=inline:{x=a:b}"])
        #expect(
            imported.settings.routes.filter { $0.user == "ann" }.map(\.via.host) == ["out.example"])
    }

    @Test func `an alias to a program is left out with a note, and its other targets stay`() throws
    {
        let imported = try ImportedPostfix(
            "mydestination = mx.corp.example",
            [
                "aliases": "desk: \"|/usr/bin/ticket a,b\", :include:/etc/postfix/staff",
                "staff": "Ann <ann@far.example>",
            ])
        let alias = try #require(imported.settings.aliases.first)
        #expect(alias.to.map(\.description) == ["ann@far.example"] && alias.allowsOutside)
        #expect(imported.has("aliases:1: OTHER ROUTE"))
    }

    @Test func `a bare name in a table of aliases is a user, not a domain`() throws {
        let imported = try ImportedPostfix(
            "virtual_alias_maps = hash:/etc/postfix/v", ["v": "daemon ann@far.example"])
        let alias = try #require(imported.settings.aliases.first)
        #expect(alias.match.map(\.description) == ["daemon@mx.corp.example"])
        #expect(!imported.settings.relay.domains.contains("daemon"))
    }

    @Test func `one sender for all mail keeps the old one for replies`() throws {
        let imported = try ImportedPostfix(
            """
            sender_canonical_maps = regexp:{{/.+/ relay@corp.example}}
            header_checks = regexp:{{/^From:(.*)$$/ PREPEND Reply-To:$$1}}
            """)
        let rule = try #require(imported.settings.rewrites.first { $0.parts.contains(.from) })
        #expect(rule.from == "*@*" && rule.to == "relay@corp.example" && rule.setsReplyTo)
        #expect(imported.settings.aliases.isEmpty)
        #expect(imported.settings.delivery.postmaster == "relay@corp.example")
        #expect(imported.settings.delivery.reportFrom == "relay@corp.example")
    }

    @Test func `the secrets of OAuth become files, and are in no output`() throws {
        let (folder, secrets) = (Folder(), Folder())
        _ = folder.write(
            "main.cf",
            """
            relayhost = [out.example]:587
            smtp_sasl_auth_enable = yes
            smtp_sasl_mechanism_filter = xoauth2
            smtp_sasl_password_maps = static:jo@corp.example:/etc/postfix/token
            """)
        _ = folder.write("token", #"{"refresh_token": "hunter2"}"#)
        _ = folder.write("sasl-xoauth2.conf", #"{"client_id": "app", "client_secret": "hunter3"}"#)
        let outcome = run("import", "postfix", folder.path, "--secrets", secrets.path, "-o", "json")
        #expect(outcome.status == 0 && !outcome.out.contains("hunter"))
        let document = try JSON.parse(Array(outcome.out.utf8))
        let settings = try SettingsParser.parse(document["settings"]?.asText ?? "", path: "stdout")
        let oauth = try #require(settings.routes.last?.oauth)
        #expect(
            [oauth.clientID, oauth.refreshToken, oauth.clientSecret] == [
                "app", "hunter2", "hunter3",
            ])
        #expect(document["notes"]?.asList?.first?["changes_mail_flow"] == true)
    }
}
