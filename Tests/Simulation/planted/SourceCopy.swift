// SourceCopy.swift - a copy of the package that is patched, built and run.

import Foundation

struct PlantingFailure: Error, CustomStringConvertible {
    let description: String
}

struct SourceCopy {
    private static let switchFile = """
        import Glibc
        let plantedBug = getenv("PLANTED_BUG").map { String(cString: $0) }

        """
    private let work: URL
    /// The package's files without any bug, by path.
    private let clean: [String: Data]
    /// The bugs in the last build.
    private var built: [String] = []

    init(root: String, work: String) throws {
        self.work = URL(fileURLWithPath: work).appendingPathComponent("planted-package")
        var clean: [String: Data] = [:]
        for file in try Self.files(in: root) + ["Package.swift", ".swift-version", "Deploy/swift"] {
            clean[file] = try Data(contentsOf: URL(fileURLWithPath: "\(root)/\(file)"))
        }
        self.clean = clean
    }

    /// - Throws: the place of an edit is not in the sources exactly once.
    func patched(_ bugs: [Bug]) throws -> [String: Data] {
        var files = self.clean
        for bug in bugs {
            for edit in bug.edits {
                let file = try self.path(of: edit)
                let text = String(decoding: files[file] ?? Data(), as: UTF8.self)
                let parts = text.components(separatedBy: edit.find)
                guard parts.count == 2 else {
                    throw PlantingFailure(
                        description: "\(bug.name) fits \(parts.count - 1) places of \(edit.file)")
                }
                let replacement = edit.replace.replacingOccurrences(
                    of: Edit.switchWord, with: "(plantedBug == \"\(bug.name)\")")
                files[file] = Data(parts.joined(separator: replacement).utf8)
                guard replacement != edit.replace else { continue }
                let target = file.split(separator: "/").prefix(3).joined(separator: "/")
                files[target + "/PlantedBug.swift"] = Data(Self.switchFile.utf8)
            }
        }
        return files
    }

    /// A target's folder is the third part of a path, as in `Sources/State/Raft`.
    private func path(of edit: Edit) throws -> String {
        let parts = edit.file.split(separator: "/")
        let end = "/\(parts[parts.count - 1])"
        let path = self.clean.keys.first {
            $0.hasSuffix(end) && $0.split(separator: "/").dropFirst(2).first == parts[0]
        }
        guard let path else { throw PlantingFailure(description: "there is no \(edit.file)") }
        return path
    }

    /// - Returns: what the checker has found; nil: nothing.
    mutating func look(for bug: Bug, with checker: Checker, seeds: Int) throws -> String? {
        try self.build(checker.product, with: checker.patches(for: bug))
        for arguments in checker.runs(seeds) {
            let run = try self.run(
                ["PLANTED_BUG=\(bug.name)", ".build/release/\(checker.product)"] + arguments
                    + bug.options)
            guard let text = checker.finding(run.code, run.output) else { continue }
            if checker == .nodes {
                let seed = String(run.output.dropFirst("seed ".count).prefix(while: \.isNumber))
                let again = [".build/release/simulate-node", "--seed", seed] + bug.options
                guard try self.run(again).code == 0 else {
                    throw PlantingFailure(description: "seed \(seed) fails without the bug, too")
                }
            }
            return text
        }
        return nil
    }

    private mutating func build(_ product: String, with bugs: [Bug]) throws {
        guard bugs.map(\.name) != self.built else { return }
        self.built = []
        let files = try self.patched(bugs)
        for (file, bytes) in files { try self.write(file, bytes) }
        for file in try Self.files(in: self.work.path) where files[file] == nil {
            try FileManager.default.removeItem(at: self.work.appendingPathComponent(file))
        }
        let build = try self.run([
            "bash", "Deploy/swift", "build", "-c", "release", "--static-swift-stdlib",
            "--product", product,
        ])
        guard build.code == 0 else {
            let errors = build.output.split(separator: "\n").filter { $0.contains("error:") }
            throw PlantingFailure(description: "does not build:\n" + errors.joined(separator: "\n"))
        }
        self.built = bugs.map(\.name)
    }

    // MARK: Files and processes.

    private static func files(in root: String) throws -> [String] {
        let manager = FileManager.default
        return try ["Sources", "Tests"].flatMap { folder in
            try manager.subpathsOfDirectory(atPath: "\(root)/\(folder)").map { "\(folder)/\($0)" }
        }.filter { file in
            var isDirectory: ObjCBool = false
            return manager.fileExists(atPath: "\(root)/\(file)", isDirectory: &isDirectory)
                && !isDirectory.boolValue
        }
    }

    /// Leaves an unchanged file alone, so that it is not compiled again.
    private func write(_ file: String, _ bytes: Data) throws {
        let url = self.work.appendingPathComponent(file)
        guard FileManager.default.contents(atPath: url.path) != bytes else { return }
        try FileManager.default.createDirectory(
            at: url.deletingLastPathComponent(), withIntermediateDirectories: true)
        try bytes.write(to: url)
    }

    private func run(_ arguments: [String]) throws -> (code: Int32, output: String) {
        let process = Process()
        process.executableURL = URL(fileURLWithPath: "/usr/bin/env")
        process.arguments = arguments
        process.currentDirectoryURL = self.work
        let pipe = Pipe()
        process.standardOutput = pipe
        process.standardError = pipe
        try process.run()
        let bytes = pipe.fileHandleForReading.readDataToEndOfFile()
        process.waitUntilExit()
        return (process.terminationStatus, String(decoding: bytes, as: UTF8.self))
    }
}
