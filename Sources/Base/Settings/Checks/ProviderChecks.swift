// ProviderChecks.swift - providers and rules that contradict each other, or that can match nothing.

extension Check {
    mutating func providers(_ providers: inout [Settings.Provider]) {
        for (index, provider) in providers.enumerated()
        where provider.mx.isEmpty && provider.domains.isEmpty {
            providers[index].name = Settings.Provider.aliases[provider.name] ?? provider.name
        }
        self.uniqueNames(providers.map(\.name), of: "provider")
        self.patterns(providers, "mx", \.mx)
        self.patterns(providers, "domains", \.domains)
        for (index, provider) in providers.enumerated() {
            self.members(of: provider, at: "provider[\(index)]")
            for number in provider.rules.indices {
                self.rule(number, of: provider.rules, at: "provider[\(index)].on")
            }
        }
    }

    /// Each cell needs a connection and a message, so a lower limit could not be kept.
    mutating func cells(_ settings: Settings) {
        let cells = settings.delivery.cells
        var limits = [("delivery.connections_per_destination", settings.delivery.statedConnections)]
        for (index, provider) in settings.providers.enumerated() {
            limits.append(("provider[\(index)].connections", provider.connections))
            limits.append(("provider[\(index)].rate", provider.rate?.kept.count))
        }
        for case (let path, let limit?) in limits where limit < cells {
            self.fault(
                path, "a limit of \(limit) cannot be divided among \(cells) cells",
                "raise it, or give the cells addresses of their own and remove delivery.cells")
        }
    }

    mutating func uniqueNames(_ names: [String], of table: String) {
        var first: [String: String] = [:]
        for (index, name) in names.enumerated() where !name.isEmpty {
            let path = "\(table)[\(index)].name"
            guard let earlier = first[name] else {
                first[name] = path
                continue
            }
            self.fault(
                path,
                "the \(table) \(name) is also on \(self.places.line(of: earlier, from: path))",
                "make one table of the two, or rename one")
        }
    }

    private mutating func patterns(
        _ providers: [Settings.Provider], _ key: String, _ list: (Settings.Provider) -> [String]
    ) {
        var owners: [String: Int] = [:]
        for (index, provider) in providers.enumerated() {
            for pattern in list(provider) {
                let owner = owners[pattern] ?? index
                owners[pattern] = owner
                guard owner != index else { continue }
                let path = "provider[\(index)].\(key)"
                self.fault(
                    path,
                    "\(pattern) also belongs to the provider \(providers[owner].name) on "
                        + self.places.line(of: "provider[\(owner)].\(key)", from: path),
                    "remove it from one of them")
            }
        }
    }

    private mutating func members(of provider: Settings.Provider, at path: String) {
        let isEmpty = provider.mx.isEmpty && provider.domains.isEmpty
        if provider.name == Settings.Provider.allName {
            let limits = [provider.connections, provider.messagesPerConnection]
            guard !isEmpty || limits.contains(where: { $0 != nil }) else { return }
            return self.fault(
                "\(path).name",
                "the provider \"*\" takes only [[provider.on]] rules, rate and hide_extensions",
                "set connections_per_destination or messages_per_connection in [delivery], or "
                    + "name one provider")
        }
        // A name with a dot may be that of a provider that is named after its MX host.
        let names = Settings.Provider.builtInNames
        guard isEmpty, !provider.name.contains("."), !names.contains(provider.name),
            self.faulty.isDisjoint(with: ["\(path).mx", "\(path).domains", path])
        else { return }
        self.fault(
            "\(path).name",
            "the provider \(provider.name) is not built in and has no mx or domains",
            nearest(provider.name, among: names).map { "did you mean \"\($0)\"?" }
                ?? "add one of them; posthouse provider show lists the built-in providers")
    }

    private mutating func rule(_ number: Int, of rules: [Settings.ReplyRule], at list: String) {
        let (rule, path) = (rules[number], "\(list)[\(number)]")
        guard self.faulty.isDisjoint(with: [path, "\(path).reply", "\(path).do"]) else { return }
        if let scopes = rule.reaction.scopes {
            if let scope = rule.scope, !scopes.contains(scope) {
                let choices = scopes.map { StoredNames.current($0) }.joined(separator: " or ")
                self.fault(
                    "\(path).scope", "\"\(rule.reaction)\" contradicts the scope \(scope)",
                    "choose the scope \(choices), or do = \"defer\"")
            }
            if let name = rule.replyClass, name.contains("mailbox") {
                self.fault(
                    "\(path).class", "\"\(rule.reaction)\" contradicts the class \(name)",
                    "choose rate_limited or reputation_block, or do = \"defer\"")
            }
        }
        let twin = rules[..<number].firstIndex {
            $0.reaction != rule.reaction && $0.reply.covers(rule.reply)
                && rule.reply.covers($0.reply)
        }
        guard let twin, !self.faulty.contains("\(list)[\(twin)].do") else { return }
        self.fault(
            "\(path).reply",
            "the rule on \(self.places.line(of: "\(list)[\(twin)]", from: path)) says "
                + "\"\(rules[twin].reaction)\" for the same reply", "remove one of them")
    }
}

extension Settings.Reaction {
    /// The scopes that it can have; nil: all.
    package var scopes: [String]? {
        switch self {
        case .nothing, .alert, .defer: nil
        case .slower, .fewerConnections, .fewerMessages: ["source", "site"]
        case .pause: ["source", "site", "sender_domain"]
        }
    }
}

extension Warnings {
    mutating func providers() {
        for (index, provider) in self.settings.providers.enumerated() {
            if provider.mx.isEmpty, provider.domains.isEmpty, provider.name.contains("."),
                !Settings.Provider.builtInNames.contains(provider.name)
            {
                self.warn(
                    "provider[\(index)].name",
                    "the provider \(provider.name) has no mx or domains, "
                        + "so it matches only MX hosts "
                        + "that give this name",
                    "if it is a domain, add domains = [\"\(provider.name)\"]")
            }
            for number in provider.rules.indices {
                self.rule(number, of: provider.rules, at: "provider[\(index)].on")
            }
        }
    }

    private mutating func rule(_ number: Int, of rules: [Settings.ReplyRule], at list: String) {
        let (pattern, path) = (rules[number].reply, "\(list)[\(number)].reply")
        let text = pattern.text
        if let earlier = rules[..<number].firstIndex(where: { $0.reply.covers(pattern) }) {
            let line = self.places.line(of: "\(list)[\(earlier)]", from: path)
            self.warn(
                path, "this rule never applies: the rule on \(line) matches all its replies",
                "move this one up")
        } else if text == "250" || text.hasPrefix("250 ") {
            self.warn(path, "rules see only refusals, and 250 is none", "remove the rule")
        } else if text.contains("|")
            || text.ranges(of: ".*").contains(where: {
                text[..<$0.lowerBound].last?.isNumber != true
            })
        {
            self.warn(
                path, "in \"\(text)\", each \".\" and \"|\" stands only for itself",
                "write * for any text, and one rule for each wording")
        }
    }
}
