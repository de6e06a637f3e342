// Reading.swift - fills settings from the main file and those of posthouse.d, by the catalogue.
//
// Takes     documents, the main file first.
// Gives     merged settings, where each was written, and the faults of single values.
// See       Docs/Reference/Settings.md for the rules of merging.
// Build     `@_semantics` compiles a generic function once, and not for each type that uses it.

/// One file that is valid TOML.
package struct SettingsDocument: Sendable {
    /// Nil: the main file.
    package var file: String?
    package var entries: [RawNode.Entry]
    var lines: LineIndex

    /// Only in the commands' part: where its lines were written, if messages should say so.
    package var storedSources: [Place]?

    package var isOfCommands: Bool { self.storedSources != nil }

    package func place(_ path: String) -> Place {
        let line = self.lines.line(of: path)
        guard let sources = self.storedSources, sources.indices.contains(line - 1) else {
            return Place(file: self.file, line: line)
        }
        return sources[line - 1]
    }

    /// Whether its lists are added even to a default, as those of posthouse.d are.
    var addsToDefaults: Bool { self.file != nil && !self.isOfCommands }

    package subscript(name: String) -> RawNode? { self.entries.first { $0.key == name }?.value }
}

extension SettingsDocument {
    /// - Parameter lines: by path, such as `route[0].via`.
    package init(file: String?, entries: [RawNode.Entry], lines: [String: Int]) {
        self.init(file: file, entries: entries, lines: LineIndex(lines: lines))
    }
}

package struct Reading: Sendable {
    /// A table as one file has it.
    struct Table {
        var document: SettingsDocument
        /// Within that file.
        var path: String
        var node: RawNode

        var place: Place { self.document.place(self.path) }

        var matchesAllDomains: Bool {
            guard case .table(let entries) = self.node,
                case .list(let domains) = entries.first(where: { $0.key == "domains" })?.value
            else { return false }
            let narrowing = Catalogue.routeConditionNames.filter { $0 != "domains" }
            return domains.contains(.text("*")) && !entries.contains { narrowing.contains($0.key) }
        }
    }

    private let documents: [SettingsDocument]
    private(set) var places: Places
    package private(set) var settings = Settings()
    package private(set) var faults: [SettingsFault] = []
    /// Paths whose values could not be read: what depends on them is not checked.
    private(set) var faulty: Set<String> = []
    package private(set) var emptyConditions: [EmptyCondition] = []
    /// What the documents state; only of a layer.
    private(set) var tables: [WrittenTable] = []
    private var texts: [String: String] = [:]
    private let isLayer: Bool

    /// - Parameter isLayer: another layer may have what is missing, and the secrets.
    package init(_ documents: [SettingsDocument], mainFile: String, isLayer: Bool = false) {
        (self.documents, self.isLayer) = (documents, isLayer)
        self.places = Places(mainFile: mainFile, otherFiles: documents.compactMap(\.file))
        self.places.storedTables =
            documents.filter(\.isOfCommands).flatMap(\.entries).map(\.key)
        self.unknownTables()
        if !isLayer, documents.allSatisfy({ $0["node"] == nil }) {
            self.fault(
                "node.hostname", Place(), "the table [node] is missing",
                "add it, with `name` and `hostname`")
        }
        for section in Catalogue.all { section.read(&self) }
    }

    /// The array of tables within `parent`, such as `[[provider.on]]`.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    mutating func nested<T>(
        _ section: Section<T>, _ key: String, in parent: Table, as parentPath: String,
        limit: (count: Int, of: String)
    ) -> [T] {
        guard case .table(let entries) = parent.node,
            let node = entries.first(where: { $0.key == key })?.value
        else { return [] }
        let (path, place) = ("\(parentPath).\(key)", parent.document.place("\(parent.path).\(key)"))
        guard case .list(let nodes) = node else {
            self.fault(
                path, place, "\(section.name) must be an array of tables, found \(node.shape)",
                "write [[\(section.name)]]")
            return []
        }
        guard nodes.count <= limit.count else {
            self.fault(
                path, place, "\(nodes.count) \(limit.of), \(limit.count) are allowed",
                "leave some out")
            return []
        }
        return nodes.enumerated().map { index, node in
            let table = Table(
                document: parent.document, path: "\(parent.path).\(key)[\(index)]", node: node)
            return self.merge([table], section, as: "\(path)[\(index)]")
        }
    }

    private mutating func fault(_ path: String, _ place: Place, _ what: String, _ remedy: String) {
        self.faulty.insert(path)
        self.faults.append(place.fault(what, remedy))
    }

    private mutating func unknownTables() {
        let sections = Catalogue.all
        let names = sections.map(\.name)
        for document in self.documents {
            for name in document.entries.map(\.key) where !names.contains(name) {
                let place = document.place(name)
                if let home = sections.first(where: { $0.keys.contains { $0.name == name } }) {
                    self.fault(
                        name, place, "\(name) is outside any table", "move it below \(home.header)")
                    continue
                }
                if let remedy = StoredNames.remedy(for: name) {
                    self.fault(name, place, "unknown table \(name)", remedy)
                    continue
                }
                let guess = nearest(name, among: names)
                self.fault(
                    name, place, "unknown table \(name)",
                    sections.first { $0.name == guess }.map { "did you mean \($0.header)?" }
                        ?? "tables are \(sections.map(\.header).joined(separator: ", "))")
            }
        }
    }

    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    mutating func read<T>(_ section: Section<T>) {
        guard let store = section.storage.store else { return }
        var documents = self.documents
        var values: [T] = []
        if section.isArray {
            // The first match wins, so the general rules of the main file come last.
            if !section.conditions.isEmpty {
                documents =
                    documents.filter { $0.file != nil } + documents.filter { $0.file == nil }
            }
            for table in self.tables(section.name, from: documents, limit: section.tablesMax) {
                let path = "\(section.name)[\(values.count)]"
                var value = self.merge([table], section, as: path)
                section.nested?.read(&self, table, path, &value)
                values.append(value)
                self.emptyConditions += EmptyCondition.all(in: table, of: section.name, as: path)
            }
        } else {
            let tables = documents.compactMap { document in
                document[section.name].map {
                    Table(document: document, path: section.name, node: $0)
                }
            }
            guard !tables.isEmpty else { return }
            values = [self.merge(tables, section, as: section.name)]
        }
        store(&self.settings, values)
    }

    private mutating func tables(
        _ name: String, from documents: [SettingsDocument], limit: Int
    ) -> [Table] {
        var (tables, last): ([Table], [Table]) = ([], [])
        for document in documents {
            guard let node = document[name] else { continue }
            self.places.written[name] = document.place(name)
            guard case .list(let nodes) = node else {
                self.fault(
                    name, document.place(name),
                    "\(name) must be an array of tables, found \(node.shape)", "write [[\(name)]]")
                continue
            }
            let own = nodes.enumerated().map {
                Table(document: document, path: "\(name)[\($0.offset)]", node: $0.element)
            }
            // A table for "*" must not hide other files. The order within a file is kept.
            let cut = own.firstIndex(where: \.matchesAllDomains) ?? own.endIndex
            tables += own[..<cut]
            last += own[cut...]
        }
        tables += last
        guard tables.count <= limit else {
            self.fault(
                name, self.places[name],
                "\(tables.count) tables, \(limit) are allowed", "leave some out")
            return []
        }
        return tables
    }

    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    private mutating func merge<T>(
        _ tables: [Table], _ section: Section<T>, as path: String
    ) -> T {
        var value = T()
        var stated: Set<Int> = []
        self.places.written[path] = tables.first?.place
        for table in tables {
            guard case .table(let entries) = table.node else {
                let found = table.node.shape
                self.fault(
                    path, table.place,
                    section.isArray
                        ? "\(section.name) must be an array of tables, found \(found) in it"
                        : "\(section.name) must be one table, found \(found)",
                    "write \(SectionText(section).header)")
                continue
            }
            for entry in entries where entry.key != section.nested?.key {
                let place = table.document.place("\(table.path).\(entry.key)")
                let keyPath = "\(path).\(entry.key)"
                let adds = table.document.addsToDefaults || self.places.written[keyPath] != nil
                guard
                    let index = section.keys.indices.first(where: {
                        section.keys[$0].name == entry.key
                    })
                else {
                    self.fault(
                        keyPath, place, "unknown key \(section.name).\(entry.key)",
                        Self.remedy(forKey: entry.key, in: section))
                    continue
                }
                stated.insert(index)
                self.read(
                    entry.value, of: section.keys[index], at: place, adds: adds, section.name,
                    as: keyPath, into: &value)
            }
        }
        if self.isLayer { self.record(value, section, keys: stated, as: path) }
        if self.faulty.contains(path) || self.isLayer && !section.isArray { return value }
        let joins = path == "cluster" && self.places.written["cluster.join"] != nil
        for index in section.keys.indices
        where section.keys[index].preset == nil && !stated.contains(index) {
            let key = section.keys[index]
            if joins, Settings.Cluster.keysOfJoin.contains(key.name) { continue }
            self.fault(
                "\(path).\(key.name)", self.places[path], "\(section.name).\(key.name) is missing",
                "add \(key.name) = \(key.example ?? "…")")
        }
        return value
    }

    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    private mutating func record<T>(
        _ table: T, _ section: Section<T>, keys: Set<Int>, as path: String
    ) {
        let values = keys.sorted().compactMap { index -> WrittenValue? in
            let key = section.keys[index]
            let path = "\(path).\(key.name)"
            guard let place = self.places.written[path] else { return nil }
            var described = SectionText.KeyText(key)
            described.content = key.content.resolved(for: self.texts[path].map { .text($0) })
            return WrittenValue(
                key: described, toml: key.print(table), text: self.texts[path], place: place)
        }
        self.tables.append(
            WrittenTable(section: section.name, place: self.places[path], values: values))
    }

    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    private mutating func read<T>(
        _ node: RawNode, of key: Key<T>, at place: Place, adds: Bool, _ section: String,
        as path: String, into value: inout T
    ) {
        self.places.written[path] = place
        let isSecret = key.content.resolved(for: node) == .secret
        if self.isLayer, case .text(let text) = node {
            self.texts[path] = text
            if isSecret, text.hasPrefix(WrittenValue.secretPrefix) { return }
        }
        do {
            let earlier = adds && key.add != nil ? value : nil
            try key.read(node, &value)
            for index in key.add?(earlier, &value) ?? 0..<0 {
                self.places.written["\(path)[\(index)]"] = place
            }
        } catch {
            // Faults reach logs and the status.
            let what = isSecret ? error.whatWithoutValue : error.what
            self.fault(path, place, "\(section).\(key.name): \(what)", error.remedy)
        }
    }

    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    private static func remedy<T>(forKey name: String, in section: Section<T>) -> String {
        if section.name == "delivery", name == "rate" {
            return "for a rate at each provider, move it to a [[provider]] with name = \"*\""
        }
        if let remedy = StoredNames.remedy(for: "\(section.name).\(name)") { return remedy }
        let names = section.keys.map(\.name)
        if let guess = section.synonyms[name] ?? nearest(name, among: names) {
            return "did you mean \(guess)?"
        }
        if let home = Catalogue.all.first(where: { $0.keys.contains { $0.name == name } }) {
            return "move it to \(home.header), or remove it"
        }
        return "remove it; keys here are \(names.joined(separator: ", "))"
    }
}

extension SectionText {
    /// `[relay]`, `[[route]]`.
    package var header: String { self.isArray ? "[[\(self.name)]]" : "[\(self.name)]" }
}
