// BundleBuilder.swift - packs settings and the files that they use into a `SettingsBundle`.
//
// The cluster's settings must work on nodes that lack the operator's files, and their text must
// reveal no secret. The builder prints the settings as canonical TOML, copies each file and inline
// secret into the bundle, and leaves a reference in the text.
//
// For example, a route's `password = "abc"` becomes `password = "cluster:secret-…"`. The name is
// derived from the route's other values, so it reveals nothing about the password. If the operator
// later applies a text with that reference, the password is taken from the current version.
//
// `config apply` builds the bundle twice:
//
// 1. The command calls `read`, which reads the files with the operator's permissions, and omits the
//    settings that belong to one machine.
// 2. The node that receives the request calls `completed`, which does not trust the first build. It
//    takes files only from the request and the current version, never from the node's disk.
//
// `config adopt` calls `adopting` instead, which moves the files' parts into the commands' part.
//
// The builder reports missing files and exceeded size limits. It does not check values against each
// other, because files may supply one of them. Each node does that in `CombinedSettings`.

import MemoryFiles
import Primitives
package import Settings

extension SettingsBundle {
    /// A bundle, and what was not put into it.
    package struct Draft: Sendable {
        package var bundle: SettingsBundle
        /// The settings that remain on the machine, such as "node.name".
        package var left: [String]
        /// The settings files that were read.
        package var paths: [String]
    }

    /// Reads the file given to `config apply`. Relative paths are resolved from the file's folder.
    ///
    /// A node's main file is read together with its posthouse.d. References to the current version
    /// ("cluster:NAME") remain unresolved until `completed(from:)`.
    package static func read(
        _ path: String, files: FileAccess = .system
    ) throws(SettingsFaults) -> Draft {
        var documents = try SettingsParser.documents(
            path, files, withFolder: false, staysRelative: true)
        if path.split(separator: "/").last == "posthouse.toml" || documents[0].namesNode {
            documents = try SettingsParser.documents(path, files, staysRelative: true)
        }
        let settings = try SettingsParser.written(in: documents, path: path)
        let folder = SettingsParser.folder(of: path)
        var builder = BundleBuilder(path: path) { name, isKept throws(FileAccess.Failure) in
            isKept ? nil : try files.read(name.hasPrefix("/") ? name : folder + name)
        }
        return Draft(
            bundle: try builder.build(settings.filter { $0.owner != .machine }),
            left: settings.filter { $0.owner == .machine }.map(\.name),
            paths: documents.map { $0.file ?? path })
    }

    /// Builds the bundle that a node stores for a request, without reading any file of the node.
    ///
    /// - Parameter current: has the files and secrets that are kept, and the hashes of adopted
    ///   settings.
    package func completed(from current: SettingsBundle?) throws(SettingsFaults) -> SettingsBundle {
        let path = Self.name(ofVersion: nil)
        let settings = try self.writtenSettings()
        let faults = settings.filter { $0.owner == .machine }.map {
            $0.place.fault("\($0.name) belongs to one machine", "set it in that node's own file")
        }
        guard faults.isEmpty else { throw SettingsFaults(path: path, faults: faults) }
        var builder = BundleBuilder(path: path) { name, isKept throws(FileAccess.Failure) in
            guard let bytes = self.files[name] ?? (isKept ? current?.files[name] : nil) else {
                throw .missing
            }
            return bytes
        }
        var bundle = try builder.build(settings, adoptedHashes: current?.adoptedHashes ?? [])
        bundle.takeLayout(of: self.written ?? current?.written)
        bundle.parts = current?.parts
        return bundle
    }

    /// Moves the files' parts, and this machine's storable keys, into the commands' part. The
    /// bundle gets hashes by which nodes recognize the copies in their files.
    package func adopting(_ submission: FileProposal) throws(SettingsFaults) -> Draft {
        let files = submission.files
        let all = try OpenParts(self, mainFile: files.path)
        let machine = MachineKeys(files, over: all, adopted: self.adoptedHashes).settings
        let own = machine.filter(\.isAdoptable)
        let parts = self.parts ?? FileParts()
        let left = parts.settings.filter(parts.needsFiles)
        var hashes = Set(self.adoptedHashes)
        hashes.formUnion(own.flatMap { [$0.writtenHash, $0.meaningHash(files.access.content)] })
        for source in [parts, submission.inputs] {
            let alone = try OpenParts(SettingsBundle(parts: source.removing(left)))
            for setting in WrittenSetting.all(of: alone.reading) where setting.isAdoptable {
                hashes.formUnion([setting.writtenHash, setting.meaningHash(alone.content)])
            }
        }
        var adoptable = self
        adoptable.parts = parts.removing(left)
        let open = try OpenParts(adoptable, mainFile: files.path)
        // Where this node keeps its own value, the others go on with the cluster's.
        let replaced = Set(own.map(\.name))
        let shared = WrittenSetting.all(of: open.reading).filter { !replaced.contains($0.name) }
        let ownPaths = Set(own.flatMap(\.values).compactMap(\.held))
        var bundle = try self.rebuilt(from: own + shared, adoptedHashes: hashes.sorted()) {
            // The builder reports a file that cannot be read.
            ownPaths.contains($0) ? try? files.access.read($0) : open.content(ofFile: $0)
        }
        bundle.parts = parts.removing(parts.settings.subtracting(left))
        let ofMachine = machine.filter { !$0.isAdoptable }.map(\.name)
        return Draft(bundle: bundle, left: ofMachine + left.sorted(), paths: [])
    }

    /// Builds the commands' part anew, with the present comments.
    ///
    /// - Parameter content: returns a file, or a secret that the settings refer to, by its name.
    func rebuilt(
        from settings: [WrittenSetting], adoptedHashes: [UInt64],
        _ content: @escaping (String) -> [UInt8]?
    ) throws(SettingsFaults) -> SettingsBundle {
        var builder = BundleBuilder(path: Self.name(ofVersion: nil)) {
            name, _ throws(FileAccess.Failure) in
            guard let bytes = content(name) else { throw .missing }
            return bytes
        }
        var bundle = try builder.build(settings, adoptedHashes: adoptedHashes)
        bundle.takeLayout(of: self.written)
        return bundle
    }
}

extension FileParts {
    /// Whether a setting must stay in the files' parts. The commands' part cannot hold a users
    /// file, a file that is named by `:include:`, or files above its size limits.
    fileprivate func needsFiles(_ setting: String) -> Bool {
        let own = self.parts.values.map { $0.removing { $0.setting != setting } }
        let contents = own.flatMap(\.files.values)
        return setting == "relay.users" || own.contains { !$0.included.isEmpty }
            || contents.map(\.count).reduce(0, +) > SettingsBundle.fileBytesMax
            || contents.map { SettingsBundle.compressed($0).count }.reduce(0, +)
                > SettingsBundle.bytesMax
    }
}

extension WrittenSetting {
    /// Users are adopted one by one, into a table. Other machines lack this one's addresses.
    fileprivate var isAdoptable: Bool {
        guard self.owner != .machine, self.name != "relay.users" else { return false }
        return self.name != "listener"
            || self.values.compactMap(\.address).allSatisfy { $0.isUnspecified || $0.isLoopback }
    }
}

extension SettingsDocument {
    fileprivate var namesNode: Bool {
        guard case .table(let entries) = self["node"] else { return false }
        return entries.contains { $0.key == "name" }
    }
}

private struct BundleBuilder {
    /// A source takes a file's name, and whether it was written as "cluster:NAME". It returns the
    /// content, or nil if the content is added later.
    typealias Source = (String, Bool) throws(FileAccess.Failure) -> [UInt8]?

    private let path: String
    private let source: Source
    private var bundle = SettingsBundle()
    private var fileBytes = 0
    private var kept: Set<String> = []
    private var faults: [SettingsFault] = []

    init(path: String, source: @escaping Source) { (self.path, self.source) = (path, source) }

    mutating func build(
        _ settings: [WrittenSetting], adoptedHashes: [UInt64] = []
    ) throws(SettingsFaults) -> SettingsBundle {
        self.kept = Set(settings.flatMap(\.values).compactMap(\.reference))
        for section in Catalogue.all {
            let own = settings.filter { $0.name.prefix { $0 != "." } == section.name }
            var tables = own.flatMap(\.tables)
            if !section.isArray, let first = tables.first {
                tables = [first]
                tables[0].values = own.flatMap(\.values)
            }
            for table in tables { self.add(table, isRepeated: section.isArray) }
        }
        self.bundle.adoptedHashes = adoptedHashes
        if self.faults.isEmpty, self.bundle.encoded.count > SettingsBundle.bytesMax {
            self.refuseSize(
                at: Place(), "the settings and their compressed files are", SettingsBundle.bytesMax)
        }
        guard self.faults.isEmpty else {
            throw SettingsFaults(path: self.path, faults: self.faults)
        }
        return self.bundle
    }

    private mutating func add(_ table: WrittenTable, isRepeated: Bool) {
        if !self.bundle.text.isEmpty { self.line("", table.place) }
        let section = StoredNames.stored(table.section)
        self.line(isRepeated ? "[[\(section)]]" : "[\(section)]", table.place)
        for value in table.values {
            let key = StoredNames.stored(key: value.key.name, of: table.section)
            guard let held = value.held else {
                self.line("\(key) = \(value.toml)", value.place)
                continue
            }
            let isSecret = value.key.content == .secret && value.reference == nil
            let name = isSecret ? self.name(of: held, in: table) : value.reference ?? held
            if isSecret {
                self.bundle.files[name] = Array(held.utf8)
            } else {
                self.take(name, value, isToken: "\(section).\(key)" == TokenFile.setting)
            }
            self.line(Settings.line(key, MemoryFile.prefix + name), value.place)
        }
    }

    private mutating func line(_ text: String, _ place: Place) {
        self.bundle.text += text + "\n"
        self.bundle.sources.append(Place(file: place.file ?? self.path, line: place.line))
    }

    /// Derives a secret's name from the table's other values. The name does not reveal the secret,
    /// and does not pass to another table's secret when tables are reordered.
    private func name(of secret: String, in table: WrittenTable) -> String {
        var hash = StableHash()
        for value in table.values where value.key.content == .plain { hash.add(value.toml) }
        let host = WebURL(secret, allowsUser: true).map { "\($0.server.host)-" } ?? ""
        while true {
            let name = "secret-\(host)\(Base32.text(hash.value >> 24))"
            if self.bundle.files[name] == nil, !self.kept.contains(name) { return name }
            hash.add(name)
        }
    }

    private mutating func take(_ name: String, _ value: WrittenValue, isToken: Bool) {
        let isKept = value.reference != nil
        guard self.fileBytes <= SettingsBundle.fileBytesMax,
            !isKept || self.bundle.files[name] == nil
        else { return }
        do {
            guard let content = try self.source(name, isKept) else { return }
            let bytes = isToken ? TokenFile.hashed(content) : content
            let old = self.bundle.files.updateValue(bytes, forKey: name)
            self.fileBytes += bytes.count - (old?.count ?? 0)
            guard self.fileBytes > SettingsBundle.fileBytesMax else { return }
            self.refuseSize(
                at: value.place, "with \(name), the named files are", SettingsBundle.fileBytesMax)
        } catch {
            self.faults.append(
                isKept
                    ? value.place.fault(
                        "the cluster keeps no \(name)",
                        "write the secret itself, or the file's path without \"cluster:\"")
                    : value.place.fault(
                        "\(name) \(error.text)", error.remedy))
        }
    }

    private mutating func refuseSize(at place: Place, _ subject: String, _ bytesMax: Int) {
        self.faults.append(
            place.fault(
                "\(subject) larger than the \(bytesMax >> 20) MiB that a cluster "
                    + "keeps", "leave some out, or set them in each node's own files"))
    }
}
