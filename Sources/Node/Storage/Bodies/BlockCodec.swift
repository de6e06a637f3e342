// BlockCodec.swift - compression of body blocks.
//
// Standard  LZ4 block format (lz4.h), RFC 8878; a block that does not shrink is stored as it is.

import CLZ4
import Glibc
package import Primitives
import Spool

/// Compresses and expands blocks; usable from any thread.
package enum BlockCodec {
    /// Content bytes of one block, at most.
    package static let blockBytesMax = BlockHeader.contentBytesMax
    private static let sampleBytes = 2048
    /// Makes room for a block with one copy. A debug build would append zeros one by one.
    private static let zeros = [UInt8](repeating: 0, count: blockBytesMax)

    /// Appends one block to `out`.
    ///
    /// - Parameters:
    ///   - content: 1 to 64 KiB.
    ///   - zstandard: used instead of LZ4. The first release cannot read such blocks.
    package static func encode(
        _ content: UnsafeRawBufferPointer, with zstandard: Zstandard? = nil, into out: inout [UInt8]
    ) {
        invariant(content.count <= blockBytesMax, "a block is at most 64 KiB")
        guard content.count > 0 else { return }
        let start = out.count
        out.reserveCapacity(start + BlockHeader.bytes + content.count)
        out.append(contentsOf: Self.zeros[..<BlockHeader.bytes])
        let packed = withUnsafeTemporaryAllocation(byteCount: content.count, alignment: 8) { room in
            // One byte less than the content, so that compression fails unless it saves space.
            let target = UnsafeMutableRawBufferPointer(rebasing: room.dropLast())
            let packed =
                if let zstandard {
                    zstandard.compress(content, into: target)
                } else {
                    Self.compressLZ4(content, into: target)
                }
            let stored = packed.map { UnsafeRawBufferPointer(rebasing: room[..<$0]) }
            out.append(contentsOf: stored ?? content)
            return packed
        }
        out.withUnsafeMutableBytes { bytes in
            guard let base = bytes.baseAddress else { return }
            BlockHeader.seal(
                base + start, stored: packed ?? content.count, content: content.count,
                packed == nil ? .raw : zstandard == nil ? .lz4 : .zstandard)
        }
    }

    /// Returns whether the end of the content repeats itself, as text does. The base64 of a picture
    /// does not. Zstandard would still save a quarter of it, but at twenty times the CPU of LZ4.
    package static func hasRepeats(_ content: UnsafeRawBufferPointer) -> Bool {
        let sample = UnsafeRawBufferPointer(rebasing: content.suffix(Self.sampleBytes))
        return withUnsafeTemporaryAllocation(byteCount: sample.count, alignment: 8) {
            Self.compressLZ4(sample, into: $0) != nil
        }
    }

    private static func compressLZ4(
        _ content: UnsafeRawBufferPointer, into room: UnsafeMutableRawBufferPointer
    ) -> Int? {
        let count = LZ4_compress_default(
            content.baseAddress?.assumingMemoryBound(to: CChar.self),
            room.baseAddress?.assumingMemoryBound(to: CChar.self), Int32(content.count),
            Int32(room.count))
        return count > 0 ? Int(count) : nil
    }

    private static func expandLZ4(
        _ stored: UnsafeRawBufferPointer, into room: UnsafeMutableRawBufferPointer
    ) -> Int? {
        let count = LZ4_decompress_safe(
            stored.baseAddress?.assumingMemoryBound(to: CChar.self),
            room.baseAddress?.assumingMemoryBound(to: CChar.self), Int32(stored.count),
            Int32(room.count))
        return count >= 0 ? Int(count) : nil
    }

    /// Decompresses all blocks and returns their count, or nil if one is corrupt. `out` then holds
    /// the preceding blocks.
    ///
    /// - Parameter limit: bytes that `out` may reach. A few hostile bytes can stand for gigabytes.
    package static func decode(
        _ blocks: UnsafeRawBufferPointer, atMost limit: UInt64 = UInt64(Self.blockBytesMax),
        into out: inout [UInt8]
    ) -> Int? {
        var rest = blocks
        var count = 0
        while rest.count > 0 {
            guard let header = BlockHeader(rest), let base = rest.baseAddress,
                out.count + header.contentBytes <= limit
            else { return nil }
            let stored = UnsafeRawBufferPointer(
                start: base + BlockHeader.bytes, count: header.storedBytes)
            let start = out.count
            if header.compression == .raw {
                out.append(contentsOf: stored)
            } else {
                out.append(contentsOf: Self.zeros[..<header.contentBytes])
                let done = out.withUnsafeMutableBytes { bytes in
                    let room = UnsafeMutableRawBufferPointer(rebasing: bytes[start...])
                    return header.compression == .lz4
                        ? Self.expandLZ4(stored, into: room) : Zstandard.expand(stored, into: room)
                }
                guard done == header.contentBytes else { return nil }
            }
            rest = UnsafeRawBufferPointer(
                rebasing: rest[(BlockHeader.bytes + header.storedBytes)...])
            count += 1
        }
        return count
    }
}
