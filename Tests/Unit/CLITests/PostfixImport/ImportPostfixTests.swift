import Foundation
import Primitives
import Settings
import Testing

@Suite("import postfix")
struct ImportPostfixTests {
    private static let needsPostfix = ConditionTrait.enabled(
        if: access("/usr/sbin/postconf", X_OK) == 0, "needs Postfix")
    private let folder = Folder()

    /// `main` begins on line 1. The notes lose the folder's path.
    private func translate(_ main: String, _ files: [String: String] = [:]) throws -> (
        Settings, notes: String
    ) {
        let usual = ["myhostname = mx.corp.example", "mydestination =", "compatibility_level = 2"]
            .filter { !main.contains($0.prefix { $0 != " " }) }
        _ = self.folder.write("main.cf", ([main] + usual).joined(separator: "\n") + "\n")
        _ = self.folder.write("master.cf", "smtp inet n - y - - smtpd\n")
        for (name, text) in files { _ = self.folder.write(name, text) }
        let outcome = run("import", "postfix", self.folder.path, "--all")
        #expect(outcome.status == 0)
        let notes = outcome.messages.joined(separator: "\n").replacing(
            self.folder.path + "/", with: "")
        return (try SettingsParser.parse(outcome.out, path: "stdout"), notes)
    }

    private func ask(_ program: String, _ arguments: String...) throws -> String {
        let (process, pipe) = (Process(), Pipe())
        // Postfix waits while main.cf is fresh.
        try FileManager.default.setAttributes(
            [.modificationDate: Date(timeIntervalSinceNow: -60)],
            ofItemAtPath: self.folder.path + "/main.cf")
        process.executableURL = URL(fileURLWithPath: "/usr/sbin/\(program)")
        process.arguments = ["-c", self.folder.path] + arguments
        (process.standardOutput, process.standardError) = (pipe, FileHandle.nullDevice)
        try process.run()
        defer { process.waitUntilExit() }
        return String(
            decoding: pipe.fileHandleForReading.readDataToEndOfFile().dropLast(), as: UTF8.self)
    }

    @Test(
        Self.needsPostfix,
        arguments: [
            "$a.$(a).${mydomain}", "\r\n# comment\r\n\t$a", "h${a?y}${e?n}${a:n}${e:$a}",
            "${e?{n}:{y}}${a? {y} : {n} }", "${{10} < {9}?{n}:{y}}",
            "${{3.6} <level {3.10}?{y}:{n}}",
            "old\nsmtp_helo_name=new",
        ])
    func `values are what postconf says`(value: String) throws {
        let (settings, _) = try self.translate("smtp_helo_name = \(value)\na = x\ne =")
        #expect(try settings.delivery.helo == self.ask("postconf", "-xh", "smtp_helo_name"))
    }

    @Test(Self.needsPostfix)
    func `a password is what postmap says, and is never in a note`() throws {
        let (settings, notes) = try self.translate(
            "relayhost = [out.example]:submission\nsmtp_sasl_auth_enable = yes\n"
                + "smtp_sasl_password_maps = hash:/etc/postfix/sasl",
            ["sasl": "[OUT.example]:submission\n  jo:secret \"\\:#$x\nother u:secret\nu:secret\n"])
        let route = try #require(settings.routes.first)
        let login = try self.ask(
            "postmap", "-q", "[out.example]:submission", "texthash:\(self.folder.path)/sasl")
        #expect("\(route.user):\(route.password)" == login)
        #expect(route.via.port == 587 && route.tls == .encrypt)
        #expect(notes.contains("sasl:3: not needed: other") && !notes.contains("secret"))
    }

    @Test(arguments: [
        ("!10.0.0.1, 10.0.0.0/30", ["10.0.0.0/32", "10.0.0.2/31"]),
        ("![2001:db8::]/64 [2001:db8::]/63", ["2001:db8:0:1::/64"]),
        ("[::1] !host.example 10.0.0.0/8", ["::1/128"]), ("!ldap:x 10.0.0.0/8", []),
        ("0.0.0.0/0 10.1.2.3/8 # 10.0.0.0/8", []), ("hash:/etc/postfix/nets", ["192.0.2.1/32"]),
        ("cidr:$config_directory/nets", ["10.0.0.0/8", "192.0.2.1/32"]), ("$mynetworks", []),
        ("10.0.0.0/8\nsmtpd_relay_restrictions = permit_sasl_authenticated, reject", []),
    ])
    func `no client may relay that could not before`(value: String, allow: [String]) throws {
        let (settings, _) = try self.translate(
            "mynetworks = \(value)", ["nets": "10.0.0.0/8 OK\n192.0.2.1 OK"])
        #expect(settings.relay.allow.map(\.description) == allow)
    }

    @Test func `the most specific transport wins, with the policy of its next hop`() throws {
        let (settings, notes) = try self.translate(
            """
            relay_domains = a.example
            relayhost = [out.example]
            transport_maps = hash:/etc/postfix/transport
            smtp_tls_policy_maps = inline:{ [in.example]:26=secure }
            """,
            [
                "transport":
                    ".a.example :[in.example]:26\nx.a.example lmtp:inet:[::1]\njo@a.example smtp:h\nb.example smtp:"
            ])
        #expect(
            settings.routes.map { "\($0.domains.last ?? "jo") \($0.viaText) \($0.tls)" } == [
                "jo smtp://h:25 may", "x.a.example lmtp://[::1]:24 may", "b.example mx may",
                "*.a.example smtp://in.example:26 verify", "a.example smtp://out.example:25 may",
                "* smtp://out.example:25 may",
            ])
        #expect(settings.relay.domains == ["a.example", "*.a.example"])
        #expect(!notes.contains("transport:"))
    }

    @Test func `TLS for MX hosts stays mandatory`() throws {
        let (settings, notes) = try self.translate(
            "smtp_tls_security_level = encrypt\nsmtp_tls_policy_maps = hash:/etc/postfix/tls",
            ["tls": ".a.example fingerprint match=00\nb.example none\nc.example dane"])
        #expect(
            settings.tlsOverrides.map { "\($0.domains[0]) \($0.tls)" } == [
                "*.a.example verify", "* encrypt",
            ])
        for note in ["tls:1: WEAKER", "tls:2: NOT IMPORTED", "tls:3: WEAKER"] {
            #expect(notes.contains(note))
        }
    }

    @Test func `the TLS level of a transport holds for its route, and is noted for MX`() throws {
        let (settings, notes) = try self.translate(
            "transport_maps = inline:{ a.example=safe:[in.example], b.example=safe: }",
            ["master.cf": "safe unix - - y - - smtp -o smtp_tls_security_level=verify"])
        #expect(settings.routes.map(\.tls) == [.verify])
        #expect(notes.contains("master.cf:1: WEAKER TLS") && notes.contains("tls_override"))
    }

    @Test func `listeners follow their options`() throws {
        let (settings, notes) = try self.translate(
            "inet_protocols = ipv4\nsmtpd_tls_cert_file = /etc/postfix/pem",
            [
                "pem": "-----BEGIN CERTIFICATE-----\n-----BEGIN PRIVATE KEY-----\n",
                "master.cf": """
                127.0.0.1:smtp inet n - y - - smtpd -o smtpd_tls_security_level=encrypt
                smtps inet n - y - - smtpd -o smtpd_tls_wrappermode=yes
                  -o smtpd_sasl_auth_enable=yes -o smtpd_tls_mandatory_protocols=>=TLSv1.3
                  -o { smtpd_client_restrictions = permit_sasl_authenticated, reject }
                26 inet n - y - - smtpd -o smtpd_upstream_proxy_protocol=haproxy
                """,
            ])
        #expect(
            settings.listeners.map { "\($0.address) \($0.mode) \($0.tls)" } == [
                "127.0.0.1:25 relay starttls", "0.0.0.0:465 submission implicit",
            ])
        #expect(settings.listeners.map(\.requiresTLS) == [true, false])
        #expect(settings.listeners.map(\.offersSignIn) == [false, true])
        #expect(settings.listeners[1].allow == [] && settings.listeners[1].minimumTLS == .tls13)
        #expect(notes.contains("master.cf:5: STOPS MAIL"))
    }

    @Test(arguments: [("y", "3.6", "/q"), ("n", "0", ""), ("-", "0", "/q"), ("-", "2", "")])
    func `a chroot's sockets lie in the queue`(chroot: String, level: String, root: String) throws {
        let (settings, _) = try self.translate(
            """
            queue_directory = /q
            compatibility_level = \(level)
            smtpd_milters = unix:/run/milter
            smtpd_sasl_auth_enable = yes
            smtpd_sasl_type = dovecot
            smtpd_sasl_path = /run/auth
            """, ["master.cf": "smtp inet n - \(chroot) - - smtpd\n"])
        #expect(settings.filters.map { "\($0.address)" } == ["unix:\(root)/run/milter"])
        #expect(settings.relay.dovecot == .unix("\(root)/run/auth"))
    }

    @Test func `milters and Dovecot follow their listeners`() throws {
        let (settings, notes) = try self.translate(
            """
            inet_protocols = ipv4
            smtpd_milters = inet:localhost:8891, { unix:clamav/milter, default_action=reject }
            milter_default_action = accept
            smtpd_sasl_type = dovecot
            smtpd_sasl_path = private/auth
            """,
            [
                "master.cf": "smtp inet n - y - - smtpd\n587 inet n - y - - smtpd "
                    + "-o smtpd_milters= -o smtpd_sasl_auth_enable=yes\n"
            ])
        #expect(
            settings.filters.map { "\($0.address) \($0.onFailure) \($0.listeners)" } == [
                "inet:localhost:8891 accept [0.0.0.0:25]",
                "unix:/var/spool/postfix/clamav/milter reject [0.0.0.0:25]",
            ])
        #expect(settings.relay.dovecot == .unix("/var/spool/postfix/private/auth"))
        #expect(notes.contains("must be able to open /var/spool/postfix/private/auth"))
    }

    @Test func `rewriting, header checks, limits and what is left`() throws {
        let (settings, notes) = try self.translate(
            """
            non_smtpd_milters = inet:localhost:8891
            message_size_limit = 0
            maximal_queue_lifetime = 2
            mydestination =
            smtp_generic_maps = hash:/etc/postfix/generic
            header_checks = pcre:/etc/postfix/checks
            """,
            [
                "generic": "@mx.corp.example @a.example\nroot ops@a.example",
                "checks": "/^X-(A|B):.*/i IGNORE\n/^X-C: x/ IGNORE\nif /y/\n/^X-D:/ IGNORE\nendif",
            ])
        #expect(
            settings.rewrites.map { "\($0.from) \($0.to)" } == [
                "root@mx.corp.example ops@a.example", "*@mx.corp.example *@a.example",
            ])
        #expect(settings.relay.remove == ["X-A", "X-B"])
        #expect(settings.relay.maxMessageBytes == 2_000_000_000)
        #expect(settings.delivery.expire == .seconds(172_800))
        #expect(settings.filters.map(\.waysIn) == [[.sendmail]])
        for note in [
            "main.cf:2: changed", "checks:2: NOT", "checks:4: NOT",
        ] { #expect(notes.contains(note)) }
    }

    @Test func `a folder without a usable main file is refused`() {
        #expect(run("import", "postfix", self.folder.path).status == 66)
        #expect(run("import", "postfix", self.folder.write("main.cf", "<html>")).status == 65)
    }
}
