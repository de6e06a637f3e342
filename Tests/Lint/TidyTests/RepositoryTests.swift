// RepositoryTests.swift - the rules for folders and generated files. `tidy` applies them.

import Foundation
import Testing

@testable import TidyRules

@Suite("The repository") struct RepositoryTests {
    private func check(_ files: [String]) -> [String] {
        Layout(files: Layout.topLevel.sorted() + files).check().map { "\($0.path) \($0.rule)" }
    }

    @Test(arguments: ["Sources", "Tests"])
    func `ten entries pass, eleven do not`(folder: String) {
        let files = (1...10).flatMap { ["\(folder)/\($0)/a", "\(folder)/\($0)/b"] }
        #expect(self.check(files) == [])
        #expect(self.check(files + ["\(folder)/run"]) == ["\(folder) entries"])
    }

    @Test func `30 source files side by side pass, 31 do not`() {
        let files = (1...30).map { "Tests/A/\($0).swift" }
        #expect(self.check(files + ["Tests/A/mail.eml", "Tests/A/B/c.swift"]) == [])
        #expect(self.check(files + ["Tests/A/a.py"]) == ["Tests/A folder-files"])
    }

    @Test func `the top has what is named, and nothing else`() {
        #expect(self.check(["notes/a"]) == ["notes top-level"])
        let layout = Layout(files: Layout.topLevel.subtracting(["LICENSE"]).sorted())
        #expect(layout.check().map(\.path) == ["LICENSE"])
    }

    @Test func `links are found, and caches are not`() throws {
        let manager = FileManager.default
        let root = NSTemporaryDirectory() + "/tidy-\(UUID())"
        for folder in ["kit", "__pycache__", ".pytest_cache"] {
            let path = "\(root)/Tests/\(folder)"
            try manager.createDirectory(atPath: path, withIntermediateDirectories: true)
            try Data().write(to: URL(fileURLWithPath: path + "/a"))
        }
        try manager.createSymbolicLink(atPath: root + "/Tests/link", withDestinationPath: "kit")
        let layout = try Layout(root: root)
        try manager.removeItem(atPath: root)
        #expect(layout.files == ["Tests/kit/a"])
        #expect(layout.check().filter { $0.rule == "symbolic-link" }.map(\.path) == ["Tests/link"])
    }

    @Test func `a generated file that is stale names the command and the first line`() {
        #expect(Tidy.fresh(path: "a", written: "x\ny", generated: "x\ny", print: "p") == [])
        let found = Tidy.fresh(path: "a", written: "x\ny\n", generated: "x\nz\n", print: "p")
        #expect(found.map(\.description) == ["a:2: generated: not what is generated now: p > a"])
    }
}
