// PostfixImport.swift - translates a Postfix configuration: names, limits and what is left over.
//
// Never     drops a line silently: a parameter that no part of the import reads gets a note.
// See       Docs/Postfix.md.

import Primitives
import Settings

struct PostfixImport {
    let main: PostfixParameters
    let files: PostfixFiles
    let services: [PostfixService]

    var notes: PostfixNotes { self.files.notes }

    init(_ main: PostfixParameters, _ files: PostfixFiles) {
        self.main = main
        self.files = files
        self.services = PostfixService.all(files, main)
    }

    func settings() -> String {
        let hostname = self.domain("myhostname") ?? "localhost.localdomain"
        var node = PrintedTable("[node]")
        node.set("name", String(hostname.prefix { $0 != "." }))
        node.set("hostname", hostname)
        var routing = PostfixRoutes(self)
        let routes = routing.tables()
        let listeners = self.listeners()
        var relay = PrintedTable("[relay]")
        relay.set("allow", self.trustedNetworks(listeners.map(\.service)))
        relay.set("domains", routing.acceptedDomains)
        let origin = self.domain("myorigin") ?? hostname
        if origin != hostname { relay.set("default_domain", origin) }
        let removed = self.removedFields()
        if !removed.isEmpty { relay.set("remove", removed) }
        if let dovecot = self.dovecot(of: listeners) { relay.set("auth", dovecot) }
        self.limits(&relay)
        let tables =
            [node] + self.tables(of: listeners) + [relay, self.delivery(hostname)] + routes
            + self.rewrites(origin: origin) + self.filters(of: listeners)
        self.noteUnused()
        return "# Made by posthouse import postfix.\n\n"
            + tables.map(\.text).joined(separator: "\n")
    }

    private func domain(_ parameter: String) -> String? {
        let line = self.main[parameter]
        // Debian's Postfix takes a name from a file: myorigin = /etc/mailname.
        let isFile = line.text.hasPrefix("/")
        guard let text = isFile ? self.files.lines(namedBy: line)?.first?.text : line.text else {
            return nil
        }
        let domain = Syntax.domain(text)
        if domain == nil { self.notes.add(.omitted, line, "\(line.text) gives no host name") }
        return domain
    }

    // MARK: Limits

    /// A count, or with `unit` a time in seconds, moved into `range`. Nil if it is not set.
    ///
    /// - Parameter zero: what 0 stands for.
    private func number(
        _ parameter: String, _ range: ClosedRange<Int>, unit: Substring? = nil, zero: Int = 0
    ) -> Int? {
        let line = self.main[parameter]
        if line.text.isEmpty { return nil }
        let seconds: [Substring: Int] = ["s": 1, "m": 60, "h": 3600, "d": 86_400, "w": 604_800]
        let digits = line.text.prefix(while: \.isNumber)
        let suffix = line.text[digits.endIndex...]
        guard let count = Int(digits), unit != nil || suffix.isEmpty,
            let scale = seconds[suffix.isEmpty ? unit ?? "s" : suffix]
        else {
            self.notes.add(.omitted, line, "\(line.text) is not a number that Postfix takes")
            return nil
        }
        let value = count == 0 ? zero : min(count, Int.max / scale) * scale
        let nearest = min(max(value, range.lowerBound), range.upperBound)
        if nearest != value {
            let text = unit == nil ? "\(nearest)" : Quantity.print(.seconds(nearest))
            self.notes.add(.changed, line, "the nearest possible value to \(line.text) is \(text)")
        }
        return nearest
    }

    private func limits(_ relay: inout PrintedTable) {
        if let bytes = self.number("message_size_limit", 1000...2_000_000_000, zero: .max) {
            relay.set("max_message", Quantity.print(bytes: bytes))
        }
        if let seconds = self.number("smtpd_timeout", 1...3600, unit: "s") {
            relay.set("idle_timeout", Quantity.print(.seconds(seconds)))
        }
        relay.lines += self.counts([
            ("smtpd_recipient_limit", "max_recipients", 100...5000),
            ("smtpd_client_connection_count_limit", "max_sessions_per_address", 1...20_000),
            ("smtpd_hard_error_limit", "max_errors", 1...10_000),
            ("hopcount_limit", "max_received", 10...1000),
        ])
    }

    private func counts(_ limits: [(String, String, ClosedRange<Int>)]) -> [String] {
        limits.compactMap { parameter, key, range in
            self.number(parameter, range, zero: .max).map { "\(key) = \($0)" }
        }
    }

    private func delivery(_ hostname: String) -> PrintedTable {
        var table = PrintedTable("[delivery]")
        if let helo = self.domain("smtp_helo_name"), helo != hostname { table.set("helo", helo) }
        let hasV6 = self.uses("ipv6")
        if !hasV6 { table.lines.append("ipv6 = false") }
        var sources: [String] = []
        for line in self.main["smtp_bind_address"].items + self.main["smtp_bind_address6"].items {
            guard let address = IPAddress(line.withoutBrackets), address.isV4 || hasV6 else {
                self.notes.add(.omitted, line, "\(line.text) is not a usable address")
                continue
            }
            if !address.isUnspecified { sources.append("\(address)") }
        }
        if !sources.isEmpty { table.set("source", sources) }
        let day = 86_400
        let life = self.number("maximal_queue_lifetime", 60...60 * day, unit: "d") ?? 5 * day
        table.set("expire", Quantity.print(.seconds(life)))
        if let notice = self.number("delay_warning_time", 0...life, unit: "h") {
            table.set("delay_notice", Quantity.print(.seconds(notice)))
        }
        let (least, most) = ("minimal_backoff_time", "maximal_backoff_time")
        if self.main[least].number + self.main[most].number > 0,
            let first = self.number(least, 1...min(life, 7 * day), unit: "s"),
            let last = self.number(most, first...7 * day, unit: "s")
        {
            let waits = sequence(first: first) { $0 < last ? min(2 * $0, last) : nil }
            table.set("retry", waits.map { Quantity.print(.seconds($0)) })
        }
        table.lines += self.counts([
            ("smtp_destination_concurrency_limit", "connections_per_destination", 1...1000),
            ("smtp_destination_recipient_limit", "recipients_per_transaction", 1...1000),
        ])
        return table
    }

    func uses(_ family: String) -> Bool {
        self.main["inet_protocols"].words.contains { ["all", family].contains($0.lowercased()) }
    }

    // MARK: Leftovers

    /// By a part of the parameter's name. The first match counts.
    private static let reasons: [(parts: [String], kind: PostfixNotes.Kind, text: String)] = [
        (
            [
                "_directory", "_path", "_cache_", "biff", "compatibility_level", "mail_owner",
                "setgid_group", "debug", "syslog_", "loglevel", "maillog_", "tls_random_",
            ], .needless, "it concerns Postfix's own programs and files"
        ),
        (["smtpd_tls_auth_only"], .needless, "AUTH always requires TLS"),
        (
            ["non_smtpd_milters"], .moreOpen,
            "local programs' mail is not filtered; if this signs it, see posthouse dkim import"
        ),
        (
            ["_milter", "content_filter", "proxy_filter", "_checks", "postscreen_"], .moreOpen,
            "it is not applied; only smtpd_milters are, see Docs/Filters.md"
        ),
        (["xclient_hosts"], .omitted, "set xclient_trusted of the listener"),
        (
            ["relay_recipient_maps"], .moreOpen,
            "a route's next host is asked instead whether a recipient exists"
        ),
        (
            [
                "_restrictions", "sender_login", "rate_limit", "req_ccert", "mynetworks",
                "master_service_disable", "authorized_submit",
            ], .moreOpen,
            "this restriction is not enforced"
        ),
        (["smtp_tls_CA"], .weakerTLS, "all of the system's authorities are trusted, and no others"),
        (["smtp_tls_cert_", "smtp_tls_key_"], .omitted, "set certificate and key in the route"),
        (
            ["tls_per_site", "tls_policy", "_cert_match", "trust_anchor", "security_level"],
            .weakerTLS, "it is not applied; see Docs/TLSPolicy.md"
        ),
        (
            ["_protocols", "ciphers", "cipherlist"], .weakerTLS,
            "TLS versions and ciphers cannot be restricted"
        ),
        (
            ["smtpd_sasl_"], .omitted,
            "users come from relay.users or relay.auth; see Docs/SignIn.md"
        ),
        (["virtual_alias", "recipient_canonical"], .omitted, "recipients are never rewritten"),
        (["alias_"], .omitted, "only the sendmail command reads /etc/aliases"),
        (["mailbox", "virtual_"], .omitted, "for local mailboxes see Docs/Maildir.md"),
        (["sender_dependent"], .omitted, "routes depend on the recipient's domain only"),
        (["bounce_queue_lifetime"], .omitted, "delivery.expire applies to bounces too"),
        (["masquerade_"], .omitted, "write a [[rewrite]] from \"*@*.DOMAIN\" to \"*@DOMAIN\""),
    ]

    private static let systemAuthorities = [
        "/etc/ssl/certs", "/etc/ssl/certs/", "/etc/ssl/certs/ca-certificates.crt",
        "/etc/pki/tls/certs", "/etc/pki/tls/certs/ca-bundle.crt",
    ]

    private func noteUnused() {
        for line in self.main.unused + self.services.flatMap(\.parameters.unused) {
            let known = Self.reasons.first { $0.parts.contains { line.subject.contains($0) } }
            if line.text.isEmpty {
                self.notes.add(.needless, line, "it is empty")
            } else if Self.systemAuthorities.contains(line.text) {
                self.notes.add(.needless, line, "the system's authorities are trusted anyway")
            } else {
                self.notes.add(
                    known?.kind ?? .omitted, line, known?.text ?? "no setting matches it")
            }
        }
        for service in self.services where ["pipe", "spawn"].contains(service.command) {
            self.notes.add(.omitted, service.line, "Posthouse runs no external programs")
        }
    }
}
