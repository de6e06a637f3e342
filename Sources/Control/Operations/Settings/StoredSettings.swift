// StoredSettings.swift - saves the cluster's settings in a node's data directory, for its start.
//
// A node needs settings before it can open the Raft log, but the cluster's settings are in that
// log. The newest version may also be one that fails on this node. Each node therefore saves its
// last working version in the file `settings`. Secrets remain encrypted in that file, so it
// includes the keyring's row, with which the node's seal key can decrypt them.
//
// A node starts in stages:
//
// 1. It reads the machine's keys in its files, to find the data directory and the seal key.
// 2. It opens the file `settings`. If the file or the key is missing, it uses only its own files.
// 3. It opens the log and the admin port, and waits for a leader. It needs no quorum up to here.
// 4. When it has caught up, it submits its changed files. It then applies the newest version, or
//    else the version that it started with. Only then does it open its listeners.
//
// For example, the saved version 7 has a listener on a port that is now occupied, and version 8
// moves that listener. The node starts with version 7, but opens only the port of version 8.
//
// Format    u8 format; the version's number and row; the keyring's row, optional; u64 checksum.
// See       SavedPages, for a version with large parts.
// Threads   all calls block on file I/O.

import Cluster
import NodeAPI
import OpenSSL
import Primitives
import QueueModel
import Settings
import SettingsFiles
import Storage
import Tables

/// The reasons why a node rejects some settings, printed one on each line.
package struct SettingsRefusal: Error, Equatable, CustomStringConvertible {
    package let faults: [String]

    package init(_ fault: String) { self.faults = [fault] }

    init(faults: [String]) { self.faults = faults }

    init(_ faults: SettingsFaults) { self.faults = faults.faults.map { $0.text(in: faults.path) } }

    package var description: String { self.faults.joined(separator: "\n") }

    /// The text for a status.
    var shortened: String { String(self.description.prefix(2 * StatusReason.errorCharactersMax)) }

    static func wrap<Value>(_ body: () throws(SettingsFaults) -> Value) throws(Self) -> Value {
        do { return try body() } catch { throw Self(error) }
    }
}

/// A version with its secrets opened.
struct OpenVersion: Sendable {
    let row: SettingsVersion
    /// If `paged` is set, the bundle has its parts only after `withParts`.
    private(set) var bundle: SettingsBundle
    let paged: PagedParts?

    /// - Parameter rest: the decrypted `row.rest`, or nil if it was lost with the seal key.
    init(_ row: SettingsVersion, rest: [UInt8]?) throws(SettingsRefusal) {
        guard rest != nil || !row.hasFiles else {
            throw SettingsRefusal(
                "the files and secrets of version \(row.number) were lost with the seal key; give "
                    + "them again with \(row.remedyOfLoss)")
        }
        var bundle = SettingsBundle(plainPartOf: row)
        do {
            if let rest { bundle = try SettingsBundle(encoded: rest) }
            self.paged = try PagedParts(takenFrom: &bundle)
        } catch {
            throw SettingsRefusal(
                "this release cannot read version \(row.number) (\(error)); upgrade the node")
        }
        bundle.text = row.text
        bundle.isUpgraded = row.isUpgraded
        (self.row, self.bundle) = (row, bundle)
    }

    func withParts(_ read: (PagedParts) throws(SettingsRefusal) -> FileParts)
        throws(SettingsRefusal) -> OpenVersion
    {
        var version = self
        if let paged { version.bundle.parts = try read(paged) }
        return version
    }
}

extension SettingsBundle {
    /// Creates a bundle from the parts of the row that are not sealed.
    init(plainPartOf row: SettingsVersion) {
        self.init(text: row.text)
        self.adoptedHashes = row.adoptedHashes
        self.isUpgraded = row.isUpgraded
    }
}

enum StoredSettings {
    private static let name = "settings"
    private static let format: UInt8 = 1
    private static let bytesMax = 2 * TableBatch.bytesMax

    private static func exists(_ machine: Settings) -> Bool {
        DiskFiles().exists(Self.path(machine))
    }

    /// Returns the saved version with its keyring, or nil for both if the node has applied none.
    static func open(_ machine: Settings) throws(SettingsRefusal) -> (OpenVersion?, SealKeyring?) {
        let path = Self.path(machine)
        let stored: (version: SettingsVersion, keyring: SealKeyringRow?)
        do {
            guard let bytes = try DiskFiles().contents(path, limit: Self.bytesMax) else {
                return (nil, nil)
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
        let version = try OpenVersion(row, rest: rest).withParts { paged throws(SettingsRefusal) in
            try paged.parts(page: SavedPages(in: machine.node.data).bytes) {
                // The row has the same data key, so a failure means that the page is damaged.
                try? keyring?.open($0, for: LookupPage.table, $1)
            }
        }
        return (version, keyring)
    }

    /// A nil `version` removes the file.
    static func write(
        _ version: SettingsVersion?, pages: [(digest: PagedParts.Digest, bytes: [UInt8])],
        keyring: SealKeyringRow?, _ machine: Settings
    ) throws(SettingsRefusal) {
        // A file that the next start cannot open must not replace one that it can.
        if version != nil { _ = try Self.keyring(keyring, machine) }
        let files = DiskFiles()
        let saved = SavedPages(in: machine.node.data)
        do {
            try saved.add(pages)
            if let version {
                try files.replace(machine.node.data, Self.name, with: Self.encode(version, keyring))
            } else if Self.exists(machine) {
                try files.remove(Self.path(machine))
            }
            try saved.removeAll(besides: pages.map(\.digest))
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
