// SimulatedDisk.swift - a machine's disk in memory, below Storage and below SQLite.
//
// Takes     the calls of `FileSystem`; each sync takes a while, in which other threads run.
// Gives     written data, also across restarts. After a power loss: all synced data and a
//           random part of the rest.
// Never     serves a process that has ended: its calls fail with EIO.
// See       DiskFile, DiskNames, DiskFaults.

package import Glibc
import Primitives
package import Storage

/// `@unchecked Sendable`: the timeline runs only one thread at a time.
package final class SimulatedDisk: FileSystem, @unchecked Sendable {
    private struct Open {
        var path: String
        var file: DiskFile
    }
    private let timeline: Timeline
    private var names = DiskNames()
    private var open: [Int32: Open] = [:]
    private var nextFile: Int32 = 1000
    private var locks: [ObjectIdentifier: Int32] = [:]
    private var generator: Generator

    package var faults = DiskFaults()
    /// How long a sync takes, at least and at most.
    package var latency = (least: Duration.microseconds(100), most: Duration.microseconds(1000))
    /// Called with the number of each sync, from 1, when it begins.
    package var onSync: (Int) -> Void = { _ in }
    package private(set) var syncs = 0

    private static let shortWritePermille = 5

    package init(_ timeline: Timeline, seed: UInt64) {
        self.timeline = timeline
        self.generator = Generator(seed: seed)
    }

    /// Creates a directory that survives any power loss.
    func prepare(directory: String) {
        self.names.set(directory, .directory)
        self.names.sync(DiskNames.directory(of: directory))
    }

    // MARK: Fault injection.

    /// The process that calls has ended.
    private var isGone: Bool { self.timeline.current?.hasEnded ?? false }

    private func check(
        _ label: StaticLabel, _ path: String, _ call: DiskCall? = nil
    ) throws(FileFault) {
        if self.isGone { throw FileFault(label, path, EIO) }
        if let call, let code = self.faults.code(of: call) { throw FileFault(label, path, code) }
    }

    private func file(_ descriptor: Int32, _ label: StaticLabel) throws(FileFault) -> DiskFile {
        guard !self.isGone, let open = self.open[descriptor] else {
            throw FileFault(label, "file \(descriptor)", EIO)
        }
        return open.file
    }

    private func path(_ descriptor: Int32) -> String { self.open[descriptor]?.path ?? "" }

    // MARK: Space.

    package var usedBytes: Int {
        self.names.entries.values.reduce(0) { sum, entry in
            guard case .file(let file) = entry else { return sum }
            return sum + file.bytes.count
        }
    }

    private func checkRoom(
        for file: DiskFile, bytes: Int, _ label: StaticLabel
    ) throws(FileFault) {
        guard let capacity = self.faults.capacityBytes, bytes > file.bytes.count else { return }
        guard self.usedBytes + bytes - file.bytes.count <= capacity else {
            throw FileFault(label, "a file", ENOSPC)
        }
    }

    package func space(_ path: String) throws(FileFault) -> (free: Int, total: Int) {
        try self.check("space", path)
        guard let capacity = self.faults.capacityBytes else { return (1 << 40, 1 << 41) }
        return (max(0, capacity - self.usedBytes), capacity)
    }

    // MARK: Files.

    package func open(_ path: String, _ mode: OpenMode) throws(FileFault) -> Int32 {
        try self.check("open", path, .open)
        if let file = self.names.file(path) {
            if mode == .create { throw FileFault("open", path, EEXIST) }
            return self.descriptor(of: file, path)
        }
        guard mode == .create || mode == .createIfMissing else {
            throw FileFault("open", path, ENOENT)
        }
        let file = DiskFile()
        self.names.set(path, .file(file))
        return self.descriptor(of: file, path)
    }

    /// Creates an unnamed temporary file.
    func openTemporary() -> Int32 { self.descriptor(of: DiskFile(), "") }

    private func descriptor(of file: DiskFile, _ path: String) -> Int32 {
        self.nextFile += 1
        self.open[self.nextFile] = Open(path: path, file: file)
        return self.nextFile
    }

    package func close(_ file: Int32) {
        guard let closed = self.open.removeValue(forKey: file) else { return }
        let key = ObjectIdentifier(closed.file)
        if self.locks[key] == file { self.locks[key] = nil }
    }

    /// Now and then writes less than asked, as a system may.
    package func write(
        _ file: Int32, _ pieces: UnsafeMutableBufferPointer<iovec>, at offset: Int
    ) throws(FileFault) -> Int {
        let target = try self.file(file, "write")
        var bytes: [UInt8] = []
        for piece in pieces {
            bytes += UnsafeRawBufferPointer(start: piece.iov_base, count: piece.iov_len)
        }
        var count = bytes.count
        let code = self.faults.code(of: .write)
        if code != nil || count > 1 && self.generator.chance(permille: Self.shortWritePermille) {
            count = 1 + self.generator.below(max(1, count - 1))
        }
        try self.checkRoom(for: target, bytes: offset + count, "write")
        bytes.withUnsafeBytes {
            let written = UnsafeRawBufferPointer(rebasing: $0[..<min(count, $0.count)])
            target.write(written, at: offset)
            self.timeline.note(written)
        }
        if let code { throw FileFault("write", self.path(file), code) }
        return count
    }

    package func read(
        _ file: Int32, into bytes: UnsafeMutableRawBufferPointer, at offset: Int
    ) throws(FileFault) -> Int {
        let source = try self.file(file, "read")
        try self.check("read", self.path(file), .read)
        return source.read(into: bytes, at: offset)
    }

    package func sync(_ file: Int32) throws(FileFault) {
        _ = try self.file(file, "sync")
        self.syncs += 1
        self.onSync(self.syncs)
        let range = max(1, (self.latency.most - self.latency.least).inNanoseconds)
        let chosen = Duration.nanoseconds(Int64(self.generator.below(Int(range))))
        let time = self.latency.least + chosen + self.faults.slowness
        self.timeline.turns.spend(time)
        while self.faults.isHung, !self.isGone { self.timeline.turns.spend(.milliseconds(200)) }
        // The process may have ended meanwhile.
        let synced = try self.file(file, "sync")
        do throws(FileFault) {
            try self.check("sync", self.path(file), .sync)
        } catch {
            synced.failSync()
            throw error
        }
        if !self.faults.isLie(self.path(file)) { synced.sync() }
    }

    package func size(_ file: Int32) throws(FileFault) -> Int {
        try self.file(file, "size").bytes.count
    }

    package func allocate(_ file: Int32, bytes: Int) throws(FileFault) {
        let grown = try self.file(file, "allocate")
        try self.check("allocate", self.path(file), .allocate)
        try self.checkRoom(for: grown, bytes: bytes, "allocate")
        grown.resize(max(grown.bytes.count, bytes))
    }

    package func truncate(_ file: Int32, bytes: Int) throws(FileFault) {
        try self.file(file, "truncate").resize(bytes)
    }

    package func lock(_ file: Int32) throws(FileFault) -> Bool {
        let key = ObjectIdentifier(try self.file(file, "lock"))
        if let holder = self.locks[key], holder != file { return false }
        self.locks[key] = file
        return true
    }

    // MARK: Names.

    package func rename(_ from: String, to: String) throws(FileFault) {
        try self.check("rename", from, .rename)
        guard self.names.file(from) != nil else { throw FileFault("rename", from, ENOENT) }
        self.names.rename(from, to: to)
    }

    package func link(_ from: String, to: String) throws(FileFault) -> Bool {
        try self.check("link", from, .rename)
        guard let file = self.names.file(from) else { throw FileFault("link", from, ENOENT) }
        self.names.set(to, .file(file))
        return true
    }

    package func remove(_ path: String) throws(FileFault) {
        try self.check("remove", path)
        guard self.names.file(path) != nil else { throw FileFault("remove", path, ENOENT) }
        self.names.set(path, nil)
    }

    package func exists(_ path: String) -> Bool { self.names.entries[path] != nil }

    /// 0: there is no such file.
    func bytes(of path: String) -> Int { self.names.file(path)?.bytes.count ?? 0 }

    package func list(_ directory: String) throws(FileFault) -> [String] {
        try self.check("list", directory)
        return self.names.paths(in: directory).map { String($0.dropFirst(directory.count + 1)) }
    }

    package func makeDirectory(_ path: String) throws(FileFault) {
        try self.check("make directory", path)
        if self.names.entries[path] == nil { self.names.set(path, .directory) }
    }

    package func syncDirectory(_ path: String) throws(FileFault) {
        try self.check("sync directory", path, .syncDirectory)
        self.names.sync(path)
    }

    /// Corrupts one byte of this text where it occurs in stored bodies. Skips the newest segment,
    /// where recovery could mistake the damage for a torn write.
    ///
    /// - Returns: false if the text was not found.
    func rot(_ text: String) -> Bool {
        let paths = self.names.entries.keys.sorted()
        let newest = paths.last { $0.hasSuffix(".seg") }
        let files = paths.filter {
            $0.contains("/bodies/") || $0.hasSuffix(".seg") && $0 != newest
        }
        var isFound = false
        for path in files {
            guard let file = self.names.file(path), let place = file.place(of: Array(text.utf8))
            else {
                continue
            }
            file.rot(at: place)
            isFound = true
        }
        return isFound
    }

    // MARK: The end of a process.

    /// The process has ended: the system closes its files.
    func closeAll() {
        self.open = [:]
        self.locks = [:]
        self.faults.hasFailed = false
    }

    /// Call after the process has ended.
    func losePower() {
        self.names.losePower(&self.generator)
        for path in self.names.entries.keys.sorted() {
            self.names.file(path)?.losePower(&self.generator)
        }
    }
}
