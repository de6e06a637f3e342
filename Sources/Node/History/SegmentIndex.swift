// SegmentIndex.swift - the index file that finds a message or an address in a history segment.
//
// A segment is a file with up to 1,024 compressed blocks of events. A search must not decompress
// all of them, so each finished segment has a hash index from keys to block numbers. The keys
// include queue ids, Message-IDs and addresses.
//
// The file has a header, a table of blocks, a table of buckets, and the keys, all protected by
// CRCs. The top bits of a key's hash select its bucket. For each block that contains the key, the
// bucket has a u32: 22 bits of the hash, and 10 bits for the block's number.
//
// For example, a lookup of ann@example.com reads 12 bytes of the bucket table and one bucket of
// about 2 KB, and finds the blocks 7 and 31. Only those blocks are decompressed. Hashes can
// collide, so the caller must still compare the events.
//
// See Docs/Internals/Formats.md, "history/".

import Primitives

struct BlockRow {
    var offset: Int
    var last: UInt64
    /// This is the time of the block's newest event, or 0 if the block has no events.
    var newest: Int64
}

struct SegmentIndex {
    /// At most this many leading bits of a key select its bucket.
    private static let bucketBitsMax: Int = 10
    /// Buckets are added until they have fewer than this many keys on average.
    private static let keysPerBucket: Int = 512
    /// This many low bits of a stored word hold the number of a block.
    private static let blockBits: Int = 10
    /// This mask selects the number of the block from a stored word.
    private static let blockMask: UInt32 = 1023

    static let headerBytes = 48
    static let blocksMax = 1024
    private static let magic: UInt32 = 0x3158_4850
    private static let rowBytes = 20
    private static let bucketBytes = 12

    var last: UInt64
    var oldest: Int64
    var newest: Int64
    var segmentBytes: Int
    private var blocks = 0
    private var bucketBits = 0
    private var tableCRC: UInt32 = 0

    init(last: UInt64, oldest: Int64, newest: Int64, segmentBytes: Int) {
        (self.last, self.oldest, self.newest) = (last, oldest, newest)
        self.segmentBytes = segmentBytes
    }

    init(header: [UInt8]) throws(CodecError) {
        var reader = ByteReader(header)
        guard try reader.u32() == Self.magic else { throw .unknown("index") }
        self.last = try reader.u64()
        self.oldest = Int64(bitPattern: try reader.u64())
        self.newest = Int64(bitPattern: try reader.u64())
        self.segmentBytes = Int(try reader.u32())
        self.blocks = Int(try reader.u32())
        self.bucketBits = Int(try reader.u32())
        self.tableCRC = try reader.u32()
        guard try reader.u32() == CRC32C.checksum(Array(header.dropLast(4))),
            self.blocks <= Self.blocksMax, self.bucketBits <= Self.bucketBitsMax
        else { throw .outOfRange("index") }
    }

    /// - Parameter keys: the top half of a key's hash, and its block's number below.
    mutating func encode(_ table: [BlockRow], keys: [UInt64]) -> [UInt8] {
        var rows = ByteWriter()
        for row in table {
            rows.u32(UInt32(row.offset))
            rows.u64(row.last)
            rows.u64(UInt64(bitPattern: row.newest))
        }
        (self.blocks, self.tableCRC) = (table.count, CRC32C.checksum(rows.bytes))
        self.bucketBits = min(
            Self.bucketBitsMax, Int.bitWidth - (keys.count / Self.keysPerBucket).leadingZeroBitCount
        )
        let (sorted, ends) = self.byBucket(keys)
        var out = ByteWriter(capacity: self.keysStart + 4 * keys.count)
        out.u32(Self.magic)
        out.u64(self.last)
        out.u64(UInt64(bitPattern: self.oldest))
        out.u64(UInt64(bitPattern: self.newest))
        for word in [self.segmentBytes, self.blocks, self.bucketBits] { out.u32(UInt32(word)) }
        out.u32(self.tableCRC)
        out.u32(CRC32C.checksum(out.bytes))
        out.bytes += rows.bytes
        sorted.withUnsafeBytes { all in
            for (start, end) in zip([0] + ends, ends) {
                out.u32(UInt32(start))
                out.u32(UInt32(end - start))
                out.u32(CRC32C.checksum(UnsafeRawBufferPointer(rebasing: all[4 * start..<4 * end])))
            }
            out.raw(all)
        }
        return out.bytes
    }

    /// Groups the keys by bucket, with a counting sort.
    private func byBucket(_ keys: [UInt64]) -> (sorted: [UInt32], ends: [Int]) {
        var places = [Int](repeating: 0, count: 1 << self.bucketBits)
        for key in keys { places[self.bucket(key)] += 1 }
        var sum = 0
        for bucket in places.indices { (places[bucket], sum) = (sum, sum + places[bucket]) }
        var sorted = [UInt32](repeating: 0, count: keys.count)
        for key in keys {
            let word = Self.fingerprint(key) | UInt32(truncatingIfNeeded: key)
            sorted[places[self.bucket(key)]] = word.littleEndian
            places[self.bucket(key)] += 1
        }
        return (sorted, places)
    }

    private func bucket(_ key: UInt64) -> Int { Int(key >> UInt64(64 - self.bucketBits)) }
    private static func fingerprint(_ key: UInt64) -> UInt32 {
        UInt32(truncatingIfNeeded: key >> 32) << Self.blockBits
    }
    private var bucketsStart: Int { Self.headerBytes + Self.rowBytes * self.blocks }
    private var keysStart: Int { self.bucketsStart + Self.bucketBytes << self.bucketBits }

    func table(_ read: (Range<Int>) throws -> [UInt8]) throws -> [BlockRow] {
        let bytes = try read(Self.headerBytes..<self.bucketsStart)
        guard CRC32C.checksum(bytes) == self.tableCRC else { throw CodecError.outOfRange("crc") }
        var reader = ByteReader(bytes)
        return try (0..<self.blocks).map { _ in
            BlockRow(
                offset: Int(try reader.u32()), last: try reader.u64(),
                newest: Int64(bitPattern: try reader.u64()))
        }
    }

    /// Adds the numbers of the blocks that may have the key.
    func find(
        _ key: UInt64, into found: inout Set<Int>, _ read: (Range<Int>) throws -> [UInt8]
    ) throws {
        let place = self.bucketsStart + Self.bucketBytes * self.bucket(key)
        var reader = ByteReader(try read(place..<place + Self.bucketBytes))
        let (start, count) = (self.keysStart + 4 * Int(try reader.u32()), Int(try reader.u32()))
        let bytes = try read(start..<start + 4 * count)
        guard CRC32C.checksum(bytes) == (try reader.u32()) else {
            throw CodecError.outOfRange("crc")
        }
        let fingerprint = Self.fingerprint(key)
        bytes.withUnsafeBytes { all in
            for offset in stride(from: 0, to: all.count, by: 4) {
                let word = all.loadUnaligned(fromByteOffset: offset, as: UInt32.self).littleEndian
                if word & ~Self.blockMask == fingerprint {
                    found.insert(Int(word & Self.blockMask))
                }
            }
        }
    }
}
