// DiskNames.swift - the current and the durable directory entries of a simulated disk.
//
// Sync      of a directory keeps its names; the sync of a file says nothing of its name.
// Power     loss keeps a prefix of the unsynced changes, separately for each directory; the
//           later ones are lost.

import Primitives

struct DiskNames {
    enum Entry {
        case file(DiskFile)
        case directory
    }
    /// The changes made by one call: a rename changes two names at once.
    private typealias Change = [(path: String, entry: Entry?)]

    private(set) var entries: [String: Entry] = [:]
    private var synced: [String: Entry] = [:]
    /// By directory, in their order.
    private var changes: [String: [Change]] = [:]

    func file(_ path: String) -> DiskFile? {
        guard case .file(let file)? = self.entries[path] else { return nil }
        return file
    }

    /// The direct children of a directory, sorted.
    func paths(in directory: String) -> [String] {
        self.entries.keys.filter { Self.directory(of: $0) == directory }.sorted()
    }

    mutating func set(_ path: String, _ entry: Entry?) { self.change([(path, entry)]) }

    mutating func rename(_ from: String, to: String) {
        self.change([(from, nil), (to, self.entries[from])])
    }

    private mutating func change(_ change: Change) {
        for (path, entry) in change { self.entries[path] = entry }
        self.changes[Self.directory(of: change[0].path), default: []].append(change)
    }

    mutating func sync(_ directory: String) {
        for change in self.changes.removeValue(forKey: directory) ?? [] { self.keep(change) }
    }

    private mutating func keep(_ change: Change) {
        for (path, entry) in change { self.synced[path] = entry }
    }

    mutating func losePower(_ generator: inout Generator) {
        for directory in self.changes.keys.sorted() {
            let changes = self.changes[directory] ?? []
            for change in changes.prefix(generator.below(changes.count + 1)) { self.keep(change) }
        }
        self.changes = [:]
        self.entries = self.synced.filter { path, _ in self.isReachable(path) }
        self.synced = self.entries
    }

    private func isReachable(_ path: String) -> Bool {
        let directory = Self.directory(of: path)
        if directory.isEmpty { return true }
        return self.synced[directory] != nil && self.isReachable(directory)
    }

    static func directory(of path: String) -> String {
        String(path[..<(path.lastIndex(of: "/") ?? path.startIndex)])
    }
}
