// Campaign.swift - the size of tests that repeat one check over many seeds, rounds or inputs.
//
// Never     leaves out a committed seed or a distinct case.
// See       Docs/Internals/Testing.md.

import Foundation

package enum Campaign {
    /// `Tests/run --long` sets the variable.
    package static let isLong = ProcessInfo.processInfo.environment["POSTHOUSE_LONG"] == "1"

    /// - Parameter variable: an environment variable that overrides both sizes.
    package static func size(short: Int, long: Int, variable: String? = nil) -> Int {
        let text = variable.flatMap { ProcessInfo.processInfo.environment[$0] }
        return text.flatMap { Int($0) } ?? (self.isLong ? long : short)
    }

    /// How many inputs a property test generates.
    package static func fuzzRounds(_ short: Int) -> Int {
        self.size(short: short, long: 10 * short, variable: "POSTHOUSE_FUZZ_ROUNDS")
    }
}
