// StatusLine.swift - a reason or note of `GET /v1/cluster`, safe to show.
//
// Limits    `charactersMax` for each text, since it may quote a peer.

import API
import CommandIO

struct StatusLine: Equatable {
    /// The condition.
    var sentence: String
    /// The next step.
    var remedy: String
    var isCritical = false

    static let charactersMax = 1000

    /// Two lines in the layout of `cluster status`.
    func text(titled title: String) -> String {
        Human.fields(width: 9, [(title, self.sentence), ("Next", self.remedy)])
    }

    /// Two indented lines, for the end of a page.
    var note: String { "  Note: \(self.sentence)\n  Next: \(self.remedy)\n" }

    /// A line that several nodes report is listed only once.
    static func list(_ reasons: [ReasonDocument]) -> [StatusLine] {
        var seen: Set<[String]> = []
        return ReasonDocument.folded(reasons).map { reason in
            StatusLine(
                sentence: Human.safe(reason.sentence, limit: Self.charactersMax),
                remedy: Human.safe(reason.remedy, limit: Self.charactersMax),
                isCritical: reason.isCritical == true)
        }
        .filter { seen.insert([$0.sentence, $0.remedy]).inserted }
    }

    /// The notes that say that mail, clients or events wait.
    static func warnings(_ notes: [ReasonDocument]) -> [StatusLine] {
        Self.list(notes.filter { $0.isWarning == true })
    }

    /// "mail stopped"; nil while mail flows.
    static func outage(_ flow: ProblemsDocument.Answer?) -> String? {
        flow.flatMap { $0.isOutage ? "mail \($0.state)" : nil }
    }

    /// The worst that is true of the mail and the nodes, such as "MAIL STOPPED".
    static func verdict(_ status: ClusterDocument) -> String {
        let knowsMail = status.health != .noQuorum && status.queue != nil
        if knowsMail, let outage = Self.outage(status.flow) { return outage.uppercased() }
        if status.health == .healthy, status.notes.contains(where: { $0.isCritical == true }) {
            return "ACTION NEEDED"
        }
        if status.health == .healthy, Self.hasLateMail(status.notes) { return "MAIL LATE" }
        return status.status.uppercased().replacing("_", with: " ")
    }

    static func hasLateMail(_ notes: [ReasonDocument]) -> Bool {
        notes.contains { $0.label == "mail_late" }
    }

    /// Mail that waits is not idle, and the list of problems explains an outage.
    static func summary(_ flow: ProblemsDocument.Answer) -> String {
        flow.isOutage
            ? flow.state : flow.state == "idle" ? flow.sentence : "\(flow.state): \(flow.sentence)"
    }

    static func count(_ warnings: [StatusLine]) -> String {
        let critical = warnings.count(where: \.isCritical)
        let counts = [(critical, "critical problem"), (warnings.count - critical, "warning")]
        return counts.filter { $0.0 > 0 }.map { "\($0.0) \(Human.plural($0.0, $0.1))" }
            .joined(separator: " and ")
    }

    /// The line of `cluster health` has this much of its first reason.
    static let briefCharactersMax = 80

    /// The text that follows the health status on its line; "" if there are no reasons.
    static func tail(_ lines: [StatusLine]) -> String {
        guard let first = lines.first else { return "" }
        return ": " + Human.safe(first.sentence, limit: Self.briefCharactersMax)
            + (lines.count > 1 ? " (and \(lines.count - 1) more)" : "")
    }
}
