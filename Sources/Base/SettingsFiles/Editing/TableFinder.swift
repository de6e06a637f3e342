// TableFinder.swift - finds the stored table that a table of a fragment updates.
//
// A fragment and the settings can each have thousands of tables, which is too many to compare in
// pairs. So each stored table is filed under the values by which `isSame` can recognize it, and
// only the tables under the new table's values are compared.

import Settings

struct TableFinder {
    /// The keys of a table with their values, each in its standard spelling.
    private typealias Values = [String: String]

    private let name: String
    private let catalogue: CatalogueIndex
    private(set) var tables: [RawNode]
    private var positions: [Values: [Int]] = [:]

    /// - Parameter name: of the repeated table, such as "route".
    init(_ tables: [RawNode], name: String, _ catalogue: CatalogueIndex) {
        self.name = name
        self.catalogue = catalogue
        self.tables = tables
        for index in tables.indices { self.file(index) }
    }

    /// Returns the position of the first table that `table` updates.
    func position(of table: RawNode) -> Int? {
        let candidates = self.labels(of: table, isStored: false).flatMap {
            self.positions[$0] ?? []
        }
        return candidates.sorted().first { self.isSame(self.tables[$0], table) }
    }

    mutating func replace(at index: Int, with table: RawNode) {
        guard table != self.tables[index] else { return }
        self.tables[index] = table
        // The old labels may stay, because each candidate is compared.
        self.file(index)
    }

    private mutating func file(_ index: Int) {
        for label in self.labels(of: self.tables[index], isStored: true) {
            self.positions[label, default: []].append(index)
        }
    }

    private func identity(of table: RawNode) -> [String] {
        self.catalogue.sections[self.name]?.identity(of: table) ?? []
    }

    /// Two tables share a label if `isSame` holds for them.
    private func labels(of table: RawNode, isStored: Bool) -> [Values] {
        // A listener can replace one with another address, and there are few listeners.
        guard self.name != "listener" else { return [[:]] }
        var values: Values = [:]
        for entry in table.entries {
            guard let key = self.catalogue.keys["\(self.name).\(entry.key)"] else { continue }
            let value = Self.comparable(entry.value, of: key)
            // A value that the key refuses has no other spelling.
            values[entry.key] = (try? key.spell(value)) ?? value.toml
        }
        let keys = self.identity(of: table)
        let identity = values.filter { keys.contains($0.key) }
        var labels: [Values] = [identity.isEmpty ? values : identity]
        if self.name == "route", let name = values["name"] { labels.append(["name": name]) }
        guard self.name == "access" else { return labels }
        // A rule that extends an allowlist has the first exception of that list, among others.
        for entry in table.entries {
            let exceptions = entry.value.elements.map(\.toml).filter { $0.hasPrefix("\"!") }
            for exception in exceptions.prefix(isStored ? 1 : exceptions.count) {
                var label = values
                label["reply"] = nil
                label[entry.key] = exception
                labels.append(label)
            }
        }
        return labels
    }

    private func isSame(_ present: RawNode, _ table: RawNode) -> Bool {
        if self.name == "route", present["name"] != nil, table["name"] != nil {
            return self.agree(present, table, on: "name")
        }
        if self.name == "listener", Self.widens(table, present) { return true }
        if self.name == "access", self.extends(table, present) { return true }
        let identity = self.identity(of: table)
        let isStated = identity.contains { table[$0] != nil }
        let keys = isStated ? identity : self.catalogue.memberNames(present, table, at: self.name)
        return keys.allSatisfy { self.agree(present, table, on: $0) }
    }

    /// A listener on all addresses replaces the plain loopback listener on its port, with which it
    /// would collide. Options that were meant for loopback must not reach other clients this way.
    private static func widens(_ listener: RawNode, _ present: RawNode) -> Bool {
        guard case .text(let address)? = listener["address"], address.hasPrefix("0.0.0.0:"),
            present.entries.allSatisfy({ $0.key == "address" || $0.key == "plain_auth_clients" })
        else { return false }
        return present["address"] == .text(address.replacing("0.0.0.0", with: "127.0.0.1"))
    }

    /// Whether a rule repeats an allowlist with more exceptions. If both stayed, the stored rule
    /// would refuse the added entries.
    private func extends(_ rule: RawNode, _ present: RawNode) -> Bool {
        let changed = self.catalogue.memberNames(present, rule, at: "access").filter {
            $0 != "reply" && !self.agree(present, rule, on: $0)
        }
        guard changed.count == 1, rule["do"] == .text("refuse") || rule["do"] == .text("hold"),
            let old = present[changed[0]]?.elements, let new = rule[changed[0]]?.elements
        else { return false }
        return !old.isEmpty && Set(old).isSubset(of: new)
            && new.allSatisfy { $0.toml.hasPrefix("\"!") }
    }

    /// Whether two tables have the same value for a key.
    private func agree(_ one: RawNode, _ other: RawNode, on key: String) -> Bool {
        let name = "\(self.name).\(key)"
        let described = self.catalogue.keys[name]
        return self.catalogue.areSame(
            one[key].map { Self.comparable($0, of: described) },
            other[key].map { Self.comparable($0, of: described) }, at: name)
    }

    /// A stored file counts as its path.
    private static func comparable(_ value: RawNode, of key: SectionText.KeyText?) -> RawNode {
        guard key?.content == .file, case .text(let path) = value else { return value }
        return .text(String(path.trimmingPrefix("cluster:")))
    }
}
