// CombinedSettings.swift - the settings of one node: its machine's keys, and one stored version.
//
// Shared settings come only from the version. A key that may differ between nodes (`KeyOwner.any`)
// comes from the node's files if they have it, and otherwise from the version. The files' value is
// ignored in two cases:
//
// 1. `config adopt` has moved that same value into the cluster. The leftover copy in the file must
//    not hide later changes.
// 2. The value is the default listener from the installation, and the cluster has listeners.
//
// Never     a secret in `values` or `overrides`.
// See       OpenParts; Docs/Internals/Secrets.md#parts.

import MemoryFiles
import Primitives
package import Settings

package struct CombinedSettings: Sendable {
    /// A key of the machine that replaces a stored one.
    package struct Override: Hashable, Sendable {
        /// "listener", "dns.servers".
        package var key: String
        /// "/etc/posthouse/posthouse.toml:12".
        package var place: String
    }

    package struct Value: Hashable, Sendable {
        /// `relay.allow`, `route["*"].via`.
        package var key: String
        /// As TOML.
        package var value: String
        /// "default", "cluster version 7", or a file and line. A list may have several origins.
        package var origin: String
    }

    package var settings: Settings
    package let overrides: [Override]

    private let path: String
    /// The machine's documents, and then the parts, with the paths of files as they were written.
    private let documents: [SettingsDocument]

    /// - Parameters:
    ///   - version: of `bundle`; nil if it is not stored yet.
    ///   - inputs: the files of these parts are read from the disk, with all checks of local files,
    ///     wherever the bundle has the same content.
    package init(
        _ files: NodeFiles, over bundle: SettingsBundle, version: UInt64?,
        checking inputs: FileParts = FileParts()
    ) throws(SettingsFaults) {
        let open = try OpenParts(bundle, version: version, mainFile: files.path)
        let keys = MachineKeys(files, over: open, adopted: bundle.adoptedHashes)
        var named = MemoryNames(local: inputs)
        var stored: [SettingsDocument] = []
        var loadable = keys.documents
        for part in open.parts {
            var document = part.document.removing(where: keys.replaces)
            document.entries.removeAll { $0.value == .table([]) }
            stored.append(document)
            loadable.append(named.document(document, with: part.content))
        }
        do {
            self.settings = try SettingsParser.checked(
                loadable, path: files.path, files: files.access)
        } catch {
            var faults = error
            faults.faults = faults.faults.map(named.held.withPaths(in:))
            throw faults
        }
        self.settings.memoryFiles = named.held
        self.settings.isUpgraded = bundle.isUpgraded
        self.settings.warnings = self.settings.warnings.map(named.held.withPaths(in:))
        self.overrides = keys.overrides
        self.path = files.path
        self.documents = keys.documents + stored
    }

    /// The files alone, as they are written, for a node that has no version.
    package init(alone path: String, _ access: FileAccess = .system, adding text: String = "")
        throws(SettingsFaults)
    {
        var documents = try SettingsParser.documents(path, access)
        documents.append(try SettingsBundle(text: text).document(version: nil))
        self.settings = try SettingsParser.checked(documents, path: path, files: access)
        self.overrides = []
        self.path = path
        self.documents = documents
    }

    /// Whether the listeners are those that the cluster stores.
    package var hasStoredListeners: Bool {
        self.documents.contains { $0.isOfCommands && $0["listener"] != nil }
    }

    /// Describes files whose listeners would close the stored listeners at these addresses.
    package func faults(closingListeners addresses: [String]) -> [SettingsFault] {
        let closed = Set(addresses).subtracting(self.settings.listeners.map(\.address.description))
        return self.overrides.filter { $0.key == "listener" && !closed.isEmpty }.map {
            SettingsFault(
                file: $0.place, line: 0,
                what: "the listeners in this node's files turn off those that the cluster stores",
                remedy: "to combine both, remove the lines here and pass them to posthouse config "
                    + "add; to replace the stored listeners on this node, restart it")
        }
    }

    /// Every value that counts, in the order of the reference. This costs as much as loading.
    package var values: [Value] {
        let written = WrittenSetting.all(
            of: Reading(self.documents, mainFile: self.path, isLayer: true))
        let shown = written.flatMap { $0.shown { $0.held.map { Array($0.utf8) } } }
        let commands = self.documents.first(where: \.isOfCommands)?.file
        let stated = Dictionary(grouping: shown, by: \.setting).mapValues { values in
            values.map { value in
                let origins = self.places(of: value).map {
                    $0.file != nil && $0.file == commands ? commands ?? "" : $0.text(self.path)
                }
                return Value(
                    key: value.key, value: value.text, origin: origins.joined(separator: ", "))
            }
        }
        return Catalogue.all.flatMap { section -> [Value] in
            if section.isArray { return stated[section.name] ?? [] }
            if section.name == "cluster", !self.settings.isClustered { return [] }
            return section.keys.flatMap { key in
                let name = "\(section.name).\(key.name)"
                return stated[name] ?? [
                    Value(key: StoredNames.stored(name), value: key.preset ?? "", origin: "default")
                ]
            }
        }
    }

    private func places(of value: ShownValue) -> [Place] {
        guard CatalogueIndex.shared.keys[value.setting]?.isAdditive == true, value.table.isEmpty
        else { return [value.place] }
        let names = value.setting.split(separator: ".").map(String.init)
        return self.documents.filter { $0[names[0]]?[names[1]] != nil }.map {
            $0.place(value.setting)
        }
    }
}

/// Decides which of the machine's keys apply.
struct MachineKeys {
    private(set) var documents: [SettingsDocument]
    private(set) var settings: [WrittenSetting] = []
    private(set) var overrides: [CombinedSettings.Override] = []
    private let isClustered: Bool

    init(_ files: NodeFiles, over open: OpenParts, adopted: [UInt64]) {
        self.isClustered = files.isClustered
        self.documents = files.documents
        let commands = open.documents.first(where: \.isOfCommands)
        var ignored: Set<String> = []
        let reading = Reading(self.documents, mainFile: files.path, isLayer: true)
        for setting in WrittenSetting.all(of: reading) {
            let names = setting.name.split(separator: ".").map(String.init)
            let table = commands?[names[0]]
            let isStored = (setting.isRepeated ? table : table?[names[1]]) != nil
            let values = setting.values.map(\.toml)
            let isFirst =
                setting.name == "listener" && values.count == 1
                && Settings.firstListeners.contains(values[0])
            if isFirst && isStored || setting.isAdopted(by: adopted, files.access.content) {
                ignored.insert(setting.name)
                continue
            }
            self.settings.append(setting)
            guard isStored else { continue }
            self.overrides.append(.init(key: setting.name, place: setting.place.text(files.path)))
        }
        self.documents = self.documents.map { $0.removing(where: ignored.contains) }
    }

    /// Whether a stored setting does not apply here. A node that runs alone ignores `[cluster]`.
    func replaces(_ setting: String) -> Bool {
        self.overrides.contains { $0.key == setting }
            || !self.isClustered && setting.hasPrefix("cluster.")
    }
}

/// Gives each file of a part a name under which the settings' users can read it from memory.
private struct MemoryNames {
    private(set) var held: [MemoryFile] = []
    /// The files that the node's own entries name. The content is nil if it cannot be read.
    private var local: [String: [UInt8]?] = [:]

    init(local inputs: FileParts) {
        for part in inputs.parts.values {
            for (_, path) in part.namedFiles { self.local[path] = .some(part.files[path]) }
        }
    }

    mutating func document(_ document: SettingsDocument, with part: FilePart) -> SettingsDocument {
        let included = part.included.byName.map { MemoryFile.holding($0.value, as: $0.key) }
        return document.replacingHeldTexts { key, content, path in
            guard content == .file else { return path }
            if !document.isOfCommands, let own = self.local[path],
                own == nil || own.flatMap({ part.files[path]?.isSame(as: $0) }) == true
            {
                return path
            }
            guard let bytes = part.files[path] else { return MemoryFile.prefix + path }
            let file = MemoryFile.holding(
                bytes, as: path, including: key == "alias.file" ? included : [])
            self.held.append(file)
            return file.name
        }
    }
}

extension FileAccess {
    /// The file or the secret that a value in a node's own files refers to.
    func content(of value: WrittenValue) -> [UInt8]? {
        guard let held = value.held else { return nil }
        // An unreadable file is an error only if its setting applies; `Check` then reports it.
        return value.key.content == .secret ? Array(held.utf8) : try? self.read(held)
    }
}

extension WrittenSetting {
    /// Whether `config adopt` has moved this same value into the cluster.
    func isAdopted(by hashes: [UInt64], _ content: (WrittenValue) -> [UInt8]?) -> Bool {
        guard !hashes.isEmpty, self.owner != .machine else { return false }
        return hashes.contains(self.writtenHash) || hashes.contains(self.meaningHash(content))
    }
}

extension Settings {
    /// The package and `init` write one of these listeners. Nobody chose it over the cluster's.
    package static let firstListeners = ["\"127.0.0.1:25\"", "\"127.0.0.1:2525\""]

    /// A message about these settings, with the cluster's files named as the operator wrote them.
    package func withPaths(_ message: String) -> String { self.memoryFiles.withPaths(message) }
}

extension [MemoryFile] {
    fileprivate func withPaths(in fault: SettingsFault) -> SettingsFault {
        var named = fault
        named.what = self.withPaths(fault.what)
        named.remedy = self.withPaths(fault.remedy)
        return named
    }

    fileprivate func withPaths(_ message: String) -> String {
        guard message.contains(MemoryFile.prefix) else { return message }
        // One name may begin another.
        return self.map(\.name).sorted { $0.count > $1.count }.reduce(message) {
            $0.replacing($1, with: MemoryFile.path(of: $1))
        }
    }
}
