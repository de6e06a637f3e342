// Tidy.swift - walks over the repository and applies every rule.
//
// Takes     the root of a checkout.
// Gives     findings in the order of path and line; none: the house is tidy.
// Never     changes a file.

import Foundation

package enum Tidy {
    /// All findings of the checkout at `root`.
    ///
    /// - Throws: when a file cannot be read.
    package static func check(root: String) throws -> [Finding] {
        var findings = try self.topLevel(root: root)
        var imports: [(target: String, path: String, item: ImportCheck.Import)] = []
        for path in try self.files(root: root, folder: "Sources") where path.hasSuffix(".swift") {
            let text = CodeText(path: path, text: try self.read(root, path))
            let target = String(path.split(separator: "/")[1])
            findings += TextRules.check(text)
            findings += ImportCheck.check(text, target: target)
            imports += ImportCheck.imports(of: text).map { (target, path, $0) }
        }
        findings += ImportCheck.wrappers(imports)
        findings += try self.rooms(root: root)
        for path in try self.files(root: root, folder: "Tests") where path.hasSuffix(".swift") {
            let text = CodeText(path: path, text: try self.read(root, path))
            findings += TextRules.lengths(text, literalsCount: false)
            findings += TextRules.marks(path: path, lines: text.lines)
            findings += TextRules.deadFile(text)
            findings += TextRules.sleeps(text)
        }
        for folder in ["Docs", "Deploy", "Config"] {
            for path in try self.files(root: root, folder: folder) {
                let lines = try self.read(root, path)
                    .split(separator: "\n", omittingEmptySubsequences: false).map(String.init)
                findings += TextRules.marks(path: path, lines: lines)
            }
        }
        findings += try self.references(root: root)
        let exceptions = Exceptions(text: try self.read(root, Exceptions.path))
        return exceptions.apply(to: findings)
    }

    /// Documents that the program prints, with the arguments that print them.
    package static let generated: [(path: String, arguments: [String])] = [
        ("Config/posthouse.toml", ["docs", "example"]),
        ("Docs/Reference/Settings.md", ["docs", "settings"]),
        ("Docs/Reference/Commands.md", ["docs", "commands"]),
        ("Docs/Reference/HTTP.md", ["docs", "http"]),
    ]

    /// Whether a generated file is what its generator prints now.
    ///
    /// - Parameter print: the command that prints it, for the remedy.
    package static func fresh(path: String, written: String, generated: String, print: String)
        -> [Finding]
    {
        if written == generated { return [] }
        let old = written.split(separator: "\n", omittingEmptySubsequences: false)
        let new = generated.split(separator: "\n", omittingEmptySubsequences: false)
        let same = zip(old, new).prefix { $0 == $1 }.count
        return [
            Finding(
                path, same + 1, "generated", "not what is generated now: \(print) > \(path)")
        ]
    }

    /// The manual's links, and each mention of one of its pages anywhere else.
    private static func references(root: String) throws -> [Finding] {
        // The tests of this rule name pages that do not exist.
        let paths = try [".ci", "Config", "Deploy", "Docs", "Sources", "Tests"]
            .flatMap { try self.files(root: root, folder: $0) }
            .filter { $0 != "Tests/Lint/TidyTests/ManualTests.swift" }
        let texts = try (paths + ["Package.swift", "README.md"])
            .map { (path: $0, text: try self.read(root, $0)) }
        let pages = texts.filter { $0.path.hasSuffix(".md") }.map { ($0.path, $0.text) }
        let manual = Manual(
            pages: Dictionary(uniqueKeysWithValues: pages),
            exists: { FileManager.default.fileExists(atPath: root + "/" + $0) })
        // A link from the README is a mention too.
        let mentions = texts.flatMap { manual.mentions(in: $0.text, at: $0.path) }
        return Set(manual.check() + mentions).sorted()
    }

    /// Only what is named in `ImportRules.topLevel` stands at the top, and all of it.
    static func topLevel(root: String) throws -> [Finding] {
        let names = try FileManager.default.contentsOfDirectory(atPath: root)
            .filter { !ImportRules.isIgnoredAtTop($0) }
        let strangers = Set(names).subtracting(ImportRules.topLevel).sorted().map {
            Finding($0, 0, "top-level", "move it into a folder, or name it in ImportRules.topLevel")
        }
        let missing = ImportRules.topLevel.subtracting(names).sorted().map {
            Finding(
                $0, 0, "top-level",
                "is missing: put it back, or take it out of ImportRules.topLevel")
        }
        return strangers + missing
    }

    /// Every target of the table has a folder.
    static func rooms(root: String) throws -> [Finding] {
        let names = try FileManager.default.contentsOfDirectory(atPath: root + "/Sources")
        let missing = Set(ImportRules.rooms.keys).subtracting(names).sorted().map {
            Finding("Sources/\($0)", 0, "house", "no such folder: take its line out of the table")
        }
        let strangers = Set(names).subtracting(ImportRules.rooms.keys).sorted().map {
            Finding(
                "Sources/\($0)", 0, "house", "not in the table of Tests/Lint/TidyRules/ImportRules.swift"
            )
        }
        return missing + strangers
    }

    private static func read(_ root: String, _ path: String) throws -> String {
        String(
            decoding: try Data(contentsOf: URL(fileURLWithPath: root + "/" + path)), as: UTF8.self)
    }

    /// Paths of the regular files below `folder`, relative to `root`, sorted.
    private static func files(root: String, folder: String) throws -> [String] {
        let manager = FileManager.default
        let base = root + "/" + folder
        guard manager.fileExists(atPath: base) else { return [] }
        return try manager.subpathsOfDirectory(atPath: base).sorted().map { folder + "/" + $0 }
            .filter { path in
                var isFolder: ObjCBool = false
                return manager.fileExists(atPath: root + "/" + path, isDirectory: &isFolder)
                    && !isFolder.boolValue && !path.contains("__pycache__")
            }
    }
}
