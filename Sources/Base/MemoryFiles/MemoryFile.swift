// MemoryFile.swift - a file that exists only in this process, and is opened by its name.
//
// The certificates, keys and passwords in the cluster's settings must not reach a disk unencrypted,
// but the code that uses a setting expects a file name. A `MemoryFile` registers the content under
// a name, which the setting holds instead of a path. `FileAccess` reads such a name from memory.
// OpenSSL and libunbound need a real path, so `withReadablePath` gives them a `memfd` under /proc
// for one call. They parse it exactly like a file on disk.
//
// A name never refers to two different contents. For example, a stored key is called
// "cluster:/etc/tls.key", and its renewal is called "cluster:/etc/tls.key#2". A reload therefore
// sees the renewal as a changed setting.
//
// The content is freed with the last `Settings` value that refers to it. A name is valid in one
// process only, so anything that nodes compare or store, such as the name of a route's next hop,
// must use `path(of:)`.
//
// See       Docs/Internals/Secrets.md#parts.

import Synchronization

/// A file can be found by its name for as long as a strong reference to it exists.
package final class MemoryFile: Hashable, Sendable {
    /// Every name begins with this prefix.
    package static let prefix = "cluster:"

    /// The name consists of the prefix, the path and, for a later content, a suffix such as "#2".
    package let name: String
    package let bytes: [UInt8]
    /// The only files to which its content may refer.
    private let included: [MemoryFile]

    private struct Entry { weak var file: MemoryFile? }

    private struct Registry {
        var files: [String: Entry] = [:]
        /// The names that were assigned for each path, with the oldest first.
        var names: [String: [String]] = [:]
    }

    private static let registry = Mutex(Registry())

    private init(name: String, bytes: [UInt8], included: [MemoryFile]) {
        self.name = name
        self.bytes = bytes
        self.included = included
    }

    /// The same path and content give the same file while it is held, so a reload sees no change.
    package static func holding(
        _ bytes: [UInt8], as path: String, including included: [MemoryFile] = []
    ) -> MemoryFile {
        Self.registry.withLock { registry in
            for name in registry.names[path] ?? [] {
                guard let file = registry.files[name]?.file else { continue }
                if file.bytes == bytes, file.included == included { return file }
            }
            var name = Self.prefix + path
            var number = max(1, registry.names[path]?.count ?? 0)
            while registry.files[name] != nil {
                number += 1
                name = "\(Self.prefix)\(path)#\(number)"
            }
            let file = MemoryFile(name: name, bytes: bytes, included: included)
            registry.files[name] = Entry(file: file)
            registry.names[path, default: []].append(name)
            return file
        }
    }

    package func included(_ path: String) -> MemoryFile? {
        self.included.first { Self.path(of: $0.name) == path }
    }

    /// Returns nil if `name` is an ordinary path, or if the file has been freed.
    package static func named(_ name: String) -> MemoryFile? {
        guard name.hasPrefix(Self.prefix) else { return nil }
        return Self.registry.withLock { $0.files[name]?.file }
    }

    /// Returns the path as the operator wrote it, which is the same on all nodes.
    package static func path(of name: String) -> String {
        guard name.hasPrefix(Self.prefix) else { return name }
        let path = name.dropFirst(Self.prefix.count)
        guard let mark = path.lastIndex(of: "#"), Int(path[mark...].dropFirst()) != nil
        else { return String(path) }
        return String(path[..<mark])
    }

    package static func == (a: MemoryFile, b: MemoryFile) -> Bool { a === b }

    package func hash(into hasher: inout Hasher) { hasher.combine(self.name) }
}
