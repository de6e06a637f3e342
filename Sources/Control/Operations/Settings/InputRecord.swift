// InputRecord.swift - what a node has last submitted from its files, saved in its data directory.
//
// The record is written after the cluster has stored the submission. After a crash in between, the
// node submits the same edits again, which changes nothing.
//
// A node without a record has run 0.6.0. So a new or restored node gets one with its data.
//
// Format    the file `inputs`: u8 format; u8 kind; varint version; blob of the machine's keys;
//           bool, and if it is set, u64 data key and blob of the sealed shared entries.
// Threads   all calls block on file I/O.
// See       Docs/Internals/Secrets.md#inputs.

import Cluster
import Primitives
import QueueModel
package import Settings
package import SettingsFiles
import Storage
import Tables

struct InputRecord: Equatable, Sendable {
    private static let name = "inputs"
    private static let format: UInt8 = 1
    private static let bytesMax = 1 << 30
    private static let key = RowKey("inputs")

    /// The raw values are stored.
    enum Kind: UInt8 { case submitted, newNode, restoredNode }

    var kind: Kind
    /// The newest version at the time of the submission, or 0.
    var version: UInt64 = 0
    /// A member starts with these keys if its files have become faulty.
    var machine = FileParts()
    /// The value is nil before the first submission, and without the seal key.
    var inputs: FileParts?

    var basis: Submission.Basis {
        self.inputs.map { .lastSubmission($0) }
            ?? (self.kind == .restoredNode ? .restoredNode : .newNode)
    }

    /// - Parameter keyring: may be nil if there are no shared entries.
    func write(to directory: String, _ keyring: SealKeyring?) throws(FileFault) {
        var writer = ByteWriter()
        writer.u8(Self.format)
        writer.u8(self.kind.rawValue)
        writer.varint(self.version)
        writer.blob(self.machine.encoded)
        let inputs = self.inputs ?? FileParts()
        let sealed =
            inputs.isEmpty
            ? nil : keyring?.seal(inputs.encoded, for: SettingsVersion.table, Self.key)
        writer.optional(sealed) { $1.encode(into: &$0) }
        try DiskFiles().replace(directory, Self.name, with: writer.bytes)
    }

    /// Returns nil if the record is absent or damaged. The node then submits like a new one.
    static func read(in directory: String, _ keyring: SealKeyring?) -> InputRecord? {
        do {
            let path = "\(directory)/\(Self.name)"
            guard let bytes = try DiskFiles().contents(path, limit: Self.bytesMax) else {
                return nil
            }
            var reader = ByteReader(bytes)
            guard try reader.u8() == Self.format, let kind = Kind(rawValue: try reader.u8()) else {
                return nil
            }
            var record = InputRecord(
                kind: kind, version: try reader.varint(),
                machine: try FileParts(encoded: reader.blob()),
                inputs: kind == .submitted ? FileParts() : nil)
            guard try reader.bool() else { return record }
            let sealed = Sealed(
                dataKey: try reader.u64(), bytes: try reader.blob(atMost: Self.bytesMax))
            // Without the seal key, the machine's keys are still of use.
            let plain = try? keyring?.open(sealed, for: SettingsVersion.table, Self.key)
            record.inputs = try plain.map(FileParts.init(encoded:))
            return record
        } catch {
            return nil
        }
    }

    static func exists(in directory: String) -> Bool {
        DiskFiles().exists("\(directory)/\(Self.name)")
    }
}

/// All that a node's data directory says about its settings.
package struct SavedSettings: Sendable {
    private(set) var version: OpenVersion?
    private(set) var record: InputRecord?
    /// Why the saved version cannot be opened.
    package private(set) var fault: SettingsRefusal?
    package private(set) var basis = Submission.Basis.newNode

    package var bundle: SettingsBundle? { self.version?.bundle }
    package var number: UInt64? { self.version?.row.number }

    package init() {}

    /// - Parameter machine: the machine's keys, or nil if the files at `path` are faulty.
    package init(machine: Settings?, path: String) {
        let directory = machine?.node.data ?? NodeFiles.dataDirectory(of: path)
        let recorded = machine == nil ? InputRecord.read(in: directory, nil)?.machine : nil
        // Without either, the caller reports the faults of the files.
        let former = recorded.flatMap { try? NodeFiles(path, machine: $0).machineSettings() }
        guard let machine = machine ?? former else { return }
        var keyring: SealKeyring?
        do {
            (self.version, keyring) = try StoredSettings.open(machine)
        } catch {
            self.fault = error
        }
        self.record = InputRecord.read(in: directory, keyring)
        if let record {
            self.basis = record.basis
        } else if !InputRecord.exists(in: directory), DiskFiles().exists("\(directory)/identity") {
            self.basis = .upgradedNode
        }
    }
}
