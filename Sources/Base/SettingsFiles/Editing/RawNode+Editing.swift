// RawNode+Editing.swift - reads and replaces the parts of a document's tree of values.

import Settings

/// One step on the way from a document's root to one of its values.
enum PathStep: Hashable {
    case key(String)
    /// A position in a list, counted from 0.
    case index(Int)

    var key: String? { if case .key(let key) = self { key } else { nil } }
}

extension [PathStep] {
    /// The name by which the catalogue knows this place, such as "route.via".
    var name: String { self.compactMap(\.key).joined(separator: ".") }

    /// The keys as a TOML header or a dotted key spells them.
    var toml: String { self.compactMap(\.key).map(RawNode.toml(key:)).joined(separator: ".") }
}

extension RawNode {
    var entries: [Entry] { if case .table(let entries) = self { entries } else { [] } }

    var elements: [RawNode] { if case .list(let nodes) = self { nodes } else { [] } }

    /// Reads one value, such as `["a", "b"]`. Returns nil if the text is not exactly one value.
    init?(toml: String) {
        // A text that is not TOML is an ordinary case: the caller reads it as a string.
        guard let entries = try? Self.document("v = \(toml)"), entries.count == 1 else {
            return nil
        }
        self = entries[0].value
    }

    /// Assigning nil removes the member.
    subscript(key: String) -> RawNode? {
        get { self.entries.first { $0.key == key }?.value }
        set {
            var entries = self.entries.filter { $0.key != key }
            if let newValue { entries.append(Entry(key: key, value: newValue)) }
            self = .table(entries.sorted { $0.key < $1.key })
        }
    }

    /// Assigning a value creates the tables that lead to it. Assigning nil removes the value.
    subscript(path: [PathStep]) -> RawNode? {
        get {
            path.reduce(Optional(self)) { node, step in
                switch step {
                case .key(let key): node?[key]
                case .index(let index): node?.elements.dropFirst(index).first
                }
            }
        }
        set {
            guard let step = path.first else { return }
            var child = newValue
            if path.count > 1 {
                child = self[[step]] ?? .table([])
                child?[Array(path.dropFirst())] = newValue
                // A table or a repeated table ends with its last member.
                if step.key != nil, child == .table([]) || child == .list([]) { child = nil }
            }
            switch step {
            case .key(let key): self[key] = child
            case .index(let index):
                var elements = self.elements
                elements.replaceSubrange(index...index, with: child.map { [$0] } ?? [])
                self = .list(elements)
            }
        }
    }

}

/// The catalogue's tables and keys by their names.
struct CatalogueIndex {
    static let shared = CatalogueIndex()

    private(set) var sections: [String: SectionText] = [:]
    private(set) var keys: [String: SectionText.KeyText] = [:]
    let sectionNames: [String]

    init() {
        let all = Catalogue.all
        self.sectionNames = all.map(\.name)
        for section in all {
            self.sections[section.name] = section
            for key in section.keys { self.keys["\(section.name).\(key.name)"] = key }
        }
    }

    /// Whether two values at the place `name` mean the same, such as "60s" and "1m". An empty
    /// table means the same as no table.
    func areSame(_ old: RawNode?, _ new: RawNode?, at name: String) -> Bool {
        if old == new { return true }
        if let key = self.keys[name] {
            // A value that the key refuses has no other spelling. The reader reports the value.
            let spelled = [old, new].compactMap { $0.flatMap { try? key.spell($0) } }
            return spelled.count == 2 && spelled[0] == spelled[1]
        }
        guard name.isEmpty || self.sections[name] != nil else { return false }
        if case .list = old ?? new {
            let (before, after) = (old?.elements ?? [], new?.elements ?? [])
            return before.count == after.count
                && zip(before, after).allSatisfy { self.areSame($0, $1, at: name) }
        }
        return self.memberNames(old, new, at: name).allSatisfy { key in
            self.areSame(old?[key], new?[key], at: name.isEmpty ? key : "\(name).\(key)")
        }
    }

    /// The keys of both tables, in the order of the reference.
    func memberNames(_ old: RawNode?, _ new: RawNode?, at name: String) -> [String] {
        let present = Set(((old?.entries ?? []) + (new?.entries ?? [])).map(\.key))
        let known = name.isEmpty ? self.sectionNames : self.sections[name]?.keys.map(\.name) ?? []
        return known.filter(present.contains) + present.subtracting(known).sorted()
    }
}
