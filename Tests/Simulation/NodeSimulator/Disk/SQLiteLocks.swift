// SQLiteLocks.swift - who may read and write a database, among the connections of one machine.
//
// Standard  https://www.sqlite.org/lockingv3.html: any number of readers; one writer, which waits
//           for them before it writes into the database itself.

import CSQLite

struct SQLiteLocks {
    private var readers: Set<Int32> = []
    private var writer: Int32?
    /// The writer keeps new readers out.
    private var isPending = false

    /// - Returns: `SQLITE_OK` or `SQLITE_BUSY`.
    mutating func lock(_ file: Int32, _ level: Int32) -> Int32 {
        if let writer, writer != file, level > SQLITE_LOCK_SHARED || self.isPending {
            return SQLITE_BUSY
        }
        if level == SQLITE_LOCK_SHARED {
            self.readers.insert(file)
            return SQLITE_OK
        }
        self.writer = file
        guard level == SQLITE_LOCK_EXCLUSIVE else { return SQLITE_OK }
        self.isPending = true
        return self.readers.subtracting([file]).isEmpty ? SQLITE_OK : SQLITE_BUSY
    }

    mutating func unlock(_ file: Int32, _ level: Int32) {
        if self.writer == file {
            self.writer = nil
            self.isPending = false
        }
        if level == SQLITE_LOCK_NONE { self.readers.remove(file) }
    }

    var isReserved: Bool { self.writer != nil }
}
