// PostfixSecurity.swift - TLS levels and passwords for next hosts, and TLS overrides for MX hosts.
//
// A level without an equivalent that forbids plain text becomes "verify", so that mail waits
// rather than leaks.

import Primitives
import Settings

struct PostfixSecurity {
    private static let systemAuthorities = [
        "/etc/ssl/certs", "/etc/ssl/certs/", "/etc/ssl/certs/ca-certificates.crt",
        "/etc/pki/tls/certs", "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/certs/ca-bundle.crt",
    ]

    private let postfix: PostfixImporter
    /// By the parameter that names them.
    private var tables: [PostfixLine: [PostfixFiles.Entry]] = [:]
    private var used: Set<PostfixFiles.Entry> = []
    /// Postfix looked logins up by the names of MX hosts, which the import does not know.
    var signsInByMX = false

    private var notes: PostfixNotes { self.postfix.notes }

    init(_ postfix: PostfixImporter) { self.postfix = postfix }

    private mutating func table(_ parameter: PostfixLine) -> [PostfixFiles.Entry] {
        let loss: PostfixNotes.Kind = parameter.subject.contains("_tls_") ? .otherRoute : .stopsMail
        let entries =
            self.tables[parameter] ?? self.postfix.files.entries(of: parameter, loss: loss)
        self.tables[parameter] = entries
        return entries
    }

    private mutating func find(_ keys: [String], in parameter: PostfixLine) -> PostfixFiles.Entry? {
        let entries = self.table(parameter)
        for key in keys {
            let subject = AddressPattern(address: key)
            let matches = { (text: String) in AddressPattern(written: text)?.covers(subject) == true
            }
            let entry = entries.first { entry in
                guard entry.kind != .key else { return entry.key == key }
                return (entry.kind == .all || entry.kind == .expression && matches(entry.key))
                    && !entry.exceptions.contains(where: matches)
            }
            guard let entry else { continue }
            self.used.insert(entry)
            return entry
        }
        return nil
    }

    /// The logins that Postfix chooses by the sender.
    mutating func loginsBySender() -> [AddressRow] {
        let main = self.postfix.main
        guard main["smtp_sender_dependent_authentication"].isYes else { return [] }
        let entries = self.table(main["smtp_sasl_password_maps"]).filter { $0.key.contains("@") }
        self.used.formUnion(entries)
        return self.postfix.rows(entries, .address, loss: .stopsMail)
    }

    /// Adds `tls`, the login and the client certificate to a route.
    ///
    /// - Parameters:
    ///   - hop: the next hop as written, with its brackets and port.
    ///   - login: the sender's login, which comes before that of the host.
    mutating func secure(
        _ route: inout PrintedTable, hop: String, host: String, _ service: PostfixService,
        isImplicit: Bool, isByMX: Bool, login: PostfixLine?
    ) {
        let (parameters, program) = (service.parameters, service.command)
        let parents =
            hop == host ? hop.indices.filter { hop[$0] == "." }.map { String(hop[$0...]) } : []
        let policy = self.find([hop] + parents, in: parameters["\(program)_tls_policy_maps"])?.value
        let discarded = parameters[
            program == "lmtp" ? "lmtp_discard_lhlo_keywords" : "smtp_discard_ehlo_keywords"]
        var hidden = discarded.extensions
        let signsIn = parameters["\(program)_sasl_auth_enable"].isYes && !hidden.contains("AUTH")
        let line = signsIn ? self.login(login, hop: hop, host: host, service, isByMX: isByMX) : nil
        // Another host could get the password.
        let loss: PostfixNotes.Kind = line == nil ? .weakerTLS : .otherRoute
        var tls = self.level(
            policy ?? parameters.tlsLevel(of: program), isRouted: true, isByMX: isByMX, loss: loss)
        let hadTLS = isImplicit || tls != "none"
        if signsIn && isByMX { self.signsInByMX = true }
        if tls == "none" && policy == nil { tls = "may" }
        var needsTLS = isImplicit
        if let line, let keys = self.keys(ofLogin: line, service) {
            route.lines += keys
            if keys.last?.hasPrefix("password") == true {
                let filter = parameters["\(program)_sasl_mechanism_filter"]
                hidden += self.postfix.mechanisms(hiddenBy: filter)
            }
            needsTLS = isImplicit || host != "localhost" && IPAddress(host)?.isLoopback != true
            if needsTLS && ["none", "may"].contains(tls) {
                self.notes.add(
                    hadTLS ? .changed : .stopsMail, line,
                    "TLS is now required, to protect the password")
            }
        }
        let kind = ["none", "may"].contains(tls) ? "" : "mandatory_"
        if needsTLS && tls != "verify" { tls = "encrypt" }
        route.set("tls", tls)
        let versions = parameters["\(program)_tls_\(kind)protocols"]
        if !["none", "may"].contains(tls), hidden.contains("STARTTLS") {
            hidden.removeAll { $0 == "STARTTLS" }
            self.notes.add(.stopsMail, discarded, "the route to \(host) requires TLS")
        }
        if !hidden.contains("STARTTLS"), let lowest = self.lowestVersion(versions, tls: tls) {
            route.set("min_tls", lowest)
        }
        if !hidden.isEmpty { route.set("hide_extensions", hidden) }
        if tls == "verify" { self.noteAuthorities(parameters) }
        guard let pair = parameters.certificate(of: program), tls != "none" else { return }
        guard tls != "may" else {
            return self.notes.add(
                .stopsMail, pair.certificate,
                "\(host) is shown no certificate, since that would require TLS; if it needs one, "
                    + "set certificate and key in its route")
        }
        route.set("certificate", self.postfix.files.path(pair.certificate.text))
        route.set("key", self.postfix.files.path(pair.key.text))
    }

    /// A route's `min_tls`; nil for the default. An old version must be asked for by name.
    private func lowestVersion(_ versions: PostfixLine, tls: String) -> String? {
        guard tls != "none" else { return nil }
        self.postfix.noteHighestTLS(versions)
        if versions.lowestTLS == 3 && tls == "may" {
            self.notes.add(.stopsMail, versions, "a route with TLS 1.3 never sends plain text")
        }
        return versions.lowestTLS == 3 || versions.namesOldTLS ? "1.\(versions.lowestTLS)" : nil
    }

    /// Mail for MX hosts has no `min_tls`.
    func noteVersionsForMX(_ parameters: PostfixParameters) {
        for line in [parameters["smtp_tls_protocols"], parameters["smtp_tls_mandatory_protocols"]] {
            self.postfix.noteHighestTLS(line)
            guard line.lowestTLS == 3 || line.namesOldTLS else { continue }
            self.notes.add(.weakerTLS, line, "only a route has min_tls, and MX hosts do not")
        }
    }

    private func noteAuthorities(_ parameters: PostfixParameters) {
        for line in [parameters["smtp_tls_CAfile"], parameters["smtp_tls_CApath"]]
        where !line.text.isEmpty && !Self.systemAuthorities.contains(line.text) {
            self.notes.add(
                .stopsMail, line, "only the system's authorities count; add yours to them")
        }
    }

    private mutating func login(
        _ own: PostfixLine?, hop: String, host: String, _ service: PostfixService, isByMX: Bool
    )
        -> PostfixLine?
    {
        let maps = service.parameters["\(service.command)_sasl_password_maps"]
        if let own {
            let (main, name) = (self.postfix.main, "smtp_sender_dependent_authentication")
            let isOn = service.command == "smtp" && service.parameters[name].isYes
            if isOn && maps.text == main["smtp_sasl_password_maps"].text { return own }
            if isOn { self.notes.add(.stopsMail, maps, "its logins by sender are left out") }
        }
        guard let entry = self.find([host, hop], in: maps) else { return nil }
        if isByMX && entry.key == host && host != hop {
            self.notes.add(.otherRoute, entry.value, "every MX host of \(host) gets this login")
        }
        return entry.kind != .all || self.takesStaticLogin(hop, entry.value) ? entry.value : nil
    }

    /// Postfix tries a static login at each host that offers AUTH, while a route with a user
    /// requires AUTH. The login is meant for the smart host, if there is one.
    private func takesStaticLogin(_ hop: String, _ line: PostfixLine) -> Bool {
        let smartHosts = self.postfix.main["relayhost"].words.map { $0.lowercased() }
        guard !smartHosts.isEmpty else {
            self.notes.add(
                .stopsMail, line, "\(hop) must now offer AUTH; else remove the user of its route")
            return true
        }
        if smartHosts.contains(hop) { return true }
        self.notes.add(
            .stopsMail, line,
            "only the relayhost gets this login; if \(hop) needs AUTH too, add it to its route")
        return false
    }

    private func keys(ofLogin line: PostfixLine, _ service: PostfixService) -> [String]? {
        let user = line.text.prefix { $0 != ":" }
        let password = String(line.text.dropFirst(user.count + 1))
        guard !user.isEmpty, !password.isEmpty,
            !line.text.unicodeScalars.contains(where: \.isControlling)
        else {
            self.notes.add(.stopsMail, line, "it is not user:password in printable characters")
            return nil
        }
        var table = PrintedTable("")
        table.set("user", String(user))
        let filter = service.parameters["\(service.command)_sasl_mechanism_filter"]
        let mechanisms = filter.words.map { $0.lowercased() }.filter { !$0.hasPrefix("!") }
        let others = mechanisms.filter { !["xoauth2", "oauthbearer"].contains($0) }
        // With the SASL plugin for OAuth, the table has the path of a token in place of a password.
        let isPath = password.hasPrefix("/") && password.dropFirst().contains("/")
        if others.count < mechanisms.count && (others.isEmpty || isPath) {
            let keys = self.postfix.oauth.keys(tokenPath: password, line, service, self.postfix)
            return keys.map { table.lines + $0 }
        }
        if isPath {
            self.notes.add(
                .stopsMail, line,
                "the password looks like the path of an OAuth token; if it is one, set "
                    + "smtp_sasl_mechanism_filter = xoauth2 and import again")
        }
        table.set("password", password)
        return table.lines
    }

    private func level(_ policy: PostfixLine, isRouted: Bool, isByMX: Bool, loss: PostfixNotes.Kind)
        -> String
    {
        for attribute in policy.words.dropFirst() {
            self.notes.add(loss, policy, "\(attribute) is not applied")
        }
        switch policy.words.first?.lowercased() ?? "" {
        case let level where ["none", "may", "encrypt", "verify"].contains(level): return level
        case "dane":
            if isRouted { self.notes.add(loss, policy, "DANE does not apply to a route") }
            return isRouted ? "may" : "dane"
        case "secure" where !isByMX: return "verify"
        case let level:
            self.notes.add(
                loss, policy,
                "\(level) becomes verify: any certificate of a system authority for the name of "
                    + (isByMX ? "the MX host" : "the next hop") + " passes, and no other")
            return "verify"
        }
    }

    /// Call last: it also reports the entries that nothing has used.
    mutating func overrides(isDirect: (String) -> Bool) -> [PrintedTable] {
        let main = self.postfix.main
        let (general, maps) = (main.tlsLevel(of: "smtp"), main["smtp_tls_policy_maps"])
        var rules: [(pattern: String, line: PostfixLine)] = []
        for entry in self.table(maps) where entry.key != "*" && entry.exceptions.isEmpty {
            let key = entry.kind == .all ? "*" : entry.key
            for pattern in self.postfix.patterns(for: key, in: maps.subject).filter(isDirect) {
                self.used.insert(entry)
                rules.append((pattern, entry.value))
            }
        }
        if isDirect("*") && !["none", "may"].contains(general.text) {
            rules.append(("*", general))
        }
        rules.sort {
            PostfixImporter.generality($0.pattern) < PostfixImporter.generality($1.pattern)
        }
        self.noteUnused()
        let levels = rules.map {
            self.level($0.line, isRouted: false, isByMX: true, loss: .weakerTLS)
        }
        let strict = zip(rules, levels).filter { ["encrypt", "verify"].contains($1) }
        if levels.contains("verify") { self.noteAuthorities(main) }
        for (rule, level) in zip(rules, levels) {
            if level == "none" || level == "may" {
                self.notes.add(
                    .omitted, rule.line,
                    "a [[tls_override]] that allows plain text needs an end date")
            } else if level == "dane",
                let wider = strict.first(where: {
                    PostfixImporter.covers($0.0.pattern, rule.pattern)
                }
                )
            {
                self.notes.add(
                    .weakerTLS, rule.line, "the override for \(wider.0.pattern) replaces DANE")
            }
        }
        return strict.map { rule, level in
            var table = PrintedTable("[[tls_override]]")
            table.set("domains", [rule.pattern])
            table.set("tls", level)
            return table
        }
    }

    private mutating func noteUnused() {
        _ = self.table(self.postfix.main["smtp_sasl_password_maps"])
        for parameter in self.tables.keys.sorted(by: { $0.number < $1.number }) {
            for entry in self.table(parameter)
            where !self.used.contains(entry) && entry.kind != .unreadable {
                let isName = entry.kind != .key || Syntax.domain(entry.key) != nil
                if parameter.subject.contains("tls") {
                    self.notes.add(.weakerTLS, entry.value, "no route has exactly this next hop")
                } else if isName && self.signsInByMX {
                    self.notes.add(
                        .stopsMail, entry.value,
                        "no route has this login; if it is for an MX host, name that host and "
                            + "the login in a route")
                } else {
                    self.notes.add(.needless, entry.value, "Postfix used it for no next hop")
                }
            }
        }
    }
}
