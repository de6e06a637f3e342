// SortedMap.swift - values in the order of their keys, in chunks.
//
// Why       a reader on another thread takes a copy. The next change then copies the list of
//           chunks and one chunk, and not all rows as with one array or a Dictionary.

struct SortedMap<Value: Sendable>: Sendable {
    typealias Entry = (key: RowKey, value: Value)

    private static var chunkMax: Int { 128 }

    /// None is empty.
    private var chunks: [[Entry]] = []
    private(set) var count = 0

    var isEmpty: Bool { self.count == 0 }

    /// Where the first key is that is not less than `key`. Requires a chunk.
    private func find(_ key: RowKey) -> (chunk: Int, index: Int, exists: Bool) {
        var (chunk, high) = (0, self.chunks.count - 1)
        while chunk < high {
            let middle = (chunk + high + 1) / 2
            if key < self.chunks[middle][0].key { high = middle - 1 } else { chunk = middle }
        }
        let entries = self.chunks[chunk]
        var (index, end) = (0, entries.count)
        while index < end {
            let middle = (index + end) / 2
            if entries[middle].key < key { index = middle + 1 } else { end = middle }
        }
        return (chunk, index, index < entries.count && !(key < entries[index].key))
    }

    subscript(key: RowKey) -> Value? {
        guard !self.isEmpty, case (let chunk, let index, true) = self.find(key) else { return nil }
        return self.chunks[chunk][index].value
    }

    mutating func put(_ key: RowKey, _ value: Value) {
        guard !self.isEmpty else {
            (self.chunks, self.count) = ([[(key, value)]], 1)
            return
        }
        let (chunk, index, exists) = self.find(key)
        guard !exists else {
            self.chunks[chunk][index].value = value
            return
        }
        self.chunks[chunk].insert((key, value), at: index)
        self.count += 1
        guard self.chunks[chunk].count == Self.chunkMax else { return }
        self.chunks.insert(Array(self.chunks[chunk][(Self.chunkMax / 2)...]), at: chunk + 1)
        self.chunks[chunk].removeLast(Self.chunkMax / 2)
    }

    mutating func remove(_ key: RowKey) {
        guard !self.isEmpty, case (let chunk, let index, true) = self.find(key) else { return }
        self.chunks[chunk].remove(at: index)
        self.count -= 1
        let left = self.chunks[chunk].count
        if left == 0 || (chunk > 0 && self.chunks[chunk - 1].count + left <= Self.chunkMax / 2) {
            let rest = self.chunks.remove(at: chunk)
            if left > 0 { self.chunks[chunk - 1] += rest }
        }
    }

    mutating func popLast() -> Entry? {
        guard !self.isEmpty else { return nil }
        let entry = self.chunks[self.chunks.count - 1].removeLast()
        if self.chunks[self.chunks.count - 1].isEmpty { self.chunks.removeLast() }
        self.count -= 1
        return entry
    }

    /// Up to `limit` entries whose keys have this prefix and lie above `after`.
    func entries(prefix: RowKey, after: RowKey?, limit: Int) -> [Entry] {
        guard !self.isEmpty else { return [] }
        let start = max(prefix, after ?? prefix)
        var (chunk, index, exists) = self.find(start)
        if exists, start == after { index += 1 }
        var found: [Entry] = []
        while chunk < self.chunks.count {
            for entry in self.chunks[chunk][index...] {
                guard found.count < limit, entry.key.hasPrefix(prefix) else { return found }
                found.append(entry)
            }
            (chunk, index) = (chunk + 1, 0)
        }
        return found
    }

    /// The keys that only one of the maps has, or whose values differ. Chunks that both share are
    /// passed over, so the cost follows the changes.
    func keys(differingFrom old: Self, by differ: (Value, Value) -> Bool) -> [RowKey] {
        var keys: [RowKey] = []
        var (a, b) = ((chunk: 0, index: 0), (chunk: 0, index: 0))
        while true {
            if a.chunk < self.chunks.count, a.index == self.chunks[a.chunk].count {
                a = (a.0 + 1, 0)
            }
            if b.chunk < old.chunks.count, b.index == old.chunks[b.chunk].count { b = (b.0 + 1, 0) }
            let x = a.chunk < self.chunks.count ? self.chunks[a.chunk] : []
            let y = b.chunk < old.chunks.count ? old.chunks[b.chunk] : []
            if x.isEmpty, y.isEmpty { return keys }
            if a.index == 0, b.index == 0, Self.isShared(x, y) {
                (a.chunk, b.chunk) = (a.chunk + 1, b.chunk + 1)
            } else if y.isEmpty || (!x.isEmpty && x[a.index].key < y[b.index].key) {
                keys.append(x[a.index].key)
                a.index += 1
            } else if x.isEmpty || y[b.index].key < x[a.index].key {
                keys.append(y[b.index].key)
                b.index += 1
            } else {
                if differ(x[a.index].value, y[b.index].value) { keys.append(x[a.index].key) }
                (a.index, b.index) = (a.index + 1, b.index + 1)
            }
        }
    }

    private static func isShared(_ a: [Entry], _ b: [Entry]) -> Bool {
        a.withUnsafeBufferPointer { a in
            b.withUnsafeBufferPointer { a.baseAddress == $0.baseAddress }
        }
    }
}
