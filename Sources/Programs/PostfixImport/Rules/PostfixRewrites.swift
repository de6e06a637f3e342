// PostfixRewrites.swift - `[[rewrite]]`, and the addresses of the relay's own reports.
//
// Order     header_checks, canonical tables and masquerading; then on the way out,
//           smtp_header_checks and generic(5). Postfix's reports skip header_checks. The header of
//           a client outside `local_header_rewrite_clients` skips the tables, except generic(5).
// Standard  ADDRESS_REWRITING_README.

import Primitives
import Settings

struct PostfixRewrites {
    private typealias Stage = PostfixImporter.RewritingStage
    private enum Source { case localClient, remoteClient, report }
    private static let parts = [
        ("envelope", "envelope_sender"), ("from", "header_sender"), ("replies", "header_sender"),
        ("recipients", "header_recipient"),
    ]

    private let postfix: PostfixImporter
    private let checks: PostfixImporter.HeaderChecks
    private let listeners: [PostfixImporter.Listener]
    private let stages: [Stage]

    init(
        _ postfix: PostfixImporter, _ checks: PostfixImporter.HeaderChecks,
        _ listeners: [PostfixImporter.Listener]
    ) {
        self.postfix = postfix
        self.checks = checks
        self.listeners = listeners
        self.stages = postfix.rewritingStages()
    }

    /// The lines that rewrite senders.
    var sources: [PostfixLine] {
        let senders = self.stages.filter { $0.classes.contains { $0.hasSuffix("_sender") } }
        let rows = senders.compactMap(\.rows.first) + self.postfix.completion()
        let authors = [self.checks.incomingAuthor, self.checks.outgoingAuthor]
        return rows.map(\.value) + authors.compactMap { $0 }
    }

    private func rows(_ part: String, _ name: String, of source: Source) -> [AddressRow] {
        let isMapped = part == "envelope" || source != .remoteClient
        func author(_ line: PostfixLine?) -> [Stage] {
            guard part == "from", let line else { return [] }
            return [Stage(rows: [AddressRow(value: line)], classes: [])]
        }
        var stages = source == .report ? [] : author(self.checks.incomingAuthor)
        if isMapped { stages += self.stages.dropLast().filter { $0.classes.contains(name) } }
        stages += author(self.checks.outgoingAuthor)
        stages += self.stages.suffix(1)
        let completion = isMapped && name.hasSuffix("_sender") ? self.postfix.completion() : []
        return (PostfixRewriteChain(self.postfix, stages).rows() + completion).reachable { $0 }
    }

    func tables() -> [PrintedTable] {
        var groups: [(parts: [String], clients: [String], rules: [[String]])] = []
        func add(_ part: String, _ clients: [String], _ rules: [[String]]) {
            if let place = groups.firstIndex(where: { $0.clients == clients && $0.rules == rules })
            {
                groups[place].parts.append(part)
            } else {
                groups.insert(([part], clients, rules), at: clients.isEmpty ? groups.count : 0)
            }
        }
        // Both count as imported, even if no table depends on them.
        let list = self.postfix.main["local_header_rewrite_clients"]
        let domain = self.postfix.main["remote_header_rewrite_domain"]
        if !["", self.postfix.origin].contains(domain.text) {
            self.postfix.notes.add(.omitted, domain, "relay.default_domain completes all addresses")
        }
        for (part, name) in Self.parts {
            let rules = [Source.localClient, .remoteClient].map { source in
                self.rows(part, name, of: source).map {
                    [$0.pattern?.description ?? "*@*", $0.value.text]
                }
            }
            let clients = rules[0] != rules[1] && domain.text.isEmpty ? self.clients(in: list) : []
            add(part, clients, rules[0])
            if !clients.isEmpty { add(part, [], rules[1]) }
        }
        return groups.flatMap { parts, clients, rules in
            rules.map { rule in
                var table = PrintedTable("[[rewrite]]")
                table.set("from", rule[0])
                table.set("to", rule[1])
                if parts.count < Self.parts.count || rule[0] == "*@*" { table.set("parts", parts) }
                if !clients.isEmpty { table.set("clients", clients) }
                if parts.contains("from"), rule[0] == "*@*" || self.checks.keepsAuthor {
                    table.lines.append("reply_to = \(self.checks.keepsAuthor)")
                }
                return table
            }
        }
    }

    /// The networks of `local_header_rewrite_clients`. Empty: all clients that may relay.
    private func clients(in list: PostfixLine) -> [String] {
        let postfix = self.postfix
        var ranges: [AddressRange] = []
        var hasUsers = false
        for item in list.items {
            switch item.text.lowercased() {
            case "check_address_map": continue
            case let text where text.hasPrefix("static:"): return []
            case "permit_inet_interfaces": ranges += self.interfaces()
            case "permit_mynetworks": ranges += postfix.trustedNetworks(postfix.main)
            case "permit_sasl_authenticated":
                hasUsers = self.listeners.contains(where: \.admission.hasUsers)
            case _: ranges += postfix.networks(item)
            }
        }
        func covers(_ text: String) -> Bool {
            guard let other = AddressRange(text) else { return false }
            return ranges.contains { $0.prefix <= other.prefix && $0.contains(other.base) }
        }
        if hasUsers {
            if self.listeners.flatMap(\.admission.allow).allSatisfy(covers) { return [] }
            postfix.notes.add(
                .otherRoute, list, "the header of users' mail is rewritten only by their network")
        }
        let sendmail = "127.0.0.1/32"
        if covers(sendmail) { return ranges.map(\.description) }
        if self.listeners.contains(where: { $0.address.isLoopback || $0.address.isUnspecified }) {
            postfix.notes.add(
                .otherRoute, list, "the header of mail from 127.0.0.1 is rewritten, as sendmail's")
        }
        return [sendmail] + ranges.map(\.description)
    }

    private func interfaces() -> [AddressRange] {
        let line = self.postfix.main["inet_interfaces"]
        let stated = line.items.flatMap(PostfixImporter.addresses)
        let own =
            self.postfix.files.host.interfaces?.map(\.address)
            ?? PostfixImporter.addresses(line.with("loopback-only"))
        return (stated.contains(where: \.isUnspecified) ? own : stated)
            .filter { self.postfix.uses($0.isV4 ? "ipv4" : "ipv6") }
            .compactMap { AddressRange("\($0)") }
    }

    // MARK: Reports

    /// The keys of `[delivery]` that say whom reports come from, and who the postmaster is.
    func reportKeys() -> [String] {
        let postfix = self.postfix
        let daemon = "MAILER-DAEMON@\(postfix.origin)"
        let author = self.rows("from", "header_sender", of: .report)
            .first { $0.covers(AddressPattern(address: daemon)) }
            .map { PostfixRewriteChain.result(of: $0, for: daemon) }
        var table = PrintedTable("")
        if author != nil || postfix.origin != postfix.hostname {
            table.set("report_from", author ?? daemon)
        }
        if let sender = self.senderOfReports() {
            table.set("postmaster", sender)
        } else if postfix.origin != postfix.hostname {
            table.set("postmaster", "postmaster@\(postfix.origin)")
        }
        return table.lines
    }

    /// What the canonical tables make of the null sender. Posthouse keeps that sender, against
    /// loops. But it repeats a refused report to the postmaster from the postmaster's address.
    private func senderOfReports() -> String? {
        let stages = self.stages.filter { $0.classes.contains("envelope_sender") }
        let null = AddressPattern(address: "")
        for (number, stage) in stages.dropLast().enumerated() {
            guard let row = stage.rows.first(where: { $0.covers(null) }) else { continue }
            let own = Stage(rows: [AddressRow(value: row.value)], classes: [])
            let chain = PostfixRewriteChain(self.postfix, [own] + stages[(number + 1)...])
            let address = chain.rows().first.flatMap {
                AddressTemplate($0.value.text)?.isFixed == true ? $0.value.text : nil
            }
            let remedy = address.map { "keep \($0) as delivery.postmaster" }
            self.postfix.notes.add(
                .otherRoute, row.value,
                "the null sender is not rewritten; if the next hop refuses it, such mail and "
                    + "bounces reach only the postmaster, so "
                    + (remedy ?? "set delivery.postmaster to a sender that the host takes"))
            return address
        }
        return nil
    }
}
