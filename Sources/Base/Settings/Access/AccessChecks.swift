// AccessChecks.swift - finds access rules that contradict each other or can never match.
//
// Gives     a fault for a rule that an opposite one hides, a warning for lesser cases. What a file
//           of entries causes is only a warning: such files are often renewed without a person.
// Never     compares each rule with each: it asks the index that admission uses.
// Build     `@_semantics` compiles a generic function once, and not for each type that uses it.

import Primitives

extension Check {
    /// Messages about hidden rules and entries; one mistake can hide 100,000.
    private static let hiddenMax = 20

    mutating func access(_ settings: inout Settings) {
        for index in settings.access.indices {
            let path = "access[\(index)]"
            settings.access[index].place = self.places[path].text(self.places.mainFile)
            self.load(&settings.access[index].clients, "\(path).clients")
            self.load(&settings.access[index].users, "\(path).users")
            self.load(&settings.access[index].from, "\(path).from")
            self.load(&settings.access[index].to, "\(path).to")
            self.listeners(settings.access[index].listeners, namedIn: path, settings)
            self.conditions(of: settings.access[index], path)
            self.reply(of: settings.access[index], path)
        }
        let lists = Set(settings.access.map(\.list)).count
        if lists > Settings.Access.listsMax {
            self.fault(
                "access", "\(lists) lists, \(Settings.Access.listsMax) are allowed", "join some")
        }
        // A value that could not be read would count as no condition.
        guard !self.faulty.contains(where: { $0.hasPrefix("access") }) else { return }
        settings.warnings += self.order(settings.access)
    }

    /// All nodes of a cluster have the same rules and filters, so those may name the listener of
    /// another machine.
    mutating func listeners(_ named: [Endpoint], namedIn path: String, _ settings: Settings) {
        guard self.files.checksMachine else { return }
        let known = settings.listeners.map(\.address)
        let unknown = named.filter { !known.contains(where: $0.isSame) }
        let choice = "choose from \(known.map(\.description).joined(separator: ", "))"
        // An unknown address with one of these ports is taken to be another node's listener.
        let ports = named.filter { !unknown.contains($0) }.map(\.port)
        for address in unknown {
            let what = "no [[listener]] has the address \(address)"
            let isOfAllMachines = IPAddress(address.host)?.isUnspecified == true
            if !settings.isClustered || isOfAllMachines && ports.isEmpty {
                self.fault("\(path).listeners", what, choice)
            } else if !ports.contains(address.port) {
                let remedy = "nothing, if another node has it; otherwise \(choice)"
                self.warnings.append(self.places["\(path).listeners"].fault(what, remedy))
            }
        }
    }

    private mutating func conditions(of rule: Settings.Access, _ path: String) {
        if !rule.waysIn.isEmpty, !rule.waysIn.contains(.smtp),
            !rule.listeners.isEmpty || rule.mayRelay == false
        {
            self.fault(
                "\(path).ways_in",
                "this rule never matches: listeners, and clients that may not relay, are SMTP's",
                "add \"smtp\" to ways_in")
        }
        if rule.mayRelay == false, !rule.users.isOpen {
            self.fault(
                "\(path).may_relay", "this rule never matches: every user may relay",
                "remove users or may_relay")
        }
        self.exceptions(in: rule.clients, "\(path).clients")
        self.exceptions(in: rule.users, "\(path).users")
        self.exceptions(in: rule.from, "\(path).from")
        self.exceptions(in: rule.to, "\(path).to")
    }

    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    private mutating func exceptions<Pattern>(in list: PatternList<Pattern>, _ path: String) {
        guard list.file.isEmpty, list.entries.contains(where: \.isException) else { return }
        let set = PatternSet(list)
        for entry in list.entries where !entry.isException {
            guard let exception = set.entry(for: entry.pattern, isException: true) else { continue }
            return self.fault(
                path, "\(entry) never matches: \(exception) excepts all of it",
                "remove one, or give \(entry) a rule of its own")
        }
    }

    private mutating func reply(of rule: Settings.Access, _ path: String) {
        guard let reply = rule.reply else { return }
        switch rule.action {
        case .accept:
            self.fault(
                "\(path).reply", "accept has no reply", "remove it, or write do = \"refuse\"")
        case .hold where reply.code != nil:
            self.fault(
                "\(path).reply", "held mail is answered with 250",
                "remove the codes, or write do = \"refuse\"")
        case .table where reply.code != nil:
            self.fault("\(path).reply", "the table's rows state the codes", "remove the codes")
        case .hold, .refuse, .table: break
        }
    }

    // MARK: The order

    /// - Returns: the warnings.
    private mutating func order(_ rules: [Settings.Access]) -> [SettingsFault] {
        var (lasts, lastStrict): ([String: Int], [String: Int]) = ([:], [:])
        for (index, rule) in rules.enumerated() {
            lasts[rule.list] = index
            if rule.action != .accept { lastStrict[rule.list] = index }
        }
        var uses: [AnyHashable: Int] = [:]
        for list in rules.flatMap(\.listsWithExceptions) { uses[list, default: 0] += 1 }
        var lists: [String: RuleList] = [:]
        var (warnings, count): ([SettingsFault], Int) = ([], 0)
        for (index, rule) in rules.enumerated() where count < Self.hiddenMax {
            let path = "access[\(index)]"
            if let hidden = lists[rule.list].flatMap({ HiddenRule(rule, behind: $0) }) {
                let fault = self.places[path].fault(hidden.what, hidden.remedy)
                if hidden.isFault { self.faults.append(fault) } else { warnings.append(fault) }
                count += 1
            } else if rule.action == .accept, index > lastStrict[rule.list] ?? -1,
                rule.hasEntries || lastStrict[rule.list] == nil
            {
                warnings.append(
                    self.places[path].fault(
                        "this rule changes nothing: no later rule of its list refuses or holds, "
                            + "and accept does not permit relaying",
                        "to let clients relay, name them in relay.allow or a listener's allow"))
                count += 1
            }
            // A list with exceptions hides only an equal list, and no index could hold it.
            let mayHide = rule.listsWithExceptions.allSatisfy { uses[$0] != 1 }
            guard mayHide, index != lasts[rule.list] else { continue }
            lists[rule.list, default: RuleList()].append(MailRule(rule))
        }
        return warnings
    }
}

/// A rule that earlier ones hide, wholly or in one entry.
private struct HiddenRule {
    let what: String
    let remedy: String
    let isFault: Bool

    init?(_ rule: Settings.Access, behind list: RuleList) {
        let found: [(entry: String?, by: Settings.Access?)] =
            if !rule.from.isOpen {
                Self.hiders(rule, list, \.from, \.from, \.from)
            } else if !rule.to.isOpen {
                Self.hiders(rule, list, \.to, \.to, \.to)
            } else if !rule.users.isOpen {
                Self.hiders(rule, list, \.users, \.users, \.user)
            } else {
                Self.hiders(rule, list, \.clients, \.clients, \.client)
            }
        let hidden = found.compactMap { entry, by in by.map { (entry: entry, by: $0) } }
        let isWhole = hidden.count == found.count
        // Excepting a few entries of a long list by an earlier rule is what order is for.
        let told = hidden.filter { isWhole || $0.entry != nil }
        guard
            let (entry, earlier) = told.first(where: { $0.by.action != rule.action }) ?? told.first
        else { return nil }
        let isOpposite = earlier.action != rule.action
        self.what =
            "\(isWhole ? "this rule" : entry ?? "") never matches: the rule at \(earlier.place) "
            + (isOpposite ? "comes first, and says \(earlier.action.rawValue)" : "comes first")
        self.remedy = "remove it, or put this rule before that one"
        self.isFault =
            isWhole && isOpposite && !rule.hasFiles && !hidden.contains { $0.by.hasFiles }
    }

    /// For each entry of one of the rule's lists, the earlier rule that hides it. Only entries of
    /// the settings file are named.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    private static func hiders<Pattern>(
        _ rule: Settings.Access, _ list: RuleList,
        _ own: WritableKeyPath<Settings.Access, PatternList<Pattern>>,
        _ set: KeyPath<MailRule, PatternSet<Pattern>>,
        _ slot: WritableKeyPath<RuleSubject, Pattern?>
    ) -> [(entry: String?, by: Settings.Access?)] {
        var subject = RuleSubject(mayRelay: true)
        (subject.client, subject.user) = (rule.clients.firstPattern, rule.users.firstPattern)
        (subject.from, subject.to) = (rule.from.firstPattern, rule.to.firstPattern)
        let entries = rule[keyPath: own]
        guard !entries.isOpen else {
            return [(nil, list.first(near: subject) { $0.covers(rule, but: nil) }?.settings)]
        }
        var coversRest: [ObjectIdentifier: Bool] = [:]
        var found: [(entry: String?, by: Settings.Access?)] = []
        for entry in entries.entries where !entry.isException {
            subject[keyPath: slot] = entry.pattern
            let earlier = list.first(near: subject) { earlier in
                guard earlier[keyPath: set].covers(entry.pattern, of: entries) else { return false }
                let id = ObjectIdentifier(earlier)
                let isCovered = coversRest[id] ?? earlier.covers(rule, but: set)
                coversRest[id] = isCovered
                return isCovered
            }
            let isNamed = earlier != nil && entry.line == 0
            found.append((isNamed ? entry.description : nil, earlier?.settings))
            // The rule can match, and the file's other entries would not be named.
            if earlier == nil, entry.line > 0 { break }
        }
        return found
    }
}

extension MailRule {
    /// Whether each condition, except `skipped`, holds for all mail that `later` matches.
    fileprivate func covers(_ later: Settings.Access, but skipped: AnyKeyPath?) -> Bool {
        let own = self.settings
        let waysIn =
            !later.listeners.isEmpty || later.mayRelay == false
            ? [.smtp] : later.waysIn.isEmpty ? SubmissionMethod.allCases : later.waysIn
        let isAtOwnListeners =
            !later.listeners.isEmpty
            && later.listeners.allSatisfy { own.listeners.contains(where: $0.isSame) }
        guard own.table == nil, own.mayRelay == nil || own.mayRelay == later.mayRelay,
            own.waysIn.isEmpty || waysIn.allSatisfy(own.waysIn.contains),
            own.listeners.isEmpty || isAtOwnListeners
        else { return false }
        return (skipped == \MailRule.clients || self.clients.covers(later.clients))
            && (skipped == \MailRule.users || self.users.covers(later.users))
            && (skipped == \MailRule.from || self.from.covers(later.from))
            && (skipped == \MailRule.to || self.to.covers(later.to))
    }
}

extension Settings.Access {
    fileprivate var hasFiles: Bool {
        [self.clients.file, self.users.file, self.from.file, self.to.file].contains { !$0.isEmpty }
    }

    fileprivate var listsWithExceptions: [AnyHashable] {
        let lists: [AnyHashable?] = [
            self.clients.ifExcepting, self.users.ifExcepting, self.from.ifExcepting,
            self.to.ifExcepting,
        ]
        return lists.compactMap(\.self)
    }

    fileprivate var hasEntries: Bool {
        self.clients.isStated || self.users.isStated || self.from.isStated || self.to.isStated
    }
}

extension PatternList {
    fileprivate var ifExcepting: AnyHashable? {
        self.entries.contains(where: \.isException) ? AnyHashable(self) : nil
    }

    fileprivate var firstPattern: Pattern? { self.entries.first { !$0.isException }?.pattern }
}
