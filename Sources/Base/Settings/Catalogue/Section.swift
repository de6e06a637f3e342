// Section.swift - a table of the settings file and its keys, as the catalogue describes them.
//
// Build     `@_semantics` compiles a generic function once, and not for each type that uses it.

/// The values of one table. The initializer provides the defaults.
package protocol SettingsTable: Hashable, Sendable { init() }

/// The release that introduced a setting, by its minor version. No node of a cluster is older than
/// 0.7.0, so `v7` includes all earlier releases.
package enum Release: Int, Sendable { case v7 = 7, v8 }

/// A key, or a form of its value, that the releases before `since` reject.
package struct SettingsFeature: Hashable, Sendable {
    package let name: String
    package let since: Release
}

/// Where a setting may come from.
package enum KeyOwner: String {
    /// All nodes have one value, which the cluster stores. Files submit their values to it.
    case cluster
    /// It describes a machine. A node's own files apply, and otherwise the cluster's value.
    case any
    /// Only a node's own files.
    case machine = "node"
}

/// What a value is, besides its kind. All but the first are strings.
package enum KeyContent {
    case plain
    /// The path of a file that the cluster keeps with it.
    case file
    /// Never shown.
    case secret
    /// A secret if it is an http or https URL, and otherwise plain.
    case secretIfURL

    /// Decides `secretIfURL` for one value.
    package func resolved(for value: RawNode?) -> KeyContent {
        guard self == .secretIfURL else { return self }
        guard case .text(let text)? = value else { return .plain }
        let isSecret = WebURL.isMeant(by: text) || text.hasPrefix(WrittenValue.secretPrefix)
        return isSecret ? .secret : .plain
    }
}

/// One key of a table.
struct Key<Table: SettingsTable>: Sendable {
    /// When a change takes effect.
    enum Effect: String { case restart, reload }

    var name: String
    /// What it is for; one or two sentences.
    var text: String
    var kind: String
    /// The default as TOML, taken from the initial values of `Table`; nil: it must be given.
    var preset: String?
    /// What the example file shows, where the default would not show the form.
    var example: String?
    /// The example file has `example` even if there is a default.
    var showsExample = false
    var effect = Effect.reload
    var release = Release.v7
    var laterForms: [(SettingsFeature, isUsed: @Sendable (Table, Settings) -> Bool)] = []
    var owner: KeyOwner
    var content: KeyContent
    var read: @Sendable (RawNode, inout Table) throws(ValueFault) -> Void
    /// Its value as TOML.
    var print: @Sendable (Table) -> String
    /// For a list that files add to: puts the values of the earlier table, if any, in front of
    /// those just read. Returns the indexes of the new values.
    var add: (@Sendable (Table?, inout Table) -> Range<Int>)?

    /// - Parameter required: an example of the value, if the key has no default.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    init<Value>(
        _ name: String, _ kind: Kind<Value>,
        _ path: any WritableKeyPath<Table, Value> & Sendable,
        required: String? = nil, example: String? = nil, _ text: String
    ) {
        self.name = name
        self.text = text
        self.kind = kind.name
        self.preset = required != nil ? nil : kind.print(Table()[keyPath: path])
        self.example = required ?? example
        (self.owner, self.content) = (kind.owner, kind.content)
        self.print = { kind.print($0[keyPath: path]) }
        self.read = { node, table throws(ValueFault) in
            table[keyPath: path] = try kind.parse(node)
        }
    }

    /// Makes a key of the outer table from `key`, whose table lies at `path` within it.
    init<Part>(_ key: Key<Part>, in path: any WritableKeyPath<Table, Part> & Sendable) {
        self.name = key.name
        self.text = key.text
        self.kind = key.kind
        (self.preset, self.example, self.showsExample) = (key.preset, key.example, key.showsExample)
        (self.owner, self.content, self.release) = (key.owner, key.content, key.release)
        self.print = { key.print($0[keyPath: path]) }
        self.read = { node, table throws(ValueFault) in try key.read(node, &table[keyPath: path]) }
    }

    var needsRestart: Key { self.changed { $0.effect = .restart } }
    var ofMachine: Key { self.changed { $0.owner = .machine } }
    /// Nodes may differ in the key, and the cluster may store a value for those that state none.
    var perNode: Key { self.changed { if $0.owner == .cluster { $0.owner = .any } } }
    var secret: Key { self.changed { $0.content = .secret } }
    var secretIfURL: Key { self.changed { $0.content = .secretIfURL } }

    func since(_ release: Release) -> Key { self.changed { $0.release = release } }

    /// Declares a form of the value that is newer than the key.
    ///
    /// - Parameter isUsed: takes a stored table, and the complete settings of a node.
    func since(
        _ release: Release, _ form: String, isUsed: @escaping @Sendable (Table, Settings) -> Bool
    ) -> Key {
        let feature = SettingsFeature(name: "\(self.name) \(form)", since: release)
        return self.changed { $0.laterForms.append((feature, isUsed)) }
    }

    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    func shown(as example: String) -> Key {
        self.changed { ($0.example, $0.showsExample) = (example, true) }
    }

    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    private func changed(_ change: (inout Key) -> Void) -> Key {
        var key = self
        change(&key)
        return key
    }

    /// The same key for a list that files of posthouse.d add to.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    func adding<Element: Hashable & Sendable>(
        to path: any WritableKeyPath<Table, [Element]> & Sendable
    ) -> Key {
        var key = self
        key.text += " Files in posthouse.d add to this list."
        key.add = { earlier, table in
            let old = earlier?[keyPath: path] ?? []
            let known = Set(old)
            table[keyPath: path] = old + table[keyPath: path].filter { !known.contains($0) }
            return old.count..<table[keyPath: path].count
        }
        return key
    }
}

/// Where `Settings` has the tables of a section.
struct Storage<Table: SettingsTable>: Sendable {
    var isArray = true
    var tables: @Sendable (Settings) -> [Table]
    /// This is nil for a nested section, which its parent reads.
    var store: (@Sendable (inout Settings, [Table]) -> Void)?

    static func one(_ path: any WritableKeyPath<Settings, Table> & Sendable) -> Self {
        Self(isArray: false, tables: { [$0[keyPath: path]] }, store: { $0[keyPath: path] = $1[0] })
    }

    static func many(_ path: any WritableKeyPath<Settings, [Table]> & Sendable) -> Self {
        Self(tables: { $0[keyPath: path] }, store: { $0[keyPath: path] = $1 })
    }
}

/// An array of tables within a table, such as `[[provider.on]]`.
struct Nesting<Parent>: Sendable {
    let key: String
    let read: @Sendable (inout Reading, Reading.Table, String, inout Parent) -> Void

    init<Table>(
        _ section: Section<Table>, _ path: any WritableKeyPath<Parent, [Table]> & Sendable,
        limit: (count: Int, of: String)
    ) {
        let key = String(section.name.drop { $0 != "." }.dropFirst())
        self.key = key
        self.read = { reading, table, name, parent in
            parent[keyPath: path] = reading.nested(section, key, in: table, as: name, limit: limit)
        }
    }
}

/// One table, or array of tables.
struct Section<Table: SettingsTable>: Sendable {
    var name: String
    var storage: Storage<Table>
    var isArray: Bool { self.storage.isArray }
    var since = Release.v7
    /// The keys that tell the tables apart. Without them, all keys do.
    var identity: [String] = []
    /// The keys that select mail, if the tables are rules of which the first match applies.
    var conditions: [String] = []
    var check: @Sendable (inout Check, inout Settings) -> Void = { _, _ in }
    /// What it is for.
    var text: String
    var keys: [Key<Table>]
    /// Names that people try, and the keys to suggest for them.
    var synonyms: [String: String] = [:]
    var nested: Nesting<Table>?
    /// Where an array of tables may be set.
    var owner = KeyOwner.cluster
    var tablesMax = Catalogue.listLimit

    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    fileprivate func restartKeys(_ old: Settings, _ new: Settings) -> [String] {
        self.keys.filter { key in
            key.effect == .restart
                && self.storage.tables(old).map(key.print)
                    != self.storage.tables(new).map(key.print)
        }.map { "\(self.name).\($0.name)" }
    }

    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    fileprivate func features(_ layer: Reading, _ node: Settings) -> [SettingsFeature] {
        let values = layer.tables.filter { $0.section == self.name }.flatMap(\.values)
        let stated = Set(values.map(\.key.name))
        let tables = self.storage.tables(layer.settings)
        var found: [SettingsFeature] = []
        for key in self.keys {
            if stated.contains(key.name) {
                found.append(
                    .init(name: key.name, since: key.release == .v7 ? self.since : key.release))
            }
            for (form, isUsed) in key.laterForms where tables.contains(where: { isUsed($0, node) })
            {
                found.append(form)
            }
        }
        return found.map { .init(name: "\(self.name).\($0.name)", since: $0.since) }
    }
}

/// A section without its type.
package struct SectionText: Sendable {
    package struct KeyText {
        package var name: String
        package var text: String
        package var kind: String
        package var preset: String?
        package var example: String?
        package var showsExample: Bool
        package var effect: String
        package var owner: KeyOwner
        package var content: KeyContent
        /// Whether a file of posthouse.d adds to this list instead of replacing it.
        package var isAdditive: Bool
        /// Checks a value, and returns it as TOML in its standard spelling.
        package var spell: @Sendable (RawNode) throws(ValueFault) -> String

        @inline(never) @_semantics("optimize.sil.specialize.generic.never")
        init<Table>(_ key: Key<Table>) {
            (self.name, self.text, self.kind) = (key.name, key.text, key.kind)
            (self.preset, self.example, self.effect) = (
                key.preset, key.example, key.effect.rawValue
            )
            (self.owner, self.content) = (key.owner, key.content)
            self.showsExample = key.showsExample
            self.isAdditive = key.add != nil
            self.spell = { node throws(ValueFault) in
                var table = Table()
                try key.read(node, &table)
                return key.print(table)
            }
        }
    }
    package var owner: KeyOwner
    package var name: String
    package var isArray: Bool
    package var text: String
    package var keys: [KeyText]
    package let identity: [String]
    package let conditions: [String]
    /// Lists what a layer uses, on a node that has the given settings.
    package let features: @Sendable (Reading, Settings) -> [SettingsFeature]
    let read: @Sendable (inout Reading) -> Void
    let check: @Sendable (inout Check, inout Settings) -> Void
    let restartKeys: @Sendable (Settings, Settings) -> [String]

    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    init<Table>(_ section: Section<Table>) {
        self.name = section.name
        self.isArray = section.isArray
        self.text = section.text
        self.owner = section.owner
        self.keys = section.keys.map(KeyText.init)
        self.identity = section.identity
        self.conditions = section.conditions
        self.features = section.features
        self.read = { $0.read(section) }
        self.check = section.check
        self.restartKeys = section.restartKeys
    }
}
