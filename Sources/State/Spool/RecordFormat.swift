// RecordFormat.swift - the layout of journal records, to the byte.
//
// Takes     memory that holds, or will hold, one record.
// Gives     sealed records; the kind, payload and soundness of records that are read.
// Never     files, allocation.
// See       Docs/Internals/Formats.md.

package import Primitives

/// The record type. Raw values are stored on disk.
package enum RecordKind: UInt8, Sendable {
    case entry = 1
    case hardState = 2
    case chunk = 3
    case bodyEnd = 4
    case body = 5
    case abandoned = 6
    case note = 7
    case identity = 8
    case logBase = 9
}

/// A record: header of 16 bytes, payload, zeros up to a multiple of 8.
///
/// Header: u32 CRC32C of the rest of the header and the payload; u32 payload bytes; u8 kind;
/// 3 zero bytes; u32 CRC32C of bytes 4 ..< 12 (the *check*). With the check sound, kind and length
/// can be relied on even when the payload is damaged.
package enum RecordFormat {
    package static let headerBytes = 16
    /// Larger records are never written, and are invalid when read.
    package static let payloadBytesMax = 8 << 20

    /// Bytes of the whole record.
    @inline(__always)
    package static func bytes(payload: Int) -> Int { (headerBytes + payload + 7) & ~7 }

    /// Completes a record whose payload is already at `record + headerBytes`.
    ///
    /// - Returns: the record's CRC32C, which the batch header covers.
    package static func seal(
        _ record: UnsafeMutableRawPointer, kind: RecordKind, payload: Int
    ) -> UInt32 {
        record.storeBytes(of: UInt32(payload).littleEndian, toByteOffset: 4, as: UInt32.self)
        record.storeBytes(
            of: UInt32(kind.rawValue).littleEndian, toByteOffset: 8, as: UInt32.self)
        let check = CRC32C.checksum(UnsafeRawBufferPointer(start: record + 4, count: 8))
        record.storeBytes(of: check.littleEndian, toByteOffset: 12, as: UInt32.self)
        let end = headerBytes + payload
        for i in end..<Self.bytes(payload: payload) {
            record.storeBytes(of: 0, toByteOffset: i, as: UInt8.self)
        }
        let crc = CRC32C.checksum(UnsafeRawBufferPointer(start: record + 4, count: end - 4))
        record.storeBytes(of: crc.littleEndian, as: UInt32.self)
        return crc
    }

    /// The result of parsing a record.
    package enum Finding: Equatable {
        case sound(kind: RecordKind, payload: Int, crc: UInt32)
        /// Kind and length are valid, but the payload is corrupt.
        case damaged(kind: RecordKind, payload: Int)
        /// No record header.
        case unreadable
    }

    package static func inspect(_ bytes: UnsafeRawBufferPointer) -> Finding {
        guard bytes.count >= headerBytes, let base = bytes.baseAddress else { return .unreadable }
        let check = CRC32C.checksum(UnsafeRawBufferPointer(start: base + 4, count: 8))
        guard check == base.u32(12), let kind = RecordKind(rawValue: UInt8(base.u32(8) & 0xFF)),
            base.u32(8) >> 8 == 0
        else { return .unreadable }
        let payload = Int(base.u32(4))
        guard payload <= payloadBytesMax else { return .unreadable }
        guard Self.bytes(payload: payload) <= bytes.count else {
            return .damaged(kind: kind, payload: payload)
        }
        let crc = CRC32C.checksum(
            UnsafeRawBufferPointer(start: base + 4, count: headerBytes - 4 + payload))
        guard crc == base.u32(0) else { return .damaged(kind: kind, payload: payload) }
        return .sound(kind: kind, payload: payload, crc: crc)
    }
}

/// The 80 bytes before head and blocks in a `.body` or `.bodyEnd` record. They have their own
/// checksum, so that a damaged body can still be identified.
package struct BodyHeader: Equatable, Sendable {
    package static let bytes = 80

    /// 0: the blocks follow in this record.
    package var stream: UInt64
    package var queueID: QueueID
    /// SHA-256 of the content.
    package var digest: BodyDigest
    /// Uncompressed content size.
    package var contentBytes: UInt64
    package var headBytes: UInt32
    package var blockCount: UInt32
    package var chunkCount: UInt32

    package init(
        stream: UInt64, queueID: QueueID, digest: BodyDigest, contentBytes: UInt64,
        headBytes: UInt32,
        blockCount: UInt32, chunkCount: UInt32
    ) {
        self.stream = stream
        self.queueID = queueID
        self.digest = digest
        self.contentBytes = contentBytes
        self.headBytes = headBytes
        self.blockCount = blockCount
        self.chunkCount = chunkCount
    }

    package func store(at p: UnsafeMutableRawPointer) {
        p.put(self.stream, 0)
        p.put(self.queueID.session.raw, 8)
        p.put(self.queueID.sequence, 16)
        p.put(self.digest.a, 24)
        p.put(self.digest.b, 32)
        p.put(self.digest.c, 40)
        p.put(self.digest.d, 48)
        p.put(self.contentBytes, 56)
        p.put(self.headBytes, 64)
        p.put(self.blockCount, 68)
        p.put(self.chunkCount, 72)
        p.put(CRC32C.checksum(UnsafeRawBufferPointer(start: p, count: 76)), 76)
    }

    /// Nil if the header is corrupt.
    package init?(_ payload: UnsafeRawBufferPointer) {
        guard payload.count >= Self.bytes, let p = payload.baseAddress,
            CRC32C.checksum(UnsafeRawBufferPointer(start: p, count: 76)) == p.u32(76)
        else { return nil }
        self.init(
            stream: p.u64(0),
            queueID: QueueID(session: SessionID(raw: p.u64(8)), sequence: p.u64(16)),
            digest: BodyDigest(a: p.u64(24), b: p.u64(32), c: p.u64(40), d: p.u64(48)),
            contentBytes: p.u64(56), headBytes: p.u32(64), blockCount: p.u32(68),
            chunkCount: p.u32(72))
    }
}

/// In front of a chunk's blocks: u64 stream, u32 ordinal from 0, u32 zero.
package enum ChunkHeader {
    package static let bytes = 16
}

// Inlinable: each is one instruction.
extension UnsafeRawPointer {
    /// Loads a little-endian number at `offset`, which may be unaligned.
    @inlinable @inline(__always)
    package func u32(_ offset: Int) -> UInt32 {
        UInt32(littleEndian: self.loadUnaligned(fromByteOffset: offset, as: UInt32.self))
    }
    /// Loads a little-endian number at `offset`, which may be unaligned.
    @inlinable @inline(__always)
    package func u64(_ offset: Int) -> UInt64 {
        UInt64(littleEndian: self.loadUnaligned(fromByteOffset: offset, as: UInt64.self))
    }
}

extension UnsafeMutableRawPointer {
    /// Stores a number, little-endian, at `offset`.
    @inlinable @inline(__always)
    package func put<T: FixedWidthInteger>(_ value: T, _ offset: Int) {
        self.storeBytes(of: value.littleEndian, toByteOffset: offset, as: T.self)
    }
}
