// MemoryFile.swift - a file that exists only in this process, and is opened by its name.
//
// Why       certificates, keys and passwords that the cluster keeps must not reach a disk unsealed.
//           Settings name them like any other file, so no user of a setting has a second way.
// Never     two contents under one name: whoever has kept a name has kept what it stood for.
// See       Docs/Internals/Secrets.md#layers; FileAccess and ReadablePath open these files.

import Synchronization

/// It can be found by its name for as long as somebody holds it.
package final class MemoryFile: Hashable, Sendable {
    /// Begins every name.
    package static let prefix = "cluster:"

    /// "cluster:/etc/tls.key"; for a later content of that path, "cluster:/etc/tls.key#2".
    package let name: String
    package let bytes: [UInt8]

    private struct Entry { weak var file: MemoryFile? }

    private struct Registry {
        var files: [String: Entry] = [:]
        /// By path: the names that were given out, the oldest first.
        var names: [String: [String]] = [:]
    }

    private static let registry = Mutex(Registry())

    private init(name: String, bytes: [UInt8]) { (self.name, self.bytes) = (name, bytes) }

    /// The same path and content give the same file while it is held, so a reload sees no change.
    package static func holding(_ bytes: [UInt8], as path: String) -> MemoryFile {
        Self.registry.withLock { registry in
            for name in registry.names[path] ?? [] {
                if let file = registry.files[name]?.file, file.bytes == bytes { return file }
            }
            var name = Self.prefix + path
            var number = max(1, registry.names[path]?.count ?? 0)
            while registry.files[name] != nil {
                number += 1
                name = "\(Self.prefix)\(path)#\(number)"
            }
            let file = MemoryFile(name: name, bytes: bytes)
            registry.files[name] = Entry(file: file)
            registry.names[path, default: []].append(name)
            return file
        }
    }

    /// Nil: `name` is an ordinary path, or nobody holds that file any more.
    package static func named(_ name: String) -> MemoryFile? {
        guard name.hasPrefix(Self.prefix) else { return nil }
        return Self.registry.withLock { $0.files[name]?.file }
    }

    /// The path as the operator wrote it, which is the same on all nodes.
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
