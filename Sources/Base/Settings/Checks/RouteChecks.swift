// RouteChecks.swift - faults of `[[route]]` and its fallbacks, and routes that can never match.

import Primitives

extension Check {
    mutating func routes(_ settings: inout Settings) {
        var seen: [String: Int] = [:]
        let pools = Set(settings.pools.map(\.name))
        self.uniqueNames(settings.routes.map(\.name), of: "route")
        for index in settings.routes.indices {
            let path = "route[\(index)]"
            var route = settings.routes[index]
            self.conditions(&route, path)
            for domain in route.domains.isEmpty && !route.isByDomain ? ["*"] : route.domains {
                guard let earlier = seen[domain] ?? seen["*"] else {
                    if route.isByDomain { seen[domain] = index }
                    continue
                }
                // Mail can still be moved to a route that has a name.
                guard route.name.isEmpty else { continue }
                let line = self.places.line(of: "route[\(earlier)]", from: path)
                self.fault(
                    "\(path).domains",
                    "\(route.isByDomain ? domain : "mail") never uses this route: the route on "
                        + "\(line) comes first", "remove it, or put this route before that one")
            }
            self.nextHost(&route, path)
            self.fallbacks(of: &route, path)
            self.inheritTLS(in: &route, path)
            self.weights(of: route, path)
            self.recipientChecks(of: route, path)
            self.poolAndExpiry(of: route, path, pools: pools, in: settings)
            settings.routes[index] = route
        }
    }

    private mutating func conditions(
        _ route: inout Settings.Route, _ path: String
    ) {
        self.load(&route.to, "\(path).to")
        self.load(&route.from, "\(path).from")
        let keys = ["name"] + Catalogue.routeConditionNames
        let isFaulty = ([path] + keys.map { "\(path).\($0)" }).contains(where: self.faulty.contains)
        if route.domains.isEmpty, route.isByDomain, route.name.isEmpty, !isFaulty {
            self.fault(
                path, "route.domains is missing",
                "add domains = [\"example.org\"] or [\"*\"], or another condition")
        }
        if route.isByClient, route.verify == .rcpt {
            self.fault(
                "\(path).verify", "verify does not apply to a route by sender or account",
                "remove it; the answers would be shared with other senders")
        }
    }

    private mutating func fallbacks(of route: inout Settings.Route, _ path: String) {
        var earlier = [route.viaText]
        for index in route.fallbacks.indices {
            let own = "\(path).fallback[\(index)]"
            self.nextHost(&route.fallbacks[index], own)
            let via = route.fallbacks[index].viaText
            guard !self.faulty.contains("\(own).via") else { continue }
            if route.posting.url != nil || route.fallbacks[index].posting.url != nil {
                self.fault(own, "a URL can neither have a fallback nor be one", "remove it")
            } else if !route.connects {
                self.fault(
                    own, "a fallback is never used: via = \"\(route.viaText)\" has no host",
                    "remove it")
            } else if !route.fallbacks[index].connects {
                self.fault("\(own).via", "a fallback needs a next host, not \(via)", "name one")
            } else if earlier.contains(via) {
                self.fault(
                    "\(own).via", "\(via) cannot be reached when this fallback is used",
                    "name another host")
            }
            earlier.append(via)
        }
    }

    private mutating func weights(of route: Settings.Route, _ path: String) {
        let others = route.fallbacks.compactMap(\.weight)
        let key = "\(path).weight"
        guard let weight = route.weight else {
            guard !others.isEmpty else { return }
            return self.fault(key, "a fallback has a weight, but its route has none", "add weight")
        }
        if others.isEmpty {
            self.fault(
                key, "no other host of this route has a weight",
                "write each other host as a [[route.fallback]] with a weight")
        } else if others.reduce(weight, +) == 0 {
            self.fault(key, "all weights of this route are 0", "raise one")
        }
    }

    private mutating func poolAndExpiry(
        of route: Settings.Route, _ path: String, pools: Set<String>, in settings: Settings
    ) {
        if let name = route.pool, !pools.contains(name) {
            self.fault(
                "\(path).pool", "no [[pool]] is named \(name)",
                nearest(name, among: settings.pools.map(\.name)).map { "did you mean \"\($0)\"?" }
                    ?? "add one, or remove this line")
        }
        if let expire = route.expire, settings.dkim.expires > .zero,
            settings.dkim.expires <= expire, route.signing.mode != .never
        {
            self.fault(
                "\(path).expire", "signatures would expire while their mail is still queued",
                "make it shorter than dkim.expires")
        }
    }

    private mutating func authority(of route: inout Settings.Route, _ path: String) {
        guard !route.ca.isEmpty else { return }
        self.pem(route.ca, "\(path).ca", holds: "CERTIFICATE")
        if route.tls != .verify, self.places.written["\(path).tls"] != nil {
            self.fault(
                "\(path).tls", "with tls = \"\(route.tls.rawValue)\", ca is never used",
                "remove tls or ca")
        }
        route.tls = .verify
    }

    private mutating func nextHost(_ route: inout Settings.Route, _ path: String) {
        route.place = self.places[path].text(self.places.mainFile)
        guard !self.faulty.contains("\(path).via") else { return }
        let endsMail = route.scheme == .refuse || route.scheme == .discard
        let hasOwnHost = route.connects && !route.isDirect
        var idle = endsMail ? Catalogue.signingKeys.map(\.name) : ["reply"]
        if !hasOwnHost { idle += Catalogue.nextHostKeys.map(\.name) + ["verify"] }
        if route.scheme != .maildir { idle.append("create") }
        if !route.connects || route.scheme == .lmtp { idle.append("pool") }
        if route.posting.url == nil { idle += Catalogue.postingKeys.map(\.name) }
        let shared = route.hostKeysOfURL
        idle.removeAll { shared.contains($0) }
        let what = route.scheme == .maildir ? "a Maildir" : "via = \"\(route.viaText)\""
        for key in Catalogue.route.keys
        where key.name != "via" && idle.contains(key.name) && key.print(route) != key.preset {
            self.fault("\(path).\(key.name)", "\(key.name) does not apply to \(what)", "remove it")
        }
        if route.scheme == .discard, route.reply?.code != nil {
            self.fault(
                "\(path).reply", "discarded mail is accepted, so its reply has no code",
                "write only the reason, or via = \"refuse\"")
        }
        self.signing(route.signing, path)
        if route.posting.url != nil {
            self.posting(&route, path)
            return self.signIn(at: &route, path)
        }
        guard hasOwnHost else { return }
        self.authority(of: &route, path)
        self.tls(of: route, path)
        self.signIn(at: &route, path)
        self.hiddenExtensions(of: route, path)
    }

    private mutating func signing(_ signing: Settings.Signing, _ path: String) {
        let lists = [("sign_fields", signing.fields), ("sign_except", signing.exceptions)]
        for (key, names) in lists where !names.isEmpty {
            self.duplicates(names, "\(path).\(key)")
            if signing.mode == .never {
                self.fault("\(path).\(key)", "\(key), but sign = false", "remove one")
            } else if names.contains("from") != (key == "sign_fields") {
                self.fault(
                    "\(path).\(key)", "a signature must cover From (RFC 6376 §5.4)",
                    key == "sign_fields" ? "add it" : "remove it")
            }
        }
        guard signing.fields.contains("dkim-signature") else { return }
        self.fault(
            "\(path).sign_fields",
            "signatures would break each other if they covered "
                + "DKIM-Signature", "remove it")
    }

    private mutating func tls(of route: Settings.Route, _ path: String) {
        if route.scheme == .smtps && route.tls == .none {
            self.fault(
                "\(path).tls", "tls = \"none\" on a smtps:// route",
                "write smtp://, or tls = \"encrypt\"")
        }
        if route.socket != nil && route.tls == .verify {
            self.fault("\(path).tls", "a Unix socket has no host name to verify", "remove it")
        }
        self.certificate(
            at: path, name: "route", certificate: route.certificate, key: route.key, neededBy: nil)
        if route.tls == .none && !route.certificate.isEmpty {
            self.fault(
                "\(path).certificate", "a certificate on a route with tls = \"none\"",
                "set tls = \"encrypt\", or remove it")
        }
    }

    private mutating func signIn(at route: inout Settings.Route, _ path: String) {
        let hasOAuth = self.oauth(&route, path)
        self.credentials(of: &route, path)
        if !route.passwordFile.isEmpty {
            if !route.password.isEmpty {
                self.fault(
                    "\(path).password_file", "password and password_file both given",
                    "keep password_file")
            } else if let secret = self.secret(route.passwordFile, "\(path).password_file") {
                route.password = secret
            }
        }
        let hasPassword = !route.password.isEmpty || !route.passwordFile.isEmpty
        if route.user.isEmpty && hasPassword {
            self.fault("\(path).password", "a password without user", "add user, or remove it")
        }
        if route.user.isEmpty { return }
        if !hasPassword && !hasOAuth {
            self.fault("\(path).user", "user without password", "add password_file")
        }
    }
}

extension Warnings {
    /// Combinations of recipient, sender and account that are tried for one route.
    private static let combinationsMax = 100_000

    /// A `[[rewrite]]` of the envelope. `made` is nil if no pattern describes its results.
    private typealias SenderRule = (number: Int, pattern: AddressPattern, made: AddressPattern?)

    /// Routes whose conditions contradict each other, or all of whose mail earlier routes take.
    mutating func unusedRoutes() {
        let routes = Array(self.settings.routes.enumerated())
        // What a route with exceptions leaves over cannot be told from patterns.
        let index = RuleList(
            routes: routes.filter {
                !($1.to.entries + $1.from.entries).contains(where: \.isException)
            })
        let rules = self.settings.rewrites.enumerated().compactMap { number, rule -> SenderRule? in
            guard rule.parts.contains(.envelope), let parsed = rule.parsed else { return nil }
            let made = try? AddressPattern(parsing: rule.to)  // not every template is a pattern
            // Other clients keep their senders.
            let isKnown = rule.clients.isEmpty && !rule.to.contains("$")
            return (number, parsed.pattern, isKnown ? made : nil)
        }
        for (number, route) in routes { self.posting(of: route, "route[\(number)]") }
        for (number, route) in routes where !route.isOnlyForMoves {
            let path = "route[\(number)]"
            self.openCredentials(of: route, path)
            self.userPatterns(of: route, path)
            if Self.contradicts(route) {
                self.warn(
                    "\(path).to", "this route never matches: no entry of to is in its domains",
                    "remove domains, or write two routes")
            } else if let rewrite = Self.rule(replacingSendersOf: route, rules) {
                let line = self.places.line(of: "rewrite[\(rewrite)]", from: path)
                self.warn(
                    "\(path).from",
                    "this route never matches: the [[rewrite]] on \(line) replaces its senders",
                    "name the rewritten address, or match by accounts")
            } else if let earlier = Self.cover(of: route, below: number, index) {
                let line = self.places.line(of: "route[\(earlier)]", from: path)
                self.warn(
                    path, "this route never matches: the route on \(line) comes first",
                    "remove it, or put this route before that one")
            }
        }
    }

    /// One of the rules that together replace every sender of the route, by none that it matches.
    private static func rule(replacingSendersOf route: Settings.Route, _ rules: [SenderRule])
        -> Int?
    {
        var found: Int?
        for sender in Self.members(of: route.from) ?? [] {
            found = rules.first { $0.pattern.covers(sender) }?.number
            guard found != nil, !rules.contains(where: { Self.mayOverlap($0.made, sender) }) else {
                return nil
            }
        }
        return found
    }

    /// Whether a rewritten address may match `pattern`. In doubt, it may.
    private static func mayOverlap(_ made: AddressPattern?, _ pattern: AddressPattern) -> Bool {
        guard let made else { return true }
        guard made.address == nil else { return pattern.covers(made) }
        return pattern.shape == nil || made.description.hasSuffix("@*")
            || pattern.wholeDomains?.covers(made) == true
    }

    private static func contradicts(_ route: Settings.Route) -> Bool {
        let domains = route.domainEntries.map(\.pattern)
        guard !domains.isEmpty, let recipients = Self.members(of: route.to) else { return false }
        return recipients.allSatisfy { entry in
            guard let own = entry.wholeDomains else { return false }
            return !domains.contains { $0.covers(entry) || own.covers($0) }
        }
    }

    /// Nil if the list is open or empty.
    private static func members(of list: PatternList<AddressPattern>) -> [AddressPattern]? {
        let members = list.entries.filter { !$0.isException }.map(\.pattern)
        return members.isEmpty ? nil : members
    }

    /// One of the earlier routes that together take all of this route's mail.
    private static func cover(of route: Settings.Route, below number: Int, _ index: RuleList)
        -> Int?
    {
        // Nil stands for all: only a route without that condition covers it.
        let senders: [AddressPattern?] =
            Self.members(of: route.from) ?? (route.isByClient ? AddressPattern.allSenders : [nil])
        let accounts: [String?] = route.accounts.isEmpty ? [nil] : route.accounts
        func cover(_ recipients: [AddressPattern]) -> Int? {
            guard recipients.count * senders.count * accounts.count <= Self.combinationsMax else {
                return nil
            }
            var found: Int?
            for recipient in recipients {
                for (sender, account) in senders.lazy.flatMap({ s in accounts.map { (s, $0) } }) {
                    var subject = RuleSubject(mayRelay: sender != nil)
                    subject.from = sender
                    subject.to = recipient
                    subject.mail.account = account
                    found = index.first(subject, below: number)?.number
                    if found == nil { return nil }
                }
            }
            return found
        }
        let domains = route.domainEntries.map(\.pattern)
        return Self.members(of: route.to).flatMap(cover)
            ?? cover(domains.isEmpty ? [AddressPattern.allSenders[0]] : domains)
    }
}

extension AddressPattern {
    /// Every address, and the null sender.
    fileprivate static let allSenders = ["*@*", "<>"].map { text in
        do {
            return try AddressPattern(parsing: text)
        } catch {
            unreachable("both are patterns")
        }
    }
}
