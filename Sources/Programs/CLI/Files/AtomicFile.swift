// AtomicFile.swift - writes files that are never seen half written.

import CommandIO
package import Glibc

package enum AtomicFile {
    /// Whether something other than a regular file has this name, such as a link or a device.
    package static func isSpecial(_ path: String) -> Bool {
        var facts = stat()
        return lstat(path, &facts) == 0 && facts.st_mode & S_IFMT != S_IFREG
    }

    package struct Failure: Error {
        package var code: Int32

        package init(code: Int32) { self.code = code }
    }

    /// Writes beside `path`, syncs, renames, syncs the directory. An existing file keeps its
    /// mode and owner; a new one gets `mode` and `owner`.
    package static func replace(
        _ path: String, with bytes: [UInt8], mode: mode_t, owner: (uid_t, gid_t)? = nil
    ) throws(Failure) {
        var facts = stat()
        let exists = stat(path, &facts) == 0
        let beside = "\(path).new.\(getpid())"
        let file = open(
            beside, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, exists ? facts.st_mode & 0o777 : mode)
        guard file >= 0 else { throw Failure(code: errno) }
        if let (user, group) = exists ? (facts.st_uid, facts.st_gid) : owner {
            _ = fchown(file, user, group)
        }
        let code = Self.fill(file, bytes)
        close(file)
        guard code == 0 else {
            unlink(beside)
            throw Failure(code: code)
        }
        guard rename(beside, path) == 0 else {
            let code = errno
            unlink(beside)
            throw Failure(code: code)
        }
        try Self.syncDirectory(of: path)
    }

    /// Writes a file that must not exist yet.
    package static func create(
        _ path: String, with bytes: [UInt8], mode: mode_t, owner: (uid_t, gid_t)? = nil
    ) throws(Failure) {
        let file = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode)
        guard file >= 0 else { throw Failure(code: errno) }
        let isOwned = owner.map { fchown(file, $0, $1) == 0 } ?? true
        let code = isOwned ? Self.fill(file, bytes) : errno
        close(file)
        guard code == 0 else {
            unlink(path)
            throw Failure(code: code)
        }
        try Self.syncDirectory(of: path)
    }

    /// 0, or the error's number.
    private static func fill(_ file: Int32, _ bytes: [UInt8]) -> Int32 {
        if let failure = Terminal.put(bytes, to: file) { return failure }
        return fsync(file) == 0 ? 0 : errno
    }

    package static func syncDirectory(of path: String) throws(Failure) {
        var name = "."
        if let slash = path.lastIndex(of: "/") {
            name = slash == path.startIndex ? "/" : String(path[..<slash])
        }
        try Self.sync(directory: name)
    }

    static func sync(directory name: String) throws(Failure) {
        let directory = open(name, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard directory >= 0 else { throw Failure(code: errno) }
        defer { close(directory) }
        guard fsync(directory) == 0 else { throw Failure(code: errno) }
    }
}
