// PartEntry.swift - the smallest piece of a settings file that is compared by itself.
//
// An entry is one key of a single table, one table of a repeated one, or one element of a list to
// which several files may add. Such a list also has an entry with no element, because an empty
// `relay.allow` does not mean the same as none.
//
// An entry has its value as it was written, with its passwords. Only `Reading` checks the value.

import Primitives
import Settings

struct PartEntry: Hashable, Sendable {
    enum Kind: Hashable {
        case key(String)
        case table
        /// A value at the top level that has the wrong shape. The reader reports it.
        case malformed
    }

    /// Two entries with the same identity are two values of one thing, such as one route.
    struct Identity: Hashable {
        fileprivate let setting: String
        fileprivate let values: [RawNode?]
    }

    /// The name of its table, such as "relay" or "route".
    let section: String
    let kind: Kind
    let value: RawNode
    /// The line of each of `value.paths`. An entry that moves to another line has not changed.
    let lines: [Int]
    /// The files that the entry names, each with its key, such as "route.password_file".
    private(set) var namedFiles: [(key: String, path: String)] = []

    init(section: String, kind: Kind, value: RawNode, lines: [Int]) {
        self.section = section
        self.kind = kind
        self.value = value
        self.lines = lines
        var found: [(key: String, path: String)] = []
        _ = value.replacingHeldTexts(at: self.setting) { key, content, text in
            if content == .file { found.append((key, text)) }
            return text
        }
        self.namedFiles = found
    }

    /// Such as "relay.allow" or "route".
    var setting: String {
        if case .key(let key) = self.kind { "\(self.section).\(key)" } else { self.section }
    }

    var line: Int { self.lines.first ?? 0 }

    var isOfAdditiveList: Bool { CatalogueIndex.shared.keys[self.setting]?.isAdditive == true }

    /// Whether all nodes have one value. An unknown name counts as shared, unless its table
    /// describes only the machine.
    var isShared: Bool {
        guard let section = CatalogueIndex.shared.sections[self.section] else { return true }
        if section.isArray { return section.owner == .cluster }
        if let key = CatalogueIndex.shared.keys[self.setting] { return key.owner == .cluster }
        return section.keys.contains { $0.owner == .cluster }
    }

    var identity: Identity {
        var values: [RawNode?] = [self.value]
        if self.kind != .table {
            if !self.isOfAdditiveList { values = [] }
        } else if let section = CatalogueIndex.shared.sections[self.section],
            let keys = section.identifyingKeys(of: self.value)
        {
            values = keys.map { self.value[$0] }
        }
        return Identity(setting: self.setting, values: values)
    }

    func replacingPaths(_ replace: (_ key: String, _ path: String) -> String) -> PartEntry {
        guard !self.namedFiles.isEmpty else { return self }
        let value = self.value.replacingHeldTexts(at: self.setting) { key, content, text in
            content == .file ? replace(key, text) : text
        }
        return Self(section: self.section, kind: self.kind, value: value, lines: self.lines)
    }

    /// Equal for entries that differ only in the paths of their files.
    var shape: PartEntry { self.replacingPaths { _, _ in "-" } }

    /// Compares two entries of one identity, whatever their spelling.
    func meansSame(as other: PartEntry) -> Bool {
        CatalogueIndex.shared.areSame(self.value, other.value, at: self.setting)
    }

    static func == (a: PartEntry, b: PartEntry) -> Bool {
        a.section == b.section && a.kind == b.kind && a.value == b.value
    }

    func hash(into hasher: inout Hasher) {
        hasher.combine(self.section)
        hasher.combine(self.kind)
        hasher.combine(self.value)
    }
}

// MARK: Documents

extension PartEntry {
    static func all(in document: SettingsDocument) -> [PartEntry] {
        func entry(_ section: String, _ kind: Kind, _ value: RawNode, at path: String) -> Self {
            let lines = value.paths(below: path).map { document.place($0).line }
            return Self(section: section, kind: kind, value: value, lines: lines)
        }
        return document.entries.flatMap { top -> [PartEntry] in
            switch (top.value, CatalogueIndex.shared.sections[top.key]?.isArray) {
            case (.list(let tables), true):
                return tables.enumerated().map {
                    entry(top.key, .table, $1, at: "\(top.key)[\($0)]")
                }
            case (.table(let keys), false):
                return keys.flatMap {
                    entry(top.key, .key($0.key), $0.value, at: "\(top.key).\($0.key)").elements
                }
            case _: return [entry(top.key, .malformed, top.value, at: top.key)]
            }
        }
    }

    private var elements: [PartEntry] {
        guard self.isOfAdditiveList, case .list(let nodes) = self.value else { return [self] }
        let lists: [[RawNode]] = [[]] + nodes.map { [$0] }
        return lists.map {
            Self(section: self.section, kind: self.kind, value: .list($0), lines: [self.line])
        }
    }

    /// Puts entries together again.
    ///
    /// - Parameter file: nil for the main file.
    static func document(of entries: [PartEntry], file: String?) -> SettingsDocument {
        var lines: [String: Int] = [:]
        func note(_ entry: PartEntry, at path: String) {
            lines.merge(zip(entry.value.paths(below: path), entry.lines)) { first, _ in first }
        }
        let tops = Dictionary(grouping: entries, by: \.section).byName.map { section, own in
            lines[section] = own.map(\.line).min()
            if own[0].kind == .malformed { return RawNode.Entry(key: section, value: own[0].value) }
            if own[0].kind == .table {
                for (index, entry) in own.enumerated() { note(entry, at: "\(section)[\(index)]") }
                return RawNode.Entry(key: section, value: .list(own.map(\.value)))
            }
            let keys = Dictionary(grouping: own, by: \.setting).byName.map { setting, pieces in
                note(pieces[0], at: setting)
                return RawNode.Entry(
                    key: String(setting.dropFirst(section.count + 1)),
                    value: pieces.count == 1
                        ? pieces[0].value : .list(pieces.flatMap(\.value.elements)))
            }
            return RawNode.Entry(key: section, value: .table(keys))
        }
        return SettingsDocument(file: file, entries: tops, lines: lines)
    }
}

// MARK: Bytes

extension PartEntry {
    /// The decoder accepts line numbers up to this value.
    private static let lineMax = 1 << 30

    func encode(into writer: inout ByteWriter) {
        invariant(self.kind != .malformed, "only checked entries are stored")
        writer.string(self.section)
        writer.optional(self.kind == .table ? nil : self.setting) { $0.string($1) }
        self.value.encode(into: &writer)
        writer.varint(self.lines.count)
        for line in self.lines { writer.varint(line) }
    }

    init(from reader: inout ByteReader) throws(CodecError) {
        let section = try reader.string()
        let setting = try reader.optional { reader throws(CodecError) in try reader.string() }
        let kind: Kind = setting.map { .key(String($0.dropFirst(section.count + 1))) } ?? .table
        let value = try RawNode(from: &reader)
        var lines: [Int] = []
        for _ in 0..<(try reader.count(atMost: reader.remaining)) {
            lines.append(try reader.count(atMost: Self.lineMax))
        }
        self.init(section: section, kind: kind, value: value, lines: lines)
    }
}

extension SectionText {
    /// Returns the `identity` for one table. A webhook without a name is named after its URL.
    func identity(of table: RawNode) -> [String] {
        self.name == "webhook" && table["name"] == nil ? self.identity + ["url"] : self.identity
    }

    /// The keys that tell two tables apart. Nil if all keys do, as for `[[copy]]`, of which several
    /// may select the same mail.
    fileprivate func identifyingKeys(of table: RawNode) -> [String]? {
        guard self.identity.isEmpty else { return self.identity(of: table) }
        return ["access": self.conditions, "alias": self.conditions + ["domains"]][self.name]
    }
}
