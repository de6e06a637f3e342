// RelativePaths.swift - resolves each relative path from the folder of the file that names it.
//
// For example, `password_file = "smtp"` in /etc/posthouse/posthouse.d/route.toml means
// /etc/posthouse/posthouse.d/smtp, whichever program reads it and wherever that program runs.

import MemoryFiles

enum RelativePaths {
    /// The names of the keys that hold a path, by the name of their table.
    private static let keys: [String: Set<String>] = Dictionary(
        uniqueKeysWithValues: Catalogue.all.map { section in
            let paths = section.keys.filter { $0.kind == Kind<String>.path.name }
            return (section.name, Set(paths.map(\.name) + (section.name == "dkim" ? ["keys"] : [])))
        })

    /// - Parameter folder: is empty, or ends with a slash.
    static func resolving(_ document: SettingsDocument, from folder: String) -> SettingsDocument {
        guard !folder.isEmpty else { return document }
        var resolved = document
        resolved.entries = document.entries.map {
            RawNode.Entry(key: $0.key, value: Self.resolving($0.value, in: $0.key, from: folder))
        }
        return resolved
    }

    private static func resolving(_ node: RawNode, in section: String, from folder: String)
        -> RawNode
    {
        guard let paths = Self.keys[section] else { return node }
        if case .list(let tables) = node {
            return .list(tables.map { Self.resolving($0, in: section, from: folder) })
        }
        guard case .table(var entries) = node else { return node }
        for (index, entry) in entries.enumerated() {
            guard case .text(let text) = entry.value else {
                entries[index].value = Self.resolving(
                    entry.value, in: "\(section).\(entry.key)", from: folder)
                continue
            }
            if paths.contains(entry.key), Self.isRelative(text) {
                entries[index].value = .text(folder + text)
            }
        }
        return .table(entries)
    }

    private static func isRelative(_ path: String) -> Bool {
        !path.isEmpty && !path.hasPrefix("/") && !path.hasPrefix(MemoryFile.prefix)
    }

    /// A node must not start with an empty queue while its mail is below the working directory.
    static func faultOfData(in document: SettingsDocument, from folder: String, _ files: FileAccess)
        -> SettingsFault?
    {
        guard case .table(let keys)? = document["node"],
            case .text(let data)? = keys.first(where: { $0.key == "data" })?.value,
            Self.isRelative(data)
        else { return nil }
        // A folder that cannot be listed has no queue that this user could open.
        let hasQueue = { (path: String) in (try? files.list(path))?.contains("identity") == true }
        guard hasQueue(data), !hasQueue(folder + data) else { return nil }
        return document.place("node.data").fault(
            "node.data means \(folder + data), but the queue is in \(data) below the working "
                + "directory", "write the absolute path of the queue")
    }
}
