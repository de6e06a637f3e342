// FinalChecks.swift - what fails every test, whatever it is about: a crash, or unexpected mail.
//
// Each process and each sink adds its check when it is made. They run after the test.

import Foundation
import Testing

final class FinalChecks: Sendable {
    @TaskLocal static var current: FinalChecks?

    /// Whether the test has killed or paused a node. After that, mail may arrive twice.
    let allowsRepeats = Shared(false)
    private let checks = Shared<[@Sendable () -> [String]]>([])

    /// - Parameter check: returns a sentence for each failure.
    func add(_ check: @escaping @Sendable () -> [String]) {
        self.checks.with { $0.append(check) }
    }

    var failures: [String] { self.checks.current.flatMap { $0() } }
}

struct FinalChecksTrait: SuiteTrait, TestTrait, TestScoping {
    var isRecursive: Bool { true }

    func provideScope(
        for test: Test, testCase: Test.Case?,
        performing function: @Sendable () async throws -> Void
    ) async throws {
        guard testCase != nil else { return try await function() }
        let checks = FinalChecks()
        defer {
            for failure in checks.failures { Issue.record(Failure(failure)) }
        }
        try await FinalChecks.$current.withValue(checks) { try await function() }
    }
}
