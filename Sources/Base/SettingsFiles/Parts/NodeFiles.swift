// NodeFiles.swift - a node's settings files, divided into the machine's keys and shared entries.
//
// The machine's keys, such as listeners and paths, apply on this node as they are written. The
// shared entries apply on no node until the cluster has stored them; see FileProposal.
//
// See       Docs/Internals/Secrets.md#parts.

import Primitives
package import Settings

package struct NodeFiles: Sendable {
    package let path: String
    /// The entries that describe the machine. These parts have no contents of files.
    package let machine: FileParts
    /// False if posthouse.d does not exist.
    let hasFolder: Bool
    /// A file that has `[cluster]` makes the node a member, even if all keys there are shared.
    package let isClustered: Bool
    /// The names of the parts that are copies of another node's settings, from `join` of 0.6.0.
    private(set) var copies = Set(FileParts.joinCopies)
    package private(set) var access: FileAccess
    private let shared: [String: [PartEntry]]

    /// `join` begins its file with these words.
    package static let joinMark = "# Written by posthouse join"

    /// Fails only if a file cannot be read, or is not TOML.
    package init(_ path: String, _ access: FileAccess = .system) throws(SettingsFaults) {
        let documents = try SettingsParser.documents(path, access)
        var machine = FileParts()
        var shared: [String: [PartEntry]] = [:]
        for document in documents {
            let name = FileParts.name(of: document.file)
            let entries = PartEntry.all(in: document)
            machine[name].entries = entries.filter { !$0.isShared }
            if entries.contains(where: \.isShared) { shared[name] = entries.filter(\.isShared) }
        }
        self.path = path
        self.machine = machine
        self.shared = shared
        self.access = access.withMemoryFiles
        self.isClustered = documents.contains { $0["cluster"] != nil }
        // Any other failure has been reported above.
        self.hasFolder = (try? access.list(SettingsParser.folder(beside: path))) != nil
        // An operator may have given the same name to a file.
        let name = FileParts.joinCopies[0]
        if shared[name] != nil, let file = FileParts.file(of: name, beside: path),
            // The file has just been read.
            (try? access.read(file))?.starts(with: Self.joinMark.utf8) == false
        {
            self.copies.remove(name)
        }
    }

    /// The machine's keys of an earlier reading, for a member whose files are now faulty.
    package init(_ path: String, machine: FileParts, _ access: FileAccess = .system) {
        self.path = path
        self.machine = machine
        self.shared = [:]
        self.access = access.withMemoryFiles
        self.isClustered = machine.settings.contains { $0.hasPrefix("cluster.") }
        self.hasFolder = true
    }

    /// The paths of the files that have shared entries, without the copies.
    package var filesWithSharedEntries: [String] {
        self.machine.names.filter { self.shared[$0] != nil && !self.copies.contains($0) }
            .map { FileParts.file(of: $0, beside: self.path) ?? self.path }
    }

    /// The paths of all settings files, and of their folder.
    package var paths: [String] {
        self.machine.names.map { FileParts.file(of: $0, beside: self.path) ?? self.path }
            + [SettingsParser.folder(beside: self.path)]
    }

    package func hasSameSharedEntries(as other: NodeFiles) -> Bool { self.shared == other.shared }

    /// Returns a copy that reads the named files through `access`.
    package func reading(through access: FileAccess) -> NodeFiles {
        var files = self
        files.access = access.withMemoryFiles
        return files
    }

    /// Reads the files that the shared entries name.
    package func readInputs() -> FileParts {
        FileParts(self.shared.mapValues { FilePart(reading: $0, self.access) })
    }

    var documents: [SettingsDocument] {
        self.machine.names.map { name in
            var document = PartEntry.document(
                of: self.machine[name].entries, file: FileParts.file(of: name, beside: self.path))
            if self.isClustered, name == FileParts.mainName, !self.hasClusterKeys {
                document.entries.append(RawNode.Entry(key: "cluster", value: .table([])))
            }
            return document
        }
    }

    private var hasClusterKeys: Bool {
        self.machine.parts.values.contains { $0.entries.contains { $0.section == "cluster" } }
    }

    /// The machine's keys, with each value in range but nothing else checked. They tell where the
    /// node keeps the cluster's settings, without which the rest may be incomplete.
    package func machineSettings() throws(SettingsFaults) -> Settings {
        let reading = Reading(self.documents, mainFile: self.path)
        guard reading.faults.isEmpty else {
            throw SettingsFaults(path: self.path, faults: reading.faults)
        }
        return reading.settings
    }

    /// Finds `node.data` even if a file is faulty, by reading each file up to its first fault.
    package static func dataDirectory(of path: String) -> String {
        var access = FileAccess.system
        access.read = { file throws(FileAccess.Failure) in
            // The caller reports a file that cannot be read.
            let text = SavedText.readLeniently((try? FileAccess.system.read(file)) ?? [])
            let lines = SavedText.lines(of: text, edges: .lineEnds).map(\.text)
            do throws(SettingsFault) {
                _ = try SettingsParser.document(lines.joined(separator: "\n"), file: file)
                return Array(lines.joined(separator: "\n").utf8)
            } catch {
                let before = lines.prefix(max(0, error.line - 1))
                let table = before.lastIndex { $0.hasPrefix("[") && !$0.hasPrefix("[node]") }
                return Array(before[..<(table ?? before.endIndex)].joined(separator: "\n").utf8)
            }
        }
        // If that does not help either, the default may be right.
        let documents = (try? NodeFiles(path, access).documents) ?? []
        return Reading(documents, mainFile: path, isLayer: true).settings.node.data
    }
}
