// MachineRecord.swift - the machine's keys with which a node has last worked.
//
// A member whose files have become faulty starts with these keys.
//
// Format    the file `inputs`: u8 format; u8 kind; varint version; blob of the machine's keys;
//           bool, and if it is set, u64 data key and blob of sealed shared entries. Only release
//           0.7.0 uses the kind and the version, and writes shared entries.
// Threads   all calls block on file I/O.
// See       Docs/Internals/Secrets.md#start.

import Cluster
import Primitives
import QueueModel
package import Settings
package import SettingsFiles
import Storage
import Tables

struct MachineRecord: Equatable, Sendable {
    private static let name = "inputs"
    private static let format: UInt8 = 1
    /// The kinds of a node that has submitted its files in release 0.7.0, and of one that has not.
    private static let kinds: (submitted: UInt8, new: UInt8) = (0, 1)
    private static let bytesMax = 1 << 30

    let machine: FileParts
    /// The shared entries that the node has last submitted before its upgrade.
    private(set) var formerInputs: FileParts?

    init(machine: FileParts) { self.machine = machine }

    func write(to directory: String) throws(FileFault) {
        var writer = ByteWriter()
        writer.u8(Self.format)
        writer.u8(Self.kinds.new)
        writer.varint(0)
        writer.blob(self.machine.encoded)
        writer.bool(false)
        try DiskFiles().replace(directory, Self.name, with: writer.bytes)
    }

    /// Returns nil if the record is absent or damaged. The node then writes a new one.
    static func read(in directory: String, _ keyring: SealKeyring?) -> MachineRecord? {
        do {
            let path = "\(directory)/\(Self.name)"
            guard let bytes = try DiskFiles().contents(path, limit: Self.bytesMax) else {
                return nil
            }
            var reader = ByteReader(bytes)
            guard try reader.u8() == Self.format else { return nil }
            let hasSubmitted = try reader.u8() == Self.kinds.submitted
            _ = try reader.varint()
            var record = MachineRecord(machine: try FileParts(encoded: reader.blob()))
            record.formerInputs = hasSubmitted ? FileParts() : nil
            guard try reader.bool() else { return record }
            let sealed = Sealed(
                dataKey: try reader.u64(), bytes: try reader.blob(atMost: Self.bytesMax))
            // Without the seal key, the machine's keys are still of use.
            let plain = try? keyring?.open(sealed, for: SettingsVersion.table, RowKey(Self.name))
            record.formerInputs = try plain.map(FileParts.init(encoded:))
            return record
        } catch {
            return nil
        }
    }
}

/// All that a node's data directory says about its settings.
package struct SavedSettings: Sendable {
    private(set) var version: OpenVersion?
    private(set) var record: MachineRecord?
    /// Why the saved version cannot be opened.
    package private(set) var fault: SettingsRefusal?

    package var bundle: SettingsBundle? { self.version?.bundle }
    package var number: UInt64? { self.version?.row.number }
    /// This is set from an upgrade until some node's files apply.
    package var formerInputs: FileParts? { self.record?.formerInputs }

    package init() {}

    /// - Parameter machine: the machine's keys, or nil if the files at `path` are faulty.
    package init(machine: Settings?, path: String) {
        let directory = machine?.node.data ?? NodeFiles.dataDirectory(of: path)
        let recorded = machine == nil ? MachineRecord.read(in: directory, nil)?.machine : nil
        // Without either, the caller reports the faults of the files.
        let former = recorded.flatMap { try? NodeFiles(path, machine: $0).machineSettings() }
        guard let machine = machine ?? former else { return }
        var keyring: SealKeyring?
        do {
            (self.version, keyring) = try StoredSettings.open(machine)
        } catch {
            self.fault = error
        }
        self.record = MachineRecord.read(in: directory, keyring)
    }
}
