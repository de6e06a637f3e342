// SavedRow.swift - the encoding of a replicated table's row in a checkpoint.
//
// A large table has its values on disk, and only an index in memory. A starting node must rebuild
// that index for millions of rows. All that the index needs, such as the row's expiry, is therefore
// stored in front of the value, and the node does not have to decode the value.
//
// The row's version is a hash of its table, key and content. SQLite has no checksums, so the
// version also serves to detect a damaged row.
//
// Format    key: u8 255, u8 table, u8 part, the row's key. Row: u64 version; expiry and eviction
//           order, each a varint (0: none, else 1 + ms); varint count and the summary's u64; value.

package import Primitives

package struct SavedRow: Equatable, Sendable {
    /// No message's key begins with it, since that begins with a log index.
    private static let mark: UInt8 = 255
    private static let keyHeadBytes = 3

    package let table: UInt8
    package let key: RowKey
    package private(set) var info: RowInfo
    package let evictionOrder: QueueTime?
    /// These bytes have the whole row except for its key.
    let bytes: [UInt8]
    private let valueAt: Int

    /// What `TableRow.encode` wrote.
    package var value: [UInt8] { Array(self.bytes[self.valueAt...]) }

    package var byteCount: Int { self.key.bytes.count + self.bytes.count }

    package var fileKey: [UInt8] { Self.fileKey(self.table, part: self.info.part, self.key) }

    package static func fileKey(_ table: UInt8, part: UInt8, _ key: RowKey) -> [UInt8] {
        [Self.mark, table, part] + key.bytes
    }

    /// Whether a key of the checkpoint is that of a table's row, and not of a message.
    package static func isOfTable(_ fileKey: some Collection<UInt8>) -> Bool {
        fileKey.first == Self.mark
    }

    init<Row: TableRow>(_ row: Row, key: RowKey) {
        let (expiry, summary) = (row.expiry, row.summary)
        (self.table, self.key, self.evictionOrder) = (Row.table.id, key, row.evictionOrder)
        var writer = ByteWriter(capacity: 32)
        writer.u64(0)
        writer.varint(expiry.map { $0.milliseconds + 1 } ?? 0)
        writer.varint(self.evictionOrder.map { $0.milliseconds + 1 } ?? 0)
        writer.varint(summary.count)
        for word in summary { writer.u64(word) }
        self.valueAt = writer.count
        row.encode(into: &writer)
        let version = Self.version(self.table, key, writer.bytes)
        writer.bytes.withUnsafeMutableBytes {
            $0.storeBytes(of: version.raw.littleEndian, as: UInt64.self)
        }
        self.bytes = writer.bytes
        self.info = RowInfo(
            version: version, expiry: expiry, isEvictable: self.evictionOrder != nil,
            summary: summary, part: 0)
    }

    /// - Throws: if the row is not what was written.
    package init(fileKey: [UInt8], bytes: [UInt8]) throws(CodecError) {
        guard fileKey.count >= Self.keyHeadBytes else { throw .outOfRange("key") }
        let key = RowKey(bytes: Array(fileKey[Self.keyHeadBytes...]))
        try self.init(table: fileKey[1], part: fileKey[2], key: key, bytes: bytes)
    }

    init(table: UInt8, part: UInt8, key: RowKey, bytes: [UInt8]) throws(CodecError) {
        var reader = ByteReader(bytes)
        let version = RowVersion(raw: try reader.u64())
        guard version == Self.version(table, key, bytes) else { throw .outOfRange("hash of a row") }
        let (expiry, order) = (try reader.varint(), try reader.varint())
        var summary: [UInt64] = []
        for _ in 0..<(try reader.count(atMost: reader.remaining)) {
            summary.append(try reader.u64())
        }
        (self.table, self.key, self.bytes) = (table, key, bytes)
        self.valueAt = bytes.count - reader.remaining
        self.evictionOrder = order == 0 ? nil : QueueTime(milliseconds: order - 1)
        self.info = RowInfo(
            version: version, expiry: expiry == 0 ? nil : QueueTime(milliseconds: expiry - 1),
            isEvictable: order != 0, summary: summary, part: part)
    }

    private static func version(_ table: UInt8, _ key: RowKey, _ bytes: [UInt8]) -> RowVersion {
        var hash = StableHash()
        hash.add(UInt64(table))
        hash.add(key.bytes)
        bytes.withUnsafeBytes { hash.add(UnsafeRawBufferPointer(rebasing: $0[8...])) }
        return RowVersion(raw: hash.value >> (64 - RowVersion.bits))
    }

    package func decoded<Row: TableRow>(as _: Row.Type) throws(CodecError) -> Versioned<Row> {
        Versioned(row: try Row(key: self.key, value: self.value), version: self.info.version)
    }
}
