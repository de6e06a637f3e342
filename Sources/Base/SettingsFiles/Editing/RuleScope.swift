// RuleScope.swift - compares the conditions of rules, to find the place of an added rule.
//
// The first matching rule applies. A new catch-all alias for *@example.com must therefore follow
// the stored alias for payroll@example.com, but precede a stored alias for *@*. Only the written
// conditions are compared, because the command has neither the stored files nor the lookup tables.
//
// Two rules can also overlap without either being narrower, such as a route by sender and a route
// by domain. The new rule then comes first, unless it would lift a restriction; see `yields`.

import Settings

struct RuleScope {
    /// The entries of one condition. An entry that is no pattern includes only itself.
    private struct Entries {
        let texts: Set<String>
        private var addresses = PatternIndex<AddressPattern>()
        private var networks = PatternIndex<NetworkPattern>()

        init(_ texts: [String]) {
            self.texts = Set(texts)
            for text in texts {
                // The text need not be an address.
                if let one = try? AddressPattern(parsing: text) { self.addresses.add(one, rule: 0) }
                // The text need not be a network.
                if let one = try? NetworkPattern(parsing: text) { self.networks.add(one, rule: 0) }
            }
        }

        func include(_ text: String) -> Bool {
            self.texts.contains(text) || self.texts.contains("*")
                // The text need not be an address.
                || (try? AddressPattern(parsing: text)).flatMap { self.addresses.first($0) } != nil
                // The text need not be a network.
                || (try? NetworkPattern(parsing: text)).flatMap { self.networks.first($0) } != nil
        }
    }

    private static let notesMax = 5

    private let rule: RawNode
    private let section: String
    /// All patterns of recipients are under "to". A condition for all recipients is left out.
    private var conditions: [String: (members: Entries, exceptions: Entries)] = [:]
    /// A route with only a name gets no mail by itself.
    private let isForMoves: Bool

    init(_ rule: RawNode, _ section: SectionText) {
        self.rule = rule
        self.section = section.name
        // The keys are sorted, so `to` replaces the wider `domains`.
        for entry in rule.entries where entry.value != .list([]) {
            let isTable = entry.key == "via" && entry.value.toml.hasPrefix("\"table:")
            guard isTable || section.conditions.contains(entry.key) else { continue }
            let nodes = entry.value.elements.isEmpty ? [entry.value] : entry.value.elements
            let texts = nodes.map { node -> String in
                guard case .text(let text) = node else { return node.toml }
                return entry.key == "domains" ? "*@" + text : text
            }
            let key =
                isTable ? "to_table" : ["domains", "match"].contains(entry.key) ? "to" : entry.key
            let exceptions = texts.filter { $0.hasPrefix("!") }.map { String($0.dropFirst()) }
            let members = texts.filter { !$0.hasPrefix("!") }
            if key == "to", members.contains("*@*"), exceptions.isEmpty { continue }
            self.conditions[key] = (Entries(members.isEmpty ? ["*"] : members), Entries(exceptions))
        }
        self.isForMoves =
            rule["via"] != nil && !section.conditions.contains { rule[$0] != nil }
            && self.conditions.isEmpty
    }

    /// Puts each new rule after the stored rules that it would hide or yields to, but before the
    /// first one that would hide it. Tables that are not rules are appended.
    ///
    /// - Parameter notes: gains a sentence if the order decides between a new and a stored rule.
    static func place(
        _ added: [RawNode], among stored: [RawNode], _ section: SectionText, notes: inout [String]
    )
        -> [RawNode]
    {
        guard !section.conditions.isEmpty else { return stored + added }
        let scopes = stored.map { Self($0, section) }
        var before = [[RawNode]](repeating: [], count: stored.count + 1)
        var position = 0
        var contested: [(rival: Int, isFirst: Bool)] = []
        let newScopes = added.map { Self($0, section) }
        let neighbours = RuleNeighbours(
            of: newScopes.map(\.conditionsForLookup), among: scopes.map(\.separatingConditions))
        // The element i is the last account before i that has users.
        var lastWithUsers: [Int?] = [nil]
        for (index, scope) in scopes.enumerated() {
            lastWithUsers.append(scope.hasUsers ? index : lastWithUsers[index])
        }
        for (number, new) in newScopes.enumerated() {
            let rule = new.rule
            let rivals = neighbours.stored(near: number).filter {
                stored[$0]["list"] == rule["list"] && !scopes[$0].isForMoves && !new.isForMoves
            }
            // A second route for "*" must not take all mail from the first.
            let isGeneral = rule["domains"] != nil && new.conditions.isEmpty
            let wider = rivals.first { scopes[$0].covers(new) || scopes[$0].surrounds(new) }
            let limit = isGeneral ? stored.count : wider ?? stored.count
            let earlier = rivals.last {
                $0 < limit && (new.hides(scopes[$0]) || new.yields(to: scopes[$0]))
            }
            // A user can connect from any network, so the account of a network follows all users.
            let user = new.conditions["networks"] == nil ? nil : lastWithUsers[limit]
            position = min(limit, max(position, (earlier ?? -1) + 1, (user ?? -1) + 1))
            before[position].append(rule)
            for rival in rivals
            where contested.count < Self.notesMax && new.overlaps(scopes[rival]) {
                // A narrower rule stays first on purpose, and a rule for all mail stays last.
                let isFirst = rival < position
                if isFirst ? new.covers(scopes[rival]) : scopes[rival].conditions.isEmpty {
                    continue
                }
                contested.append((rival, isFirst))
            }
        }
        for (rival, isFirst) in contested {
            let name = "\(section.name)[\(rival + 1 + before[...rival].joined().count)]"
            notes.append(
                (isFirst ? "\(name) precedes the new rule" : "the new rule precedes \(name)")
                    + ", and decides about mail that matches both; to change the order, run "
                    + "posthouse config edit")
        }
        return zip(before, stored).flatMap { $0 + [$1] } + before[stored.count]
    }

    /// The conditions that set two rules apart if their entries are unrelated; see `overlaps`.
    private var separatingConditions: RuleNeighbours.Conditions {
        self.conditions.mapValues(\.members.texts).filter { key, texts in
            self.isKnown(key) && !texts.contains { $0 == "*" || Self.fitsAnyDomain($0) }
        }
    }

    /// Accounts with different users can still have related networks.
    private var conditionsForLookup: RuleNeighbours.Conditions {
        guard self.conditions["networks"] != nil else { return self.separatingConditions }
        return self.separatingConditions.filter { $0.key == "networks" }
    }

    private var hasUsers: Bool { self.conditions.keys.contains { $0 != "networks" } }

    /// The entries of files and tables are unknown, and a message can have several tags.
    private func isKnown(_ key: String) -> Bool {
        self.conditions["\(key)_file"] == nil && !key.hasSuffix("_file") && !key.hasSuffix("_table")
            && key != "tags"
    }

    private static func fitsAnyDomain(_ text: String) -> Bool {
        text.hasPrefix("/") || text.hasSuffix("@*")
    }

    /// Returns the domains that no rule lists whole, unless a rule stops mail for any recipient.
    static func domains(_ domains: [String], unnamedBy rules: [RuleScope]) -> [String] {
        let named = Entries(rules.flatMap(\.namedRecipients))
        return domains.filter { !named.include("*@" + $0) }
    }

    private var namedRecipients: [String] {
        guard self.selectsRecipients else { return self.stopsMail ? ["*"] : [] }
        guard let to = self.conditions["to"] else { return [] }
        guard to.members.texts.contains("*") else { return Array(to.members.texts) }
        guard self.stopsMail else { return [] }
        // An allowlist names the domains of its entries, so "!ann@*" names every domain.
        return to.exceptions.texts.map { "*@\($0.split(separator: "@").last ?? "")" }
    }

    private var stopsMail: Bool {
        [.text("refuse"), .text("hold")].contains(self.rule["do"] ?? self.rule["via"])
    }

    private var selectsRecipients: Bool { self.conditions.keys.contains { $0.hasPrefix("to") } }

    private var endsMail: Bool { self.stopsMail || self.rule["via"] == .text("discard") }

    /// 2 if the route states that it verifies its host, 1 if it states encryption, and else 0.
    private var statedTLS: Int {
        if self.rule["tls"] == .text("verify") || self.rule["ca"] != nil { return 2 }
        return self.rule["tls"] == .text("encrypt") ? 1 : 0
    }

    /// Whether this new rule must follow a stored rule that it does not hide.
    private func yields(to stored: Self) -> Bool {
        if self.section == "account" {
            guard let networks = self.conditions["networks"]?.members else { return false }
            let theirs = stored.conditions["networks"]?.members.texts ?? []
            return theirs.contains(where: networks.include)
        }
        guard self.section == "route", !self.endsMail, self.overlaps(stored) else { return false }
        // As in Postfix, the route of a recipient takes precedence over that of a sender.
        return stored.endsMail || stored.statedTLS > self.statedTLS
            || stored.selectsRecipients && !self.selectsRecipients
    }

    /// Whether this account has a network around one of the other account's, and not the same one.
    private func surrounds(_ other: Self) -> Bool {
        guard let own = self.conditions["networks"]?.members,
            let theirs = other.conditions["networks"]?.members
        else { return false }
        return theirs.texts.subtracting(own.texts).contains(where: own.include)
    }

    /// Whether this rule matches all mail of the other rule.
    private func covers(_ other: Self) -> Bool {
        self.conditions.allSatisfy { key, own in
            other.conditions[key]?.members.texts.allSatisfy {
                own.members.include($0) && !own.exceptions.include($0)
            } == true
        }
    }

    /// Whether some mail may match both rules. A regular expression or `name@*` fits any domain.
    private func overlaps(_ other: Self) -> Bool {
        self.conditions.allSatisfy { key, own in
            guard let theirs = other.conditions[key] else { return true }
            guard self.isKnown(key), other.isKnown(key) else { return true }
            return own.members.texts.union(theirs.members.texts).contains { text in
                Self.fitsAnyDomain(text)
                    || [own, theirs].allSatisfy {
                        $0.members.include(text) && !$0.exceptions.include(text)
                    }
            }
        }
    }

    /// Whether this rule matches all mail of at least one entry of the other rule.
    private func hides(_ other: Self) -> Bool {
        // A wider block does the narrower block's job, and must not sink below other rules for it.
        if self.rule["do"] == .text("refuse"),
            ["do", "reply"].allSatisfy({ self.rule[$0] == other.rule[$0] })
        {
            return false
        }
        return self.conditions.allSatisfy { key, own in
            if let texts = other.conditions[key]?.members.texts {
                let taken = texts.filter { own.members.include($0) && !own.exceptions.include($0) }
                // If two lists merely share an entry, neither is narrower, and the newer one wins.
                return taken == texts || !taken.isSubset(of: own.members.texts)
            }
            // The routes of the relay's own domains exist for incoming mail.
            if key == "incoming", !self.stopsMail {
                return own.members.include("true") && other.selectsRecipients
            }
            // A file or table of aliases is narrower than a catch-all.
            return (other.rule["file"] ?? other.rule["table"]) != nil
                && own.members.texts.contains { $0.hasPrefix("*@") }
        }
    }
}
