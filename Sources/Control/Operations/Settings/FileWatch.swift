// FileWatch.swift - notices when the users files, lists and secrets of shared entries have changed.
//
// Nothing reloads a pod, so a node takes these files without a reload. But a tool that writes
// several files is not atomic. For example, it writes a new password, and a moment later the route
// with the new host. So the node waits until all files have been quiet for five seconds, and leaves
// the change to a reload if the shared entries have changed too, or if a list looks damaged.
//
// Threads   all calls block on file I/O.
// See       Docs/Guides/Files.md.

import Primitives
import Settings
import SettingsFiles

struct FileWatch: Sendable {
    struct Change: Sendable {
        /// The contents that the node can take now, by their paths.
        var taken: [(path: String, content: [UInt8])] = []
        /// The changed files that wait for a reload, and why.
        var waiting: (paths: [String], reason: String)?
    }

    static let interval = Duration.seconds(1)
    /// Counted in intervals. A file that has lost its final line end may still be being written.
    private static let quiet = (usual: 5, unfinished: 15)

    private var stamps: [FileStamp?] = []
    private var quietIntervals = 0

    /// Call once in each `interval`. Returns nil if there is nothing new to say.
    ///
    /// - Parameter parts: the shared entries of `files` that count, with the contents in use.
    mutating func look(at files: NodeFiles, using parts: FileParts) -> Change? {
        let named = parts.namedFiles.withoutDuplicates(by: \.path)
        guard !named.isEmpty else { return nil }
        let stamps = (named.map(\.path) + files.paths).map(FileStamp.init)
        self.quietIntervals = stamps == self.stamps ? self.quietIntervals + 1 : 0
        self.stamps = stamps
        guard [Self.quiet.usual, Self.quiet.unfinished].contains(self.quietIntervals) else {
            return nil
        }
        var change = Change()
        var others: [(path: String, content: [UInt8])] = []
        var reason: String?
        // A secret that has been deleted stays as it is, and a pipe gives its secret only once.
        for (key, path, old) in named where FileAccess.isRegular(path) {
            guard case .success(let bytes) = ReadFiles.read(path) else { continue }
            let content = TokenFile.content(bytes, replacing: old ?? [])
            guard old?.isSame(as: content) != true else { continue }
            if Self.isUnfinished(content, over: old ?? []),
                self.quietIntervals < Self.quiet.unfinished
            {
                return nil
            }
            guard !FileParts.isOfCertificate(key: key) else {
                change.taken.append((path, content))
                continue
            }
            others.append((path, content))
            guard !SettingsBundle.isCredential(key: key) else { continue }
            reason = reason ?? Self.loss(in: content, over: old ?? []).map { "\(path) has \($0)" }
        }
        // Files that cannot be read have changed too.
        if !others.isEmpty, (try? NodeFiles(files.path))?.hasSameSharedEntries(as: files) != true {
            reason = "the settings files have changed too"
        }
        if let reason {
            change.waiting = (others.map(\.path), reason)
        } else {
            change.taken += others
        }
        return change
    }

    /// Says how many lines are left, if that is none, or at most half of several.
    static func loss(in content: [UInt8], over stored: [UInt8]) -> String? {
        let counts = [content, stored].map { bytes in
            SavedText.entries(of: SavedText.readLeniently(bytes), comments: .atLineStart).count
        }
        let lost = counts[1] - counts[0]
        guard lost >= counts[0], lost > min(1, counts[0]) else { return nil }
        return "only \(counts[0]) of \(counts[1]) lines"
    }

    static func isUnfinished(_ content: [UInt8], over stored: [UInt8]) -> Bool {
        let lineEnd = UInt8(ascii: "\n")
        return stored.last == lineEnd && !content.isEmpty && content.last != lineEnd
    }
}
