// RewriteSettings.swift - the table `[[rewrite]]`: its keys and checks.

package import Primitives

extension Settings {
    /// An address rewriting rule for mail from clients that may relay.
    package struct Rewrite: SettingsTable {
        /// Where an address stands.
        package enum Part: String, Hashable, Sendable, CaseIterable {
            case envelope, from, replies, recipients
        }

        /// An `AddressPattern`.
        package var from = ""
        /// An `AddressTemplate` with a domain.
        package var to = ""
        /// Empty: all.
        package var clients: [AddressRange] = []
        /// Empty: see `parts`.
        package var statedParts: [Part] = []
        /// Nil: see `setsReplyTo`.
        package var statedReplyTo: Bool?
        /// The table's file and line.
        package var place = ""
        package init() {}

        /// A rule for all addresses must not turn the recipients in the header into the sender.
        package var parts: [Part] {
            guard self.statedParts.isEmpty else { return self.statedParts }
            return self.from == "*@*" ? [.envelope, .from] : Part.allCases
        }

        package var setsReplyTo: Bool { self.statedReplyTo ?? (self.from == "*@*") }

        package var parsed: (pattern: AddressPattern, template: AddressTemplate)? {
            // Nil only for values that the parser has refused already.
            guard let pattern = try? AddressPattern(parsing: self.from) else { return nil }
            return AddressTemplate(self.to).map { (pattern, $0) }
        }
    }
}

extension Catalogue {
    static let rewrite = Section<Settings.Rewrite>(
        name: "rewrite", storage: .many(\.rewrites), conditions: ["from", "clients"],
        check: { $0.rewrites(&$1.rewrites) },
        text: "Rewrites internal addresses to public addresses that can receive replies, or "
            + "gives all mail the same sender. Rewriting applies only to mail from clients that "
            + "may relay. It changes the envelope sender and the addresses in the header, but "
            + "not the envelope recipients. The first matching rule applies.",
        keys: [
            Key(
                "from", .rewritten, \.from, required: "\"*@*.corp.internal\"",
                "The addresses to rewrite; see Docs/Guides/Rules.md#patterns. \"*@*\" "
                    + "matches every sender except the null sender."),
            Key(
                "to", .replacement, \.to, required: "\"*@example.com\"",
                "The new address, in which \"*\" stands for the original local part. Bounces "
                    + "also go to this address, so somebody must read its mail."),
            Key(
                "parts",
                .list(
                    of: .choice, limit: Settings.Rewrite.Part.allCases.count,
                    name: "list of \"envelope\", \"from\", \"replies\", \"recipients\""),
                \.statedParts,
                "The parts to rewrite: the envelope sender; From and Sender; Reply-To and "
                    + "similar fields; To and Cc. If empty, all parts are rewritten, except "
                    + "that \"*@*\" rewrites only the first two."),
            Key(
                "clients", .ranges(limit: listLimit),
                \.clients,
                "Restricts the rule to these clients. The address of sendmail is 127.0.0.1."
            ).shown(as: "[\"10.0.0.0/8\"]"),
            Key(
                "reply_to", .flagOrAuto, \.statedReplyTo,
                "Copies the original From address to Reply-To, unless the message already has "
                    + "that field. \"auto\" does so only for \"*@*\"."),
        ], synonyms: ["match": "from"])
}

extension Kind where Value == String {
    /// A plain pattern keeps its spelling, from which the hashes of adopted settings are made.
    fileprivate static var rewritten: Kind {
        let pattern = Kind<AddressPattern>.pattern(like: "\"*@*.corp.internal\"")
        return Kind(
            name: "address pattern",
            parse: { node throws(ValueFault) in
                let text = try Kind.path.advising("write it like \"*@*.corp.internal\"").parse(node)
                if let plain = Syntax.addressPattern(text, allowSubdomains: true) { return plain }
                return try pattern.parse(node).description
            }, print: Kind.path.print)
    }

    fileprivate static var replacement: Kind {
        .text(
            "address", like: "\"*@example.com\"", rule: "an address, or \"*@\" and one domain",
            { text in
                guard let template = AddressTemplate(text), template.hasDomain else { return nil }
                return template.description.utf8.allSatisfy { $0 < 0x80 } ? "\(template)" : nil
            })
    }
}

extension Check {
    mutating func rewrites(_ rewrites: inout [Settings.Rewrite]) {
        var index = PatternIndex<AddressPattern>()
        for (number, rule) in rewrites.enumerated() {
            let path = "rewrite[\(number)]"
            rewrites[number].place = self.places[path].text(self.places.mainFile)
            guard let (pattern, template) = rule.parsed else { continue }
            self.groups(in: [template], [pattern], "\(path).to")
            if pattern.address == "" {
                self.fault(
                    "\(path).from", "reports from the null sender would then loop", "remove it")
            }
            if rule.statedReplyTo == true, !rule.parts.contains(.from) {
                self.fault("\(path).reply_to", "reply_to without the part \"from\"", "remove it")
            }
            let earlier = rule.parts.map { part in
                index.first(pattern) {
                    rewrites[$0].parts.contains(part)
                        && (rewrites[$0].clients.isEmpty || rewrites[$0].clients == rule.clients)
                }
            }
            index.add(pattern, rule: number)
            guard !earlier.contains(nil), let first = earlier[0] else { continue }
            self.fault(
                "\(path).from",
                "\(rule.from) never matches this table: the table on "
                    + self.places.line(of: "rewrite[\(first)]", from: path) + " comes first",
                "remove it, or put this table before that one")
        }
    }
}
