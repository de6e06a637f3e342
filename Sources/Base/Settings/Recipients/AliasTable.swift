// AliasTable.swift - expands a recipient by aliases: for the node, its reports and sendmail.
//
// Takes     rules in their order; then an address.
// Gives     its targets, each once, with the rules that led to them.
// Never     loses mail by a fault: an address that cannot be expanded is a target itself. The
//           caller decides whether it accepts such a result.
// See       Docs/Internals/Reception.md#aliases.

/// One `[[alias]]` table, or one alias of a file.
package struct AliasRule: Hashable, Sendable {
    package enum Target: Hashable, Sendable {
        case address(AddressTemplate)
        /// `\name`: it is not expanded again.
        case last(AddressTemplate)
        case discard
    }

    var patterns: [AddressPattern] = []
    var targets: [Target] = []
    var keepsTag = false
    /// A lookup table, whose rows take the place of the patterns and the targets.
    var table: String?
    var allowsOutside = false
    var rewritesFrom = false
    /// The alias is in a file that the cluster stores, and the reader has corrected a slip in it,
    /// such as a missing comma. Stored versions may have faults in such aliases, and must load.
    var toleratesFaults = false
    var origin: Place
    /// "/etc/aliases:12".
    package let place: String
    /// Why some of the targets in its file are left out.
    package internal(set) var faults: [SettingsFault] = []

    /// The address in the first pattern, if that pattern names a single address.
    package var firstAddress: String? { self.patterns.first?.address }

    /// The patterns as they are written.
    package var patternTexts: [String] { self.patterns.map(\.description) }

    var templates: [AddressTemplate] {
        self.targets.compactMap { target in
            switch target {
            case .address(let template), .last(let template): template
            case .discard: nil
            }
        }
    }

    var hasFixedTargets: Bool { self.templates.allSatisfy(\.isFixed) }

    init(at origin: Place, mainFile: String) {
        (self.origin, self.place) = (origin, origin.text(mainFile))
    }
}

package struct AliasExpansion: Sendable {
    package struct Target: Sendable {
        package let address: String
        /// The rules that have led to it, in their order.
        package let rules: [Int]
        /// Only mail of clients that may relay may go there.
        package let isForbiddenToStrangers: Bool
        /// Incoming mail for it counts as forwarded; see `TargetRoutes`.
        package let isOutside: Bool
        /// One of its rules has `rewrite_from`.
        package let rewritesFrom: Bool
    }

    package enum Fault: Error, Equatable, Sendable {
        case loop(at: String)
        case tooDeep(at: String)
        case tooMany
        /// This lookup table is not loaded, or its row has no usable targets.
        case table(String)
    }

    package var targets: [Target] = []
    /// The rules that have discarded an address.
    package var discarding: [Int] = []
    /// All rules that were applied, in their order.
    package var applied: [Int] = []
    /// An alias has spelled out an address or its targets, so the client has not made them up.
    package var isSpelledOut = false
    /// The first one.
    package var fault: Fault?
    /// A target counts as outside only because this lookup table is not loaded.
    package var missingDomainTable: String?
}

/// Immutable; all users of one version of the settings share it.
package final class AliasTable: Hashable, Sendable {
    package enum Limit {
        /// Aliases that lead to one another.
        package static let depth = 100
        /// Addresses that are looked up for one recipient.
        static let steps = 100_000
    }

    /// What the rest of the settings tells about addresses.
    package struct Surroundings: Hashable, Sendable {
        var hostname = ""
        /// Completes names; "": they are looked up as they are.
        var domain = ""
        /// Gets the mail for names that `domain` cannot complete; "": not set.
        var postmaster = ""
        var delimiters = "+"
        /// The domains that routes name, and `relay.domains`.
        var routed: Set<String> = []
        var ours: Set<String> = []
        var domainTables: [String] = []
        var routes = TargetRoutes()
        var lookups = LookupTables()
        var targetsMax = Int.max

        package init() {}
    }

    typealias Entry = (pattern: AddressPattern, rule: Int)

    package let rules: [AliasRule]
    let surroundings: Surroundings
    let entries: [Entry]
    let index: PatternIndex<AddressPattern>
    let tables: [(rule: Int, name: String)]

    package init(_ rules: [AliasRule], _ surroundings: Surroundings = Surroundings()) {
        (self.rules, self.surroundings) = (rules, surroundings)
        self.entries = rules.indices.flatMap { rule in rules[rule].patterns.map { ($0, rule) } }
        var index = PatternIndex<AddressPattern>()
        for (number, entry) in self.entries.enumerated() { index.add(entry.pattern, rule: number) }
        self.index = index
        self.tables = rules.indices.compactMap { rule in rules[rule].table.map { (rule, $0) } }
    }

    /// Nil if no alias applies.
    package func expand(_ address: String) -> AliasExpansion? {
        var walk = Walk(table: self)
        walk.add(address)
        return walk.result.applied.isEmpty && walk.result.fault == nil ? nil : walk.result
    }

    /// As if `entry` had matched `address`.
    func expand(_ address: String, by entry: Entry) -> AliasExpansion {
        var walk = Walk(table: self)
        let match = Match(entry: entry, rule: self.rules[entry.rule])
        walk.apply(match, to: address, written: address, allowsOutside: true)
        return walk.result
    }

    /// The first that matches. An entry for `ann+news` comes before one for `ann`, wherever it is.
    func entry(for address: String) -> Entry? {
        let subject = AddressPattern(address: address, tagSeparators: self.surroundings.delimiters)
        guard let first = self.index.first(subject) else { return nil }
        guard !self.tag(of: address).isEmpty,
            let whole = self.index.first(AddressPattern(address: address)),
            self.entries[whole].pattern.address != nil
        else { return self.entries[first] }
        return self.entries[whole]
    }

    /// With its delimiter.
    fileprivate func tag(of address: String) -> String {
        let written = AddressTemplate.halves(of: address).local
        let local = (AddressTemplate.inQuotes(written) ?? written).utf8
        let delimiters = self.surroundings.delimiters.utf8
        guard local.first != UInt8(ascii: "\"") else { return "" }
        return String(Substring(local.dropFirst().drop { !delimiters.contains($0) }))
    }

    package static func == (a: AliasTable, b: AliasTable) -> Bool {
        a.rules == b.rules && a.surroundings == b.surroundings
    }

    package func hash(into hasher: inout Hasher) { hasher.combine(self.rules.count) }
}

extension AliasTable.Surroundings {
    init(_ settings: Settings) {
        let relay = settings.relay
        self.hostname = settings.node.hostname
        self.domain = relay.defaultDomain.isEmpty ? self.hostname : relay.defaultDomain
        self.postmaster = settings.delivery.postmaster
        self.delimiters = relay.recipientDelimiter
        self.routed = Set(settings.routedDomains)
        self.routes = TargetRoutes(settings.routes)
        self.ours = Set(relay.domains)
        self.domainTables = relay.domainTables
        self.lookups = settings.lookups
        self.targetsMax = relay.maxRecipients
    }

    /// A local address with the domain under which aliases know it, as `LocalAddresses` gives it.
    func completed(_ address: String) -> (address: String, isForPostmaster: Bool) {
        let (local, given) = AddressTemplate.halves(of: address)
        let isLocal = given.map {
            ["localhost", "localhost.localdomain"].contains($0) && !self.routed.contains($0)
        }
        guard isLocal ?? true, !self.domain.isEmpty else { return (address, false) }
        if local.lowercased() == "postmaster" { return ("\(local)@\(self.hostname)", true) }
        let hasWay = self.domain != self.hostname || Self.has(self.routed, self.domain)
        return ("\(local)@\(self.domain)", !hasWay)
    }

    /// Whether anybody may send to this address.
    func isOurs(_ address: String) -> Bool {
        AddressTemplate.halves(of: address).domain.map { Self.has(self.ours, $0) } ?? false
    }

    func isOutside(_ address: String) -> Bool { ![.inside, .smtp].contains(self.way(to: address)) }

    fileprivate func way(to address: String) -> TargetRoutes.Way {
        let (address, isForPostmaster) = self.completed(address)
        guard !isForPostmaster, let domain = AddressTemplate.halves(of: address).domain,
            !Self.has(self.ours, domain)
        else { return .inside }
        let listing = self.lookups.find(domain, in: self.domainTables, for: .domains)
        guard listing.row == nil else { return .inside }
        if Self.has(self.routed, domain) {
            return Self.has(self.routes.smtpDomains, domain) ? .smtp : .inside
        }
        if case .unavailable(let table) = listing { return .unavailable(table: table) }
        return self.routes.way(ofRowFor: address, in: self.lookups)
    }

    /// "*" is no domain's name, so it does not count.
    static func has(_ patterns: Set<String>, _ domain: String) -> Bool {
        patterns.contains(domain)
            || domain.indices.contains {
                domain[$0] == "." && patterns.contains("*\(domain[$0...])")
            }
    }
}

/// The expansion of one address, depth first.
private struct Walk {
    let table: AliasTable
    var result = AliasExpansion()
    /// The addresses that are being expanded, in lower case, with their rules.
    private var path: [(key: String, rule: Int, row: String?, keepsCopy: Bool)] = []
    /// Both are only looked up.
    private var expanded: Set<String> = []
    private var found: Set<String> = []
    private var steps = 0

    init(table: AliasTable) { self.table = table }

    /// - Parameter allowsOutside: as the last rule says that has changed the address.
    mutating func add(_ written: String, allowsOutside: Bool = true) {
        let (address, isForPostmaster) = self.table.surroundings.completed(written)
        // `ann: ann, bob` keeps a copy, and a catch-all's target must not be caught again.
        guard let match = self.match(for: address),
            match.entry.rule != self.path.last?.rule || match.row != self.path.last?.row
        else {
            return self.keep(written, isForPostmaster, allowsOutside)
        }
        let key = address.lowercased()
        let cycle = self.path.drop { $0.key != key }
        // As in Postfix, an address that lists itself ends a cycle, so two people can copy each
        // other. This address's targets are already being added.
        if cycle.contains(where: { $0.keepsCopy }) { return }
        let isLoop = !cycle.isEmpty
        guard !isLoop, self.path.count < AliasTable.Limit.depth else {
            self.note(isLoop ? .loop(at: address) : .tooDeep(at: address))
            return self.keep(written, false, allowsOutside)
        }
        guard self.expanded.insert(key).inserted else { return }
        self.apply(match, to: address, written: written, allowsOutside: allowsOutside)
    }

    mutating func apply(
        _ match: AliasTable.Match, to address: String, written: String, allowsOutside: Bool
    ) {
        let entry = match.entry
        let rule = match.rule
        let keepsTag = rule.keepsTag && !entry.pattern.covers(AddressPattern(address: address))
        let tag = keepsTag ? self.table.tag(of: address) : ""
        self.result.applied.append(entry.rule)
        let isExact = entry.pattern.address != nil && match.row?.hasPrefix("@") != true
        if isExact || rule.hasFixedTargets { self.result.isSpelledOut = true }
        let key = address.lowercased()
        let keepsCopy = rule.templates.contains { template in
            let new = template.filled(from: address, matching: entry.pattern, tag: tag)
            return self.table.surroundings.completed(new).address.lowercased() == key
        }
        self.path.append((key, entry.rule, match.row, keepsCopy))
        defer { self.path.removeLast() }
        if rule.targets.isEmpty { self.keep(written, false, allowsOutside) }
        for target in rule.targets {
            self.steps += 1
            guard self.steps <= AliasTable.Limit.steps, self.result.fault != .tooMany else {
                return self.note(.tooMany)
            }
            switch target {
            case .discard: self.result.discarding.append(entry.rule)
            case .last(let template):
                let new = template.filled(from: address, matching: entry.pattern, tag: tag)
                self.keep(new, self.table.surroundings.completed(new).1, rule.allowsOutside)
            case .address(let template):
                let new = template.filled(from: address, matching: entry.pattern, tag: tag)
                let isSame = new == address
                self.add(
                    isSame ? written : new,
                    allowsOutside: isSame ? allowsOutside : rule.allowsOutside)
            }
        }
    }

    /// Delivery gives the postmaster's mail its address later, where no alias would see it.
    private mutating func keep(_ address: String, _ isForPostmaster: Bool, _ allowsOutside: Bool) {
        let postmaster = self.table.surroundings.postmaster
        if isForPostmaster, !postmaster.isEmpty, self.match(for: postmaster) != nil,
            !self.table.surroundings.completed(postmaster).isForPostmaster,
            !self.path.contains(where: { $0.key == postmaster.lowercased() })
        {
            return self.add(postmaster)
        }
        guard !self.path.isEmpty, self.found.insert(address.lowercased()).inserted else { return }
        guard self.found.count <= self.table.surroundings.targetsMax else {
            return self.note(.tooMany)
        }
        let way = self.table.surroundings.way(to: address)
        let isOutside = way != .inside && way != .smtp
        let forwards =
            allowsOutside && self.path.contains { self.table.rules[$0.rule].allowsOutside }
        if case .unavailable(let table) = way { self.result.missingDomainTable = table }
        let rewritesFrom = self.path.contains { self.table.rules[$0.rule].rewritesFrom }
        self.result.targets.append(
            AliasExpansion.Target(
                address: address, rules: self.path.map(\.rule),
                isForbiddenToStrangers: !allowsOutside && isOutside,
                isOutside: isOutside || way == .smtp && forwards,
                rewritesFrom: rewritesFrom))
    }

    private mutating func match(for address: String) -> AliasTable.Match? {
        do {
            return try self.table.match(for: address)
        } catch {
            self.note(error)
            return nil
        }
    }

    private mutating func note(_ fault: AliasExpansion.Fault) {
        self.result.fault = self.result.fault ?? fault
    }
}
