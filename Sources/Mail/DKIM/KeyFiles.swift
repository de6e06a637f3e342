// KeyFiles.swift - finds and reads the DKIM private keys in this node's files.
//
// Operators add and replace key files while the node runs. `scan` lists the files that match the
// configured pattern, and derives each key's domain and selector from the pattern and the path. It
// reads a valid file again only if the file's inode, size or change time differs.
//
// A temporary fault must not make mail leave unsigned. So if a file cannot be listed or parsed, its
// last valid key stays in use until the file is deleted. For example, a scan finds a file that a
// deployment tool has only half written. The scan reports a fault and retains the previous key, and
// the next scan reads the complete file.
//
// Standard  RFC 8301 §3.2 (sizes of RSA keys).

import Glibc
package import OpenSSL
import Primitives
package import Settings

/// The signer, which makes mail wait for the keys that the cluster has not stored yet.
package protocol KeyFileObserver: Sendable {
    /// Takes this node's files after each change. It is slow for thousands of keys.
    func expect(_ files: KeyFiles)
}

package struct KeyFile: Sendable {
    package let path: String
    package let name: KeyName?
    package var content: (key: SigningKey, dated: DatedKey)?
    /// This sentence gives the file's path, and explains why its current content cannot be used.
    package var fault: String?
    package var warnings: [String] = []
    /// The stamp changes with the file's content, owner or mode. An empty stamp forces a new read.
    fileprivate var stamp: [Int] = []
}

package struct KeyFiles: Sendable {
    /// An RSA key of any other size causes a warning.
    private static let usualRSABits: ClosedRange<Int> = 2048...4096

    package enum Limit {
        package static let files = 10_000
        package static let rsaBits = 1024...8192
    }

    /// The files are sorted by path.
    package private(set) var files: [KeyFile] = []
    /// These faults concern no single file.
    package private(set) var listingFaults: [String] = []
    /// The folder in which the pattern begins is missing, or empty as a bare mount point is.
    private var lacksFolder = true
    private var pattern: KeyPattern?

    package init() {}

    package init(_ pattern: KeyPattern) { self.scan(pattern) }

    package var keys: [DatedKey] { self.files.compactMap { $0.content?.dated } }
    package var faults: [String] { self.listingFaults + self.files.compactMap(\.fault) }

    /// The files that have no usable key.
    package var unusable: KeyFiles {
        var rest = self
        rest.files.removeAll { $0.content != nil }
        return rest
    }

    /// Returns `keys`, and those of `earlier` whose files cannot be read now but may still exist.
    package func keys(keeping earlier: [DatedKey]) -> [DatedKey] {
        let keys = self.keys
        let read = Set(keys.map(\.key.name))
        let seen = Set(self.files.map(\.name))
        let isComplete = self.listingFaults.isEmpty && !self.lacksFolder
        let unread = earlier.filter { !read.contains($0.key.name) }
        let folders = unread.isEmpty ? [] : self.presentFolders()
        let kept = unread.filter {
            !isComplete || seen.contains($0.key.name) || self.mayExist($0.key.name, folders)
        }
        return keys + kept.prefix(Limit.files - keys.count)
    }

    /// glob(3) skips a file silently after any error, such as a fault of a network file system.
    /// A file counts as deleted only if its folder is there without it. A pattern that finds
    /// nothing in a folder with other files may be mistyped.
    private func mayExist(_ name: KeyName, _ folders: Set<String>) -> Bool {
        guard let pattern else { return true }
        var facts = stat()
        let path = pattern.path(domain: name.domain, selector: name.selector)
        return lstat(path, &facts) == 0 || errno != ENOENT
            || !folders.contains(Self.folder(of: path))
            || self.files.isEmpty && Self.hasEntries(Self.folder(of: path))
    }

    /// The folders that can hold key files. "Example.com/" is returned as "example.com/".
    private func presentFolders() -> Set<String> {
        guard let pattern else { return [] }
        let sample = pattern.path(domain: "a.example", selector: "s")
        let file = sample.dropFirst(Self.folder(of: sample).count)
        let names = Self.find(Self.folder(of: pattern.glob)).compactMap { folder in
            pattern.names(in: folder + file).flatMap {
                KeyName(domain: $0.domain, selector: $0.selector)
            }
        }
        return Set(
            names.map { Self.folder(of: pattern.path(domain: $0.domain, selector: $0.selector)) })
    }

    /// Reads the files that are new or have changed. Blocks.
    package mutating func scan(_ pattern: KeyPattern) {
        let before = self.pattern == pattern ? self.files : []
        let known = Dictionary(uniqueKeysWithValues: before.map { ($0.path, $0) })
        self.pattern = pattern
        self.listingFaults = Self.closedDirectories(pattern).map {
            "\($0) may not be read by this user; keys in it are not found"
        }
        // The folder is tested before and after the listing, since a tool may be replacing it.
        let folder = Self.folder(of: pattern.prefix)
        let wasPresent = Self.hasEntries(folder)
        defer { self.lacksFolder = !wasPresent || !Self.hasEntries(folder) }
        var paths = Set(Self.find(pattern.glob)).union(known.keys).sorted()
        if paths.count > Limit.files {
            self.listingFaults.append(
                "there are more than \(Limit.files) key files; some are unused")
            paths.removeLast(paths.count - Limit.files)
        }
        self.files = paths.compactMap { path in
            var facts = stat()
            guard stat(path, &facts) == 0 else {
                return errno == ENOENT || errno == ENOTDIR ? nil : known[path]
            }
            let stamp = [
                Int(truncatingIfNeeded: facts.st_ino), facts.st_size, facts.st_ctim.tv_sec,
                facts.st_ctim.tv_nsec,
            ]
            if let file = known[path], file.stamp == stamp { return file }
            var file = Self.read(path, pattern, modified: facts.st_mtim)
            if file.fault == nil { file.stamp = stamp } else { file.content = known[path]?.content }
            return file
        }
    }

    private static func hasEntries(_ folder: String) -> Bool { !Self.find(folder + "/*").isEmpty }

    private static func folder(of path: String) -> String {
        path.lastIndex(of: "/").map { String(path[...$0]) } ?? "."
    }

    private static func time(_ time: timespec) -> WallTime {
        WallTime(milliseconds: max(0, Int64(time.tv_sec &* 1000 &+ time.tv_nsec / 1_000_000)))
    }

    private static func read(_ path: String, _ pattern: KeyPattern, modified: timespec) -> KeyFile {
        let names = pattern.names(in: path)
        var file = KeyFile(
            path: path, name: names.flatMap { KeyName(domain: $0.domain, selector: $0.selector) })
        guard let name = file.name else {
            file.fault = "\(path) does not name a valid domain and selector"
            return file
        }
        do {
            let key = try Self.key(at: path)
            let (kind, bits) = (key.publicKey.kind, key.publicKey.bits)
            let known = KnownKey(name, kind: kind, fingerprint: key.publicKey.fingerprint)
            file.content = (key, DatedKey(known, time: Self.time(modified)))
            if kind == .rsa, !Self.usualRSABits.contains(bits) {
                file.warnings.append("\(path) has \(bits) bits; providers ask for 2048")
            }
            if !FileAccess.system.exposure(path).isEmpty {
                file.warnings.append("\(path) is open to every user; run chmod 600 on it")
            }
        } catch {
            file.fault = "\(path) \(error)"
        }
        return file
    }

    /// - Throws: an error that continues a sentence which begins with the path.
    package static func key(at path: String) throws(OpenSSLError) -> SigningKey {
        let text: String
        do {
            text = try SavedText.read(try FileAccess.system.read(path))
        } catch {
            let detail = (error as? FileAccess.Failure)?.text ?? "is not a text file"
            throw OpenSSLError(label: "signing_key", detail: detail)
        }
        return try Self.key(in: text)
    }

    package static func key(in text: String) throws(OpenSSLError) -> SigningKey {
        let key = try SigningKey.read(text)
        guard key.publicKey.kind != .rsa || Limit.rsaBits.contains(key.publicKey.bits) else {
            throw OpenSSLError(
                label: "signing_key",
                detail: "has \(key.publicKey.bits) bits, outside of \(Limit.rsaBits)",
                remedy: "Make another key with posthouse domain add, or for a file: dkim new")
        }
        return key
    }

    /// Returns the directories that this user may not read, which glob(3) skips silently.
    private static func closedDirectories(_ pattern: KeyPattern) -> [String] {
        let text = pattern.glob
        return text.indices.filter { text[$0] == "/" }.flatMap { end -> [String] in
            let isListed = text[end...].dropFirst().prefix { $0 != "/" }.contains("*")
            return Self.find(String(text[...end])).filter {
                access($0, isListed ? R_OK | X_OK : X_OK) != 0 && errno == EACCES
            }
        }
    }

    package static func find(_ pattern: String) -> [String] {
        var found = glob_t()
        defer { globfree(&found) }
        guard glob(pattern, 0, nil, &found) == 0 else { return [] }
        return (0..<Int(found.gl_pathc)).compactMap { place in
            found.gl_pathv[place].map { String(cString: $0) }
        }
    }
}
