// HashIndex.swift - what memory has of a large table: a `RowInfo` for the hash of each key.
//
// A large table, such as the suppression list, may have tens of millions of rows, which stay on the
// disk. But applying a log entry or answering RCPT must not wait for a read. This hash table
// therefore stores a 128-bit SipHash of each key, with the row's version, expiry and summary.
//
// Resizing one huge array would block the event loop. So the index has 4,096 shards, and each grows
// separately, by an eighth. Between 78 and 88 % of a growing shard's slots are in use, so an entry
// of 24 bytes takes about 30. For example, ten million such entries take 300 MB, and an insertion
// moves at most one shard of about 2,400 entries.
//
// Each process draws its own hash key, so nobody can choose keys that collide. The order of the
// hashes therefore differs between nodes and between starts, and the index is never iterated.
//
// Format    an entry is 3 words: version, part and flags (0: the slot is free), and the hash. The
//           expiry follows if the table has one, and then the summary.

import Primitives

struct HashIndex: Sendable {
    private static let shardBits = 12
    private static let slotsLeast = 4
    /// A word of an entry takes 8 bytes, and about 3 more for its share of the free slots.
    private static let bytesPerUsedWord: Int = 11

    /// A shard uses open addressing with linear probing. At least one slot is free.
    private struct Shard {
        var words: [UInt64] = []
        var slots = 0
        var count = 0

        func home(_ second: UInt64) -> Int {
            Int(second.multipliedFullWidth(by: UInt64(self.slots)).high)
        }

        func after(_ slot: Int) -> Int { slot + 1 == self.slots ? 0 : slot + 1 }

        /// The slot with this hash, or else the free one where it belongs.
        func slot(_ first: UInt64, _ second: UInt64, _ width: Int) -> Int {
            var slot = self.home(second)
            while self.words[slot * width] != 0,
                self.words[slot * width + 1] != first || self.words[slot * width + 2] != second
            {
                slot = self.after(slot)
            }
            return slot
        }

        mutating func resize(slots: Int, _ width: Int) {
            let old = self.words
            self.words = Array(repeating: 0, count: slots * width)
            self.slots = slots
            for from in stride(from: 0, to: old.count, by: width) where old[from] != 0 {
                let to = self.slot(old[from + 1], old[from + 2], width) * width
                for word in 0..<width { self.words[to + word] = old[from + word] }
            }
        }

        /// Moves later entries into the gap, so that none lies beyond a free slot.
        mutating func free(_ slot: Int, _ width: Int) {
            var (gap, next) = (slot, self.after(slot))
            while self.words[next * width] != 0 {
                let home = self.home(self.words[next * width + 2])
                let stays = gap < next ? gap < home && home <= next : gap < home || home <= next
                if !stays {
                    for word in 0..<width {
                        self.words[gap * width + word] = self.words[next * width + word]
                    }
                    gap = next
                }
                next = self.after(next)
            }
            self.words[gap * width] = 0
            self.count -= 1
        }
    }

    private let secret: HashSecret
    private let expires: Bool
    /// The number of words in one entry.
    private let width: Int
    private let shardBits: Int
    /// The array is empty until the first row is added.
    private var shards: [Shard] = []

    /// - Parameter shardBits: tests use fewer shards, to fill them.
    init(_ table: Table, _ secret: HashSecret, shardBits: Int = Self.shardBits) {
        (self.secret, self.expires, self.shardBits) = (secret, table.expires, shardBits)
        self.width = 3 + (table.expires ? 1 : 0) + table.summaryWords
    }

    var byteCount: Int { self.shards.reduce(0) { $0 + 8 * $1.words.capacity } }

    /// The bytes that a row takes, including its share of the free slots.
    var rowBytes: Int { Self.bytesPerUsedWord * self.width }

    private func shard(_ hash: SipHash) -> Int { Int(hash.first >> (64 - self.shardBits)) }

    subscript(key: RowKey) -> RowInfo? {
        guard !self.shards.isEmpty else { return nil }
        let hash = SipHash(key.bytes, self.secret)
        let shard = self.shards[self.shard(hash)]
        guard shard.count > 0 else { return nil }
        let at = shard.slot(hash.first, hash.second, self.width) * self.width
        let head = shard.words[at]
        guard head != 0 else { return nil }
        let end = self.expires ? shard.words[at + 3] : .max
        let summary = shard.words[(at + (self.expires ? 4 : 3))..<(at + self.width)]
        return RowInfo(
            version: RowVersion(raw: head >> (64 - RowVersion.bits)),
            expiry: end == .max ? nil : QueueTime(milliseconds: end), isEvictable: head & 2 != 0,
            summary: Array(summary), part: UInt8(truncatingIfNeeded: head >> 2))
    }

    /// - Returns: whether the key is new.
    @discardableResult
    mutating func put(_ key: RowKey, _ info: RowInfo) -> Bool {
        if self.shards.isEmpty {
            self.shards = Array(repeating: Shard(), count: 1 << self.shardBits)
        }
        let hash = SipHash(key.bytes, self.secret)
        let (index, width) = (self.shard(hash), self.width)
        let slots = self.shards[index].slots
        if (self.shards[index].count + 1) * 8 > slots * 7 {
            self.shards[index].resize(slots: slots + max(Self.slotsLeast, slots / 8), width)
        }
        var at = self.shards[index].slot(hash.first, hash.second, width) * width
        let isNew = self.shards[index].words[at] == 0
        if isNew { self.shards[index].count += 1 }
        func write(_ word: UInt64) {
            self.shards[index].words[at] = word
            at += 1
        }
        let flags: UInt64 = info.isEvictable ? 3 : 1
        write(info.version.raw << (64 - RowVersion.bits) | UInt64(info.part) << 2 | flags)
        write(hash.first)
        write(hash.second)
        if self.expires { write(info.expiry?.milliseconds ?? .max) }
        for word in info.summary { write(word) }
        return isNew
    }

    /// The key must be present.
    mutating func remove(_ key: RowKey) {
        let hash = SipHash(key.bytes, self.secret)
        let (index, width) = (self.shard(hash), self.width)
        let slot = self.shards[index].slot(hash.first, hash.second, width)
        invariant(self.shards[index].words[slot * width] != 0, "what is removed is in the index")
        self.shards[index].free(slot, width)
        let (count, slots) = (self.shards[index].count, self.shards[index].slots)
        if slots > 4 * Self.slotsLeast, count * 2 < slots {
            self.shards[index].resize(slots: count * 4 / 3 + 1, width)
        }
    }

    /// Makes an empty index ready for this many rows, so that a start need not grow it.
    mutating func reserve(_ rows: Int) {
        guard self.shards.isEmpty, rows >> self.shardBits > Self.slotsLeast else { return }
        self.shards = (0..<1 << self.shardBits).map { _ in
            var shard = Shard()
            shard.resize(slots: (rows >> self.shardBits) * 6 / 5 + 1, self.width)
            return shard
        }
    }
}
