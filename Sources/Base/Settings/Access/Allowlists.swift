// Allowlists.swift - joins access rules that would otherwise refuse each other's exceptions.
//
// A rule that refuses all senders except "*@shop.example" is an allowlist. A second one for
// "*@blog.example" would refuse the shop's mail, and the first would refuse the blog's. Nobody
// means that, so the two act as one rule with both exceptions.
//
// Never     joins rules that make sense apart. They must have the same list and action, and differ
//           only in the exceptions of one condition. Each must have an exception of its own, and no
//           such exception may overlap with the other rule's. So a rule for "ann@shop.example"
//           still narrows the rule for "*@shop.example".
// See       Docs/Guides/Rules.md#allow-only-some-sender-domains.

extension Settings {
    /// The access rules as they are applied. Joined rules have the position and reply of the first.
    package var joinedAccess: [Access] {
        var rules: [Access] = []
        var positions: [Access: [Int]] = [:]
        var allowlists: [Int: Allowlist] = [:]
        let separators = self.relay.recipientDelimiter
        for rule in self.access {
            guard let frame = rule.withoutExceptions else {
                rules.append(rule)
                continue
            }
            var isJoined = false
            for position in positions[frame] ?? [] where !isJoined {
                var allowlist =
                    allowlists.removeValue(forKey: position)
                    ?? Allowlist(rules[position], tagSeparators: separators)
                isJoined = allowlist.join(rule, into: &rules[position])
                allowlists[position] = allowlist
            }
            guard !isJoined else { continue }
            positions[frame, default: []].append(rules.count)
            rules.append(rule)
        }
        return rules
    }
}

extension Settings.Access {
    /// What rules must share to be joined. It is nil if this rule is no allowlist.
    fileprivate var withoutExceptions: Self? {
        guard self.action == .refuse || self.action == .hold else { return nil }
        var frame = self
        frame.clients.removeExceptions()
        frame.users.removeExceptions()
        frame.from.removeExceptions()
        frame.to.removeExceptions()
        guard frame != self else { return nil }
        frame.reply = nil
        frame.place = ""
        return frame
    }
}

extension PatternList {
    /// A list with a file keeps its exceptions, because a renewed file must not change the joins.
    fileprivate mutating func removeExceptions() {
        if self.file.isEmpty { self.entries.removeAll(where: \.isException) }
    }
}

/// The indexed conditions of a rule that others may join.
private struct Allowlist {
    private var clients: IndexedList<NetworkPattern>
    private var users: IndexedList<UserPattern>
    private var from: IndexedList<AddressPattern>
    private var to: IndexedList<AddressPattern>

    init(_ rule: Settings.Access, tagSeparators: String) {
        let subject = { (pattern: AddressPattern) -> AddressPattern? in
            // "ann@*" overlaps with every domain, although neither pattern covers the other.
            if pattern.description.hasSuffix("@*") { return nil }
            // The pattern ann@shop.example also covers ann+news@shop.example.
            return pattern.address.map { AddressPattern(address: $0, tagSeparators: tagSeparators) }
                ?? pattern
        }
        self.clients = IndexedList(rule.clients) { $0 }
        self.users = IndexedList(rule.users) { $0 }
        self.from = IndexedList(rule.from, subject: subject)
        self.to = IndexedList(rule.to, subject: subject)
    }

    /// - Parameter rule: the rule from which this value was made.
    /// - Returns: false if the rules must stay apart.
    mutating func join(_ other: Settings.Access, into rule: inout Settings.Access) -> Bool {
        let differences = [
            self.clients.differs(from: other.clients), self.users.differs(from: other.users),
            self.from.differs(from: other.from), self.to.differs(from: other.to),
        ]
        guard differences.count(where: { $0 }) == 1 else { return false }
        return self.clients.join(other.clients, into: &rule.clients)
            || self.users.join(other.users, into: &rule.users)
            || self.from.join(other.from, into: &rule.from)
            || self.to.join(other.to, into: &rule.to)
    }
}

/// The entries of one condition. Thousands of lists can join it, so a join reads only the entries
/// of the joining list.
private struct IndexedList<Pattern: RulePattern> {
    typealias Entry = PatternList<Pattern>.Entry

    /// Returns what to look up for a pattern, or nil if the pattern may overlap with any other.
    private let subject: (Pattern) -> Pattern?
    private var entries: Set<Entry> = []
    private var exceptions = PatternIndex<Pattern>()
    /// The entries that have a subject, and those that have none.
    private var subjects: [(entry: Entry, subject: Pattern)] = []
    private var vague: [Entry] = []
    /// The entries that each pattern covers. It has all patterns of the shapes in `filed`.
    private var covered: [Pattern: [Entry]] = [:]
    /// For each shape, how many of `subjects` are in `covered`.
    private var filed: [Int: Int] = [:]

    init(_ list: PatternList<Pattern>, subject: @escaping (Pattern) -> Pattern?) {
        self.subject = { $0.shape == nil ? nil : subject($0) }
        self.add(list.entries)
    }

    func differs(from other: PatternList<Pattern>) -> Bool { self.entries != Set(other.entries) }

    /// Adds the other list's exceptions, if the two lists cancel each other.
    mutating func join(_ other: PatternList<Pattern>, into list: inout PatternList<Pattern>) -> Bool
    {
        let theirs = Set(other.entries)
        let added = other.entries.filter { !self.entries.contains($0) }
        guard !added.isEmpty, !self.entries.isSubset(of: theirs),
            self.vague.allSatisfy(theirs.contains)
        else { return false }
        for entry in added {
            guard let subject = self.subject(entry.pattern), self.exceptions.first(subject) == nil
            else { return false }
        }
        for entry in other.entries where entry.isException {
            guard self.coveredEntries(by: entry.pattern).allSatisfy(theirs.contains) else {
                return false
            }
        }
        self.add(added)
        list.entries += added
        return true
    }

    private mutating func add(_ new: [Entry]) {
        for entry in new where self.entries.insert(entry).inserted {
            if entry.isException { self.exceptions.add(entry.pattern, rule: 0) }
            if let subject = self.subject(entry.pattern) {
                self.subjects.append((entry, subject))
            } else {
                self.vague.append(entry)
            }
        }
    }

    private mutating func coveredEntries(by pattern: Pattern) -> [Entry] {
        guard let shape = pattern.shape else {
            return self.subjects.filter { pattern.covers($0.subject) }.map(\.entry)
        }
        for (entry, subject) in self.subjects[(self.filed[shape] ?? 0)...] {
            subject.widened(to: shape) { self.covered[$0, default: []].append(entry) }
        }
        self.filed[shape] = self.subjects.count
        return self.covered[pattern] ?? []
    }
}
