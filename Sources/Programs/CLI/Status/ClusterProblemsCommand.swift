// ClusterProblemsCommand.swift - posthouse cluster problems, and cluster annotations.

import API
package import ArgumentParser
package import CommandIO

package struct ClusterProblemsCommand: APICommand {
    package static let configuration = CommandConfiguration(
        commandName: "problems",
        abstract: "Rank all problems by severity, with the next steps for each.")
    @OptionGroup package var server: AdminOptions

    package init() {}

    package func perform(_ api: APISession) throws(CommandFailure) {
        try api.callAndShow(API.problems) { found in
            var lines = [
                "Mail      \(StatusLine.summary(found.flow))",
                "Cluster   \(found.safety.state): \(found.safety.sentence)",
            ]
            for problem in found.problems where problem.causedBy == nil {
                let gap = String(repeating: " ", count: max(1, 10 - problem.severity.count))
                lines += ["", problem.severity + gap + problem.sentence]
                lines += (problem.effects ?? []).map { "  effect  \($0)" }
                if let change = problem.lastChange {
                    lines.append(
                        "  changed settings version \(change.version) by \(change.by), "
                            + "\(EventLine.time(change.time)) UTC")
                }
                lines.append("  next    \(problem.remedy)")
                lines += problem.steps.map { "          \($0.command)" }
            }
            return Human.lines(lines)
        }
    }
}

package struct ClusterAnnotationsCommand: APICommand {
    package static let configuration = CommandConfiguration(
        commandName: "annotations",
        abstract: "List past elections, node failures, provider pauses and settings changes.")
    @OptionGroup package var server: AdminOptions
    @Option(help: "The start of the period, as an age such as 7d or as a time. Defaults to 24h.")
    var since: String?
    @Option(help: "The end of the period, as an age or a time. Defaults to now.") var until: String?

    package init() {}

    package func perform(_ api: APISession) throws(CommandFailure) {
        var query = AnnotationQuery()
        (query.since, query.until) = (self.since, self.until)
        let answer = try api.client.call(API.annotations, query: query)
        if answer.value.omitted > 0 {
            api.terminal.tell(
                "\(answer.value.omitted) entries are not shown; choose a shorter period")
        }
        api.show(answer) { found in
            var table = TextTable(["TIME (UTC)", "UNTIL", "KIND", "WHAT"])
            table.rows = found.annotations.map {
                let until = $0.isOngoing ? "now" : $0.until.map { EventLine.time($0) } ?? "-"
                return [
                    EventLine.time($0.time), until, Human.safe($0.kind), Human.safe($0.sentence),
                ]
            }
            return table.rows.isEmpty ? "" : table.text
        }
    }
}
