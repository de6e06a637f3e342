import Settings
import Testing

@testable import Operations

@Suite("When a replaced secret is tried")
struct SecretWatchTests {
    /// The readings, counted from 1, at which a content is due.
    private static func due(_ contents: [String], after old: String = "old\n") -> [Int] {
        var watch = SecretWatch()
        return (1...contents.count).filter {
            watch.isDue(
                "f", used: .success(Array(old.utf8)), found: .success(Array(contents[$0 - 1].utf8)))
        }
    }

    @Test func `once it stays the same, and again each minute while it is not in use`() {
        #expect(Self.due(Array(repeating: "new\n", count: 64)) == [3, 63])
        #expect(Self.due(["a\n", "a\n", "b\n", "b\n", "old\n", "b\n", "b\n"]) == [])
        #expect(Self.due(Array(repeating: "old\n", count: 64)) == [])
    }

    @Test func `later if it has lost its line break`() {
        #expect(Self.due(Array(repeating: "ne", count: 20)) == [15])
        #expect(Self.due(Array(repeating: "new", count: 20), after: "old") == [3])
    }
}
