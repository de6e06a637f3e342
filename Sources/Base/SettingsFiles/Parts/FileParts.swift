// FileParts.swift - the parts of several settings files, by the names of those files.
//
// A name stands for the same part on all nodes: "posthouse.toml" for the main file, whatever its
// path is, and "posthouse.d/NAME" for the others. A part stays when its file is emptied or deleted,
// and so shows that the cluster has been managed by files.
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
    var contents: [(key: String, value: [UInt8])] {
        self.parts.values.flatMap { Array($0.files) + Array($0.included) }
    }

    var fileBytes: Int { self.contents.reduce(0) { $0 + $1.value.count } }

    func removing(_ settings: Set<String>) -> FileParts {
        guard !settings.isEmpty else { return self }
        return FileParts(self.parts.mapValues { $0.removing { settings.contains($0.setting) } })
    }

    package var namesFiles: Bool {
        self.parts.values.contains { $0.entries.contains { !$0.namedFiles.isEmpty } }
    }

    /// The files that the parts name, each with its key. An unreadable file has no content.
    package var namedFiles: [(key: String, path: String, content: [UInt8]?)] {
        self.names.flatMap { name in
            let part = self[name]
            return part.namedFiles.withoutDuplicates(by: \.path).map { ($0, $1, part.files[$1]) }
                + part.included.byName.map { ("alias.file", $0, $1) }
        }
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
    mutating func replace(_ path: String, with content: [UInt8]) {
        for name in self.names where self[name].files[path] != nil {
            self[name].files[path] = content
        }
    }

    package func hasSameEntries(as other: FileParts?) -> Bool {
        FileSet(self) == FileSet(other ?? FileParts())
    }

    /// Adds the entries of other parts, behind those that these parts have.
    func adding(_ other: FileParts) -> FileParts {
        FileParts(
            self.parts.merging(other.parts) { own, more in
                FilePart(
                    entries: own.entries + more.entries,
                    files: own.files.merging(more.files) { first, _ in first },
                    included: own.included.merging(more.included) { first, _ in first })
            })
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
