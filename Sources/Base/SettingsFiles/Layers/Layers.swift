// Layers.swift - combines a node's own settings files with the cluster's settings.
//
// A setting can appear both in a node's files and in the version that the cluster stores. This type
// assigns each setting to one of these two layers, removes it from the other layer's document, and
// passes both documents to the ordinary parser. The unit is a `WrittenSetting`: one key of a single
// table, or all tables of a repeated one.
//
// The node's files normally take precedence. For example, one `[[route]]` in a node's file replaces
// all of the cluster's routes on that node. The node's value is ignored in three cases:
//
// 1. `config adopt` has moved that same value into the cluster. The leftover copy in the file must
//    not hide later changes.
// 2. The cluster has the setting too, and the leader applies it for all nodes (`KeyOwner.leader`).
// 3. The value is the default listener from the installation, and the cluster has listeners.
//
// Cases 1 and 3 do not apply to a file whose name ends in "override.toml". The lists `overrides`
// and `differing` record where the layers disagree. An override that turns stored entries off is
// marked, so that a reload can refuse it.
//
// See       Docs/Guides/Configure.md; Docs/Internals/Secrets.md#layers.

import MemoryFiles
import Settings

struct Layers {
    /// The settings in a file with this suffix apply even if they were adopted.
    private static let overrideEnding = "override.toml"

    /// The node's files, without the settings that are ignored.
    private(set) var documents: [SettingsDocument]
    /// The settings of the node's files that apply.
    private(set) var own: [WrittenSetting] = []
    private(set) var allStored: [WrittenSetting] = []
    private(set) var overrides: [LayeredSettings.Note] = []
    private(set) var differing: [LayeredSettings.Note] = []

    private let path: String
    private let files: FileAccess
    private let bundle: SettingsBundle
    private var storedDocument: SettingsDocument?

    init(
        _ path: String, over bundle: SettingsBundle?, version: UInt64?, files: FileAccess
    ) throws(SettingsFaults) {
        (self.path, self.files, self.bundle) = (path, files, bundle ?? SettingsBundle())
        self.documents = try SettingsParser.documents(path, files)
        let written = try SettingsParser.written(in: self.documents, path: path)
        if let document = try bundle?.document(version: version) {
            self.storedDocument = document
            self.allStored = try SettingsParser.written(in: [document], path: path)
                .filter { $0.owner != .machine }
        }
        for setting in written { self.decide(setting) }
        let names = Set(self.own.map(\.name))
        self.documents = self.documents.map { $0.keeping(names) }
    }

    /// The cluster's settings that apply. A node that runs alone ignores `[cluster]`.
    var stored: [WrittenSetting] {
        let names = Set(self.own.map(\.name))
        let isClustered = self.documents.contains { $0["cluster"] != nil }
        return self.allStored.filter {
            !names.contains($0.name) && (isClustered || !$0.name.hasPrefix("cluster."))
        }
    }

    private mutating func decide(_ setting: WrittenSetting) {
        let stored = self.allStored.first { $0.name == setting.name }
        var note = LayeredSettings.Note(key: setting.name, place: setting.place.text(self.path))
        let places = [setting.place] + setting.tables.map(\.place) + setting.values.map(\.place)
        let isForced = places.contains { $0.file?.hasSuffix(Self.overrideEnding) == true }
        if !isForced, self.wasAdopted(setting) {
            if self.hasUnknownFile(setting) { self.differing.append(note) }
            return
        }
        guard let stored else { return self.own.append(setting) }
        if setting.owner == .leader {
            let isSame =
                setting.meaningHash(self.content) == stored.meaningHash(self.bundle.content)
            if !isSame { self.differing.append(note) }
            return
        }
        let values = setting.values.map(\.toml)
        let isFirst = values.count == 1 && Settings.firstListeners.contains(values[0])
        if setting.name == "listener", isFirst, !isForced { return }
        self.own.append(setting)
        note.hidesEntries =
            !isForced && !Self.entries(of: stored).isSubset(of: Self.entries(of: setting))
        self.overrides.append(note)
    }

    /// Returns the identities of a repeated table's tables, or the entries of a list that grows.
    private static func entries(of setting: WrittenSetting) -> Set<String> {
        guard let section = Catalogue.all.first(where: { $0.name == setting.name }) else {
            let lists = setting.values.filter(\.key.isAdditive).compactMap {
                RawNode(toml: $0.toml)
            }
            return Set(lists.flatMap(\.elements).map(\.toml))
        }
        return Set(
            setting.tables.filter { $0.section == section.name }.map { table in
                let stated = table.values.filter { $0.toml != $0.key.preset }
                let identity = stated.filter { section.identity.contains($0.key.name) }
                return (identity.isEmpty ? stated : identity)
                    .map { "\($0.key.name)=\($0.reference ?? $0.held ?? $0.toml)\n" }.joined()
            })
    }

    private func content(of value: WrittenValue) -> [UInt8]? {
        guard let held = value.held else { return nil }
        // An unreadable file is an error only if its setting applies; `Check` then reports it.
        return value.key.content == .secret ? Array(held.utf8) : try? self.files.read(held)
    }

    // MARK: Adoption

    /// Returns the hashes that the bundle stores when this setting is adopted.
    func adoptedHashes(of setting: WrittenSetting) -> [UInt64] {
        [setting.writtenHash, setting.meaningHash(self.content)] + self.fileHashes(of: setting)
    }

    private func fileHashes(of setting: WrittenSetting) -> [UInt64] {
        setting.values.filter { $0.key.content == .file }.compactMap(self.content)
            .map(WrittenSetting.hash(ofContent:))
    }

    private func wasAdopted(_ setting: WrittenSetting) -> Bool {
        let adoptedHashes = self.bundle.adoptedHashes
        guard !adoptedHashes.isEmpty, setting.owner != .machine else { return false }
        return adoptedHashes.contains(setting.writtenHash)
            || adoptedHashes.contains(setting.meaningHash(self.content))
    }

    /// Returns whether the setting refers to a file that matches neither the adopted content nor
    /// the cluster's current content.
    private func hasUnknownFile(_ setting: WrittenSetting) -> Bool {
        let hashes = Set(self.fileHashes(of: setting)).subtracting(self.bundle.adoptedHashes)
        guard !hashes.isEmpty else { return false }
        return !hashes.isSubset(of: self.bundle.files.values.map(WrittenSetting.hash(ofContent:)))
    }

    // MARK: Reading both

    /// The settings of both layers, checked as a whole.
    func checked() throws(SettingsFaults) -> Settings {
        var documents = self.documents
        var held: [MemoryFile] = []
        if var document = self.storedDocument?.keeping(Set(self.stored.map(\.name))) {
            document.entries.removeAll { $0.value == .table([]) }
            document.replaceTexts { key, text in
                let name = String(text.dropFirst(MemoryFile.prefix.count))
                guard let bytes = self.bundle.files[name] else { return text }
                if key.content == .secret { return String(decoding: bytes, as: UTF8.self) }
                let file = MemoryFile.holding(bytes, as: name)
                held.append(file)
                return file.name
            }
            documents.append(document)
        }
        do {
            var settings = try SettingsParser.checked(documents, path: self.path, files: self.files)
            settings.memoryFiles = held
            settings.origins.ofCluster = Set(self.stored.map(\.name))
            return settings
        } catch {
            var faults = error
            for index in faults.faults.indices {
                faults.faults[index].what = held.withPaths(faults.faults[index].what)
            }
            throw faults
        }
    }
}

extension Settings {
    /// The package and `init` write one of these listeners. Nobody chose it over the cluster's.
    package static let firstListeners = ["\"127.0.0.1:25\"", "\"127.0.0.1:2525\""]

    /// A message about these settings, with the cluster's files named as the operator wrote them.
    package func withPaths(_ message: String) -> String { self.memoryFiles.withPaths(message) }
}

extension [MemoryFile] {
    fileprivate func withPaths(_ message: String) -> String {
        // One name may begin another.
        self.map(\.name).sorted { $0.count > $1.count }.reduce(message) {
            $0.replacing($1, with: MemoryFile.path(of: $1))
        }
    }
}

extension SettingsDocument {
    /// Returns a document with only the named settings. A single table remains even if it is empty.
    fileprivate func keeping(_ names: Set<String>) -> SettingsDocument {
        var document = self
        document.entries = self.entries.compactMap { entry in
            guard case .table(let keys) = entry.value else {
                return names.contains(entry.key) ? entry : nil
            }
            let kept = keys.filter { names.contains("\(entry.key).\($0.key)") }
            return RawNode.Entry(key: entry.key, value: .table(kept))
        }
        return document
    }

    /// Replaces the value of each key that names a file or holds a secret.
    fileprivate mutating func replaceTexts(_ replace: (SectionText.KeyText, String) -> String) {
        let sections = Catalogue.all
        func replaced(_ node: RawNode, at path: String) -> RawNode {
            if case .list(let nodes) = node { return .list(nodes.map { replaced($0, at: path) }) }
            guard case .table(var entries) = node else { return node }
            let keys = sections.first { $0.name == path }?.keys ?? []
            for (index, entry) in entries.enumerated() {
                guard var key = keys.first(where: { $0.name == entry.key }) else {
                    entries[index].value = replaced(entry.value, at: "\(path).\(entry.key)")
                    continue
                }
                key.content = key.content.resolved(for: entry.value)
                guard key.content != .plain, case .text(let text) = entry.value else { continue }
                entries[index].value = .text(replace(key, text))
            }
            return .table(entries)
        }
        self.entries = self.entries.map {
            .init(key: $0.key, value: replaced($0.value, at: $0.key))
        }
    }
}
