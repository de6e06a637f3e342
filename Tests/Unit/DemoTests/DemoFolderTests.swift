import Foundation
import Testing

@testable import Demo

@Suite("The demo's folder")
struct DemoFolderTests {
    @Test func `its removal follows no link`() throws {
        let (folder, other) = (try DemoFolder(nil), try DemoFolder(nil))
        try "kept".write(toFile: other.path + "/file", atomically: false, encoding: .utf8)
        #expect(symlink(other.path, folder.path + "/link") == 0)
        #expect(folder.remove())
        #expect(FileManager.default.fileExists(atPath: other.path + "/file"))
        #expect(other.remove())
    }
}
