// Release.swift - earlier releases: their programs, and the data directories that they made.
//
// See       Tests/EndToEnd/releases: `build` makes the programs, `store` the data directories.

import Foundation
import TestSupport
import Testing

struct Release: Sendable, CustomTestStringConvertible {
    static let first = Release(version: "0.1.0", level: 2)
    static let second = Release(version: "0.2.0", level: 3)
    static let third = Release(version: "0.3.0", level: 4)
    static let fourth = Release(version: "0.4.0", level: 5)
    static let fifth = Release(version: "0.5.0", level: 6)
    static let sixth = Release(version: "0.6.0", level: 6)
    static let all = [Self.first, Self.second, Self.third, Self.fourth, Self.fifth, Self.sixth]
    /// The releases whose programs the tests run. Only a long run includes the oldest ones.
    static let running = Campaign.isLong ? Self.all : [Self.fourth, Self.sixth]
    /// The highest feature level of today's program.
    static let newestLevel = 7
    /// Why a test is skipped without the programs.
    static let absence: Comment = "needs the earlier releases from Tests/EndToEnd/releases/build"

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
