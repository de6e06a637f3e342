// TraceSearch.swift - the options of posthouse trace that search, and the list that they give.

import API
import ArgumentParser
import CommandIO
import Primitives

struct TraceSearch: ParsableArguments {
    @Option(help: "Search mail from this address; \"@example.org\" for a domain.")
    var from: String?
    @Option(help: "Search recipients in this domain.")
    var domain: String?
    @Option(help: "Search mail with this tag: NAME=VALUE, or NAME for any value.")
    var tag: String?
    @Option(help: "Search these outcomes, such as delivered, bounced, failed or waiting.")
    var outcome: [String] = []
    @Option(help: "Search mail with an event up to then; as --since.")
    var until: String?
    @Option(help: "Go on with a search, from the cursor that it has printed.")
    var after: String?

    var isEmpty: Bool {
        [self.from, self.domain, self.tag, self.until, self.after].allSatisfy { $0 == nil }
            && self.outcome.isEmpty
    }

    /// Prints one page.
    func run(
        _ trace: TraceQuery, _ api: APISession
    ) throws(CommandFailure) {
        let terminal = api.terminal
        let query = try self.query(trace, terminal)
        let answer = try api.client.call(API.search, query: query).json
        let rows = answer["rows"]?.asList ?? []
        terminal.show(answer, as: api.output) { rows.isEmpty ? "" : Self.table(rows) }
        for line in EventLine.gaps(of: answer) { terminal.tell(line) }
        let line = EventLine(json: answer)
        if let next = line["next"] {
            let reached = line["reached"].map { " back to \(EventLine.time($0)) UTC" } ?? ""
            let more = "searched\(reached); for older mail, add --after \(next)"
            // Not "no such thing": older mail may match.
            if rows.isEmpty { throw CommandFailure(.tryAgain, "nothing yet; \(more)") }
            terminal.tell("posthouse: \(more)")
        }
        guard rows.isEmpty else { return }
        let begins = line["oldest"].map { "; it begins at \(EventLine.time($0)) UTC" } ?? ""
        let what = trace.text.isEmpty ? "that matches" : "for \(Human.safe(trace.text))"
        let older = self.after == nil ? "" : "older "
        throw CommandFailure(.noSuchThing, "the history has no \(older)mail \(what)\(begins)")
    }

    private func query(
        _ trace: TraceQuery, _ terminal: Terminal
    ) throws(CommandFailure) -> SearchQuery {
        var query = SearchQuery()
        (query.text, query.account) = (trace.text.isEmpty ? nil : trace.text, trace.account)
        (query.from, query.domain, query.tag) = (self.from, self.domain, self.tag)
        (query.outcomes, query.after) = (self.outcome.isEmpty ? nil : self.outcome, self.after)
        query.limit = trace.limit.map { min($0, SearchQuery.limits.upperBound) }
        let time = { (age: Int64) in WallTime(milliseconds: max(1, terminal.now() - age)).rfc3339 }
        query.since = trace.sinceMilliseconds.map(time)
        if let until { query.until = time(try terminal.age(until, option: "--until")) }
        return query
    }

    private static func table(_ rows: [JSON]) -> String {
        var table = TextTable(
            ["TIME", "ID", "FROM", "TO", "OUTCOME", "DETAILS"].map { ($0, .left) })
        table.rows = rows.reversed().map { json in
            let (row, event) = (EventLine(json: json), EventLine(json: json["event"] ?? .null))
            let details = row["waiting", "last_reply"] ?? event.reply ?? event["reason"]
            return [
                event.time, event["id"] ?? "-", event["from"].map { $0.isEmpty ? "<>" : $0 } ?? "-",
                event["to"] ?? "-",
                row["waiting", "state"].map(QueueState.text) ?? event["event"] ?? "-",
                details ?? "",
            ]
        }
        return table.text
    }
}
