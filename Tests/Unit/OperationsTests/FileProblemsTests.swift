// FileProblemsTests.swift - what a node says about files that do not apply, and when.

import NodeAPI
import Primitives
import SettingsFiles
import Testing

@testable import Operations

@Suite("The problems of a node's files") struct FileProblemsTests {
    private let start = Instant(nanoseconds: 1_000_000_000)
    private let waits = ReviewOutcome.reviewed(
        .needs(voters: 1), settings: ["route (a.toml:3)"], keys: [], isManaged: true)

    @Test func `a difference becomes a warning after ten minutes`() throws {
        var problems = FileProblems(of: "c")
        func labels(_ outcome: ReviewOutcome, after seconds: Int) -> [ProblemKind] {
            problems.after(outcome, at: self.start + .seconds(seconds)).map(\.label)
        }
        #expect(labels(self.waits, after: 0) == [.filesIgnored])
        #expect(labels(self.waits, after: 599) == [.filesIgnored])
        #expect(labels(self.waits, after: 600) == [.filesDiffer])
        let sentence = problems.after(self.waits, at: self.start + .seconds(601)).first?.sentence
        #expect(sentence?.contains("the files of c differ") == true)
        #expect(sentence?.contains("route (a.toml:3); 1 more voter needs the same files") == true)
        #expect(labels(.reviewed(.idle, settings: [], keys: [], isManaged: true), after: 602) == [])
        #expect(labels(self.waits, after: 603) == [.filesIgnored])
    }

    @Test func `only an edit of the settings that can never apply fails a reload`() {
        func outcome(_ standing: FileElection.Standing, _ settings: [String]) -> ReviewOutcome {
            .reviewed(standing, settings: settings, keys: ["a key"], isManaged: true)
        }
        #expect(outcome(.otherSource("a"), ["route"]).failure != nil)
        #expect(outcome(.otherSource("a"), []).failure == nil)
        #expect(outcome(.upgrading(["a"]), ["route"]).failure == nil)
        #expect(self.waits.failure == nil)
    }

    @Test(arguments: [(1, 0, true), (2, 1, false), (4, 2, true), (5, 3, false), (0, 0, false)])
    func `a list waits if it is emptied or halved`(before: Int, after: Int, waits: Bool) {
        let list = { (count: Int) in
            Array(("# list\n" + String(repeating: "a\n", count: count)).utf8)
        }
        #expect((FileWatch.loss(in: list(after), over: list(before)) != nil) == waits)
    }
}
