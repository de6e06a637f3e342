// Release.swift - earlier releases: their data directories, and the previous one's program.
//
// See       Tests/EndToEnd/releases: `build` makes the program, `store` the data directories.

import Foundation
import TestSupport
import Testing

struct Release: Sendable, CustomTestStringConvertible {
    /// The only release whose program the tests run.
    static let previous = Release(version: "0.7.0", level: 7)
    static let all = [
        Release(version: "0.1.0", level: 2), Release(version: "0.2.0", level: 3),
        Release(version: "0.3.0", level: 4), Release(version: "0.4.0", level: 5),
        Release(version: "0.5.0", level: 6), Release(version: "0.6.0", level: 6),
        Self.previous,
    ]
    /// The highest feature level of today's program.
    static let newestLevel = 8
    /// Why a test is skipped without the program.
    static let absence: Comment = "needs the previous release from Tests/EndToEnd/releases/build"

    let version: String
    /// The highest feature level that it reads.
    let level: Int

    var testDescription: String { self.version }

    var program: String {
        let folder = ProcessInfo.processInfo.environment["POSTHOUSE_RELEASES"]
        return "\(folder ?? Repository.path(".build/releases"))/\(self.version)/posthouse"
    }

    var isBuilt: Bool { access(self.program, X_OK) == 0 }

    /// An archive of the folder `data`.
    var stored: String { Repository.path("Tests/Process/Stored/\(self.version).tar.xz") }

}
