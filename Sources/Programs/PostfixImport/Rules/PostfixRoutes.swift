// PostfixRoutes.swift - routes from the transport table, the address classes and the sender.
//
// Never     sends mail elsewhere because its transport has no equivalent: that mail is deferred.
// Standard  transport(5), Postfix's ADDRESS_CLASS_README.

import Primitives
import Settings

struct PostfixRoutes {
    /// The keys of a route that follow its recipients. A recipient has one or more, in order.
    private typealias Way = [String]
    private struct Rule {
        var row: AddressRow
        var ways: [Way]
    }
    /// What the tables by sender say about some senders.
    private struct Sender {
        var pattern: AddressPattern?
        var transport: PostfixLine?
        var relayhost: PostfixLine?
        var login: PostfixLine?
    }
    private static let direct = ["via = \"mx\""]
    /// The package creates this folder, and the systemd unit may write to it. /var/mail itself has
    /// Postfix's mbox files, which are named like the users.
    private static let maildir = "/var/mail/maildirs"

    private let postfix: PostfixImporter
    private var hosts: PostfixNextHosts
    private var senders: [Sender] = []
    private var rules: [Rule] = []
    /// The local domains whose mail Postfix gave to its aliases and mailboxes.
    private(set) var mailboxDomains: [String] = []

    private var notes: PostfixNotes { self.postfix.notes }

    /// Whether all mail that leaves takes the same way.
    var hasOneHost: Bool {
        let leaving = self.rules.map(\.ways).filter { $0.last?.first != "via = \"refuse\"" }
        return Set(leaving).count <= 1 && leaving.first?.last?.first != Self.direct[0]
    }

    /// Whether a route names the next host for some mail of these domains.
    func namesHost(for domains: [String]) -> Bool {
        PostfixImporter.addresses(at: domains).contains { pattern in
            self.ways(for: pattern).joined().contains {
                $0.contains("://") || $0.contains("lmtp:unix:")
            }
        }
    }

    var deliversWithoutSMTP: Bool {
        !self.mailboxDomains.isEmpty
            || self.rules.contains { $0.ways.joined().contains { $0.hasPrefix("via = \"lmtp") } }
    }

    init(_ postfix: PostfixImporter) {
        (self.postfix, self.hosts) = (postfix, PostfixNextHosts(postfix))
        self.senders = self.readSenders()
        var known: [[String]: [Way]] = [:]
        for (row, home) in self.rows() {
            let domain = Self.domain(of: row)
            let isLocal = self.command(self.transport(row.value, home, Sender()).name) == "local"
            if isLocal, let domain { self.mailboxDomains.append(domain) }
            let key = [row.value.text, home.name, "\(isLocal && domain != nil)"]
            let ways = known[key] ?? self.ways(row.value, home, isByDomain: domain != nil)
            known[key] = ways
            self.rules.append(Rule(row: row, ways: ways))
            guard ways.contains(where: { $0.contains(Self.direct[0]) }) else { continue }
            for sender in [Sender()] + self.senders.filter({ $0.transport != nil }) {
                let (name, hop) = self.transport(row.value, home, sender)
                guard hop.text.isEmpty, let service = self.service(name) else { continue }
                self.hosts.providers.add(domain: sender.pattern == nil ? domain : nil, service)
            }
        }
    }

    /// Nil unless the row matches whole domains.
    private static func domain(of row: AddressRow) -> String? {
        let text = row.pattern?.description ?? "*@*"
        return text.hasPrefix("*@") && row.exceptions.isEmpty ? String(text.dropFirst(2)) : nil
    }

    /// In the order in which Postfix applies them. Each value is `transport:nexthop`.
    private func rows() -> [(AddressRow, PostfixImporter.AddressClass)] {
        let (postfix, main) = (self.postfix, self.postfix.main)
        let rest = PostfixImporter.AddressClass(
            name: "default", list: main["relayhost"], domains: [])
        let homes = postfix.classes.flatMap { home in
            PostfixImporter.addresses(at: home.domains).map {
                (AddressRow(pattern: $0, value: home.list.with(":")), home)
            }
        }.reachable(by: \.0)
        let unknown = "error:" + PostfixImporter.unknownUser.dropFirst(4)
        var rows = postfix.rows(of: main["relocated_maps"], .address, loss: .moreOpen).map { row in
            var row = row
            row.value.text = "error:5.1.6 User has moved to " + row.value.text
            return (row, rest)
        }
        rows += homes.filter { $1.name == "alias" }.map { row, home in
            (AddressRow(pattern: row.pattern, value: home.list.with(unknown[...])), home)
        }
        var index = PatternIndex<AddressPattern>()
        for (number, home) in homes.enumerated() {
            if let pattern = home.0.pattern { index.add(pattern, rule: number) }
        }
        for row in postfix.rows(of: main["transport_maps"], .transport, loss: .moreOpen) {
            // Without a transport of its own, a row has that of each class.
            for (own, home) in row.value.text.hasPrefix(":") ? homes : []
            where row.covers(own.pattern) {
                rows.append((AddressRow(pattern: own.pattern, value: row.value), home))
            }
            rows.append((row, row.pattern.flatMap { index.first($0) }.map { homes[$0].1 } ?? rest))
        }
        return (rows + homes + [(AddressRow(value: rest.list.with(":")), rest)]).reachable(by: \.0)
    }

    // MARK: Senders

    private mutating func readSenders() -> [Sender] {
        let tables =
            ["default_transport", "relayhost"].map {
                self.postfix.rows(
                    of: self.postfix.main["sender_dependent_\($0)_maps"], .address,
                    loss: .otherRoute)
            } + [self.hosts.security.loginsBySender()]
        // One address, then expressions, then domains, then all.
        let rank = { (row: AddressRow) in
            row.pattern.map { $0.address != nil ? 0 : $0.groupCount != nil ? 1 : 2 } ?? 3
        }
        let rows = tables.joined().sorted { rank($0) < rank($1) }
        let patterns = rows.flatMap { $0.exceptions + [$0.pattern] as [AddressPattern?] }
        return patterns.withoutDuplicates.map { pattern in
            let values = tables.map { table -> PostfixLine? in
                let row = table.first { $0.covers(pattern) || pattern == nil && $0.pattern == nil }
                if let pattern, row?.pattern != pattern,
                    let other = table.first(where: { $0.pattern?.mayCross(pattern) == true })
                {
                    self.notes.add(.otherRoute, other.value, "it is not applied to \(pattern)")
                }
                return row?.value.text.uppercased() == "DUNNO" ? nil : row?.value
            }
            return Sender(
                pattern: pattern, transport: values[0], relayhost: values[1], login: values[2])
        }
    }

    private mutating func ways(
        _ entry: PostfixLine, _ home: PostfixImporter.AddressClass, isByDomain: Bool
    )
        -> [Way]
    {
        let all = self.senders.first { $0.pattern == nil } ?? Sender()
        let usual = self.ways(self.transport(entry, home, all), all, isByDomain: isByDomain)
        var own: [(from: [AddressPattern], way: Way)] = []
        for sender in self.senders.reversed() {
            guard let pattern = sender.pattern else { continue }
            let ways = self.ways(
                self.transport(entry, home, sender), sender, isByDomain: isByDomain)
            let isNeeded =
                ways != usual || own.contains { $0.from.contains(where: pattern.mayOverlap) }
            guard isNeeded, let way = ways.last else { continue }
            if own.last?.way == way {
                own[own.count - 1].from.append(pattern)
            } else {
                own.append(([pattern], way))
            }
        }
        if !own.isEmpty && home.name != "default" {
            self.notes.add(.otherRoute, home.list, "incoming mail takes no route by sender")
        }
        if !own.isEmpty, case let generic = self.postfix.main["smtp_generic_maps"],
            !generic.text.isEmpty
        {
            self.notes.add(.otherRoute, generic, "routes see the sender after it is rewritten here")
        }
        return own.reversed().map { from, way in
            var table = PrintedTable("")
            table.set("from", from.reversed().map(\.description))
            return table.lines + way
        } + usual
    }

    // MARK: Transports

    private typealias Transport = (name: PostfixLine, hop: PostfixLine)

    private static func split(_ line: PostfixLine) -> Transport {
        let (name, hop) = PostfixFiles.table(line)
        return (line.with(name[...]), hop)
    }

    /// - Parameter entry: `transport:nexthop`; what it leaves out comes from the class.
    private func transport(
        _ entry: PostfixLine, _ home: PostfixImporter.AddressClass, _ sender: Sender
    )
        -> Transport
    {
        let (main, own) = (self.postfix.main, Self.split(entry))
        let usual = home.name == "default" ? sender.transport : nil
        var transport = Self.split(usual ?? main["\(home.name)_transport"])
        if transport.name.number == 0 { transport.name = home.list.with(transport.name.text[...]) }
        if transport.hop.text.isEmpty && ["relay", "default"].contains(home.name) {
            transport.hop = sender.relayhost ?? main["relayhost"]
        }
        if !own.name.text.isEmpty { return own }
        return own.hop.text.isEmpty ? transport : (transport.name, own.hop)
    }

    private func service(_ name: PostfixLine) -> PostfixService? {
        self.postfix.services.last { $0.name == name.text && $0.type == "unix" }
    }

    private func command(_ name: PostfixLine) -> String? { self.service(name)?.command }

    private mutating func ways(_ transport: Transport, _ sender: Sender, isByDomain: Bool) -> [Way]
    {
        let (name, hop) = transport
        guard let service = self.service(name) else {
            return [self.deferring(name, "master.cf has no transport \(name.text)")]
        }
        switch service.command {
        case "smtp", "lmtp":
            return [
                self.hosts.keys(hop, service, login: sender.login)
                    ?? self.deferring(hop, "\(hop.text) is no host and port")
            ]
        case "error":
            let code = name.text == "retry" ? "450" : "550"
            return [
                Self.refusal(
                    PostfixRule.reply(code: code, hop.text, or: "Address is undeliverable"))
            ]
        case "discard": return [["via = \"discard\""]]
        case "local": return self.mailboxes(name, isByDomain: isByDomain)
        case "pipe":
            let reason = "the transport \(name.text) runs a program, not LMTP or a post to a URL"
            return [self.deferring(name, reason)]
        case _: return [self.deferring(name, "the transport \(name.text) has no equivalent")]
        }
    }

    private static func refusal(_ reply: String) -> Way {
        var table = PrintedTable("")
        table.set("via", "refuse")
        table.set("reply", reply)
        return table.lines
    }

    private func deferring(_ line: PostfixLine, _ reason: String) -> Way {
        self.notes.add(.stopsMail, line, "\(reason), so its mail gets 451; correct that route")
        return Self.refusal("451 4.3.5 This address has no route yet")
    }

    /// local(8) after its aliases: accounts have a mailbox, and other names do not exist.
    private mutating func mailboxes(_ line: PostfixLine, isByDomain: Bool) -> [Way] {
        let main = self.postfix.main
        let ways = ["mailbox_transport", "fallback_transport"].map { name -> Way? in
            let transport = Self.split(main[name])
            if transport.name.text.isEmpty || self.command(transport.name) == "local" { return nil }
            return self.ways(transport, Sender(), isByDomain: false).last
        }
        if case let maps = main["local_recipient_maps"], maps.text.isEmpty, ways[1] == nil {
            self.notes.add(.changed, maps, "mail for unknown names is refused, not bounced")
        }
        var table = PrintedTable("")
        if isByDomain {
            let names = self.postfix.files.host.accounts.map { "\($0.name)@*" }
            table.set("to", names.filter { AddressPattern(written: $0) != nil })
        }
        if let way = ways[0] {
            table.lines += way
        } else {
            table.set("via", "maildir:\(Self.maildir)/{user}")
            table.lines.append("create = true")
            // A machine's own names get the mail of its programs. Others have people who read it.
            let host = main["myhostname"].text.lowercased()
            let hasReaders = self.postfix.localDomains.contains {
                !$0.hasPrefix("localhost") && !(host + ".").hasPrefix($0 + ".")
            }
            self.notes.add(
                hasReaders ? .otherRoute : .changed, line,
                "mail for this machine's accounts is kept in \(Self.maildir), not in mbox files; "
                    + "the user posthouse must own that folder")
        }
        return isByDomain
            ? [table.lines, ways[1] ?? Self.refusal(PostfixImporter.unknownUser)] : [table.lines]
    }

    // MARK: Printing

    /// The routes, then the providers and the TLS overrides.
    mutating func tables() -> [PrintedTable] {
        self.noteOwnNames()
        var rules: [Rule] = []
        // Mail goes to its MX hosts anyway, unless a later route would take it.
        for rule in self.rules.reversed()
        where rule.ways != [Self.direct]
            || rules.contains(where: { $0.row.mayOverlap(rule.row.pattern) })
        {
            rules.append(rule)
        }
        var groups: [(key: String, patterns: [String], ways: [Way])] = []
        for rule in rules.reversed() {
            let domain = Self.domain(of: rule.row)
            let all =
                [rule.row.pattern?.description ?? "*@*"] + rule.row.exceptions.map { "!\($0)" }
            let key = domain == nil ? "to" : "domains"
            let patterns = domain == "*" ? self.ownNames(rule) + ["*"] : domain.map { [$0] } ?? all
            if groups.last?.key == key, groups.last?.ways == rule.ways, patterns.count == 1,
                groups.last?.patterns.last?.hasPrefix("!") == false,
                groups[groups.count - 1].patterns.count < PrintedTable.listMax
            {
                groups[groups.count - 1].patterns += patterns
            } else {
                groups.append((key, patterns, rule.ways))
            }
        }
        var routes: [PrintedTable] = groups.flatMap { key, patterns, ways in
            ways.map { way in
                var table = PrintedTable("[[route]]")
                table.set(key, patterns)
                table.lines += way
                return table
            }
        }
        let general = groups.last.flatMap { $0.patterns.last == "*" ? $0.ways.count : nil } ?? 0
        routes.insert(contentsOf: self.routesOfDomainTables(), at: routes.count - general)
        routes.insert(contentsOf: self.routesOfTransportTables(), at: 0)
        return routes + self.hosts.providers.tables
            + self.hosts.security.overrides(isDirect: self.isDirect)
    }

    private func routesOfTransportTables() -> [PrintedTable] {
        let maps = self.postfix.main["transport_maps"]
        self.postfix.noteOrder(in: maps, "lookup tables are searched first, one after the other")
        if maps.items.contains(where: PostfixLookups.isDatabase) {
            self.notes.add(
                .omitted, maps,
                "a row's next hop gets no password or TLS level from main.cf; write route:NAME in "
                    + "such a row, and in one with a transport of your own")
        }
        return self.postfix.files.lookups.use(in: maps).map { name in
            var table = PrintedTable("[[route]]")
            table.set("via", "table:\(name)")
            return table
        }
    }

    /// The domains in a class's lookup tables take the usual transport of that class.
    private mutating func routesOfDomainTables() -> [PrintedTable] {
        // A row `*` in a transport table takes precedence over the classes.
        guard self.rules.last?.row.value.text == ":" else { return [] }
        var routes: [PrintedTable] = []
        for home in self.postfix.classes where !home.tables.isEmpty {
            var names = home.tables
            var ways = [Self.refusal(PostfixImporter.unknownUser)]
            if home.name == "alias" {
                // A table that also has the aliases would match an alias that keeps a copy.
                let aliases = self.postfix.files.lookups.use(in: self.postfix.main[home.recipients])
                names.removeAll { aliases.contains($0) }
            } else {
                ways = self.ways(home.list.with(":"), home, isByDomain: false)
            }
            for name in names {
                routes += ways.map { way -> PrintedTable in
                    var table = PrintedTable("[[route]]")
                    table.set("to_table", name)
                    table.lines += way
                    return table
                }
            }
        }
        return routes
    }

    /// Unless a route names them, Posthouse takes these for names of its own machine.
    private func ownNames(_ general: Rule) -> [String] {
        guard general.ways.last?.first != Self.direct[0] else { return [] }
        return [self.postfix.hostname, "localhost"].filter { name in
            let pattern = AddressPattern(written: "*@\(name)")
            return !self.rules.contains { $0.row.pattern != nil && $0.row.covers(pattern) }
        }
    }

    private func noteOwnNames() {
        guard let general = self.rules.last, general.ways.last?.first == Self.direct[0] else {
            return
        }
        let isNamed = { (name: String) in
            self.rules.dropLast().contains { $0.row.covers(AddressPattern(written: "*@\(name)")) }
        }
        let hostname = self.postfix.hostname
        if isNamed("localhost") && (self.postfix.origin != hostname || isNamed(hostname)) { return }
        self.notes.add(
            .otherRoute, self.postfix.main["mydestination"],
            "mail for root or root@localhost, which had no way, gets relay.default_domain or goes "
                + "to delivery.postmaster")
    }

    private func isDirect(_ domain: String) -> Bool {
        self.ways(for: AddressPattern(written: "*@\(domain)")).contains {
            $0.contains(Self.direct[0])
        }
    }

    /// Returns the ways of all rules that may get mail for these addresses.
    private func ways(for pattern: AddressPattern?) -> [[String]] {
        let end = self.rules.firstIndex { $0.row.covers(pattern) } ?? self.rules.count - 1
        return self.rules[...end].filter { $0.row.mayOverlap(pattern) }.flatMap(\.ways)
    }
}
