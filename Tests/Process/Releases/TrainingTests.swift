// TrainingTests.swift - the step of Deploy/build that learns which code is busy.

import Foundation
import TestSupport
import Testing

extension ProcessTests {
    @Suite("Training for the production build", .timeLimit(.minutes(5))) struct TrainingTests {
        private static let folder = Repository.path("Deploy/training")
        private static let train = Self.folder + "/train"

        @Test func `it relays all its mail, some through a filter, and leaves no files`() throws {
            let scratch = try Folder()
            let ended = try run(
                Self.train, [try Relay.binary(), "--quick"], seconds: 240,
                environment: ["TMPDIR": scratch.path])
            #expect(ended.status == 0, "\(ended.errorText)")
            #expect(ended.outputText.contains(/[1-9]\d* messages relayed, [1-9]\d* filtered/))
            #expect(try FileManager.default.contentsOfDirectory(atPath: scratch.path).isEmpty)
        }

        @Test(arguments: [SIGTERM, SIGKILL]) func `its nodes end with it`(signal: Int32) throws {
            try need("pgrep", package: "procps")
            let scratch = try Folder()
            let training = try ChildProcess(
                Self.train, [try Relay.binary()], environment: ["TMPDIR": scratch.path])
            func find(_ program: String, _ arguments: String...) throws -> Bool {
                try run(program, arguments).status == 0
            }
            let hasMail = try eventually(within: 120) {
                try find("grep", "-rq", "--include=log", "accepted", scratch.path)
            }
            try #require(hasMail)
            try #require(try find("pgrep", "-f", scratch.path))
            training.signal(signal)
            #expect(try training.wait(seconds: 60).status == 128 + Int(signal))
            #expect(try eventually(within: 60) { try !find("pgrep", "-f", scratch.path) })
            if signal == SIGTERM {
                #expect(try FileManager.default.contentsOfDirectory(atPath: scratch.path).isEmpty)
            }
        }

        @Test(.enabled(if: SmallDisk.isPossible, "needs root, to mount a small disk"))
        func `it refuses a disk that is too small`() throws {
            let disk = try SmallDisk(megabytes: 64)
            let ended = try run(
                Self.train, [try Relay.binary()], environment: ["TMPDIR": disk.path])
            #expect(ended.status == 1)
            #expect(ended.errorText == "train: \(disk.path) needs 4 GiB of free space\n")
        }

        private func profile(_ names: [String], afterCounts: String = "") -> String {
            names.map {
                "\($0)\n# Func Hash:\n7\n# Num Counters:\n2\n# Counter Values:\n30\n0\n\(afterCounts)\n"
            }.joined()
        }

        @Test func `the counts are renamed for the second compilation`() throws {
            func renamed(_ names: [String]) throws -> ChildProcess.State {
                try run("awk", ["-f", Self.folder + "/rename.awk"], input: self.profile(names))
            }
            let function = "$s4SMTP4readyyF"
            let both = try renamed(["/p/.build/production/counting/A.swift.o;$s1AfU_", function])
            let expected = ["/p/.build/production/optimized/A.swift.bc;$s1AfU_", function]
            #expect(both.outputText == self.profile(expected, afterCounts: "$0\n"))
            #expect(both.errorText.isEmpty)
            #expect(try renamed([function]).errorText.hasPrefix("warning: closures"))
        }
    }
}
