// SegmentPool.swift - the journal's files: preallocated spares, sealed segments, the reserve.
//
// Takes     the writer's requests for a new file; files that the compactor has emptied.
// Gives     preallocated files; a level when space runs out.
// Durable   a segment's name is synced before the first batch in it is acknowledged.

import Primitives
import Spool
import Synchronization

/// A preallocated, unused segment file.
struct SpareFile {
    var path: String
    var descriptor: Int32
    var bytes: Int
    /// Used before: a sync of data touches no metadata.
    var isFilled: Bool
}

final class SegmentPool: Sendable {
    private struct State {
        var spares: [SpareFile] = []
        var sealed: [SealedSegment] = []
        var nextSpare = 1
        var reserveBytes = 0
        var sizing: SegmentSizing
        /// The size of new segments.
        var segmentBytes: Int
    }

    let directory: String
    let journal: String
    let options: StorageOptions
    let files: any FileSystem
    private let monitor: Monitor<State>

    init(directory: String, options: StorageOptions, files: any FileSystem) {
        self.directory = directory
        self.journal = directory + "/journal"
        self.options = options
        self.files = files
        let sizing = SegmentSizing(options)
        self.monitor = Monitor(State(sizing: sizing, segmentBytes: sizing.wantedBytes))
    }

    static func segmentName(_ number: UInt64) -> String {
        let digits = String(number, radix: 16)
        return String(repeating: "0", count: max(0, 8 - digits.count)) + digits + ".seg"
    }

    static func number(of name: String, suffix: String = ".seg") -> UInt64? {
        guard name.hasSuffix(suffix) else { return nil }
        return UInt64(name.dropLast(suffix.count), radix: 16)
    }

    // MARK: Sizes.

    var segmentBytes: Int { self.monitor.withLock { $0.segmentBytes } }

    /// Below this much free space no new bodies are taken.
    var lowWaterBytes: Int {
        self.options.lowWaterBytes(checkpoint: self.monitor.withLock { $0.sizing.checkpointBytes })
    }

    func noteFilled(_ bytes: Int, in time: Duration) {
        self.monitor.withLock { $0.sizing.filled(bytes, in: time) }
    }

    func noteCheckpoint(bytes: Int) { self.monitor.withLock { $0.sizing.checkpointBytes = bytes } }

    /// Brings the reserve and the spare files to the size that is wanted. While space is low, the
    /// node keeps what it has: another process might take what it gave up.
    func resize() throws(FileFault) {
        let room = try self.files.space(self.directory).free - self.lowWaterBytes
        guard room > 0 else { return }
        let (old, wanted) = self.monitor.withLock { ($0.segmentBytes, $0.sizing.wantedBytes) }
        let count = self.options.youngSegments + self.options.spareSegments + 2
        var bytes = wanted
        while bytes > old,
            (bytes - old) * count + self.options.reserveBytes(forSegments: bytes - old) > room
        {
            bytes = max(old, bytes / 2)
        }
        let reserve = self.options.reserveBytes(forSegments: bytes)
        if bytes > old, try !self.fillReserve(to: reserve) { return }
        self.monitor.withLock { $0.segmentBytes = bytes }
        // A command that reserves no space leaves the node's files alone.
        guard reserve > 0, bytes == wanted || bytes > old else { return }
        if bytes == wanted, self.reserveBytes > reserve { try self.cutReserve(to: reserve) }
        for _ in 0..<self.monitor.withLock({ $0.spares.count { $0.bytes != bytes } }) {
            guard try self.makeSpare(), let spare = self.takeSpare(where: { $0.bytes != bytes })
            else { return }
            self.files.close(spare.descriptor)
            try self.files.remove(spare.path)
        }
    }

    // MARK: Sealed segments.

    var sealedBytes: Int { self.monitor.withLock { $0.sealed.reduce(0) { $0 + $1.bytes } } }
    var sealedCount: Int { self.monitor.withLock { $0.sealed.count } }
    var sealedBodies: Int {
        self.monitor.withLock { $0.sealed.reduce(0) { $0 + $1.contents.queueIDs.count } }
    }
    func seal(_ segment: SealedSegment) { self.monitor.withLock { $0.sealed.append(segment) } }
    var oldest: SealedSegment? { self.monitor.withLock { $0.sealed.first } }
    func removeOldest(_ number: UInt64) {
        self.monitor.withLock { s in
            invariant(s.sealed.first?.contents.number == number, "segments go oldest first")
            s.sealed.removeFirst()
        }
    }

    /// Takes a segment's file out of the journal, without reusing it.
    func unlink(_ file: DataFile) throws(FileFault) {
        try self.files.remove(file.path)
        try self.files.syncDirectory(self.journal)
    }

    /// Makes a segment's file a spare one; removes it if there are enough.
    func recycle(_ file: DataFile) throws(FileFault) {
        guard self.spareCount <= self.options.spareSegments else { return try self.unlink(file) }
        let path = self.spareName()
        try self.files.rename(file.path, to: path)
        try self.files.syncDirectory(self.journal)
        try self.addSpare(at: path, isFilled: true)
    }

    // MARK: Spare files.

    var spareCount: Int { self.monitor.withLock { $0.spares.count } }

    /// Adopts a spare file left by an earlier process.
    func adopt(spare name: String) throws(FileFault) {
        try self.addSpare(at: self.journal + "/" + name, isFilled: false)
        let number = Int(name.dropFirst("spare.".count)) ?? 0
        self.monitor.withLock { $0.nextSpare = max($0.nextSpare, number + 1) }
    }

    private func addSpare(at path: String, isFilled: Bool) throws(FileFault) {
        let descriptor = try self.files.open(path, .readWrite)
        let bytes = try self.files.size(descriptor)
        let least = self.monitor.withLock { $0.sizing.range.lowerBound }
        guard (least...self.options.segmentBytes).contains(bytes) else {
            self.files.close(descriptor)
            return try self.files.remove(path)
        }
        self.add(SpareFile(path: path, descriptor: descriptor, bytes: bytes, isFilled: isFilled))
    }

    func add(_ spare: SpareFile) { self.monitor.withLock { $0.spares.append(spare) } }

    /// A name that no spare file has.
    func spareName() -> String {
        self.monitor.withLock { s in
            defer { s.nextSpare += 1 }
            return self.journal + "/spare.\(s.nextSpare)"
        }
    }

    /// Creates a spare file. Returns false if the disk is full.
    func makeSpare() throws(FileFault) -> Bool {
        let path = self.spareName()
        let bytes = self.segmentBytes
        let descriptor = try self.files.open(path, .create)
        do {
            try self.files.allocate(descriptor, bytes: bytes)
            try self.files.syncDirectory(self.journal)
        } catch {
            self.files.close(descriptor)
            try self.files.remove(path)
            if error.isFull { return false }
            throw error
        }
        self.add(SpareFile(path: path, descriptor: descriptor, bytes: bytes, isFilled: false))
        return true
    }

    /// Renames a spare file to segment `number` and syncs the directory.
    ///
    /// - Parameter least: the size of its first batch, for which a small file is extended.
    func takeForWriting(
        _ number: UInt64, atLeast least: Int
    ) throws(StorageError) -> (file: DataFile, bytes: Int, filledBytes: Int) {
        var taken = self.takeSpare()
        do {
            while taken == nil {
                if try self.makeSpare() {
                    taken = self.takeSpare()
                } else if try !self.releaseReserve() {
                    throw StorageError.full(path: self.journal)
                }
            }
            guard let spare = taken else { throw StorageError.full(path: self.journal) }
            while least > spare.bytes, try !self.extend(spare.descriptor, spare.bytes, to: least) {
                guard try self.releaseReserve() else { throw StorageError.full(path: self.journal) }
            }
            let path = self.journal + "/" + Self.segmentName(number)
            try self.files.rename(spare.path, to: path)
            try self.files.syncDirectory(self.journal)
            let file = DataFile(
                .segment(number), path: path, descriptor: spare.descriptor, files: self.files)
            return (file, max(least, spare.bytes), spare.isFilled ? spare.bytes : 0)
        } catch let fault as FileFault {
            throw fault.storageError
        } catch let error as StorageError {
            throw error
        } catch {
            unreachable("an error of another type")
        }
    }

    private func takeSpare() -> SpareFile? {
        self.takeSpare(where: \.isFilled) ?? self.takeSpare { _ in true }
    }

    private func takeSpare(where isWanted: (SpareFile) -> Bool) -> SpareFile? {
        self.monitor.withLock { s in
            s.spares.firstIndex(where: isWanted).map { s.spares.remove(at: $0) }
        }
    }

    /// Returns false, and leaves the file at its `size`, if the disk is full.
    private func extend(_ descriptor: Int32, _ size: Int, to bytes: Int) throws(FileFault) -> Bool {
        do {
            try self.files.allocate(descriptor, bytes: bytes)
            return true
        } catch {
            guard error.isFull else { throw error }
            try self.files.truncate(descriptor, bytes: size)
            return false
        }
    }

    deinit {
        for spare in self.monitor.withLock({ $0.spares }) { self.files.close(spare.descriptor) }
    }

    // MARK: The reserve.

    private var reservePath: String { self.directory + "/reserve" }
    var reserveBytes: Int { self.monitor.withLock { $0.reserveBytes } }
    /// What the reserve should have, with segments of the present size.
    var fullReserveBytes: Int { self.options.reserveBytes(forSegments: self.segmentBytes) }

    /// Makes the reserve at least this large. False: no space.
    func fillReserve(to bytes: Int) throws(FileFault) -> Bool {
        let descriptor = try self.files.open(self.reservePath, .createIfMissing)
        defer { self.files.close(descriptor) }
        var size = try self.files.size(descriptor)
        if size < bytes, try self.extend(descriptor, size, to: bytes) { size = bytes }
        self.monitor.withLock { $0.reserveBytes = size }
        return size >= bytes
    }

    /// Releases the room for one segment. Returns false if none is left.
    func releaseReserve() throws(FileFault) -> Bool {
        let left = self.reserveBytes
        guard left > 0 else { return false }
        let step = max(self.segmentBytes, StorageOptions.segmentBytesLeast, left / 4)
        try self.cutReserve(to: max(0, left - step))
        return true
    }

    private func cutReserve(to bytes: Int) throws(FileFault) {
        let descriptor = try self.files.open(self.reservePath, .readWrite)
        defer { self.files.close(descriptor) }
        try self.files.truncate(descriptor, bytes: bytes)
        self.monitor.withLock { $0.reserveBytes = bytes }
    }
}
