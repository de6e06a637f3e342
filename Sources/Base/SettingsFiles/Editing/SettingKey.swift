// SettingKey.swift - the name of a setting on the command line, and the value that is typed for it.
//
// Examples  `delivery.expire`; `sso.roles.helpdesk`, a member of a key's table; `route.via`, if
//           there is one route; `route[2].via`, by position; `route["*"].via` or `route[*].via`, by
//           the table's first value, which is how a difference names the table.

import Primitives
import Settings

package struct SettingKey {
    package struct Fault: Error, Equatable {
        package enum Kind: Sendable { case unknownKey, noSuchTable, badValue }

        package var kind: Kind
        package var message: String
    }

    /// One part of the name, with the text between its brackets.
    private struct Part {
        var name = ""
        var selector: String?

        /// Counts from 1.
        var position: Int? { self.selector.flatMap { Int($0) } }
    }

    package static let remedyOfMachine =
        "set it in that node's own file, usually /etc/posthouse/posthouse.toml, and reload or "
        + "restart the node"

    package private(set) var typed: String
    private var tables: [(part: Part, section: SectionText)] = []
    /// The setting that the key refers to, or nil if the key refers to a whole table.
    private(set) var setting: SectionText.KeyText?
    /// A member of the setting's value, such as a group of `sso.roles`.
    package private(set) var member: String?
    /// The name stands for one repeated table, although it may have no brackets.
    private var choosesOne = false

    package init(_ typed: String) throws(Fault) {
        self.typed = typed
        let catalogue = CatalogueIndex()
        var parts = Self.parts(of: typed)[...]
        while let part = parts.first, let section = catalogue.sections[self.child(part.name)] {
            self.tables.append((part, section))
            parts.removeFirst()
        }
        if let part = parts.popFirst() {
            self.setting = catalogue.keys[self.child(part.name)]
            guard self.setting != nil else { throw self.unknown(part.name, catalogue) }
            if !parts.isEmpty { self.member = parts.map(\.name).joined(separator: ".") }
            guard part.selector == nil, self.member == nil || self.kind.hasPrefix("table") else {
                throw Fault(
                    kind: .unknownKey,
                    message: "\(self.name) can be read and changed only as a whole")
            }
        }
        if let single = self.tables.first(where: { $0.part.selector != nil && !$0.section.isArray })
        {
            throw Fault(
                kind: .unknownKey,
                message: "there is only one \(single.section.header); leave out the brackets")
        }
    }

    /// The name without brackets and without a member, such as "route.via".
    package var name: String { self.setting.map { self.child($0.name) } ?? self.sectionName }

    package var isSecret: Bool { self.setting?.content == .secret }

    package var isTable: Bool { self.setting == nil }

    /// Whether `config add` extends the setting's list instead of replacing it.
    package var isAdditive: Bool { self.setting?.isAdditive == true }

    package var isOfMachine: Bool { self.setting?.owner == .machine }

    /// Whether the name chooses a table by its position, which another change can shift.
    package var isPositional: Bool { self.tables.contains { $0.part.position != nil } }

    /// Whether the name stands for a single table, or for all tables of a repeated one.
    package var isWholeSection: Bool {
        self.setting == nil && self.tables.last?.part.selector == nil && !self.choosesOne
    }

    /// Whether all nodes have one value, so that no node's file can override a stored one.
    package var isShared: Bool {
        (self.setting?.owner ?? self.tables.first?.section.owner) == .cluster
    }

    /// The outermost table or tables of the name, such as all routes for `route[2].via`.
    package var section: SettingKey {
        var key = self
        key.tables = self.tables.prefix(1).map { (Part(name: $0.part.name), $0.section) }
        key.setting = nil
        key.member = nil
        key.typed = key.sectionName
        return key
    }

    /// The one repeated table that the name chooses, such as `route[2]` for `route[2].via`.
    package var chosenTable: SettingKey? {
        guard let first = self.tables.first, first.section.isArray,
            self.tables.count > 1 || !self.isWholeSection
        else { return nil }
        var key = self.section
        // A name without brackets chooses the only table.
        key.tables[0].part = first.part
        key.choosesOne = true
        key.typed += first.part.selector.map { "[\($0)]" } ?? ""
        return key
    }

    /// Returns the same name for the outermost table at a position, which counts from 1.
    package func choosing(position: Int) -> SettingKey {
        var key = self
        key.tables[0].part.selector = "\(position)"
        let rest = self.typed.drop { $0 != "]" && $0 != "." }.drop { $0 == "]" }
        key.typed = "\(key.tables[0].part.name)[\(position)]\(rest)"
        return key
    }

    /// The default as TOML. Nil for a table, and for a key that must be given.
    package var preset: String? { self.setting?.preset }

    private var sectionName: String { self.tables.last?.section.name ?? "" }

    private var kind: String { self.setting?.kind ?? "" }

    private func child(_ name: String) -> String {
        self.tables.isEmpty ? name : "\(self.sectionName).\(name)"
    }

    private static func parts(of typed: String) -> [Part] {
        var parts = [Part()]
        var depth = 0
        var isQuoted = false
        for character in typed {
            let last = parts.count - 1
            if character == "\"" { isQuoted.toggle() }
            if character == "]", !isQuoted { depth -= 1 }
            if depth > 0 {
                parts[last].selector?.append(character)
            } else if character == ".", !isQuoted {
                parts.append(Part())
            } else if character == "[", !isQuoted {
                parts[last].selector = ""
            } else if character != "\"", character != "]" {
                parts[last].name.append(character)
            }
            if character == "[", !isQuoted { depth += 1 }
        }
        return parts
    }

    private func unknown(_ name: String, _ catalogue: CatalogueIndex) -> Fault {
        let own = self.tables.last?.section.keys.map(\.name) ?? catalogue.sectionNames
        let elsewhere = catalogue.keys.keys.filter { $0.hasSuffix(".\(name)") }.sorted()
        var guesses = nearest(name, among: own).map { [self.child($0)] } ?? []
        if !elsewhere.isEmpty { guesses = elsewhere }
        let advice =
            guesses.isEmpty
            ? "choose from \(own.joined(separator: ", "))"
            : "did you mean \(guesses.joined(separator: " or "))?"
        let remedy = StoredNames.remedy(for: self.typed) ?? advice
        return Fault(kind: .unknownKey, message: "there is no setting \(self.typed); \(remedy)")
    }

    var faultOfTable: Fault {
        let example = self.tables.last?.section.keys.first?.name ?? ""
        return Fault(
            kind: .unknownKey,
            message: "\(self.typed) is a table; name one of its keys, such as "
                + "\(self.typed).\(example), or add a table with posthouse config add FILE")
    }

    // MARK: Finding the place

    func path(in values: RawNode) throws(Fault) -> [PathStep] {
        var path: [PathStep] = []
        for (depth, table) in self.tables.enumerated() {
            path.append(.key(table.part.name))
            let isWhole = self.isWholeSection && depth == self.tables.count - 1
            guard table.section.isArray, !isWhole else { continue }
            let labels = (values[path]?.elements ?? []).map { element in
                let first = table.section.keys.lazy.compactMap { element[$0.name] }.first
                return (first?.elements.first ?? first)?.toml ?? ""
            }
            path.append(.index(try Self.choose(table.part, of: table.section, among: labels)))
        }
        return path + [self.setting?.name, self.member].compactMap { $0.map(PathStep.key) }
    }

    private static func choose(
        _ part: Part, of section: SectionText, among labels: [String]
    ) throws(Fault) -> Int {
        let found = labels.indices.filter { index in
            if let position = part.position { return position == index + 1 }
            return part.selector.map { Self.bare($0) == Self.bare(labels[index]) } ?? true
        }
        if found.count == 1 { return found[0] }
        guard !labels.isEmpty else {
            throw Fault(
                kind: .noSuchTable,
                message: "the settings have no \(section.header); add one with posthouse config "
                    + "add FILE")
        }
        let choices = (found.isEmpty ? Array(labels.indices) : found).prefix(10)
            .map { "\(part.name)[\($0 + 1)] for \(labels[$0])" }
        let what = found.isEmpty ? "no \(section.header) matches" : "\(found.count) tables match"
        throw Fault(
            kind: found.isEmpty ? .noSuchTable : .unknownKey,
            message: "\(what); write \(choices.joined(separator: ", or "))")
    }

    private static func bare(_ label: String) -> String {
        label.filter { $0 != "\"" && $0 != "'" }.lowercased()
    }

    /// Chooses among the keys of `config show --effective`, such as `route["*"].via`.
    ///
    /// - Returns: the positions of the keys that this name stands for. The result is empty for a
    ///   key that a repeated table does not state.
    package func select(from keys: [String]) throws(Fault) -> [Int] {
        let all = keys.map { Self.parts(of: StoredNames.current($0)) }
        var chosen = Array(keys.indices)
        for (depth, table) in self.tables.enumerated() {
            // The second table with one label has "#2" after its brackets.
            chosen = chosen.filter {
                all[$0].count > depth && all[$0][depth].name.prefix { $0 != "#" } == table.part.name
            }
            let isWhole = self.isWholeSection && depth == self.tables.count - 1
            guard table.section.isArray, !isWhole else { continue }
            let identity = { (index: Int) in
                [all[index][depth].selector ?? "", all[index][depth].name]
            }
            let tables = chosen.map(identity).withoutDuplicates
            let index = try Self.choose(table.part, of: table.section, among: tables.map { $0[0] })
            chosen = chosen.filter { identity($0) == tables[index] }
        }
        guard let setting else { return chosen }
        return chosen.filter { all[$0].dropFirst(self.tables.count).map(\.name) == [setting.name] }
    }

    /// Returns where each of the outermost repeated tables begins among those keys.
    package func firstKeysOfTables(in keys: [String]) -> [Int] {
        var seen: Set<[String]> = []
        return keys.indices.filter { index in
            let part = Self.parts(of: StoredNames.current(keys[index]))[0]
            return String(part.name.prefix { $0 != "#" }) == self.tables.first?.part.name
                && seen.insert([part.selector ?? "", part.name]).inserted
        }
    }

    // MARK: Values

    /// The setting's value, or its member, as a script wants it: a string has no quotes. Returns
    /// nil if the value lacks the member.
    package func plainText(ofValue toml: String) -> String? {
        guard var node = RawNode(toml: toml) else { return toml }
        if let member {
            guard let value = node[member] else { return nil }
            node = value
        }
        if case .text(let text) = node { return text }
        return node.toml
    }

    /// Returns the first interpretation of the typed text that is valid for the setting.
    func value(typed: String) throws(Fault) -> RawNode {
        guard let setting else { throw self.faultOfTable }
        let asTOML = self.isSecret ? nil : RawNode(toml: typed)
        var readings = [asTOML, .text(typed)].compactMap(\.self)
        let words = typed.split { $0 == "," || $0.isWhitespace }.map { RawNode.text(String($0)) }
        // An empty word usually comes from an unset shell variable, so an empty list is `[]`.
        if !self.isSecret, !words.isEmpty, asTOML?.elements.isEmpty != false, typed != "[]" {
            let inBrackets = typed.hasPrefix("[") && typed.hasSuffix("]")
            let inner = typed.dropFirst().dropLast().split { $0 == "," || $0.isWhitespace }
            let list = RawNode.list(inBrackets ? inner.map { .text(String($0)) } : words)
            let isQuoted = if case .text = asTOML { true } else { false }
            readings.append(isQuoted ? .list(readings.prefix(1).map(\.self)) : list)
        }
        var faults: [ValueFault] = []
        for reading in readings {
            do {
                _ = try setting.spell(
                    self.member.map { .table([.init(key: $0, value: reading)]) } ?? reading)
                return reading
            } catch {
                faults.append(error)
            }
        }
        // The most helpful fault is that of a reading with the right type.
        let fault = faults.first { !$0.what.hasPrefix("expected ") } ?? faults[0]
        let isSecret = setting.content.resolved(for: .text(typed)) == .secret
        let what = isSecret ? fault.whatWithoutValue : fault.what
        throw Fault(kind: .badValue, message: "\(self.name): \(what); \(fault.remedy)")
    }
}
