// SettingsVersion.swift - the table of the versions of the settings that the cluster keeps.
//
// Order     a version is put only if its number is absent, and never changes. The highest counts.
// See       Docs/Internals/Secrets.md#versions; Operations/Settings.

package import Primitives
package import Tables

package struct SettingsVersion: SealedRow {
    package static let table = Table(
        id: 16, name: "versions of the settings", level: FeatureLevel.managedSettings,
        rowsMax: 10_000,
        kind: .resident(bytesMax: 40 << 20), backup: .included)
    /// The oldest versions give way beyond either of these.
    package static let history = (versions: 100, bytes: 32 << 20)
    /// The size limit for each of `by` and `summary`.
    package static let textBytesMax = 4000

    /// From 1 on.
    package let number: UInt64
    package let time: WallTime
    package let by: String
    package let summary: String
    /// The TOML, which holds no secret. So it outlives the loss of the seal key.
    package let text: String
    /// `SettingsBundle.plainAdoptedHashes`, likewise.
    package let adoptedHashes: [UInt64]
    /// Whether `text` refers to files or secrets, or nodes have submitted entries from their files.
    package let hasFiles: Bool
    /// Whether the cluster has stored its first version below `FeatureLevel.settingsLineage`. Its
    /// settings then keep the meaning that they had, such as `Settings.defaultPool`.
    package let isUpgraded: Bool
    /// The `SettingsBundle` without its text.
    package let rest: Sealed

    package init(
        _ number: UInt64, time: WallTime, by: String, summary: String, text: String,
        adoptedHashes: [UInt64] = [], hasFiles: Bool, isUpgraded: Bool = true, rest: Sealed
    ) {
        (self.number, self.time, self.by, self.summary) = (number, time, by, summary)
        (self.text, self.adoptedHashes, self.hasFiles, self.rest) = (
            text, adoptedHashes, hasFiles, rest
        )
        self.isUpgraded = isUpgraded
    }

    package var key: RowKey { RowKey(number: self.number) }

    package var byteCount: Int { self.text.utf8.count + self.rest.bytes.count }

    package var secrets: [Sealed] { self.hasFiles ? [self.rest] : [] }

    package var lossNotice: String {
        "the files and passwords of the cluster's settings: \(self.remedyOfLoss)"
    }

    /// If `text` refers to nothing, `rest` has only what nodes have submitted from their files.
    package var remedyOfLoss: String {
        self.text.contains("\"cluster:")
            ? "posthouse config apply FILE"
            : "the nodes' settings files, or posthouse config submit"
    }

    package static func inUse(_ rows: [Self]) -> [Self] { rows.suffix(1) }

    package func encode(into writer: inout ByteWriter) {
        writer.moment(self.time)
        writer.varint(self.adoptedHashes.count)
        for hash in self.adoptedHashes { writer.u64(hash) }
        for text in [self.by, self.summary, self.text] { writer.string(text) }
        writer.bool(self.hasFiles)
        self.rest.encode(into: &writer)
        if !self.isUpgraded { writer.bool(false) }
    }

    package init(key: inout KeyReader, from reader: inout ByteReader) throws(CodecError) {
        let time = try reader.moment()
        var adoptedHashes: [UInt64] = []
        for _ in 0..<(try reader.count(atMost: reader.remaining)) {
            adoptedHashes.append(try reader.u64())
        }
        let by = try reader.string(atMost: Self.textBytesMax)
        let summary = try reader.string(atMost: Self.textBytesMax)
        let text = try reader.string(atMost: TableBatch.bytesMax)
        let hasFiles = try reader.bool()
        let rest = try Sealed(from: &reader)
        self.init(
            try key.number(), time: time, by: by, summary: summary, text: text,
            adoptedHashes: adoptedHashes, hasFiles: hasFiles,
            isUpgraded: reader.remaining > 0 ? try reader.bool() : true, rest: rest)
    }
}

extension FeatureLevel {
    /// A version of the settings can state that its cluster was not upgraded.
    package static let settingsLineage: UInt8 = 8
}

extension SettingsVersion {
    /// Stores this version unless another has taken its number, and keeps the history bounded.
    ///
    /// - Parameter earlier: all versions that the cluster keeps, the oldest first.
    package func batch(after earlier: [SettingsVersion]) -> TableBatch {
        var batch = TableBatch()
        var bytes = self.byteCount
        for (count, old) in earlier.reversed().enumerated() {
            bytes += old.byteCount
            guard count + 2 > Self.history.versions || bytes > Self.history.bytes else { continue }
            batch.delete(Self.self, old.key)
        }
        batch.put(self, if: .absent)
        return batch
    }
}

extension ClusterRecords {
    /// The oldest first.
    package var settingsVersions: [SettingsVersion] {
        self.rows(SettingsVersion.self).all()
    }

    /// The number of the newest version; 0 if the cluster keeps no settings.
    package var settingsVersion: UInt64 { self.settingsVersions.last?.number ?? 0 }
}
