// Maildir.swift - the file calls that put one message into one mailbox.
//
// Durable   the file is synced in tmp/, renamed into new/, and then new/ is synced.
// Threads   every call blocks: run it through `MaildirThreads`, one call at a time.
// Standard  maildir(5).

import Glibc

package enum MaildirError: Error, Equatable {
    case noMailbox
    /// The folder of all mailboxes is missing or empty, or a link leads nowhere.
    case notMounted
    case system(code: Int32)

    package var isFull: Bool { self == .system(code: ENOSPC) || self == .system(code: EDQUOT) }

    /// Without paths, because senders read it in reports.
    package var text: String {
        switch self {
        case .noMailbox: "no such mailbox"
        case .notMounted: "the folder of mailboxes is missing or empty"
        case .system(let code): "the mailbox cannot be used: \(String(cString: strerror(code)))"
        }
    }
}

/// They start at their first use. A hanging mount blocks no other threads.
package enum MaildirThreads {
    package static let writers = DedicatedThreads(count: 8)
    /// Apart from the writers, so that RCPT never waits for a sync.
    package static let finders = DedicatedThreads(count: 2)
}

/// `@unchecked Sendable`: its one owner awaits each call before the next.
package final class MaildirFile: @unchecked Sendable {
    private let name: String
    /// Differs between attempts, which may overlap on two nodes.
    private let draftName: String
    private var descriptors: [Int32] = []
    private var tmp: Int32 = -1
    private var new: Int32 = -1
    private var file: Int32 = -1

    package init(name: String, nonce: UInt64) {
        self.name = name
        self.draftName = "\(name).\(String(nonce, radix: 16))"
    }

    /// The path of an existing mailbox.
    package static func mailbox(root: String, folders: [String]) throws(MaildirError) -> String {
        var facts = stat()
        guard stat(root + "/", &facts) == 0 else {
            throw errno == ENOENT ? .notMounted : .system(code: errno)
        }
        var path = root
        for folder in folders {
            path += "/" + folder
            if stat(path + "/", &facts) == 0 { continue }
            if errno == ENOTDIR { throw .noMailbox }
            guard errno == ENOENT else { throw .system(code: errno) }
            let isBrokenLink = lstat(path, &facts) == 0
            let hasOthers = try Self.search(root) { $0.pointee != UInt8(ascii: ".") }
            throw hasOthers && !isBrokenLink ? .noMailbox : .notMounted
        }
        return path
    }

    /// Creates what is missing of a mailbox, `root` included, and returns its path.
    package static func createMailbox(root: String, folders: [String]) throws(MaildirError)
        -> String
    {
        var path = root
        for name in ["."] + folders {
            if name != "." { path += "/" + name }
            guard mkdir(path, 0o700) == 0 || errno == EEXIST else { throw .system(code: errno) }
            // Also if it exists: the attempt that made it may have ended before its sync.
            let parent = open(path + "/..", O_RDONLY | O_DIRECTORY | O_CLOEXEC)
            try Self.check(parent)
            defer { Glibc.close(parent) }
            try Self.check(fsync(parent))
        }
        return path
    }

    /// Creates the file in tmp/. Call `close` afterwards, whatever the result.
    ///
    /// - Returns: false if an earlier attempt has delivered the message.
    package func create(in path: String) throws(MaildirError) -> Bool {
        let mailbox = try self.keep(open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC))
        self.tmp = try self.folder("tmp", in: mailbox)
        self.new = try self.folder("new", in: mailbox)
        let cur = try self.folder("cur", in: mailbox)
        // A reader moves files from new/ to cur/ and appends flags, so look in this order.
        let length = self.name.utf8.count
        var exists = faccessat(self.new, self.name, F_OK, 0) == 0
        if !exists {
            exists = try Self.search(path + "/cur") { strncmp($0, self.name, length) == 0 }
        }
        if exists {
            // That attempt may have ended before its sync.
            for folder in [self.new, cur] { try Self.check(fsync(folder)) }
            return false
        }
        self.file = try self.keep(
            openat(self.tmp, self.draftName, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600))
        try Self.inherit(self.file, from: self.new, modes: 0o660)
        return true
    }

    package func append(_ bytes: [UInt8]) throws(MaildirError) {
        var rest = bytes[...]
        while !rest.isEmpty {
            let count = rest.withUnsafeBytes { write(self.file, $0.baseAddress, $0.count) }
            if count < 0 && errno == EINTR { continue }
            guard count > 0 else { throw .system(code: errno) }
            rest = rest.dropFirst(count)
        }
    }

    /// Shows the message to readers, unless `isAllowed` forbids it at the last moment.
    package func publish(if isAllowed: () -> Bool) throws(MaildirError) -> Bool {
        try Self.check(fsync(self.file))
        guard isAllowed() else { return false }
        try Self.check(renameat(self.tmp, self.draftName, self.new, self.name))
        self.file = -1
        try Self.check(fsync(self.new))
        return true
    }

    /// Also removes an unpublished file.
    package func close() {
        if self.file >= 0 { unlinkat(self.tmp, self.draftName, 0) }
        while let descriptor = self.descriptors.popLast() { Glibc.close(descriptor) }
    }

    /// Follows no link, which the mailbox's owner could point at anything.
    private func folder(_ name: String, in mailbox: Int32) throws(MaildirError) -> Int32 {
        let isNew = mkdirat(mailbox, name, 0o700) == 0
        guard isNew || errno == EEXIST else { throw .system(code: errno) }
        let folder = try self.keep(
            openat(mailbox, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC))
        if isNew {
            try Self.inherit(folder, from: mailbox, modes: 0o2770)
            try Self.check(fsync(mailbox))
        }
        return folder
    }

    /// Lets the folder's readers in. Where the system refuses that, the file stays private.
    private static func inherit(
        _ file: Int32, from folder: Int32, modes: mode_t
    ) throws(MaildirError) {
        var facts = stat()
        try Self.check(fstat(folder, &facts))
        if geteuid() == 0 { _ = fchown(file, facts.st_uid, facts.st_gid) }
        _ = fchmod(file, facts.st_mode & modes)
    }

    private static func search(
        _ path: String, _ isWanted: (UnsafePointer<CChar>) -> Bool
    ) throws(MaildirError) -> Bool {
        guard let folder = opendir(path) else { throw .system(code: errno) }
        defer { closedir(folder) }
        while true {
            errno = 0
            guard let name = readdir(folder)?.pointer(to: \.d_name.0) else { break }
            if isWanted(name) { return true }
        }
        guard errno == 0 else { throw .system(code: errno) }
        return false
    }

    private func keep(_ descriptor: Int32) throws(MaildirError) -> Int32 {
        try Self.check(descriptor)
        self.descriptors.append(descriptor)
        return descriptor
    }

    private static func check(_ result: Int32) throws(MaildirError) {
        if result < 0 { throw .system(code: errno) }
    }
}
