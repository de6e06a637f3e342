// FilePart.swift - what one settings file gives to the cluster: its shared entries and their files.
//
// For example, posthouse.d/office.toml has a route with a `password_file`, and a listener. Its part
// has the route and the content of the password file. The listener stays with the machine.
//
// Format    a count of entries (see PartEntry); then `files` and `included`, each as a count of
//           paths with their contents.
// See       FileParts; Docs/Internals/Secrets.md#parts.

import Primitives
import Settings

struct FilePart: Hashable, Sendable {
    typealias Contents = [String: [UInt8]]

    /// The files of these keys have lines that begin with a name and a colon.
    private static let keysOfNamedLines = ["relay.users", "alias.file"]

    var entries: [PartEntry] = []
    /// The content of each file that an entry names, by its path. An unreadable file is absent.
    var files: Contents = [:]
    /// The files that its alias files name with `:include:`.
    var included: Contents = [:]

    var namedFiles: [(key: String, path: String)] { self.entries.flatMap(\.namedFiles) }

    static func == (a: FilePart, b: FilePart) -> Bool {
        a.entries == b.entries && Self.areSame(a.files, b.files)
            && Self.areSame(a.included, b.included)
    }

    static func areSame(_ a: Contents, _ b: Contents) -> Bool {
        a.count == b.count && a.allSatisfy { b[$0.key]?.isSame(as: $0.value) == true }
    }

    /// The names of the settings whose entries and files are the same in the other part.
    func settings(unchangedIn other: FilePart) -> Set<String> {
        let others = Dictionary(grouping: other.entries, by: \.setting)
        let same = Dictionary(grouping: self.entries, by: \.setting).filter { setting, entries in
            entries == others[setting]
                && entries.flatMap(\.namedFiles).allSatisfy {
                    self.files[$0.path]?.isSame(as: other.files[$0.path] ?? []) == true
                }
        }
        return Set(same.keys)
    }

    /// Returns the part without some settings, and without the files that only they name.
    func removing(where isRemoved: (PartEntry) -> Bool) -> FilePart {
        let entries = self.entries.filter { !isRemoved($0) }
        let named = entries.flatMap(\.namedFiles)
        let paths = Set(named.map(\.path))
        let hasAliasFile = named.contains { $0.key == "alias.file" }
        return FilePart(
            entries: entries, files: self.files.filter { paths.contains($0.key) },
            included: hasAliasFile ? self.included : [:])
    }

    /// Maps the paths in this part to the paths under which the cluster has stored the same files.
    ///
    /// For example, this node has /b/users, and another node has submitted /a/users. Two files are
    /// the same if their entries differ only in the folders.
    ///
    /// - Parameter edited: this part after an edit. The paths that it names are never targets.
    func otherPaths(in stored: FilePart, notIn edited: FilePart = FilePart()) -> [String: String] {
        func unmatched(_ part: FilePart, by others: [PartEntry]) -> [PartEntry: [PartEntry]] {
            let known = Set(others.filter { !$0.namedFiles.isEmpty })
            let entries = part.entries.filter { !$0.namedFiles.isEmpty && !known.contains($0) }
            return Dictionary(grouping: entries) { entry in
                entry.replacingPaths { String($0.split(separator: "/").last ?? "") }
            }
        }
        let theirs = unmatched(stored, by: self.entries + edited.entries)
        var paths: [String: String] = [:]
        let groups = unmatched(self, by: stored.entries).sorted {
            $0.value[0].line < $1.value[0].line
        }
        for (shape, ours) in groups {
            guard let twins = theirs[shape], twins.count == ours.count else { continue }
            for (own, twin) in zip(ours.flatMap(\.namedFiles), twins.flatMap(\.namedFiles)) {
                paths[own.path] = twin.path
            }
        }
        // Where one side has both paths, they are two files.
        let named = Set((self.namedFiles + edited.namedFiles).map(\.path))
        return paths.filter { stored.files[$0.key] == nil && !named.contains($0.value) }
    }

    /// Returns this part with the paths of its files replaced.
    func moved(to paths: [String: String]) -> FilePart {
        guard !paths.isEmpty else { return self }
        var part = self
        part.entries = self.entries.map { $0.replacingPaths { paths[$0] ?? $0 } }
        for (own, other) in paths.byName { part.files[other] = self.files[own] }
        return part.removing { _ in false }
    }

    /// Applies the edits from `base` to `ours` to this part, which is the cluster's.
    func merging(from base: FilePart, to ours: FilePart) -> FilePart {
        let edited = PartEntry.mergingTables(
            base: base.entries, ours: ours.entries, theirs: self.entries)
        let entries = ThreeWayMerge(base: base.entries, ours: edited, theirs: self.entries)
        var part = FilePart(entries: entries.result(by: \.identity))
        for (key, path) in part.namedFiles {
            part.files[path] = Self.content(
                of: key, base: base.files[path], ours: ours.files[path], theirs: self.files[path])
        }
        for path in Set(self.included.keys).union(ours.included.keys) {
            part.included[path] = Self.content(
                of: "", base: base.included[path], ours: ours.included[path],
                theirs: self.included[path])
        }
        part.included = part.included.filter { path, _ in
            ours.included[path] != nil || part.includes(path)
        }
        return part.removing { _ in false }
    }

    private func includes(_ path: String) -> Bool {
        [self.files, self.included].flatMap(\.values).contains {
            SavedText.readLeniently($0).contains(path)
        }
    }

    /// Merges three contents of a file. A certificate or a secret changes as a whole, and any
    /// other file line by line.
    static func content(of key: String, base: [UInt8]?, ours: [UInt8]?, theirs: [UInt8]?)
        -> [UInt8]?
    {
        guard let ours, let theirs else { return theirs ?? ours }
        guard let base else { return ours }
        if ours.isSame(as: base) { return theirs }
        if theirs.isSame(as: base) || theirs.isSame(as: ours) { return ours }
        guard !SettingsBundle.isCredential(key: key) else { return ours }
        let hasNames = Self.keysOfNamedLines.contains(key)
        let lines = [base, ours, theirs].map {
            Self.lines(of: $0, hasContinuations: key == "alias.file")
        }
        let merged = ThreeWayMerge(base: lines[0], ours: lines[1], theirs: lines[2])
            .result { hasNames && !$0.hasPrefix("#") ? $0.prefix { $0 != ":" } : $0[...] }
        return merged == lines[1] ? ours : Array(merged.map { $0 + "\n" }.joined().utf8)
    }

    /// - Parameter hasContinuations: an indented line belongs to the line before it.
    private static func lines(of bytes: [UInt8], hasContinuations: Bool) -> [String] {
        var lines: [String] = []
        for line in SavedText.lines(of: SavedText.readLeniently(bytes), edges: .lineEnds) {
            if hasContinuations, line.text.first?.isWhitespace == true, !lines.isEmpty {
                lines[lines.count - 1] += "\n" + line.text
            } else if !line.text.isEmpty {
                lines.append(line.text)
            }
        }
        return lines
    }
}

extension FilePart {
    /// Reads the files that the entries name.
    init(reading entries: [PartEntry], _ access: FileAccess) {
        self.entries = entries
        // An unreadable file is a fault only if its entry applies, and `Check` then reports it.
        let read = { (path: String) in try? access.read(path) }
        let tokenFiles = Set(self.namedFiles.filter { $0.key == TokenFile.setting }.map(\.path))
        for (key, path) in self.namedFiles where self.files[path] == nil {
            self.files[path] =
                tokenFiles.contains(path) ? read(path).map(TokenFile.hashed) : read(path)
            guard key == "alias.file" else { continue }
            // The same holds for an alias file.
            let aliases = try? AliasFile(path, domains: [""], files: access)
            for name in aliases?.includedPaths ?? [] { self.included[name] = read(name) }
        }
    }

    func encode(into writer: inout PieceWriter) {
        var entries = ByteWriter()
        entries.varint(self.entries.count)
        for entry in self.entries { entry.encode(into: &entries) }
        writer.append(entries.bytes)
        for contents in [self.files, self.included] {
            writer.small.varint(contents.count)
            for (path, bytes) in contents.byName {
                writer.small.string(path)
                writer.small.varint(bytes.count)
                writer.append(bytes)
            }
        }
    }

    init(from reader: inout ByteReader) throws(CodecError) {
        for _ in 0..<(try reader.count(atMost: reader.remaining)) {
            self.entries.append(try PartEntry(from: &reader))
        }
        for contents in [\Self.files, \.included] {
            for _ in 0..<(try reader.count(atMost: reader.remaining)) {
                let path = try reader.string()
                self[keyPath: contents][path] = try reader.blob(atMost: reader.remaining)
            }
        }
    }
}
