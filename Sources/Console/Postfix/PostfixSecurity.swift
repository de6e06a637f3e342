// PostfixSecurity.swift - TLS levels and passwords for next hosts, and TLS overrides for MX hosts.
//
// A level without an equivalent that forbids plain text becomes "verify", so that mail waits
// rather than leaks.

import Primitives

struct PostfixSecurity {
    private let postfix: PostfixImport
    /// By the parameter that names them.
    private var tables: [PostfixLine: [PostfixFiles.Entry]] = [:]
    private var used: Set<PostfixFiles.Entry> = []

    private var notes: PostfixNotes { self.postfix.notes }

    init(_ postfix: PostfixImport) { self.postfix = postfix }

    private mutating func table(_ parameter: PostfixLine) -> [PostfixFiles.Entry] {
        let loss: PostfixNotes.Kind = parameter.subject.contains("_tls_") ? .weakerTLS : .omitted
        let entries =
            self.tables[parameter] ?? self.postfix.files.entries(of: parameter, loss: loss)
        self.tables[parameter] = entries
        return entries
    }

    private mutating func find(_ keys: [String], in parameter: PostfixLine) -> PostfixLine? {
        let entries = self.table(parameter)
        for key in keys + ["*"] {
            guard let entry = entries.first(where: { $0.key == key }) else { continue }
            // In a file, "*" is an ordinary key that no host has.
            if key == "*" && !parameter.text.contains("static:") { break }
            self.used.insert(entry)
            return entry.value
        }
        return nil
    }

    /// Adds `tls`, `user` and `password` to a route.
    ///
    /// - Parameter hop: the next hop as written, with its brackets and port.
    mutating func secure(
        _ route: inout PrintedTable, hop: String, host: String, _ service: PostfixService,
        isImplicit: Bool
    ) {
        let (parameters, program) = (service.parameters, service.command)
        let parents =
            hop == host ? hop.indices.filter { hop[$0] == "." }.map { String(hop[$0...]) } : []
        let policy = self.find([hop] + parents, in: parameters["\(program)_tls_policy_maps"])
        var tls = self.level(policy ?? parameters.tlsLevel(of: program), isRouted: true)
        if tls == "none" && policy == nil { tls = "may" }
        var needsTLS = isImplicit
        if parameters["\(program)_sasl_auth_enable"].isYes,
            let login = self.find([host, hop], in: parameters["\(program)_sasl_password_maps"])
        {
            let user = login.text.prefix { $0 != ":" }
            let password = login.text.dropFirst(user.count + 1)
            if user.isEmpty || password.isEmpty
                || login.text.unicodeScalars.contains(where: \.isControlling)
            {
                self.notes.add(.omitted, login, "it is not user:password in printable characters")
            } else {
                route.set("user", String(user))
                route.set("password", String(password))
                needsTLS = isImplicit || host != "localhost" && IPAddress(host)?.isLoopback != true
                if needsTLS && ["none", "may"].contains(tls) {
                    self.notes.add(.changed, login, "TLS is now required, to protect the password")
                }
            }
        }
        route.set("tls", needsTLS && tls != "verify" ? "encrypt" : tls)
    }

    private func level(_ policy: PostfixLine, isRouted: Bool) -> String {
        for attribute in policy.words.dropFirst() {
            self.notes.add(.weakerTLS, policy, "\(attribute) is not applied")
        }
        switch policy.words.first?.lowercased() ?? "" {
        case let level where ["none", "may", "encrypt", "verify"].contains(level): return level
        case "dane":
            if isRouted { self.notes.add(.weakerTLS, policy, "DANE does not apply to a route") }
            return isRouted ? "may" : "dane"
        case "secure" where isRouted: return "verify"
        case let level:
            self.notes.add(
                .weakerTLS, policy,
                "\(level) becomes verify: any certificate of a system authority for the name of "
                    + (isRouted ? "the next host" : "the MX host") + " passes, and no other")
            return "verify"
        }
    }

    /// Call last: it also reports the entries that nothing has used.
    mutating func overrides(routed: [String]) -> [PrintedTable] {
        let main = self.postfix.main
        let (general, maps) = (main.tlsLevel(of: "smtp"), main["smtp_tls_policy_maps"])
        let isDirect = { (name: String) in !routed.contains { PostfixImport.covers($0, name) } }
        var rules: [(pattern: String, line: PostfixLine)] = []
        for entry in self.table(maps) where entry.key != "*" || maps.text.contains("static:") {
            for pattern in self.postfix.patterns(for: entry.key, in: maps.subject).filter(isDirect)
            {
                self.used.insert(entry)
                rules.append((pattern, entry.value))
            }
        }
        if isDirect("*") && !["none", "may"].contains(general.text) {
            rules.append(("*", general))
        }
        rules.sort { PostfixImport.generality($0.pattern) < PostfixImport.generality($1.pattern) }
        self.noteUnused()
        let levels = rules.map { self.level($0.line, isRouted: false) }
        let strict = zip(rules, levels).filter { ["encrypt", "verify"].contains($1) }
        for (rule, level) in zip(rules, levels) {
            if level == "none" || level == "may" {
                self.notes.add(
                    .omitted, rule.line,
                    "a [[tls_override]] that allows plain text needs an end date")
            } else if level == "dane",
                let wider = strict.first(where: { PostfixImport.covers($0.0.pattern, rule.pattern) }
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
            let condition = parameter.subject.contains("sasl") ? " with SASL enabled" : ""
            for entry in self.table(parameter) where !self.used.contains(entry) {
                self.notes.add(
                    parameter.subject.contains("tls") ? .weakerTLS : .omitted, entry.value,
                    "no route\(condition) has exactly this next hop")
            }
        }
    }
}
