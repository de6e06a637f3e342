// CheckpointFile.swift - the rows of the queue as of one applied index, in one SQLite file.
//
// Takes     changed rows, part by part; each checkpoint is one transaction.
// Gives     all rows, streamed; the newest meta.
// Durable   `synchronous=FULL` with a rollback journal. Readers of tables use the writer's own
//           connection, so they need no write-ahead log (Docs/Internals/Storage.md#tables). A
//           checkpoint counts after a second connection has read its meta back.

import Primitives
import Tables

struct CheckpointFile {
    /// The generation before any snapshot is installed.
    static let firstGeneration: UInt64 = 1
    /// Pages that are given back to the file system after one checkpoint, at most.
    private static let vacuumPagesMax = 4096

    let generation: UInt64
    let path: String

    init(directory: String, generation: UInt64 = CheckpointFile.firstGeneration) {
        self.init(path: directory + "/" + Self.name(generation), generation: generation)
    }

    /// For a file at any path, such as a snapshot that is not installed yet.
    init(path: String, generation: UInt64) {
        self.generation = generation
        self.path = path
    }

    static func name(_ generation: UInt64) -> String { "queue.\(generation).sqlite" }

    /// Parses the generation from a checkpoint's file name; nil for other files.
    static func generation(of name: String) -> UInt64? {
        guard name.hasPrefix("queue."), name.hasSuffix(".sqlite") else { return nil }
        return UInt64(name.dropFirst("queue.".count).dropLast(".sqlite".count))
    }

    /// Removes SQLite's rollback journal, then the file. A leftover journal would be applied to the
    /// next file of this name.
    func remove(_ files: any FileSystem) throws(FileFault) {
        for path in [self.path + "-journal", self.path] where files.exists(path) {
            try files.remove(path)
        }
    }

    /// Opens the file for writing; makes it if there is none.
    ///
    /// The file and its journal are created here, because SQLite would hide the cause of a failure:
    /// it opens a file for reading if it cannot open it for writing.
    ///
    /// - Throws: `FileFault` or `SQLiteFault`.
    func open(_ files: any FileSystem) throws -> SQLiteConnection {
        files.close(try files.open(self.path, .createIfMissing))
        let connection = try SQLiteConnection(self.path, readOnly: false)
        try connection.run("PRAGMA busy_timeout = 10000")
        // This comes before any write, which would otherwise delete the journal. A full XFS cannot
        // create it again.
        try connection.run("PRAGMA journal_mode = TRUNCATE")
        files.close(try files.open(self.path + "-journal", .createIfMissing))
        // A journal whose name is lost in a power failure cannot undo a partial write.
        let slash = self.path.lastIndex(of: "/") ?? self.path.startIndex
        try files.syncDirectory(String(self.path[..<slash]))
        try connection.run("PRAGMA auto_vacuum = INCREMENTAL")
        try connection.run("PRAGMA synchronous = FULL")
        try connection.run("PRAGMA cache_size = -8192")
        try connection.run(
            """
            CREATE TABLE IF NOT EXISTS meta (
                id INTEGER PRIMARY KEY CHECK (id = 1), format INTEGER NOT NULL,
                applied INTEGER NOT NULL, term INTEGER NOT NULL, meta BLOB NOT NULL);
            CREATE TABLE IF NOT EXISTS row (key BLOB PRIMARY KEY, row BLOB NOT NULL)
                WITHOUT ROWID;
            """)
        return connection
    }

    func openForReading() throws(StorageError) -> SQLiteConnection {
        do {
            return try SQLiteConnection(self.path, readOnly: true)
        } catch {
            throw error.storageError(path: self.path)
        }
    }

    func meta(_ connection: SQLiteConnection) throws(StorageError) -> CheckpointMeta? {
        do {
            let statement = try connection.prepare("SELECT * FROM meta WHERE id = 1")
            guard try statement.step() else { return nil }
            var meta = CheckpointMeta(
                appliedIndex: UInt64(bitPattern: statement.number(2)),
                appliedTerm: UInt64(bitPattern: statement.number(3)),
                meta: Array(statement.bytes(4)))
            meta.hasChecksum = statement.hasValue(5)
            if meta.hasChecksum, statement.number(5) != meta.checksum(format: statement.number(1)) {
                throw StorageError.checkpointDamaged(reason: "its metadata fails its checksum")
            }
            guard let format = CheckpointMeta.Format(rawValue: statement.number(1)) else {
                throw StorageError.unknownFormat(file: self.path)
            }
            meta.format = format
            return meta
        } catch let fault as SQLiteFault {
            throw fault.storageError(path: self.path)
        } catch let error as StorageError {
            throw error
        } catch {
            unreachable("an error of another type")
        }
    }

    /// Every row, in ascending order of the keys. The bytes are valid during the call only.
    func forEachRow(
        _ connection: SQLiteConnection,
        _ body: (_ key: UnsafeRawBufferPointer, _ row: UnsafeRawBufferPointer) -> Void
    ) throws(StorageError) {
        do {
            for table in try connection.hasTableRows() ? ["row", "table_row"] : ["row"] {
                let statement = try connection.prepare("SELECT key, row FROM \(table) ORDER BY key")
                while try statement.step() { body(statement.bytes(0), statement.bytes(1)) }
            }
        } catch {
            throw error.storageError(path: self.path)
        }
    }

    /// Starts the transaction of a checkpoint.
    func begin(_ connection: SQLiteConnection) throws(SQLiteFault) {
        try connection.run("BEGIN IMMEDIATE")
    }

    /// Writes one part of the rows.
    func write(_ connection: SQLiteConnection, _ rows: RowBatch) throws(SQLiteFault) {
        let upsert = try connection.prepare("INSERT OR REPLACE INTO row (key, row) VALUES (?, ?)")
        let delete = try connection.prepare("DELETE FROM row WHERE key = ?")
        var tables: TableRowWriter?
        try rows.forEach { key, row throws(SQLiteFault) in
            if SavedRow.isOfTable(key) {
                if tables == nil { tables = try TableRowWriter(connection) }
                try tables?.write(key, row)
                return
            }
            guard let row else {
                try delete.bind(1, key)
                _ = try delete.step()
                delete.reset()
                return
            }
            try upsert.bind(1, key)
            try upsert.bind(2, row)
            _ = try upsert.step()
            upsert.reset()
        }
    }

    /// Commits the rows and `meta` atomically.
    func commit(_ connection: SQLiteConnection, _ meta: CheckpointMeta) throws(SQLiteFault) {
        let store = try connection.prepare(
            "INSERT OR REPLACE INTO meta (id, format, applied, term, meta) VALUES (1, ?, ?, ?, ?)")
        try meta.meta.withBytes { bytes throws(SQLiteFault) in
            try store.bind(1, meta.format.rawValue)
            try store.bind(2, Int64(bitPattern: meta.appliedIndex))
            try store.bind(3, Int64(bitPattern: meta.appliedTerm))
            try store.bind(4, bytes)
            _ = try store.step()
            store.reset()
        }
        if meta.hasChecksum {
            let column = "SELECT 1 FROM pragma_table_info('meta') WHERE name = 'crc'"
            if try connection.number(column) == nil {
                try connection.run("ALTER TABLE meta ADD COLUMN crc INTEGER")
            }
            let crc = meta.checksum(format: meta.format.rawValue)
            try connection.run("UPDATE meta SET crc = \(crc)")
        }
        try connection.run("COMMIT")
    }

    /// Rolls back the transaction, if it is still open.
    func rollback(_ connection: SQLiteConnection) throws(SQLiteFault) {
        // After some errors SQLite has rolled back already.
        if connection.isInTransaction { try connection.run("ROLLBACK") }
    }

    /// Reads the meta on a second connection.
    func verify(_ expected: CheckpointMeta) throws(StorageError) {
        let found = try self.meta(self.openForReading())
        guard found == expected else {
            throw .checkpointDamaged(reason: "a second connection reads something else")
        }
    }

    /// The file size, less its free pages.
    func byteCount(_ connection: SQLiteConnection) throws(SQLiteFault) -> Int {
        let pages = try connection.number("PRAGMA page_count") ?? 0
        let free = try connection.number("PRAGMA freelist_count") ?? 0
        return Int((pages - free) * (try connection.number("PRAGMA page_size") ?? 0))
    }

    /// Writes all rows and the meta into a new file. SQLite does not sync it.
    func copy(to path: String) throws(SQLiteFault) {
        var quoted = ""
        for character in path { quoted += character == "'" ? "''" : String(character) }
        try SQLiteConnection(self.path, readOnly: true).run("VACUUM INTO '\(quoted)'")
    }

    /// Runs an incremental vacuum when many pages are free.
    func shrink(_ connection: SQLiteConnection) throws(SQLiteFault) {
        let pages = try connection.number("PRAGMA page_count") ?? 0
        let free = try connection.number("PRAGMA freelist_count") ?? 0
        guard free > 1024, free * 4 > pages else { return }
        try connection.run("PRAGMA incremental_vacuum(\(Self.vacuumPagesMax))")
    }
}
