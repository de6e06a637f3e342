// FileParts.swift - the parts of several settings files, by the names of those files.
//
// A name stands for the same part on all nodes: "posthouse.toml" for the main file, whatever its
// path is, and "posthouse.d/NAME" for the others. A part stays when its file is emptied or deleted.
// The empty part tells a new node with an old copy of the file that the file has been dealt with.
//
// Format    u8 format; a count of names, each with its part.
// See       Docs/Internals/Secrets.md#parts.

package import Primitives
import Settings

package struct FileParts: Hashable, Sendable {
    static let mainName = "posthouse.toml"
    /// The limit for the parts of one version, before compression.
    package static let bytesMax = 512 << 20
    /// The largest element of `pieces`.
    package static let pieceBytesMax = 1 << 20
    /// A larger file, or a larger list of entries, shares no piece with other values.
    package static let smallPieceBytesMax = 64 << 10
    private static let format: UInt8 = 1

    var parts: [String: FilePart] = [:]

    package init() {}

    init(_ parts: [String: FilePart]) { self.parts = parts }

    /// - Parameter file: as in `SettingsDocument`.
    static func name(of file: String?) -> String {
        file.map { "posthouse.d/\($0.split(separator: "/").last ?? "")" } ?? Self.mainName
    }

    /// The path of a part's file on a node with this main file, as in `SettingsDocument`.
    static func file(of name: String, beside mainFile: String) -> String? {
        guard name != Self.mainName else { return nil }
        return SettingsParser.folder(beside: mainFile) + name.drop { $0 != "/" }
    }

    /// The main file's name, and then the others in the order in which they are read.
    var names: [String] {
        self.parts.keys.sorted { ($0 == Self.mainName ? "" : $0) < ($1 == Self.mainName ? "" : $1) }
    }

    subscript(name: String) -> FilePart {
        get { self.parts[name] ?? FilePart() }
        set { self.parts[name] = newValue }
    }

    package var isEmpty: Bool { self.parts.values.allSatisfy(\.entries.isEmpty) }

    /// The paths of the files that provide settings, on a node with this main file.
    package func paths(beside mainFile: String) -> [String] {
        self.names.filter { !self[$0].entries.isEmpty }.map {
            Self.file(of: $0, beside: mainFile) ?? mainFile
        }
    }

    /// The names of the settings that some part provides.
    var settings: Set<String> { Set(self.parts.values.flatMap(\.entries).map(\.setting)) }

    /// The files that the parts name, each with its path as the key.
    package var contents: [(key: String, value: [UInt8])] {
        self.parts.values.flatMap { Array($0.files) + Array($0.included) }
    }

    var fileBytes: Int { self.contents.reduce(0) { $0 + $1.value.count } }

    func removing(_ settings: Set<String>) -> FileParts {
        guard !settings.isEmpty else { return self }
        return FileParts(self.parts.mapValues { $0.removing { settings.contains($0.setting) } })
    }

    /// The certificates, keys and secrets that the parts name, sorted by their paths.
    package var credentials: [(path: String, content: [UInt8])] {
        var found: FilePart.Contents = [:]
        for part in self.parts.values {
            for (key, path) in part.namedFiles where SettingsBundle.isCredential(key: key) {
                found[path] = part.files[path]
            }
        }
        return found.byName.map { ($0.key, $0.value) }
    }

    var usersFile: (path: String, content: [UInt8])? {
        self.names.lazy.compactMap { name in
            let path = self[name].namedFiles.first { $0.key == "relay.users" }?.path
            return path.flatMap { path in self[name].files[path].map { (path, $0) } }
        }.first
    }

    /// Whether `check config` might warn of the permissions of a file that the parts name.
    func namesExposedFile(_ access: FileAccess) -> Bool {
        self.parts.values.flatMap(\.namedFiles).contains { key, path in
            let exposure = access.exposure(path)
            let isList = key.hasPrefix("access.") || key.hasPrefix("alias.")
            return isList ? exposure.contains(.writable) : !exposure.isEmpty
        }
    }

    /// Replaces the content of a file in all parts that have it.
    package mutating func replace(_ path: String, with content: [UInt8]) {
        for name in self.names where self[name].files[path] != nil {
            self[name].files[path] = content
        }
    }

    /// Counts as submitted each of the given parts that another node has already stored.
    package mutating func skipChanges(to ours: FileParts, storedIn stored: FileParts) {
        for name in self.parts.keys.sorted() + ours.names {
            let own = ours[name]
            if stored.parts[name] == own.moved(to: own.otherPaths(in: stored[name])) {
                self[name] = own
            }
        }
    }

    /// Returns these parts of an earlier version, to be stored after `newest`. The users stay as
    /// they are now, as those of the commands do, so that no old password works again.
    ///
    /// - Parameter renews: an entry that has not changed keeps its newer certificates and secrets.
    func restored(after newest: FileParts, renews: Bool) -> FileParts {
        var restored = self
        let users = newest.usersFile?.content
        for (name, newer) in newest.parts {
            var part = self[name]
            let lasting = renews ? Set(newer.entries) : []
            let repurposed = part.entries.filter { !lasting.contains($0) }.flatMap(\.namedFiles)
            let unchanged = Set(repurposed.map(\.path))
            for (key, path) in part.namedFiles
            where SettingsBundle.isCredential(key: key) && !unchanged.contains(path) {
                part.files[path] = newer.files[path]
            }
            for (key, path) in part.namedFiles where key == "relay.users" {
                part.files[path] = users ?? part.files[path]
            }
            restored[name] = part
        }
        return restored
    }

    package var encoded: [UInt8] { self.pieces.reduce(into: []) { $0.append(contentsOf: $1) } }

    /// The bytes of `encoded`, as `PieceWriter` cuts them.
    package var pieces: [[UInt8]] {
        var writer = PieceWriter()
        writer.small.u8(Self.format)
        writer.small.varint(self.parts.count)
        for name in self.names {
            writer.small.string(name)
            self[name].encode(into: &writer)
        }
        return writer.finish()
    }

    package init(encoded: [UInt8]) throws(CodecError) {
        var reader = ByteReader(encoded)
        guard try reader.u8() == Self.format else { throw .unknown("format of the files' parts") }
        for _ in 0..<(try reader.count(atMost: reader.remaining)) {
            let name = try reader.string()
            self.parts[name] = try FilePart(from: &reader)
        }
    }
}
