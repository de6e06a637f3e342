// SimulatedSQLite.swift - a VFS, SQLite's own interface to files, above SQLiteFiles.
//
// Takes     the calls that SQLite makes for files, random numbers, its clock and waiting.
// Gives     them to the files of the simulation that runs now.
// Standard  https://www.sqlite.org/c3ref/vfs.html

import CSQLite
import Glibc
import Primitives
import Storage

enum SimulatedSQLite {
    /// SQLite's memory of an open file; it reads the first member.
    private struct Memory {
        var methods: UnsafePointer<sqlite3_io_methods>?
        var handle: Int32
    }

    /// `unsafe`: the timeline runs only one thread at a time.
    nonisolated(unsafe) private static var current: SQLiteFiles?

    private static var files: SQLiteFiles {
        guard let files = self.current else { unreachable("SQLite runs without a simulation") }
        return files
    }

    /// From now on SQLite has no other files than those of this simulation.
    static func begin(_ timeline: Timeline, seed: UInt64) -> SQLiteFiles {
        let files = SQLiteFiles(timeline, seed: seed, after: self.current)
        self.current = files
        invariant(self.registration == SQLITE_OK, "SQLite takes the simulated files")
        // SQLite has one random generator for the process. This makes it ask for a new seed.
        sqlite3_randomness(0, nil)
        return files
    }

    private static func handle(_ file: UnsafeMutablePointer<sqlite3_file>?) -> Int32 {
        guard let file else { unreachable("SQLite names no file") }
        return UnsafeRawPointer(file).load(as: Memory.self).handle
    }

    private static func text(_ path: UnsafePointer<CChar>?) -> String {
        path.map { String(cString: $0) } ?? ""
    }

    /// `unsafe`: made once, and never changed.
    nonisolated(unsafe) private static let methods: UnsafePointer<sqlite3_io_methods> = {
        var methods = sqlite3_io_methods()
        // Without shared memory and mapped files: Storage has no write-ahead log.
        methods.iVersion = 1
        methods.xClose = {
            files.close(handle($0))
            return SQLITE_OK
        }
        methods.xRead = { file, target, count, offset in
            let bytes = UnsafeMutableRawBufferPointer(start: target, count: Int(count))
            return files.read(handle(file), bytes, at: Int(offset))
        }
        methods.xWrite = { file, source, count, offset in
            let start = UnsafeMutableRawPointer(mutating: source)
            let bytes = UnsafeMutableRawBufferPointer(start: start, count: Int(count))
            return files.write(handle(file), bytes, at: Int(offset))
        }
        methods.xTruncate = { files.truncate(handle($0), to: Int($1)) }
        methods.xSync = { file, _ in files.sync(handle(file)) }
        methods.xFileSize = { file, size in
            guard let size else { return SQLITE_MISUSE }
            return files.size(handle(file), &size.pointee)
        }
        methods.xLock = { files.lock(handle($0), $1) }
        methods.xUnlock = {
            files.unlock(handle($0), $1)
            return SQLITE_OK
        }
        methods.xCheckReservedLock = { file, answer in
            answer?.pointee = files.isReserved(handle(file)) ? 1 : 0
            return SQLITE_OK
        }
        methods.xFileControl = { _, _, _ in SQLITE_NOTFOUND }
        methods.xSectorSize = { _ in 4096 }
        methods.xDeviceCharacteristics = { _ in SQLITE_IOCAP_POWERSAFE_OVERWRITE }
        let kept = UnsafeMutablePointer<sqlite3_io_methods>.allocate(capacity: 1)
        kept.initialize(to: methods)
        return UnsafePointer(kept)
    }()

    private static let registration: Int32 = {
        let vfs = UnsafeMutablePointer<sqlite3_vfs>.allocate(capacity: 1)
        vfs.initialize(to: sqlite3_vfs())
        vfs.pointee.iVersion = 1
        vfs.pointee.szOsFile = Int32(MemoryLayout<Memory>.size)
        vfs.pointee.mxPathname = 1024
        vfs.pointee.zName = UnsafePointer(strdup("simulated"))
        vfs.pointee.xOpen = { _, path, file, flags, givenFlags in
            guard let file else { return SQLITE_MISUSE }
            let (handle, code) = files.open(path.map { String(cString: $0) }, flags)
            // Without methods SQLite does not close it.
            let memory = Memory(methods: handle == nil ? nil : methods, handle: handle ?? 0)
            UnsafeMutableRawPointer(file).storeBytes(of: memory, as: Memory.self)
            givenFlags?.pointee = flags
            return code
        }
        vfs.pointee.xDelete = { files.delete(text($1), syncsDirectory: $2 != 0) }
        vfs.pointee.xAccess = { _, path, _, answer in
            answer?.pointee = files.exists(text(path)) ? 1 : 0
            return SQLITE_OK
        }
        vfs.pointee.xFullPathname = { _, path, size, target in
            guard let path, let target else { return SQLITE_CANTOPEN }
            strncpy(target, path, Int(size))
            return SQLITE_OK
        }
        vfs.pointee.xRandomness = { _, count, target in
            for i in 0..<Int(count) {
                target?[i] = CChar(truncatingIfNeeded: files.generator.next())
            }
            return count
        }
        vfs.pointee.xSleep = { _, microseconds in
            files.timeline.turns.spend(.microseconds(Int64(microseconds)))
            return microseconds
        }
        // A Julian day; nothing of Storage's depends on it.
        vfs.pointee.xCurrentTime = { _, days in
            days?.pointee = 2_460_000
            return SQLITE_OK
        }
        vfs.pointee.xGetLastError = { _, _, _ in files.lastErrno }
        return sqlite3_vfs_register(vfs, 1)
    }()
}
