// Replacement.swift - replaces the contents of a data directory, all or nothing.
//
// A crash during a replacement must not leave a mixture of old and new files. The data directory
// may be a mount point, so it cannot be swapped by one rename. Instead, the name of a subdirectory
// records the progress:
// 1. The caller builds the new contents in `next.new`.
// 2. `next.new` is renamed to `next.1`. This rename commits the replacement.
// 3. The old files move into `next.1/replaced.N`.
// 4. `next.1` is renamed to `next.2`.
// 5. The entries of `next.2`, including `replaced.N`, move up into the data directory.
//
// For example, a crash during step 1 leaves the old data in use. After a crash during step 3, the
// next process that opens the directory finds `next.1`, and finishes steps 3 to 5.
//
// See       Docs/Internals/Formats.md; ReplacementTests.

import Glibc
import Primitives

/// The caller holds the directory's lock until it has committed.
package struct Replacement {
    private let directory: String
    private let files: any FileSystem  // `any`: tests inject faults

    package init(directory: String, files: any FileSystem = DiskFiles()) {
        self.directory = directory
        self.files = files
    }

    /// Where the new contents are built.
    package var draft: String { self.directory + "/next.new" }
    private var committed: String { self.directory + "/next.1" }
    private var arriving: String { self.directory + "/next.2" }

    /// Whether a replacement is committed, and its files are not all in place yet.
    package var isUnfinished: Bool {
        self.files.exists(self.committed) || self.files.exists(self.arriving)
    }

    /// Where the old files will be.
    package var archive: String { self.directory + "/" + self.archiveName }

    private var archiveName: String {
        var number = 1
        while self.files.exists("\(self.directory)/replaced.\(number)") { number += 1 }
        return "replaced.\(number)"
    }

    package func discardDraft() throws(FileFault) {
        if self.files.exists(self.draft) { try self.removeTree(self.draft) }
    }

    /// The draft must be synced and closed.
    package func commit() throws(FileFault) {
        try self.files.remove(self.draft + "/lock")
        try self.files.syncDirectory(self.draft)
        try self.files.rename(self.draft, to: self.committed)
        try self.files.syncDirectory(self.directory)
    }

    /// For a caller that has closed the old storage. Another holder of the lock finishes instead.
    package func lockAndFinish() throws(FileFault) {
        let lock = try self.files.open(self.directory + "/lock", .createIfMissing)
        defer { self.files.close(lock) }
        if try self.files.lock(lock) { try self.finish() }
    }

    /// Does nothing unless a replacement is committed.
    func finish() throws(FileFault) {
        if self.files.exists(self.committed) {
            let reserve = self.directory + "/reserve"
            if self.files.exists(reserve) { try self.files.remove(reserve) }
            let archive = self.committed + "/" + self.archiveName
            try self.files.makeDirectory(archive)
            try self.files.syncDirectory(self.committed)
            try self.move(from: self.directory, to: archive, where: Self.isStorage)
            try self.files.rename(self.committed, to: self.arriving)
        }
        guard self.files.exists(self.arriving) else { return }
        try self.files.syncDirectory(self.directory)
        try self.move(from: self.arriving, to: self.directory) { _ in true }
        try self.removeTree(self.arriving)
        try self.files.syncDirectory(self.directory)
    }

    private static func isStorage(_ name: String) -> Bool {
        ["identity", "founding", "fenced", "journal", "bodies", "settings", "inputs"].contains(name)
            || name == JournalEnd.name || name.hasPrefix("queue.") && name.contains(".sqlite")
    }

    private func move(
        from source: String, to target: String, where isMoved: (String) -> Bool
    ) throws(FileFault) {
        // A process that died here may not have synced the commit.
        try self.files.syncDirectory(source)
        for name in try self.files.list(source) where isMoved(name) {
            try self.files.rename(source + "/" + name, to: target + "/" + name)
        }
        try self.files.syncDirectory(target)
        try self.files.syncDirectory(source)
    }

    /// Follows no symbolic link.
    private func removeTree(_ path: String) throws(FileFault) {
        if unlink(path) == 0 { return }
        guard errno == EISDIR else { throw FileFault("unlink", path, errno) }
        for name in try self.files.list(path) { try self.removeTree(path + "/" + name) }
        guard rmdir(path) == 0 else { throw FileFault("rmdir", path, errno) }
    }
}
