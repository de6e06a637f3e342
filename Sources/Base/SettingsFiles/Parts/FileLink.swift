// FileLink.swift - tells a node that a command has stored one of its machine's files.
//
// For example, root runs `config add` with a rule that names /etc/posthouse/blocked. The command
// leaves a link in the data directory, and the node's next reload submits an edit of that file.
//
// Why       stored settings can name any path, so a node never reads a file because they name it.
//           Only root and the node's user can write to the data directory.
// Format    a symbolic link "input-HASH" whose target has three lines: version, name and path. Root
//           can create a link safely in another user's folder, and that user can replace it.
// See       LinkedFiles, which submits the edits; Docs/Internals/Secrets.md#the-files-of-the-nodes.

import Glibc
import Primitives
import Settings

package struct FileLink: Hashable, Sendable {
    private static let prefix = "input-"
    private static let targetBytesMax = 4096
    /// A path may have this many components, including those of its symbolic links.
    private static let stepsMax = 256

    /// A version whose content of the file has come from this machine.
    package var version: UInt64
    /// The file's name in the stored settings, which may be a relative path.
    package let name: String
    /// The absolute path on this machine.
    package let path: String

    package init(version: UInt64, name: String, path: String) {
        self.version = version
        self.name = name
        self.path = path
    }

    /// Returns the links of a data directory, sorted by name.
    package static func all(in directory: String) -> [FileLink] {
        // The node reports a data directory that cannot be read.
        let names = (try? FileAccess.system.list(directory)) ?? []
        let links = names.filter { $0.hasPrefix(Self.prefix) }.compactMap { name -> FileLink? in
            let lines = (Self.target(of: "\(directory)/\(name)") ?? "").split(separator: "\n")
            guard lines.count == 3, let version = UInt64(lines[0]) else { return nil }
            return FileLink(version: version, name: String(lines[1]), path: String(lines[2]))
        }
        return links.sorted { $0.name < $1.name }
    }

    /// - Returns: whether the link was written.
    @discardableResult
    package func write(to directory: String) -> Bool {
        let draft = "\(directory)/new-\(Self.prefix)\(getpid())"
        unlink(draft)
        return symlink("\(self.version)\n\(self.name)\n\(self.path)", draft) == 0
            && rename(draft, self.file(in: directory)) == 0
    }

    package func remove(from directory: String) { unlink(self.file(in: directory)) }

    private func file(in directory: String) -> String {
        var hash = StableHash()
        hash.add(self.name)
        return "\(directory)/\(Self.prefix)\(String(hash.value, radix: 16))"
    }

    /// Whether the path leads to a regular file, and only root and the owner of the data directory
    /// can change where it leads. Any other user could replace it with a link to the node's keys.
    package func isProtected(for directory: String) -> Bool {
        var facts = stat()
        guard stat(directory, &facts) == 0 else { return false }
        let owners: [uid_t] = [0, facts.st_uid]
        var rest = self.path.split(separator: "/")
        var folder = ""
        var isInSharedFolder = false
        for _ in 0..<Self.stepsMax {
            guard !rest.isEmpty else { return false }
            let entry = "\(folder)/\(rest.removeFirst())"
            guard lstat(entry, &facts) == 0 else { return false }
            let kind = facts.st_mode & S_IFMT
            if kind == S_IFREG { return rest.isEmpty && !isInSharedFolder }
            guard owners.contains(facts.st_uid) else { return false }
            if kind == S_IFDIR {
                isInSharedFolder = facts.st_mode & (S_IWGRP | S_IWOTH) != 0
                // In a folder such as /tmp, nobody can replace another user's subfolder.
                guard !isInSharedFolder || facts.st_mode & S_ISVTX != 0 else { return false }
                folder = entry
            } else {
                guard !isInSharedFolder, let target = Self.target(of: entry) else { return false }
                if target.hasPrefix("/") { folder = "" }
                rest = target.split(separator: "/") + rest
            }
        }
        return false
    }

    private static func target(of link: String) -> String? {
        var buffer = [CChar](repeating: 0, count: Self.targetBytesMax)
        let count = readlink(link, &buffer, Self.targetBytesMax)
        guard count > 0 else { return nil }
        return String(decoding: buffer[..<count].map { UInt8(bitPattern: $0) }, as: UTF8.self)
    }
}
