// OpenParts.swift - all parts of one version as documents, in the order in which they are read.
//
// The commands' part is read like the first file of posthouse.d. So its rules are tried first, and
// those of the main file last. A table that several parts have in the same form counts once.
//
// The documents have their secrets inline, and name files by their paths. The content of such a
// file is always taken from the part, and never from a node's disk.
//
// See       CombinedSettings, which adds a machine's keys; Docs/Internals/Secrets.md#parts.

import MemoryFiles
import Primitives
import Settings

struct OpenParts {
    struct Part {
        var document: SettingsDocument
        var content: FilePart
    }

    private(set) var parts: [Part] = []
    /// One fault for each entry of a file that gives another value than the commands do.
    private(set) var contradictions: [SettingsFault] = []
    private let mainFile: String

    /// - Parameter version: nil for settings that are not stored yet.
    init(_ bundle: SettingsBundle, version: UInt64? = nil, mainFile: String = FileParts.mainName)
        throws(SettingsFaults)
    {
        self.mainFile = mainFile
        let commands = try bundle.openCommands(version: version)
        let files = bundle.parts ?? FileParts()
        self.parts = [Part(document: commands, content: FilePart(files: bundle.files))]
        guard !files.isEmpty else { return }
        let sections = Set(files.parts.values.flatMap(\.entries).map(\.section))
        var rivals = commands
        rivals.entries.removeAll { !sections.contains($0.key) }
        let stated = Dictionary(PartEntry.all(in: rivals).map { ($0.identity, $0) }) { first, _ in
            first
        }
        var seen: Set<PartEntry> = []
        let others = files.names.filter { $0 != FileParts.mainName }
        for name in others + [FileParts.mainName] {
            let file = FileParts.file(of: name, beside: mainFile)
            let entries = files[name].entries.filter { entry in
                guard !stated.isEmpty, let other = stated[entry.identity] else {
                    return !seen.contains(entry)
                }
                if entry.meansSame(as: other) { return entry.kind != .table }
                self.noteContradiction(of: entry, in: file)
                return true
            }
            if name != FileParts.mainName { seen.formUnion(entries.filter { $0.kind == .table }) }
            let part = Part(
                document: PartEntry.document(of: entries, file: file), content: files[name])
            self.parts.insert(part, at: file == nil ? 0 : self.parts.count)
        }
    }

    private mutating func noteContradiction(of entry: PartEntry, in file: String?) {
        let name = entry.kind == .table ? "this [[\(entry.section)]]" : entry.setting
        let removal = entry.kind == .table ? "edit" : "unset \(entry.setting)"
        self.contradictions.append(
            Place(file: file, line: entry.line).fault(
                "\(name) has one value here, and another in the settings of the config commands",
                "change it only here, after posthouse config \(removal) if it is stored; "
                    + "or hand the files over to the commands with posthouse config adopt"))
    }

    var documents: [SettingsDocument] { self.parts.map(\.document) }

    /// The settings of all parts together, with their values in range but nothing else checked.
    var reading: Reading { Reading(self.documents, mainFile: self.mainFile, isLayer: true) }

    /// The file or the secret that a value of `reading` refers to.
    func content(of value: WrittenValue) -> [UInt8]? {
        guard let held = value.held else { return nil }
        guard value.key.content == .file else { return Array(held.utf8) }
        let own = self.parts.first { $0.document.file == value.place.file }
        return own?.content.files[held] ?? self.content(ofFile: held)
    }

    func content(ofFile path: String) -> [UInt8]? {
        self.parts.lazy.compactMap { $0.content.files[path] }.first
    }

    /// A hash of the meaning of each shared setting that does not have its default.
    var meanings: [String: UInt64] {
        let stated = WrittenSetting.all(of: self.reading).filter { setting in
            setting.owner == .cluster
                && (setting.isRepeated || setting.values.contains { $0.toml != $0.key.preset })
        }
        return Dictionary(
            uniqueKeysWithValues: stated.map { ($0.name, $0.meaningHash(self.content)) })
    }
}

extension SettingsBundle {
    /// The commands' document, with its secrets inline and the paths of its files as written.
    func openCommands(version: UInt64?) throws(SettingsFaults) -> SettingsDocument {
        try self.document(version: version).replacingHeldTexts { _, content, text in
            guard text.hasPrefix(MemoryFile.prefix) else { return text }
            let name = String(text.dropFirst(MemoryFile.prefix.count))
            guard content == .secret else { return name }
            return self.files[name].map { String(decoding: $0, as: UTF8.self) } ?? text
        }
    }
}
