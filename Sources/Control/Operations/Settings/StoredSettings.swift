// StoredSettings.swift - the last version that a node has applied, in its data directory.
//
// Why       a node needs its settings before it opens the log, and the log's newest version may be
//           one that it cannot apply.
// Format    u8 format; the version's number and row; the keyring's row, optional; u64 checksum.
// Never     an unsealed secret.
// Threads   all calls block.

import Cluster
import MailQueue
import OpenSSL
import Primitives
package import Settings
import Storage
import Tables

/// Why a node does not use some settings: one fault a line.
package struct SettingsRefusal: Error, Equatable, CustomStringConvertible {
    package let faults: [String]

    package init(_ fault: String) { self.faults = [fault] }

    init(faults: [String]) { self.faults = faults }

    init(_ faults: SettingsFaults) { self.faults = faults.faults.map { $0.text(in: faults.path) } }

    package var description: String { self.faults.joined(separator: "\n") }
}

/// A version with its secrets opened.
struct OpenVersion: Sendable {
    let row: SettingsVersion
    let bundle: SettingsBundle

    /// - Parameter rest: `row.rest`, opened; nil if it is lost with the seal key.
    init(_ row: SettingsVersion, rest: [UInt8]?) throws(SettingsRefusal) {
        guard rest != nil || !row.hasFiles else {
            throw SettingsRefusal(
                "the files and secrets of version \(row.number) were lost with the seal key; give "
                    + "them again with posthouse config apply FILE")
        }
        var bundle = SettingsBundle(plainPartOf: row)
        do {
            if let rest { bundle = try SettingsBundle(encoded: rest) }
        } catch {
            throw SettingsRefusal(
                "this release cannot read version \(row.number) (\(error)); upgrade the node")
        }
        bundle.text = row.text
        (self.row, self.bundle) = (row, bundle)
    }
}

extension SettingsBundle {
    /// What needs no seal key.
    init(plainPartOf row: SettingsVersion) {
        self.init(text: row.text)
        self.adoptedHashes = row.adoptedHashes
    }
}

package enum StoredSettings {
    private static let name = "settings"
    private static let format: UInt8 = 1
    private static let bytesMax = 2 * TableBatch.bytesMax

    /// Nil if the node has applied no version.
    ///
    /// - Parameter machine: from `SettingsParser.machine`.
    package static func read(
        machine: Settings
    ) throws(SettingsRefusal) -> (bundle: SettingsBundle, version: UInt64)? {
        try Self.open(machine).map { ($0.bundle, $0.row.number) }
    }

    static func exists(_ machine: Settings) -> Bool { DiskFiles().exists(Self.path(machine)) }

    static func open(_ machine: Settings) throws(SettingsRefusal) -> OpenVersion? {
        let path = Self.path(machine)
        let stored: (version: SettingsVersion, keyring: SealKeyringRow?)
        do {
            guard let bytes = try DiskFiles().contents(path, limit: Self.bytesMax) else {
                return nil
            }
            stored = try Self.decode(bytes)
        } catch let fault as FileFault {
            throw SettingsRefusal(fault.storageError.remedy)
        } catch {
            throw SettingsRefusal("\(path) is damaged (\(error)); the node makes it anew")
        }
        let (row, keyring) = (stored.version, try Self.keyring(stored.keyring, machine))
        // The keyring is open, so a failure means that the secret is lost.
        let rest = try? keyring?.open(row.rest, for: SettingsVersion.table, row.key)
        return try OpenVersion(row, rest: rest)
    }

    /// A nil `version` removes the file.
    static func write(
        _ version: SettingsVersion?, keyring: SealKeyringRow?, _ machine: Settings
    ) throws(SettingsRefusal) {
        // A file that the next start cannot open must not replace one that it can.
        if version != nil { _ = try Self.keyring(keyring, machine) }
        let files = DiskFiles()
        do {
            if let version {
                try files.replace(machine.node.data, Self.name, with: Self.encode(version, keyring))
            } else if Self.exists(machine) {
                try files.remove(Self.path(machine))
            }
        } catch {
            throw SettingsRefusal(error.storageError.remedy)
        }
    }

    private static func path(_ machine: Settings) -> String { "\(machine.node.data)/\(Self.name)" }

    private static func keyring(
        _ row: SealKeyringRow?, _ machine: Settings
    ) throws(SettingsRefusal) -> SealKeyring? {
        guard let row else { return nil }
        do {
            return try SealKeyFile(machine).keyring(for: row)
        } catch {
            throw SettingsRefusal(error.description)
        }
    }

    private static func encode(_ version: SettingsVersion, _ keyring: SealKeyringRow?) -> [UInt8] {
        var writer = ByteWriter()
        writer.u8(Self.format)
        writer.varint(version.number)
        writer.blob(version.value)
        writer.optional(keyring) { $0.blob($1.value) }
        writer.u64(SHA256.digest(writer.bytes).a)
        return writer.bytes
    }

    private static func decode(
        _ bytes: [UInt8]
    ) throws(CodecError) -> (SettingsVersion, SealKeyringRow?) {
        var reader = ByteReader(bytes)
        guard try reader.u8() == Self.format else { throw .unknown("format") }
        let key = RowKey(number: try reader.varint())
        let version = try SettingsVersion(key: key, value: try reader.blob())
        let keyring = try reader.optional { reader throws(CodecError) in
            try SealKeyringRow(key: SealKeyringRow.only, value: try reader.blob())
        }
        guard try reader.u64() == SHA256.digest(Array(bytes.dropLast(8))).a else {
            throw .outOfRange("checksum")
        }
        return (version, keyring)
    }
}
