// JournalEnd.swift - the number of the last synced batch, kept outside of the journal.
//
// A journal that was truncated, or that lacks its newest file, looks like a journal that was never
// longer. A node that started from it would silently forget accepted mail or a Raft vote. The
// separate file `journal.end` reveals such a loss. For each batch of records, the writer:
// 1. writes and syncs the batch;
// 2. writes the batch's number to `journal.end`, without a sync;
// 3. acknowledges the batch.
//
// For example, if `journal.end` contains 900 and the journal ends with batch 850, the node refuses
// to start. After a power loss the number may be too low, but it is never too high, so there is no
// false alarm. The file is ignored if its checksum is wrong, or if it belongs to another
// incarnation (the random id of a data directory).
//
// See       Docs/Internals/Storage.md, "A journal that has lost its end".

import Primitives
import Spool

final class JournalEnd {
    static let name = "journal.end"
    /// These bytes spell "PSTOJE01".
    private static let magic: UInt64 = 0x3130_454A_4F54_5350
    private static let checkedBytes = 24
    private static let bytes = 28
    /// The incarnation follows the magic number in the file.
    private static let incarnationOffset: Int = 8
    /// The number of the last synced batch follows the incarnation.
    private static let batchOffset: Int = 16

    private let files: any FileSystem  // `any`: tests inject faults
    private let descriptor: Int32
    private let incarnation: Incarnation
    private let buffer = UnsafeMutableRawPointer.allocate(byteCount: JournalEnd.bytes, alignment: 8)

    /// Returns the batch that the journal of this incarnation must reach, or 0 if it is unknown.
    static func read(
        in directory: String, of incarnation: Incarnation, files: any FileSystem
    ) throws(FileFault) -> UInt64 {
        let path = directory + "/" + Self.name
        guard files.exists(path) else { return 0 }
        let file = try files.open(path, .read)
        defer { files.close(file) }
        var stored = [UInt8](repeating: 0, count: Self.bytes)
        _ = try stored.withMutableBytes { b throws(FileFault) in
            try files.read(file, into: b, at: 0)
        }
        let crc = CRC32C.checksum(Array(stored[..<Self.checkedBytes]))
        return stored.withUnsafeBytes { raw in
            guard let p = raw.baseAddress, p.u64(0) == Self.magic,
                p.u64(Self.incarnationOffset) == incarnation.raw,
                p.u32(Self.checkedBytes) == crc
            else { return 0 }
            return p.u64(Self.batchOffset)
        }
    }

    /// Returns nil if the file is new and the disk is full, since a start must need no free block.
    static func open(
        in directory: String, of incarnation: Incarnation, files: any FileSystem
    ) throws(FileFault) -> JournalEnd? {
        do {
            let file = try files.open(directory + "/" + Self.name, .createIfMissing)
            let end = JournalEnd(file, incarnation, files)
            if try files.size(file) < Self.bytes { try files.allocate(file, bytes: Self.bytes) }
            return end
        } catch {
            guard error.isFull else { throw error }
            return nil
        }
    }

    private init(_ descriptor: Int32, _ incarnation: Incarnation, _ files: any FileSystem) {
        self.descriptor = descriptor
        self.incarnation = incarnation
        self.files = files
    }

    deinit {
        self.files.close(self.descriptor)
        self.buffer.deallocate()
    }

    func write(synced batch: UInt64) throws(FileFault) {
        self.buffer.put(Self.magic, 0)
        self.buffer.put(self.incarnation.raw, Self.incarnationOffset)
        self.buffer.put(batch, Self.batchOffset)
        let checked = UnsafeRawBufferPointer(start: self.buffer, count: Self.checkedBytes)
        self.buffer.put(CRC32C.checksum(checked), Self.checkedBytes)
        try self.files.writeAll(
            self.descriptor, UnsafeRawBufferPointer(start: self.buffer, count: Self.bytes), at: 0)
    }
}
