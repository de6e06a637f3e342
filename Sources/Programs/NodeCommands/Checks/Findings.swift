// Findings.swift - the results of `domain check` and `check sender`, and their exit code.

import API
import CLI
import CommandIO
import Networking
import Primitives

struct Finding {
    typealias Level = DoctorDocument.Level

    let level: Level
    let check: String
    let text: String
    /// The record that would mend it.
    let publish: String?
    /// What to do; with `publish`, what to do with that record.
    var remedy: String?

    init(
        _ level: Level, _ check: String, _ text: String, publish: String? = nil,
        remedy: String? = nil
    ) {
        (self.level, self.check, self.text, self.publish) = (level, check, text, publish)
        self.remedy = remedy
    }

    init(_ check: String, of subject: String, _ failure: DNSFailure) {
        self.init(.unknown, check, "\(subject): \(failure.reason)")
    }

    /// - Throws: 65 if there is an error, else 75 if something is unknown.
    static func report(
        _ findings: [Finding], as form: OutputFormat, _ terminal: Terminal
    ) throws(CommandFailure) {
        let document: JSON = [
            "schema": "posthouse.findings/1", "findings": .list(findings.map(\.json)),
        ]
        terminal.show(document, as: form) { findings.map(\.lines).joined() }
        if findings.contains(where: { $0.level == .error }) { throw CommandFailure(.badData) }
        if findings.contains(where: { $0.level == .unknown }) { throw CommandFailure(.tryAgain) }
    }

    private var lines: String {
        let columns = [self.level.rawValue, self.check].map {
            $0 + String(repeating: " ", count: 10 - $0.count)
        }
        let record = self.publish.map { "          publish:  \(Human.safe($0))\n" }
        let step = self.level == .ok ? nil : self.remedy.map { "          -> \(Human.safe($0))\n" }
        return columns.joined() + Human.safe(self.text) + "\n" + (step ?? "") + (record ?? "")
    }

    private var json: JSON {
        [
            "check": JSON(self.check), "level": JSON(self.level.rawValue),
            "text": JSON(self.text), "publish": JSON(self.publish),
        ]
    }
}
