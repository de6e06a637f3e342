// Layout.swift - rules for folders: what stands at the top, how wide they are, and no links.

import Foundation

/// The files of a checkout, without what git, the build and the tests leave there.
struct Layout {
    static let topLevel: Set<String> = [
        ".ci", ".github", ".gitignore", ".pytest.ini", ".swift-format", ".swift-version", "Config",
        "Deploy", "Docs", "LICENSE", "Package.swift", "README.md", "Sources", "Tests",
    ]
    private static let sourceEndings = [".swift", ".py", ".js", ".c", ".cpp", ".h", ".sh"]

    /// Paths from the root.
    var files: [String] = []
    var links: [String] = []

    func check() -> [Finding] {
        let links = self.links.map {
            Finding($0, 0, "symbolic-link", "import or name the file itself")
        }
        return self.checkTop() + self.checkWidths() + links
    }

    private func checkTop() -> [Finding] {
        let names = self.entries(below: "")
        let strangers = names.subtracting(Self.topLevel).map {
            Finding($0, 0, "top-level", "move it into a folder, or name it in Layout.topLevel")
        }
        let missing = Self.topLevel.subtracting(names).map {
            Finding(
                $0, 0, "top-level", "is missing: put it back, or take it out of Layout.topLevel")
        }
        return (strangers + missing).sorted()
    }

    private func checkWidths() -> [Finding] {
        var findings: [Finding] = []
        for folder in ["Sources", "Tests"] {
            let count = self.entries(below: folder + "/").count
            guard count > Limits.groups else { continue }
            let remedy = "\(count) entries, at most \(Limits.groups); group them"
            findings.append(Finding(folder, 0, "entries", remedy))
        }
        let sources = self.files.filter { Self.sourceEndings.contains(where: $0.hasSuffix) }
        let folders = Dictionary(grouping: sources) { $0.split(separator: "/").dropLast() }
        for (folder, files) in folders where files.count > Limits.folderFiles {
            let remedy = "\(files.count) source files, at most \(Limits.folderFiles); group them"
            findings.append(Finding(folder.joined(separator: "/"), 0, "folder-files", remedy))
        }
        return findings.sorted()
    }

    private func entries(below prefix: String) -> Set<String> {
        let paths = self.files.filter { $0.hasPrefix(prefix) }
        return Set(paths.map { String($0.dropFirst(prefix.count).prefix { $0 != "/" }) })
    }
}

extension Layout {
    init(root: String) throws { try self.read(root: root, prefix: "") }

    private mutating func read(root: String, prefix: String) throws {
        let names = try FileManager.default.contentsOfDirectory(atPath: root + "/" + prefix)
        for name in names.sorted() where !Self.isIgnored(name) {
            let path = prefix + name
            var status = stat()
            lstat(root + "/" + path, &status)
            switch status.st_mode & S_IFMT {
            case S_IFDIR: try self.read(root: root, prefix: path + "/")
            case S_IFLNK: self.links.append(path)
            case _: self.files.append(path)
            }
        }
    }

    private static func isIgnored(_ name: String) -> Bool {
        [".git", ".swiftpm", "Package.resolved", "__pycache__"].contains(name)
            || name.hasPrefix(".build") || name.hasSuffix(".swp")
            || name.hasPrefix(".") && name.hasSuffix("_cache")
    }
}
