// SettingsBundle.swift - one version of the cluster's settings, with the files that it uses.
//
// Settings refer to certificates, passwords and lists in files that may exist only on the
// operator's machine. A bundle packs the settings and those files into one value, which can be
// replicated to every node.
//
// For example, `key = "/etc/tls.key"` appears in `text` as `key = "cluster:/etc/tls.key"`, and
// `files` has the content under "/etc/tls.key". Inline secrets are moved to `files` too. So `text`
// can be shown without filtering, edited, and applied again. A stored `text` never contains a
// secret, or a setting that belongs to one machine, such as `node.name`.
//
// `text` is printed from the parsed values, and has no comments. The operator's comments and layout
// are in `written`, which nodes never load. The bundle also records the file and line of each
// value, so that an error found by a node points into the operator's file.
//
// All this is the commands' part of the version. The parts that nodes have submitted from their
// files are in `parts`.
//
// See       BundleBuilder, which creates bundles; OpenParts; Docs/Internals/Secrets.md#parts.

import MemoryFiles
package import Primitives
package import Settings

package struct SettingsBundle: Hashable, Sendable {
    /// The decoder accepts the path of a source file up to this length.
    private static let sourcePathBytesMax: Int = 4096
    /// The decoder accepts line numbers up to this value.
    private static let sourceLineMax: Int = 1 << 30

    /// The maximum size of `encoded`. The sealed bundle must fit into one batch of rows.
    package static let bytesMax = 3 << 20
    /// The maximum total size of `files` before compression.
    package static let fileBytesMax = 32 << 20
    /// Larger files are compressed, so that long lists of addresses fit.
    private static let plainFileBytesMax = 64 << 10
    /// Settings with these suffixes refer to a certificate, a private key or a secret.
    private static let credentialEndings = [
        "certificate", "ca", "key", "key_file", "password_file", "secret_file", "token_file",
        "url_file",
    ]

    /// The settings as canonical TOML, with the names of `StoredNames`. A value "cluster:NAME"
    /// refers to an element of `files`.
    package var text = ""
    /// The settings with the operator's comments and layout, or nil if they equal `text`.
    /// A comment may hold anything, so this text is sealed with the files.
    ///
    /// In a request, this is the operator's file as it is. A request without it keeps the comments
    /// of the present version.
    package var written: String?
    package var files: [String: [UInt8]] = [:]
    /// The value is nil if release 0.6.0 has made the version; see Conversion.swift.
    package var parts: FileParts?
    /// The hashes of adopted settings, in ascending order. Some are hashes of secrets.
    package var adoptedHashes: [UInt64] = []
    /// It is not encoded, since the version's row has it; see `SettingsVersion.isUpgraded`.
    package var isUpgraded = false
    /// Where the operator wrote each line of `text`, for the faults that nodes find.
    var sources: [Place] = []

    /// The hashes from which no secret can be guessed.
    package var plainAdoptedHashes: [UInt64] { self.adoptedHashes.filter { $0 & 1 == 0 } }

    package init() {}

    /// Wraps a client's settings. They must pass `completed(from:)` before they are stored.
    package init(text: String, files: [String: [UInt8]] = [:]) {
        (self.text, self.files) = (text, files)
    }

    init(parts: FileParts) { self.parts = parts }

    /// Unlike a bundle without parts, this one is not converted with a node's files.
    package static let withoutSettings = SettingsBundle(parts: FileParts())

    private static let format: UInt8 = 1
    /// `written` and `parts` are encoded as files that no setting can name.
    private static let writtenName = "\0written"
    private static let partsName = "\0parts"

    package var encoded: [UInt8] {
        var writer = ByteWriter()
        writer.u8(Self.format)
        writer.string(self.text)
        var files = self.files.sorted { $0.key < $1.key }
        if let written { files.append((Self.writtenName, Array(written.utf8))) }
        if let parts { files.append((Self.partsName, parts.encoded)) }
        let small = files.filter { $0.value.count <= Self.plainFileBytesMax }
        writer.varint(small.count)
        for (name, bytes) in small {
            writer.string(name)
            writer.blob(bytes)
        }
        writer.varint(self.adoptedHashes.count)
        for hash in self.adoptedHashes { writer.u64(hash) }
        writer.varint(self.sources.count)
        var file: String?
        for source in self.sources {
            writer.optional(source.file == file ? nil : source.file) { $0.string($1) }
            writer.varint(source.line)
            file = source.file
        }
        for (name, bytes) in files where bytes.count > Self.plainFileBytesMax {
            writer.string(name)
            writer.varint(bytes.count)
            writer.blob(Self.compressed(bytes))
        }
        return writer.bytes
    }

    package static func compressed(_ bytes: [UInt8]) -> [UInt8] {
        var frame = [UInt8](repeating: 0, count: Zstandard.bound(bytes.count))
        let count = bytes.withUnsafeBytes { content in
            frame.withUnsafeMutableBytes { Zstandard().compress(content, into: $0) }
        }
        guard let count else { unreachable("a frame fits into its bound") }
        return Array(frame[..<count])
    }

    package static func expanded(_ frame: [UInt8], size: Int) throws(CodecError) -> [UInt8] {
        var bytes = [UInt8](repeating: 0, count: size)
        let count = frame.withUnsafeBytes { frame in
            bytes.withUnsafeMutableBytes { Zstandard.expand(frame, into: $0) }
        }
        guard count == size else { throw .outOfRange("a compressed file") }
        return bytes
    }

    private mutating func readLargeFiles(_ reader: inout ByteReader) throws(CodecError) {
        var room = Self.fileBytesMax + Self.bytesMax
        while reader.remaining > 0 {
            let name = try reader.string()
            let size = try reader.count(atMost: room)
            self.files[name] = try Self.expanded(reader.blob(atMost: Self.bytesMax), size: size)
            room -= size
        }
    }

    package init(encoded: [UInt8]) throws(CodecError) {
        guard encoded.count <= Self.bytesMax else { throw .outOfRange("settings") }
        var reader = ByteReader(encoded)
        guard try reader.u8() == Self.format else { throw .unknown("format of settings") }
        self.text = try reader.string(atMost: Self.bytesMax)
        for _ in 0..<(try reader.count(atMost: reader.remaining)) {
            let name = try reader.string()
            self.files[name] = try reader.blob(atMost: Self.bytesMax)
        }
        for _ in 0..<(try reader.count(atMost: reader.remaining)) {
            self.adoptedHashes.append(try reader.u64())
        }
        var file: String?
        for _ in 0..<(try reader.count(atMost: reader.remaining)) {
            if try reader.bool() { file = try reader.string(atMost: Self.sourcePathBytesMax) }
            self.sources.append(
                Place(file: file, line: try reader.count(atMost: Self.sourceLineMax)))
        }
        try self.readLargeFiles(&reader)
        self.written = self.files.removeValue(forKey: Self.writtenName)
            .map { String(decoding: $0, as: UTF8.self) }
        self.parts = try self.files.removeValue(forKey: Self.partsName).map(
            FileParts.init(encoded:))
    }

    /// Sets `written`, unless the bundle would then be too large.
    ///
    /// - Returns: whether the text fits.
    @discardableResult
    package mutating func keep(written text: String) -> Bool {
        self.written = text
        if text.utf8.count <= Self.bytesMax, self.encoded.count <= Self.bytesMax { return true }
        self.written = nil
        return false
    }

    /// Takes the comments and the layout of an operator's text, whatever its values are.
    mutating func takeLayout(of source: String?) {
        guard let source, source != self.text else { return }
        let written = SettingsText.layout(of: source, for: self.text)
        if written != self.text { self.keep(written: written) }
    }

    /// The text of each comment, in order.
    package var comments: [String] { self.written.map(SettingsText.comments) ?? [] }

    /// - Parameter version: nil for settings that are not stored yet.
    static func name(ofVersion version: UInt64?) -> String {
        version.map { "cluster version \($0)" } ?? "cluster settings"
    }

    /// Parses `text`. Errors refer to the lines of `text` for a stored version, and otherwise to
    /// the lines of the operator's files.
    func document(version: UInt64?) throws(SettingsFaults) -> SettingsDocument {
        var document = try self.parsed(version: version).document
        document.file = Self.name(ofVersion: version)
        if version != nil { document.storedSources = [] }
        return document
    }

    private func parsed(version: UInt64?) throws(SettingsFaults) -> ParsedCommands {
        let name = Self.name(ofVersion: version)
        do {
            return try ParsedCommands.of(self, file: name)
        } catch {
            throw SettingsFaults(path: name, faults: [error])
        }
    }

    /// This is nil if the text cannot be read, which loading the bundle reports.
    var commands: Reading? { try? self.parsed(version: nil).reading }

    /// The paths of the files that `text` names, as the operator wrote them.
    ///
    /// - Parameter onlyCredentials: certificates, keys and secrets; no lists, aliases or users.
    package func namedFiles(onlyCredentials: Bool = false) throws(SettingsFaults) -> [String] {
        var names: Set<String> = []
        _ = try self.document(version: nil).replacingHeldTexts { key, content, text in
            let isWanted = content == .file && (!onlyCredentials || Self.isCredential(key: key))
            if isWanted, text.hasPrefix(MemoryFile.prefix) {
                names.insert(String(text.dropFirst(MemoryFile.prefix.count)))
            }
            return text
        }
        return names.sorted()
    }

    static func isCredentialFile(_ value: WrittenValue) -> Bool {
        value.key.content == .file && Self.isCredential(key: value.key.name)
    }

    /// - Parameter key: one that names a file.
    package static func isCredential(key: String) -> Bool {
        Self.credentialEndings.contains(where: key.hasSuffix)
    }

    /// Whether the commands' part needs files or secrets.
    package var refersToFiles: Bool { self.text.contains("\"\(MemoryFile.prefix)") }

    /// What the commands' part states.
    func writtenSettings() throws(SettingsFaults) -> [WrittenSetting] {
        try SettingsParser.written(
            in: self.parsed(version: nil).reading, path: Self.name(ofVersion: nil))
    }

    /// Returns the commands' part of this earlier version, with the files' part of the newest.
    ///
    /// If that undoes or repeats an adoption, the adopted settings move between the parts as well.
    package func rolledBack(from newest: SettingsBundle) throws(SettingsFaults) -> SettingsBundle {
        var bundle = self
        bundle.parts = newest.parts
        guard let old = self.parts, let parts = newest.parts,
            self.adoptedHashes != newest.adoptedHashes
        else { return bundle }
        let returned = try old.adopted(by: newest.adoptedHashes).subtracting(parts.settings)
        let adopted = try parts.adopted(by: self.adoptedHashes).subtracting(old.settings)
        bundle.parts = parts.removing(adopted).adding(
            old.removing(old.settings.subtracting(returned)))
        return bundle
    }

    /// The file or secret that a value of `text` refers to.
    func content(of value: WrittenValue) -> [UInt8]? { value.reference.flatMap { self.files[$0] } }
}

extension SettingsBundle {
    package var emptyConditions: [EmptyCondition] { self.commands?.emptyConditions ?? [] }

    /// Lists the keys and forms that the bundle uses, on a node that has the given settings.
    package func features(on node: Settings) -> [SettingsFeature] {
        guard let layer = self.commands else { return [] }
        return Catalogue.all.flatMap { $0.features(layer, node) }
    }
}
