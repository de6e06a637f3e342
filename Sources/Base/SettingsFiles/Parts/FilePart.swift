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
