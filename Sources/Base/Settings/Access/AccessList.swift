// AccessList.swift - finds the first access rule that matches a recipient, without trying all
// rules.
//
// Access rules are checked for every recipient, and there can be very many. A rule has up to four
// lists of patterns: clients, users, senders and recipients. All its lists must match, so it is
// enough to file the rule under one list, in a `PatternIndex`. `append` chooses the list whose
// entries the fewest earlier rules share. A lookup tries only the rules that are filed under the
// message's own client, user, sender or recipient.
//
// For example, 100,000 rules have the same client, and each has a different sender. They are filed
// by sender, so a lookup tries one rule.
//
// A rule cannot be filed under a list that is empty, has only exceptions, or has more than 20,000
// entries. A rule without any other list is a candidate in every lookup.
//
// See       Docs/Internals/Reception.md#access-rules.

package import Primitives

/// The subject holds the facts about one recipient that a rule can test.
package struct AccessSubject: Sendable {
    /// The client is nil if a load balancer hides its address.
    package var client: NetworkPattern?
    package var user: UserPattern?
    package var from: AddressPattern?
    package var to: AddressPattern?
    package var wayIn: SubmissionMethod
    package var listener: Endpoint?
    package var mayRelay: Bool

    package init(wayIn: SubmissionMethod, mayRelay: Bool) {
        (self.wayIn, self.mayRelay) = (wayIn, mayRelay)
    }
}

package final class AccessRule: Sendable {
    package let settings: Settings.Access
    package let usesTable: Bool
    let clients: PatternSet<NetworkPattern>
    let users: PatternSet<UserPattern>
    let from: PatternSet<AddressPattern>
    let to: PatternSet<AddressPattern>

    package init(_ settings: Settings.Access) {
        self.settings = settings
        self.usesTable = settings.table != nil
        (self.clients, self.users) = (PatternSet(settings.clients), PatternSet(settings.users))
        (self.from, self.to) = (PatternSet(settings.from), PatternSet(settings.to))
    }

    func matches(_ subject: AccessSubject) -> Bool {
        guard self.settings.mayRelay ?? subject.mayRelay == subject.mayRelay,
            self.settings.waysIn.isEmpty || self.settings.waysIn.contains(subject.wayIn),
            self.settings.listeners.isEmpty
                || self.settings.listeners.contains(where: {
                    subject.listener?.isSame(as: $0) == true
                })
        else { return false }
        return self.clients.contains(subject.client) && self.users.contains(subject.user)
            && self.from.contains(subject.from) && self.to.contains(subject.to)
    }

    /// "posthouse.toml:12", and the lines of its files that have matched: "…, blocked.txt:17".
    package func place(for subject: AccessSubject) -> String {
        let lines = [
            self.clients.place(of: subject.client), self.users.place(of: subject.user),
            self.from.place(of: subject.from), self.to.place(of: subject.to),
        ]
        return ([self.settings.place] + lines.compactMap { $0 }).joined(separator: ", ")
    }
}

package struct AccessList: Sendable {
    /// A longer list has an index of its own anyway, and there cannot be many of them.
    private static let filedEntriesMax = 20_000

    package private(set) var rules: [AccessRule] = []
    private var clients = PatternIndex<NetworkPattern>()
    private var users = PatternIndex<UserPattern>()
    private var from = PatternIndex<AddressPattern>()
    private var to = PatternIndex<AddressPattern>()
    /// These rules are in no index.
    private var others: [Int] = []

    package init() {}

    /// Files it under the list whose entries the fewest earlier rules share. So 100,000 rules for
    /// one client, each with another sender, are found by the sender.
    package mutating func append(_ rule: AccessRule) {
        let (number, settings) = (self.rules.count, rule.settings)
        self.rules.append(rule)
        let crowds = [
            Self.crowd(settings.from, in: self.from), Self.crowd(settings.to, in: self.to),
            Self.crowd(settings.users, in: self.users),
            Self.crowd(settings.clients, in: self.clients),
        ]
        guard let least = crowds.compactMap({ $0 }).min() else { return self.others.append(number) }
        switch crowds.firstIndex(of: least) {
        case 0: Self.file(settings.from, in: &self.from, number)
        case 1: Self.file(settings.to, in: &self.to, number)
        case 2: Self.file(settings.users, in: &self.users, number)
        case _: Self.file(settings.clients, in: &self.clients, number)
        }
    }

    /// Returns how many rules share the list's most used entry, or nil if no rule can be filed
    /// under this list.
    private static func crowd<Pattern>(
        _ list: PatternList<Pattern>, in index: PatternIndex<Pattern>
    ) -> Int? {
        guard !list.isOpen, list.entries.count <= Self.filedEntriesMax else { return nil }
        return list.entries.reduce(0) { max($0, $1.isException ? 0 : index.crowd(at: $1.pattern)) }
    }

    private static func file<Pattern>(
        _ list: PatternList<Pattern>, in index: inout PatternIndex<Pattern>, _ number: Int
    ) {
        for entry in list.entries where !entry.isException {
            index.add(entry.pattern, rule: number)
        }
    }

    /// - Parameter hasRow: is asked about each rule with a table whose other conditions hold. Each
    ///   rule that it is asked about comes before all rules that have matched so far.
    package func first(
        _ subject: AccessSubject, hasRow: (AccessRule) -> Bool = { _ in false }
    ) -> AccessRule? {
        self.first(near: subject) { $0.matches(subject) && (!$0.usesTable || hasRow($0)) }
    }

    /// The first rule that `isWanted`, among those that are filed under the subject or nothing.
    func first(near subject: AccessSubject, where isWanted: (AccessRule) -> Bool) -> AccessRule? {
        var best = self.rules.count
        func search<Pattern>(_ index: PatternIndex<Pattern>, _ pattern: Pattern?) {
            guard let pattern, !index.isEmpty else { return }
            best = index.first(pattern, below: best) { isWanted(self.rules[$0]) } ?? best
        }
        search(self.from, subject.from)
        search(self.to, subject.to)
        search(self.users, subject.user)
        search(self.clients, subject.client)
        for number in self.others {
            guard number < best else { break }
            if isWanted(self.rules[number]) { best = number }
        }
        return best < self.rules.count ? self.rules[best] : nil
    }
}
