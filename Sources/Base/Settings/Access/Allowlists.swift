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
        for rule in self.access {
            guard let frame = rule.withoutExceptions else {
                rules.append(rule)
                continue
            }
            var isJoined = false
            for position in positions[frame] ?? [] where !isJoined {
                isJoined = rules[position].join(rule, tagSeparators: self.relay.recipientDelimiter)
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

    /// - Returns: false if the rules must stay apart.
    fileprivate mutating func join(_ other: Self, tagSeparators: String) -> Bool {
        let differences = [
            self.clients.differs(from: other.clients), self.users.differs(from: other.users),
            self.from.differs(from: other.from), self.to.differs(from: other.to),
        ]
        guard differences.count(where: { $0 }) == 1 else { return false }
        // "ann@*" overlaps with every domain, although neither pattern covers the other.
        let spansDomains = { (pattern: AddressPattern) in pattern.description.hasSuffix("@*") }
        // The pattern ann@shop.example also covers ann+news@shop.example.
        let subject = { (pattern: AddressPattern) -> AddressPattern? in
            if spansDomains(pattern) { return nil }
            return pattern.address.map { AddressPattern(address: $0, tagSeparators: tagSeparators) }
                ?? pattern
        }
        return self.clients.join(other.clients) { $0 } || self.users.join(other.users) { $0 }
            || self.from.join(other.from, subject: subject)
            || self.to.join(other.to, subject: subject)
    }
}

extension PatternList {
    /// A list with a file keeps its exceptions, because a renewed file must not change the joins.
    fileprivate mutating func removeExceptions() {
        if self.file.isEmpty { self.entries.removeAll(where: \.isException) }
    }

    fileprivate func differs(from other: Self) -> Bool { Set(self.entries) != Set(other.entries) }

    /// Adds the other list's exceptions, if the two lists cancel each other.
    ///
    /// - Parameter subject: what to look up in the other list, or nil if it may overlap with any.
    fileprivate mutating func join(_ other: Self, subject: (Pattern) -> Pattern?) -> Bool {
        let (own, theirs) = (Set(self.entries), Set(other.entries))
        let added = other.entries.filter { !own.contains($0) }
        let sides = [(added, self), (self.entries.filter { !theirs.contains($0) }, other)]
        for (entries, list) in sides {
            let set = PatternSet(list)
            let overlaps = entries.contains { entry in
                guard entry.pattern.shape != nil, let own = subject(entry.pattern) else {
                    return true
                }
                return set.entry(for: own, isException: true) != nil
            }
            if entries.isEmpty || overlaps { return false }
        }
        self.entries += added
        return true
    }
}
