// FileSet.swift - what the files of a node mean for the cluster, in a form that nodes can compare.
//
// Two nodes have the same set if their files have the same shared entries in the same order, and
// the files that those name have the same contents. For example, one node's route may stand in
// posthouse.d/a.toml and name /etc/a/password, and another's in posthouse.d/b.toml with
// /etc/b/password. Comments do not count, and neither do certificates and their keys.
//
// See       FileElection, which chooses a set; Docs/Internals/Secrets.md#the-files-of-the-nodes.

package import OpenSSL
import Primitives
import Settings

package struct FileSet: Equatable, Sendable {
    private struct Item: Hashable {
        /// The entry has a hash of each file's content in place of its path.
        let meaning: PartEntry
        /// A list of the main file replaces the default, and its rules are tried last.
        let isOfMainFile: Bool
        let written: PartEntry
        let part: String

        static func == (a: Item, b: Item) -> Bool {
            a.isOfMainFile == b.isOfMainFile && a.meaning == b.meaning
        }

        func hash(into hasher: inout Hasher) { hasher.combine(self.meaning) }
    }

    /// By the name of the setting. The dictionary is never iterated in its own order.
    private var items: [String: [Item]] = [:]

    package var isEmpty: Bool { self.items.isEmpty }

    package init(_ parts: FileParts) {
        for name in parts.names {
            let part = parts[name]
            // Thousands of rules may name one list.
            var hashes: [[String]: String] = [:]
            for entry in part.entries {
                let meaning = entry.replacingPaths { key, path in
                    let hash = hashes[[key, path]] ?? part.hash(ofFile: path, at: key)
                    hashes[[key, path]] = hash
                    return hash
                }
                let item = Item(
                    meaning: meaning, isOfMainFile: name == FileParts.mainName, written: entry,
                    part: name)
                self.items[entry.setting, default: []].append(item)
            }
        }
    }

    /// Passwords can be guessed from this value, so it must not be stored as it is.
    package var digest: Digest256 {
        var writer = ByteWriter()
        for (setting, items) in self.items.byName {
            writer.string(setting)
            writer.varint(items.count)
            for item in items {
                writer.bool(item.isOfMainFile)
                item.meaning.value.encode(into: &writer)
            }
        }
        return SHA256.digest(writer.bytes)
    }

    /// Names each setting in which a node's set differs from the stored one, with its place.
    package func differences(from stored: FileSet, mainFile: String) -> [String] {
        Set(self.items.keys).union(stored.items.keys).sorted().compactMap { setting in
            let (own, others) = (self.items[setting] ?? [], stored.items[setting] ?? [])
            guard own != others else { return nil }
            return "\(setting) (\(Self.place(of: own, besides: others, mainFile)))"
        }
    }

    private static func place(of own: [Item], besides others: [Item], _ mainFile: String) -> String
    {
        let file = { (item: Item) in FileParts.file(of: item.part, beside: mainFile) ?? mainFile }
        let (known, present) = (Set(others), Set(own))
        guard let new = own.first(where: { !known.contains($0) }) else {
            let lacking = others.first { !present.contains($0) }
            return lacking.map { "missing in \(file($0))" } ?? "in another order"
        }
        let (paths, shape) = (new.written.namedFiles.map(\.path), new.written.shape)
        let isOfContent = !paths.isEmpty && others.contains { $0.written.shape == shape }
        return isOfContent ? paths.joined(separator: ", ") : "\(file(new)):\(new.written.line)"
    }
}

extension FilePart {
    fileprivate func hash(ofFile path: String, at key: String) -> String {
        guard let bytes = self.files[path] else { return "unreadable" }
        guard !FileParts.isOfCertificate(key: key) else { return "certificate" }
        // A password may begin with "#".
        if SettingsBundle.isCredential(key: key) {
            return "\(WrittenSetting.hash(ofContent: bytes))"
        }
        let isAliases = key == "alias.file"
        var hash = StableHash()
        for content in [bytes] + (isAliases ? self.included.byName.map(\.value) : []) {
            let lines = SavedText.entries(
                of: SavedText.readLeniently(content),
                comments: isAliases ? .atWordStartOutsideQuotes : .atWordStart)
            hash.add(UInt64(lines.count))
            for line in lines {
                // An indented line continues the alias above it.
                if isAliases, line.isIndented { hash.add(" ") }
                hash.add(line.text)
            }
        }
        return "\(hash.value)"
    }
}
