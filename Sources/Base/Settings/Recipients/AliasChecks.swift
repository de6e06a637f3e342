// AliasChecks.swift - builds the table of aliases, and tries each rule before mail depends on it.
//
// Gives     faults for loops and for aliases that are too large; warnings for rules that never
//           match, and for strangers' mail that is forwarded or refused.

extension Check {
    /// At most this many findings of each kind are reported, since one mistake may spoil all
    /// aliases of a large file.
    private static let findingsMax = 10

    mutating func aliases(_ settings: inout Settings) {
        let surroundings = AliasTable.Surroundings(settings)
        let faultyTables = Set(self.faulty.map { $0.prefix { $0 != "." } })
        var rules: [AliasRule] = []
        for (index, alias) in settings.aliases.enumerated() {
            let path = "alias[\(index)]"
            guard !faultyTables.contains(path[...]) else { continue }
            let own =
                alias.file.isEmpty || alias.table != nil
                ? self.rules(of: alias, path)
                : self.rules(inFileOf: alias, path, surroundings, &settings.warnings)
            rules += own.map { rule in
                var rule = rule
                (rule.keepsTag, rule.allowsOutside) = (alias.keepsTag, alias.allowsOutside)
                rule.rewritesFrom = alias.rewritesFrom
                return rule
            }
            self.forwarding(of: alias, path, &settings)
        }
        guard !rules.isEmpty else { return }
        let table = AliasTable(rules, surroundings)
        settings.aliasTable = table
        self.tryEntries(of: table, &settings.warnings)
    }

    private mutating func rules(of alias: Settings.Alias, _ path: String) -> [AliasRule] {
        if alias.table != nil { return [self.rule(forTableOf: alias, path)] }
        let before = self.faults.count
        if alias.match.isEmpty {
            self.fault(
                path, "an alias needs match or file",
                "add match = \"info@example.com\", or file = \"/etc/posthouse/aliases\"")
        } else if alias.to.isEmpty != alias.discards {
            self.fault(
                path, "an alias needs either to or discard = true", "state exactly one of them")
        }
        if !alias.domains.isEmpty {
            self.fault("\(path).domains", "domains without file", "name the domains in match")
        }
        if alias.match.contains(where: { $0.address == "" }) {
            self.fault("\(path).match", "no recipient is <>", "remove it")
        }
        self.groups(in: alias.to, alias.match, "\(path).to")
        if alias.allowsOutside, let target = alias.to.first(where: \.mayTakeDomainFromGroup) {
            self.fault(
                "\(path).to", "\(target) makes an open relay: strangers would choose the domain",
                "name the domain, or remove allow_outside")
        }
        var rule = AliasRule(at: self.places[path], mainFile: self.places.mainFile)
        rule.patterns = alias.match
        rule.targets = alias.discards ? [.discard] : alias.to.map { .address($0) }
        return self.faults.count == before ? [rule] : []
    }

    private mutating func rule(forTableOf alias: Settings.Alias, _ path: String) -> AliasRule {
        let hasLists = !alias.match.isEmpty || !alias.to.isEmpty || !alias.domains.isEmpty
        if hasLists || alias.discards || !alias.file.isEmpty {
            self.fault(
                path, "an alias with a table has no match, to, discard, file or domains",
                "write two aliases")
        }
        var rule = AliasRule(at: self.places[path], mainFile: self.places.mainFile)
        rule.table = alias.table
        return rule
    }

    mutating func groups(
        in targets: [AddressTemplate], _ patterns: [AddressPattern], _ path: String
    ) {
        for target in targets where target.lastGroup > 0 {
            guard let pattern = patterns.first(where: { !target.fits($0) }) else { continue }
            return self.fault(
                path, "\(target) names a group that \(pattern) does not have",
                "put that part of a regular expression in parentheses")
        }
    }

    private mutating func rules(
        inFileOf alias: Settings.Alias, _ path: String, _ surroundings: AliasTable.Surroundings,
        _ warnings: inout [SettingsFault]
    ) -> [AliasRule] {
        guard alias.match.isEmpty, alias.to.isEmpty, !alias.discards else {
            self.fault(path, "an alias with a file has no match, to or discard", "use two tables")
            return []
        }
        let usual = Set([surroundings.hostname, surroundings.domain]).sorted()
        do {
            let file = try AliasFile(
                alias.file, domains: alias.domains.isEmpty ? usual : alias.domains,
                files: self.files)
            let faults = file.faults + file.rules.filter { !$0.toleratesFaults }.flatMap(\.faults)
            self.faults += faults.prefix(Self.findingsMax)
            warnings += file.warnings.prefix(Self.findingsMax)
            warnings += file.rules.filter(\.toleratesFaults).flatMap(\.faults).prefix(
                Self.findingsMax
            )
            .map { $0.tolerated(in: $0.file) }
            // An alias without a target would swallow the mail for its name.
            return file.rules.filter { !$0.toleratesFaults || !$0.targets.isEmpty }
        } catch {
            self.fault(
                "\(path).file", "\(alias.file) \(error.text)",
                error.remedy)
            return []
        }
    }

    private struct Shape: Hashable {
        let targets: [AliasRule.Target]
        let allowsOutside: Bool
    }

    /// Expands one address of each pattern. Admission catches what only other addresses cause.
    private mutating func tryEntries(of table: AliasTable, _ warnings: inout [SettingsFault]) {
        var (faults, doubts): ([SettingsFault], [SettingsFault]) = ([], [])
        var told: Set<Int> = []
        // Many aliases lead to the same list. Any loop through them is found from the first.
        var hasOutside: [Shape: Bool] = [:]
        for (number, entry) in table.entries.enumerated()
        where faults.count < Self.findingsMax && !told.contains(entry.rule) {
            let rule = table.rules[entry.rule]
            let first = table.index.first(entry.pattern, below: number).map { table.entries[$0] }
            if let first {
                guard first.rule != entry.rule, doubts.count < Self.findingsMax else { continue }
                told.insert(entry.rule)
                doubts.append(
                    rule.origin.fault(
                        "\(entry.pattern) never matches this alias: "
                            + "\(table.rules[first.rule].place) comes first",
                        "remove it, or put it before that one"))
                continue
            }
            let sample = Self.sample(of: entry.pattern)
            let mayDoubt = doubts.count < Self.findingsMax && table.surroundings.isOurs(sample)
            let shape = Shape(targets: rule.targets, allowsOutside: rule.allowsOutside)
            if let known = hasOutside[shape], !known || !mayDoubt { continue }
            guard rule.hasFixedTargets || table.entry(for: sample)?.rule == entry.rule else {
                continue
            }
            let result = table.expand(sample, by: entry)
            if let fault = Self.fault(in: result, of: entry, table) {
                if let stored = result.applied.first(where: { table.rules[$0].toleratesFaults }) {
                    let warning = fault.tolerated(in: table.rules[stored].origin.file)
                    if doubts.count < Self.findingsMax { doubts.append(warning) }
                } else {
                    faults.append(fault)
                }
                told.formUnion(result.fault == .tooMany ? [entry.rule] : result.applied)
            } else if let doubt = Self.doubt(about: result, of: entry, table)
                ?? Self.caughtTarget(in: result, of: entry, table)
            {
                if doubts.count < Self.findingsMax { doubts.append(doubt) }
                told.insert(entry.rule)
            } else if result.applied.count + result.targets.count > 10, rule.hasFixedTargets {
                hasOutside[shape] = result.targets.contains(where: \.isForbiddenToStrangers)
            }
        }
        self.faults += faults
        warnings += doubts
    }

    private static func sample(of pattern: AddressPattern) -> String {
        guard pattern.groupCount == nil else { return "anyone@anywhere.invalid" }
        let (local, domain) = AddressTemplate.halves(of: pattern.description)
        let name = domain == "*" ? "anywhere.invalid" : domain?.replacing("*", with: "anywhere")
        return "\(local == "*" ? "anyone" : local)@\(name ?? "")"
    }

    private static func fault(
        in result: AliasExpansion, of entry: AliasTable.Entry, _ table: AliasTable
    ) -> SettingsFault? {
        let origin = table.rules[entry.rule].origin
        switch result.fault {
        // The rows of lookup tables are not known while the settings are checked.
        case nil, .table: return nil
        case .loop(let address):
            let rules = result.targets.first { $0.rules.count > 1 && $0.address == address }?.rules
            let places = (rules ?? result.applied).prefix(Self.findingsMax)
            return origin.fault(
                "aliases loop at \(address), by "
                    + places.map { table.rules[$0].place }.joined(separator: ", "),
                "change one of them; an earlier alias with to = [\"*@*\"] exempts an address")
        case .tooDeep:
            return origin.fault(
                "\(entry.pattern) leads through more than \(AliasTable.Limit.depth) aliases",
                "name the last addresses directly")
        case .tooMany:
            return origin.fault(
                "\(entry.pattern) expands to more than \(table.surroundings.targetsMax) addresses",
                "raise relay.max_recipients, or use a mailing list server")
        }
    }

    private static func doubt(
        about result: AliasExpansion, of entry: AliasTable.Entry, _ table: AliasTable
    ) -> SettingsFault? {
        let (rule, sample) = (table.rules[entry.rule], Self.sample(of: entry.pattern))
        if rule.targets.count == 1, rule.hasFixedTargets, result.applied.count == 1,
            let address = entry.pattern.address, let target = result.targets.first?.address,
            address == target.lowercased() || address.hasPrefix("\(target.lowercased())@")
        {
            return rule.origin.fault(
                "\(entry.pattern) expands only to itself",
                "name another target, or write \"*@*\" to exempt it from later aliases")
        }
        guard table.surroundings.isOurs(sample), result.missingDomainTable == nil,
            let target = result.targets.first(where: \.isForbiddenToStrangers)
        else { return nil }
        return rule.origin.fault(
            "strangers' mail for \(entry.pattern) is refused: \(target.address) is outside",
            "to forward it, set allow_outside = true in the table that names this address")
    }

    /// Warns if a domain's catch-all takes the mail of one of the alias's targets.
    private static func caughtTarget(
        in result: AliasExpansion, of entry: AliasTable.Entry, _ table: AliasTable
    ) -> SettingsFault? {
        let rule = table.rules[entry.rule]
        let completed = { (name: String) in table.surroundings.completed(name).address }
        for template in rule.templates where template.isFixed {
            let target = completed(template.description)
            guard let other = table.entry(for: target), other.rule != entry.rule else { continue }
            let pattern = other.pattern.description
            // The purpose of "*@*" is to redirect all mail, including that of other aliases.
            guard pattern.hasPrefix("*@"), pattern != "*@*",
                table.rules[other.rule].hasFixedTargets, result.applied.contains(other.rule),
                !result.targets.contains(where: {
                    completed($0.address).lowercased() == target.lowercased()
                })
            else { continue }
            return rule.origin.fault(
                "mail for \(entry.pattern) never reaches \(target): \(pattern) catches it",
                "exempt that address by an earlier alias with to = [\"*@*\"]")
        }
        return nil
    }

    mutating func copies(_ copies: inout [Settings.Copy]) {
        for index in copies.indices {
            let path = "copy[\(index)]"
            self.load(&copies[index].from, "\(path).from")
            self.load(&copies[index].to, "\(path).to")
            copies[index].place = self.places[path].text(self.places.mainFile)
            let copy = copies[index]
            if copy.from.isStated, copy.to.isStated {
                self.fault(path, "a copy has from or to, not both", "use two tables")
            }
            if copy.bcc.isEmpty {
                self.fault("\(path).bcc", "copy.bcc is empty", "name the archive's address")
            }
            // A stranger chooses the sender, and must not choose where the copy goes.
            if let target = copy.bcc.first(where: { $0.description.hasSuffix("@*") })
                ?? copy.bcc.first(where: \.hasGroupInDomain)
            {
                self.fault(
                    "\(path).bcc", "\(target) lets a client choose the copy's domain", "name it")
            }
            self.groups(
                in: copy.bcc, (copy.from.entries + copy.to.entries).map(\.pattern), "\(path).bcc")
        }
    }
}
