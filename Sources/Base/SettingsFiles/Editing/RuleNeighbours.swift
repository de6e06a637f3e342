// RuleNeighbours.swift - finds the stored rules whose order can matter to an added rule.
//
// `RuleScope` compares two rules. To add thousands of rules to thousands of others, it must not
// compare all pairs. Two rules have no mail in common if both have the same condition, and no entry
// of one includes an entry of the other. For example, the routes for a.example and b.example need
// no comparison. An index of that condition's entries leaves such pairs out.

import Settings

struct RuleNeighbours {
    /// The entries of each condition by which a rule can be told from others.
    typealias Conditions = [String: Set<String>]

    /// Finds the rules that have an entry which includes a given entry.
    private struct Index {
        private var texts: [String: [Int]] = [:]
        private var addresses = PatternIndex<AddressPattern>()
        private var networks = PatternIndex<NetworkPattern>()

        mutating func add(_ entry: Entry, rule: Int) {
            self.texts[entry.text, default: []].append(rule)
            if let address = entry.address { self.addresses.add(address, rule: rule) }
            if let network = entry.network { self.networks.add(network, rule: rule) }
        }

        func rules(including entry: Entry) -> [Int] {
            var found = self.texts[entry.text] ?? []
            // A lookup that wants no rule is offered all of them.
            func note(_ rule: Int) -> Bool {
                found.append(rule)
                return false
            }
            if let address = entry.address { _ = self.addresses.first(address, where: note) }
            if let network = entry.network { _ = self.networks.first(network, where: note) }
            return found
        }
    }

    private struct Entry {
        let text: String
        let address: AddressPattern?
        let network: NetworkPattern?

        init(_ text: String) {
            self.text = text
            // The text need not be an address.
            self.address = try? AddressPattern(parsing: text)
            // The text need not be a network.
            self.network = try? NetworkPattern(parsing: text)
        }
    }

    private let all: [Int]
    /// For each added rule, the condition by which it is looked up.
    private let keys: [String?]
    /// For each added rule, the stored rules with an entry that is related to one of its own.
    private var related: [Set<Int>]
    /// For each condition, the stored rules that lack it.
    private var lacking: [String: [Int]] = [:]

    init(of added: [Conditions], among stored: [Conditions]) {
        var entries: Conditions = [:]
        for conditions in stored {
            for (key, texts) in conditions { entries[key, default: []].formUnion(texts) }
        }
        // The condition with the most different entries separates the stored rules best.
        let keys: [String?] = added.map { conditions in
            conditions.keys.sorted().max { entries[$0]?.count ?? 0 < entries[$1]?.count ?? 0 }
        }
        self.all = Array(stored.indices)
        self.keys = keys
        self.related = added.map { _ in [] }
        for key in Set(keys.compactMap(\.self)) {
            self.lacking[key] = stored.indices.filter { stored[$0][key] == nil }
            self.relate(
                added.indices.map { keys[$0] == key ? added[$0][key] ?? [] : [] },
                to: stored.map { $0[key] ?? [] })
        }
    }

    /// Returns the positions of stored rules, in ascending order.
    func stored(near rule: Int) -> [Int] {
        guard let key = self.keys[rule] else { return self.all }
        return ((self.lacking[key] ?? []) + self.related[rule]).sorted()
    }

    private mutating func relate(_ added: [Set<String>], to stored: [Set<String>]) {
        let addedEntries: [[Entry]] = added.map { $0.map(Entry.init) }
        var addedIndex = Index()
        var storedIndex = Index()
        for (rule, entries) in addedEntries.enumerated() {
            for entry in entries { addedIndex.add(entry, rule: rule) }
        }
        for (position, texts) in stored.enumerated() {
            for entry in texts.map(Entry.init) {
                storedIndex.add(entry, rule: position)
                for rule in addedIndex.rules(including: entry) {
                    self.related[rule].insert(position)
                }
            }
        }
        for (rule, entries) in addedEntries.enumerated() {
            for entry in entries {
                self.related[rule].formUnion(storedIndex.rules(including: entry))
            }
        }
    }
}
