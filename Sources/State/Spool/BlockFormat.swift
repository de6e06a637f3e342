// BlockFormat.swift - a body's content in blocks of at most 64 KiB, each with its checksum.
//
// Never     compression itself: Storage's BlockCodec has it.
// See       Docs/Internals/Formats.md.

import Primitives

/// The top two bits of a block's first word.
package enum BlockCompression: UInt32, Sendable {
    case lz4 = 0
    case zstandard = 1
    case raw = 2
}

/// In front of each block's stored bytes: u32 compression and stored bytes,
/// u32 original bytes, u32 CRC32C of these two and of the stored bytes.
package struct BlockHeader: Equatable, Sendable {
    package static let bytes = 12
    /// Content bytes of one block, at most.
    package static let contentBytesMax = 64 << 10
    private static let lengthBits: UInt32 = 30

    package var storedBytes: Int
    package var contentBytes: Int
    package var compression: BlockCompression
    package var crc: UInt32

    /// Writes the header of a block whose stored bytes are already in place.
    package static func seal(
        _ block: UnsafeMutableRawPointer, stored: Int, content: Int, _ compression: BlockCompression
    ) {
        block.put(UInt32(stored) | compression.rawValue << Self.lengthBits, 0)
        block.put(UInt32(content), 4)
        var crc = CRC32C.update(CRC32C.start, UnsafeRawBufferPointer(start: block, count: 8))
        crc = CRC32C.update(
            crc, UnsafeRawBufferPointer(start: block + Self.bytes, count: stored))
        block.put(CRC32C.finish(crc), 8)
    }

    /// Reads a header and verifies the block; nil if it is corrupt.
    package init?(_ bytes: UnsafeRawBufferPointer) {
        guard bytes.count >= Self.bytes, let p = bytes.baseAddress,
            let compression = BlockCompression(rawValue: p.u32(0) >> Self.lengthBits)
        else { return nil }
        self.storedBytes = Int(p.u32(0) & (1 << Self.lengthBits - 1))
        self.compression = compression
        self.contentBytes = Int(p.u32(4))
        self.crc = p.u32(8)
        guard self.contentBytes <= Self.contentBytesMax, self.storedBytes <= self.contentBytes,
            compression != .raw || self.storedBytes == self.contentBytes,
            Self.bytes + self.storedBytes <= bytes.count
        else { return nil }
        var crc = CRC32C.update(CRC32C.start, UnsafeRawBufferPointer(start: p, count: 8))
        crc = CRC32C.update(
            crc, UnsafeRawBufferPointer(start: p + Self.bytes, count: self.storedBytes))
        guard CRC32C.finish(crc) == self.crc else { return nil }
    }
}
