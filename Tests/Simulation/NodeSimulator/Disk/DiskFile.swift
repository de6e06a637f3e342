// DiskFile.swift - the current and the durable contents of one simulated file.
//
// Sync      keeps every byte and the size.
// Failed    sync: its sectors are still marked clean. They stay readable until a power loss;
//           no later sync persists them unless they are rewritten.
// Power     loss randomly keeps or drops each sector written since the last sync, and likewise
//           the size.

import Glibc
import Primitives

final class DiskFile {
    /// The unit of atomic writes, in bytes.
    static let sectorBytes = 512

    private(set) var bytes: [UInt8] = []
    private var syncedSize = 0
    /// The last synced contents of sectors that have changed since. The last sector of a file
    /// may be shorter.
    private var synced: [Int: [UInt8]] = [:]
    /// The changed sectors that a failed sync covered.
    private var forgotten: Set<Int> = []

    func read(into target: UnsafeMutableRawBufferPointer, at offset: Int) -> Int {
        let count = max(0, min(target.count, self.bytes.count - offset))
        guard count > 0 else { return 0 }
        self.bytes.withUnsafeBytes {
            target.copyMemory(from: UnsafeRawBufferPointer(rebasing: $0[offset..<offset + count]))
        }
        return count
    }

    func write(_ source: UnsafeRawBufferPointer, at offset: Int) {
        guard !source.isEmpty else { return }
        let end = offset + source.count
        self.resize(max(self.bytes.count, end))
        self.remember(offset..<end)
        self.bytes.withUnsafeMutableBytes {
            UnsafeMutableRawBufferPointer(rebasing: $0[offset..<end]).copyMemory(from: source)
        }
    }

    /// Cuts the file, or makes it longer by zeros.
    func resize(_ size: Int) {
        if size < self.bytes.count {
            self.remember(size..<self.bytes.count)
            self.bytes.removeLast(self.bytes.count - size)
        } else if size > self.bytes.count {
            self.bytes += [UInt8](repeating: 0, count: size - self.bytes.count)
        }
    }

    func sync() {
        if self.forgotten.isEmpty {
            self.synced.removeAll(keepingCapacity: true)
        } else {
            self.synced = self.synced.filter { self.forgotten.contains($0.key) }
        }
        self.syncedSize = self.bytes.count
    }

    func failSync() { self.forgotten.formUnion(self.synced.keys) }

    /// Returns nil if not found.
    func place(of text: [UInt8]) -> Int? {
        self.bytes.withUnsafeBytes { bytes in
            guard let start = bytes.baseAddress, let first = text.first else { return nil }
            var place = 0
            while place + text.count <= bytes.count,
                let found = memchr(start + place, Int32(first), bytes.count - place)
            {
                place = UnsafeRawPointer(found) - start
                if place + text.count > bytes.count { return nil }
                if memcmp(found, text, text.count) == 0 { return place }
                place += 1
            }
            return nil
        }
    }

    /// Corrupts one byte, even if it was synced.
    func rot(at offset: Int) {
        self.bytes[offset] ^= 0xFF
        let (sector, place) = offset.quotientAndRemainder(dividingBy: Self.sectorBytes)
        if let kept = self.synced[sector], place < kept.count {
            self.synced[sector]?[place] ^= 0xFF
        }
    }

    func losePower(_ generator: inout Generator) {
        let sizes = [self.bytes.count, self.syncedSize]
        let size = sizes[generator.below(2)]
        let written = self.bytes.count
        self.resize(size)
        for sector in self.synced.keys.sorted() {
            let start = sector * Self.sectorBytes
            guard start >= written || generator.chance(permille: 500) else { continue }
            self.restore(self.synced[sector] ?? [], at: start)
        }
        self.forgotten = []
        self.sync()
    }

    private func restore(_ old: [UInt8], at start: Int) {
        let end = min(start + Self.sectorBytes, self.bytes.count)
        guard start < end else { return }
        for place in start..<end {
            self.bytes[place] = place - start < old.count ? old[place - start] : 0
        }
    }

    /// Saves the synced contents of these bytes before they change.
    private func remember(_ range: Range<Int>) {
        let sectors =
            range.lowerBound / Self.sectorBytes...(range.upperBound - 1) / Self.sectorBytes
        for sector in sectors where self.synced[sector] == nil {
            let start = sector * Self.sectorBytes
            let end = min(start + Self.sectorBytes, self.syncedSize, self.bytes.count)
            self.synced[sector] = start < end ? Array(self.bytes[start..<end]) : []
        }
        if !self.forgotten.isEmpty { self.forgotten.subtract(sectors) }
    }
}
