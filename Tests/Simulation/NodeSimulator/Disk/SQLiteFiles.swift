// SQLiteFiles.swift - the open files of SQLite on simulated disks, with its locks.
//
// Takes     what the VFS is asked: SimulatedSQLite has the C side.
// Gives     SQLite's result codes.
// Why       the same disks as Storage has, so that a loss of power meets both. SQLite's rollback
//           journal and what it does after a crash are part of what is tested.
// Standard  order and codes of SQLite's own os_unix.c.

import CSQLite
import Glibc
import Primitives
import Storage

/// Extended result codes; SQLite's header has them as macros that Swift does not import.
enum SQLiteFailure: Int32 {
    case read = 1
    case shortRead = 2
    case write = 3
    case sync = 4
    case truncate = 6
    case size = 7
    case delete = 10
    case deleteMissing = 23

    var code: Int32 { SQLITE_IOERR | self.rawValue << 8 }
}

final class SQLiteFiles {
    private struct File {
        var disk: SimulatedDisk
        var path: String
        var descriptor: Int32
        /// For a newly created journal: the first sync also persists its directory entry.
        var isNewJournal: Bool
    }
    let timeline: Timeline
    var generator: Generator
    private(set) var lastErrno: Int32 = 0
    /// By the directory that each is mounted at.
    private var disks: [(directory: String, disk: SimulatedDisk)] = []
    private var files: [Int32: File] = [:]
    /// Handles are never reused, so those left open by an earlier simulation cannot collide.
    fileprivate(set) var lastHandle: Int32
    private var locks: [String: SQLiteLocks] = [:]

    /// - Parameter previous: of the simulation before this one.
    init(_ timeline: Timeline, seed: UInt64, after previous: SQLiteFiles?) {
        self.lastHandle = previous?.lastHandle ?? 0
        self.timeline = timeline
        self.generator = Generator(seed: seed)
    }

    /// Replaces any disk already mounted there.
    func mount(_ disk: SimulatedDisk, at directory: String) {
        self.disks.removeAll { $0.directory == directory }
        self.disks.append((directory, disk))
    }

    /// The process that used this disk has ended.
    func releaseLocks(on disk: SimulatedDisk) {
        for (directory, mounted) in self.disks where mounted === disk {
            self.locks = self.locks.filter { !$0.key.hasPrefix(directory + "/") }
        }
    }

    private func disk(of path: String) -> SimulatedDisk {
        let found = self.disks.first { path.hasPrefix($0.directory + "/") }
        guard let found else { unreachable("SQLite uses \(path), where no disk is") }
        return found.disk
    }

    private func file(_ handle: Int32) -> File {
        guard let file = self.files[handle] else { unreachable("SQLite uses a closed file") }
        return file
    }

    private func code(_ failure: Int32, _ body: () throws(FileFault) -> Void) -> Int32 {
        do {
            try body()
            return SQLITE_OK
        } catch {
            self.lastErrno = error.errno
            return error.isFull ? SQLITE_FULL : failure
        }
    }

    /// - Parameter path: nil: a temporary file.
    /// - Returns: its handle, or nil and SQLite's code.
    func open(_ path: String?, _ flags: Int32) -> (handle: Int32?, code: Int32) {
        guard let disk = path.map(self.disk(of:)) ?? self.disks.first?.disk else {
            return (nil, SQLITE_CANTOPEN)
        }
        var descriptor: Int32 = 0
        let isNew = path.map { !disk.exists($0) } ?? false
        let code = self.code(SQLITE_CANTOPEN) { () throws(FileFault) in
            guard let path else {
                descriptor = disk.openTemporary()
                return
            }
            let isMade = flags & SQLITE_OPEN_CREATE != 0
            let mode = flags & SQLITE_OPEN_READONLY != 0 ? OpenMode.read : .readWrite
            descriptor = try disk.open(path, isMade ? .createIfMissing : mode)
        }
        guard code == SQLITE_OK else { return (nil, code) }
        self.lastHandle += 1
        self.files[self.lastHandle] = File(
            disk: disk, path: path ?? "", descriptor: descriptor,
            isNewJournal: isNew && flags & SQLITE_OPEN_MAIN_JOURNAL != 0)
        return (self.lastHandle, SQLITE_OK)
    }

    func close(_ handle: Int32) {
        guard let file = self.files[handle] else { return }
        self.unlock(handle, SQLITE_LOCK_NONE)
        file.disk.close(file.descriptor)
        self.files[handle] = nil
    }

    func read(_ handle: Int32, _ target: UnsafeMutableRawBufferPointer, at offset: Int) -> Int32 {
        let file = self.file(handle)
        var count = 0
        let code = self.code(SQLiteFailure.read.code) { () throws(FileFault) in
            count = try file.disk.read(file.descriptor, into: target, at: offset)
        }
        guard code == SQLITE_OK, count < target.count else { return code }
        // SQLite requires a short read to be padded with zeros.
        target[count...].initializeMemory(as: UInt8.self, repeating: 0)
        return SQLiteFailure.shortRead.code
    }

    func write(_ handle: Int32, _ source: UnsafeMutableRawBufferPointer, at offset: Int) -> Int32 {
        let file = self.file(handle)
        return self.code(SQLiteFailure.write.code) { () throws(FileFault) in
            // A system may write less than it is asked to.
            var written = 0
            while written < source.count {
                var piece = iovec(
                    iov_base: source.baseAddress.map { $0 + written },
                    iov_len: source.count - written)
                written += try withUnsafeMutableBytes(of: &piece) { raw throws(FileFault) in
                    try file.disk.write(
                        file.descriptor, raw.bindMemory(to: iovec.self), at: offset + written)
                }
            }
        }
    }

    func truncate(_ handle: Int32, to size: Int) -> Int32 {
        let file = self.file(handle)
        return self.code(SQLiteFailure.truncate.code) { () throws(FileFault) in
            try file.disk.truncate(file.descriptor, bytes: size)
        }
    }

    func sync(_ handle: Int32) -> Int32 {
        let file = self.file(handle)
        return self.code(SQLiteFailure.sync.code) { () throws(FileFault) in
            try file.disk.sync(file.descriptor)
            guard file.isNewJournal else { return }
            try file.disk.syncDirectory(DiskNames.directory(of: file.path))
            self.files[handle]?.isNewJournal = false
        }
    }

    func size(_ handle: Int32, _ size: inout Int64) -> Int32 {
        let file = self.file(handle)
        var found = 0
        let code = self.code(SQLiteFailure.size.code) { () throws(FileFault) in
            found = try file.disk.size(file.descriptor)
        }
        size = Int64(found)
        return code
    }

    func delete(_ path: String, syncsDirectory: Bool) -> Int32 {
        let disk = self.disk(of: path)
        guard disk.exists(path) else { return SQLiteFailure.deleteMissing.code }
        return self.code(SQLiteFailure.delete.code) { () throws(FileFault) in
            try disk.remove(path)
            if syncsDirectory { try disk.syncDirectory(DiskNames.directory(of: path)) }
        }
    }

    /// As in SQLite's own VFS, an empty file does not count.
    func exists(_ path: String) -> Bool { self.disk(of: path).bytes(of: path) > 0 }

    // MARK: Locks.

    func lock(_ handle: Int32, _ level: Int32) -> Int32 {
        self.locks[self.file(handle).path, default: SQLiteLocks()].lock(handle, level)
    }

    func unlock(_ handle: Int32, _ level: Int32) {
        self.locks[self.file(handle).path]?.unlock(handle, level)
    }

    func isReserved(_ handle: Int32) -> Bool {
        self.locks[self.file(handle).path]?.isReserved ?? false
    }
}
