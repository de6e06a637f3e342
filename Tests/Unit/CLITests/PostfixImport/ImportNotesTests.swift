import Settings
import Testing

/// The import of a small configuration.
struct ImportedPostfix {
    let settings: Settings
    /// Without the folder's path.
    let notes: [String]

    /// `main` begins on line 1, and replaces the parameters of a relay that needs no note.
    init(_ main: String, _ files: [String: String] = [:], options: [String] = []) throws {
        let folder = Folder()
        let names = main.split(separator: "\n").map { $0.prefix { $0 != " " } }
        let usual = [
            "myhostname = mx.corp.example", "compatibility_level = 3.6", "mydestination =",
            "mynetworks = 10.0.0.0/8", "inet_protocols = ipv4", "relayhost = [out.example]",
            "smtpd_relay_restrictions = permit_mynetworks permit_sasl_authenticated "
                + "reject_unauth_destination",
        ].filter { !names.contains($0.prefix { $0 != " " }) }
        _ = folder.write("main.cf", ([main] + usual).joined(separator: "\n"))
        _ = folder.write("master.cf", "smtp inet n - y - - smtpd\n")
        _ = folder.write("pem", "-----BEGIN CERTIFICATE-----\n-----BEGIN PRIVATE KEY-----\n")
        for (name, text) in files { _ = folder.write(name, text) }
        let outcome = runAll(["import", "postfix", folder.path] + options)
        self.notes = outcome.messages.map { $0.replacing(folder.path + "/", with: "") }
        self.settings = try SettingsParser.parse(outcome.out, path: "stdout")
    }

    var changesMailFlow: Bool { self.notes.last?.contains("where mail goes: 0") != true }

    func has(_ start: String) -> Bool { self.notes.contains { $0.hasPrefix(start) } }
}

@Suite("import postfix, what it tells")
struct ImportNotesTests {
    @Test func `notes come by consequence, and the harmless ones are counted`() throws {
        let main = """
            biff = no
            soft_bounce = yes
            new_in_postfix = 1
            tls_high_cipherlist = AES256
            luser_relay = archive@corp.example
            defer_transports = smtp
            smtpd_banner = $myhostname
            smtpd_sender_restrictions = check_sender_access ldap:x
            """
        let notes = try ImportedPostfix(main).notes
        #expect(
            notes.dropLast().map { $0.split(separator: ": ")[1] } == [
                "STOPS MAIL", "MORE OPEN", "OTHER ROUTE", "UNKNOWN", "WEAKER TLS", "NOT IMPORTED",
            ])
        #expect(notes.last?.contains("where mail goes: 6; harmless lines") == true)
        #expect(try ImportedPostfix(main, options: ["--all"]).has("main.cf:1: not needed: biff"))
    }

    @Test(arguments: [
        ("my_debug_path = x", "UNKNOWN"), ("never_heard_of =", "UNKNOWN"),
        ("smtp_novelty = a.example\nsmtp_helo_name = $smtp_novelty", "UNKNOWN"),
        ("smtpd_client_restrictions = ${broken", "UNKNOWN"),
        ("authorized_submit_users =", "MORE OPEN"), ("smtpd_recipient_limit = 5", "changed"),
        ("virtual_alias_maps = tcp:localhost:2000", "MORE OPEN"),
        ("recipient_canonical_maps = regexp:/etc/postfix/missing", "MORE OPEN"),
        ("recipient_canonical_maps = pcre:{{/^(?!a)/ dev@corp.example}}", "MORE OPEN"),
        ("header_checks = regexp:{{/./ REDIRECT dev@corp.example}}", "MORE OPEN"),
        ("smtpd_sender_restrictions = reject_unknown_sender_domain", "MORE OPEN"),
        ("smtpd_sender_restrictions = check_sender_access nis:x", "UNKNOWN"),
        ("smtpd_sender_restrictions = check_sender_access ldap:x", "STOPS MAIL"),
        ("virtual_alias_maps = mysql:/etc/postfix/sql", "STOPS MAIL"),
        ("relay_domains = mysql:/etc/postfix/sql", "STOPS MAIL"),
        ("mydestination = corp.example", "OTHER ROUTE"),
        ("relay_domains = tcp:localhost:2000", "OTHER ROUTE"),
        ("smtp_tcp_port = 2525", "OTHER ROUTE"),
        ("inet_interfaces = $myhostname", "OTHER ROUTE"), ("inet_protocols = ipv6", "OTHER ROUTE"),
        ("default_transport = hold", "STOPS MAIL"), ("smtpd_relay_restrictions =", "MORE OPEN"),
        ("smtp_tls_security_level = secure\nrelayhost = out.example", "WEAKER TLS"),
        ("smtpd_sasl_auth_enable = yes", "STOPS MAIL"),
        ("always_add_missing_headers = no", "NOT IMPORTED"),
        ("smtp_always_send_ehlo = no", "NOT IMPORTED"),
        ("bounce_queue_lifetime = 0", "NOT IMPORTED"),
        ("unknown_local_recipient_reject_code = 450", "NOT IMPORTED"),
        ("smtp_header_checks = regexp:{{/^Subject:/ PREPEND X-Set: a}}", "NOT IMPORTED"),
        ("smtp_destination_rate_delay = 1s\nrelayhost =", "changed"),
        ("smtp_destination_rate_delay = 1s\nsmtp_destination_recipient_limit = 1", "NOT IMPORTED"),
        ("smtp_tls_protocols = >=TLSv1.3\nrelayhost =", "WEAKER TLS"),
        (
            "virtual_alias_maps = inline:{root=a@b.example}\n"
                + "smtp_generic_maps = inline:{root=c@b.example}", "OTHER ROUTE"
        ),
        ("smtp_bind_address6 = 2001:db8::1\ninet_protocols = all", "STOPS MAIL"),
    ])
    func `a line has the mark of its consequence`(main: String, mark: String) throws {
        let imported = try ImportedPostfix(main)
        #expect(imported.has("main.cf:1: \(mark)"), "\(imported.notes)")
    }

    @Test(arguments: [
        "content_filter =", "soft_bounce = no", "smtp_tcp_port = 25", "append_dot_mydomain = no",
        "smtpd_helo_restrictions = permit_mynetworks, reject_invalid_helo_hostname",
        "smtputf8_enable = yes", "always_add_missing_headers = yes", "bounce_queue_lifetime = 5d",
        "header_checks = regexp:{{/^Subject:/ WARN}}", "smtp_tls_exclude_ciphers = aNULL, MD5",
        "own_restrictions = permit\nsmtpd_helo_restrictions = $own_restrictions",
    ])
    func `a line without consequence is only counted`(main: String) throws {
        #expect(try ImportedPostfix(main).notes.count == 1)
    }

    @Test(arguments: [
        ("smtp unix - - n - - discard", "discard"), ("qmgr unix n - n 300 1 qmgr", "refuse"),
    ])
    func `a master file that kept all mail in still does`(service: String, via: String) throws {
        let master = "smtp inet n - y - - smtpd\n\(service)\n"
        #expect(
            try ImportedPostfix("", ["master.cf": master]).settings.routes.map(\.viaText) == [via])
    }

    @Test(arguments: [
        ("192.0.2.7", "", ["192.0.2.7"]), ("192.0.2.7", "0.0.0.0", []),
        ("192.0.2.7", "192.0.2.8", ["192.0.2.8"]), ("192.0.2.7, 127.0.0.1", "", []),
        ("loopback-only", "", []), ("all", "", []),
    ])
    func `the only address of a machine stays its source`(
        interfaces: String, bound: String, source: [String]
    ) throws {
        let main = "inet_interfaces = \(interfaces)\nsmtp_bind_address = \(bound)"
        #expect(try ImportedPostfix(main).settings.delivery.source.map { "\($0)" } == source)
    }

    @Test func `a limit for strangers does not fall on own clients`() throws {
        let limit = "smtpd_client_connection_count_limit = 7"
        let exempting = try ImportedPostfix(limit)
        #expect(exempting.settings.relay.maxSessionsPerAddress == 500)
        #expect(exempting.has("main.cf:1: changed"))
        let strict = try ImportedPostfix(limit + "\nsmtpd_client_event_limit_exceptions =")
        #expect(strict.settings.relay.maxSessionsPerAddress == 7)
    }

    @Test func `users get no port that Postfix closed to them`() throws {
        let main = """
            smtpd_client_restrictions = permit_mynetworks, reject
            smtpd_tls_security_level = may
            smtpd_tls_cert_file = /etc/postfix/pem
            smtpd_sasl_auth_enable = yes
            smtpd_sasl_type = dovecot
            smtpd_sasl_path = inet:127.0.0.1:12345
            """
        #expect(try ImportedPostfix(main).settings.relay.dovecot == nil)
        let master =
            "25 inet n - y - - smtpd\n587 inet n - y - - smtpd -o smtpd_client_restrictions="
        let mixed = try ImportedPostfix(main, ["master.cf": master])
        #expect(mixed.settings.relay.dovecot != nil)
        #expect(mixed.settings.listeners.map(\.offersSignIn) == [false, true])
    }

    @Test func `a static login goes to the smart host alone`() throws {
        let imported = try ImportedPostfix(
            """
            smtp_sasl_password_maps = static:jo:secret
            smtp_sasl_auth_enable = yes
            relayhost = [out.example]:587
            transport_maps = inline:{corp.example=smtp:[in.example]}
            """)
        #expect(imported.settings.routes.map(\.user) == ["", "jo"])
        #expect(imported.notes.contains { $0.contains("if [in.example] needs AUTH") })
    }

    @Test(arguments: [("xoauth2", ""), ("", "/var/tokens/jo")])
    func `the path of an OAuth token is not taken for a password without a word`(
        filter: String, password: String
    ) throws {
        let imported = try ImportedPostfix(
            """
            smtp_sasl_password_maps = inline:{[out.example]=jo:/var/tokens/jo}
            smtp_sasl_auth_enable = yes
            smtp_sasl_mechanism_filter = \(filter)
            relayhost = [out.example]
            """)
        #expect(imported.settings.routes.map(\.password) == [password])
        #expect(imported.notes.contains { $0.contains("STOPS MAIL") && $0.contains("OAuth") })
    }

    @Test func `one DKIM key for all domains is named as that`() {
        let folder = Folder()
        // The comment is in Latin-1.
        let file = folder.write(
            "signing.conf", bytes: [0x23, 0xF6, 10] + "path = \"/a.key\";".utf8)
        let outcome = run("domain", "import", file, "--keys", folder.path)
        #expect(outcome.status == 65 && outcome.messages[0].contains("/a.key signs for any domain"))
    }
}
