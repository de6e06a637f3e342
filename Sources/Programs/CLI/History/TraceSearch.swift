// TraceSearch.swift - the options of posthouse trace that search, and the list that they give.

import API
import ArgumentParser
import CommandIO
import Networking
import Primitives

struct TraceSearch: ParsableArguments {
    @OptionGroup var selector: SelectorOptions
    @Option(help: "Find mail whose subject contains these words.")
    var subject: String?
    @Option(help: "Find mail with this metadata field: NAME=VALUE, or NAME for any value.")
    var meta: String?
    @Option(
        help: """
            Find mail with these outcomes, such as delivered, bounced, failed, refused or waiting.
            """)
    var outcome: [String] = []
    @Option(help: "Find mail with an event up to this time, in the same format as --since.")
    var until: String?
    @Option(help: "Continue a search from the cursor that the previous search printed.")
    var after: String?

    /// An account alone makes no search, because it also narrows a trace.
    var isEmpty: Bool {
        self.selector.request.conditions.allSatisfy { $0.condition == .account }
            && self.outcome.isEmpty
            && [self.subject, self.meta, self.until, self.after].allSatisfy { $0 == nil }
    }

    /// Prints all pages as CSV, the newest row first.
    func export(_ trace: TraceQuery, limit: Int, _ api: APISession) throws(CommandFailure) {
        var query = try self.query(trace, api.terminal)
        // Only JSON tells the gaps.
        query.limit = 1
        let first = try api.client.call(API.search, query: query).json
        for line in EventLine.gaps(of: first) { api.terminal.tell(line) }
        api.terminal.write(MailCSV.eventHeader)
        var left = limit
        repeat {
            query.limit = min(left, SearchQuery.limits.upperBound)
            let page = try api.client.response(
                API.search, Nothing(), query: query, accepting: MailCSV.mediaType)
            let rows = page.body.dropFirst(MailCSV.eventHeader.utf8.count)
            api.terminal.write(String(decoding: rows, as: UTF8.self))
            left -= rows.count { $0 == UInt8(ascii: "\n") }
            query.after = page.next
        } while query.after != nil && left > 0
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
            if rows.isEmpty { throw CommandFailure(.tryAgain, "no matches yet; \(more)") }
            terminal.tell("posthouse: \(more)")
        }
        guard rows.isEmpty else { return }
        if self.subject != nil, answer["subjects"]?.asFlag == false {
            terminal.tell("posthouse: subjects are recorded only with history.subjects = true")
        }
        let begins = line["oldest"].map { "; it begins at \(EventLine.time($0)) UTC" } ?? ""
        let what = trace.text.isEmpty ? "that matches" : "for \(Human.safe(trace.text))"
        let older = self.after == nil ? "" : "older "
        throw CommandFailure(.noSuchThing, "the history has no \(older)mail \(what)\(begins)")
    }

    private func query(
        _ trace: TraceQuery, _ terminal: Terminal
    ) throws(CommandFailure) -> SearchQuery {
        var query = SearchQuery()
        query.text = trace.text.isEmpty ? nil : trace.text
        query.filter = self.selector.request
        (query.outcomes, query.after) = (self.outcome.isEmpty ? nil : self.outcome, self.after)
        query.subject = self.subject
        query.meta = self.meta
        query.limit = trace.limit.map { min($0, SearchQuery.limits.upperBound) }
        let time = { (age: Int64) in WallTime(milliseconds: max(1, terminal.now() - age)).rfc3339 }
        query.since = trace.sinceMilliseconds.map(time)
        if let until { query.until = time(try terminal.age(until, option: "--until")) }
        return query
    }

    private static func table(_ rows: [JSON]) -> String {
        let extra = rows.contains { $0["event"]?["subject"] != nil } ? ["SUBJECT"] : []
        let titles: [String] = ["TIME", "ID", "FROM", "TO", "OUTCOME"] + extra + ["DETAILS"]
        var table = TextTable(titles)
        table.rows = rows.reversed().map { json in
            let (row, event) = (EventLine(json: json), EventLine(json: json["event"] ?? .null))
            let cause = row["waiting", "cause"]
            let state = row["waiting", "state"].map { QueueState.text($0, cause: cause) }
            let details = row["waiting", "last_reply"] ?? event.reply ?? event["reason"]
            let cells: [String] = [
                event.time, event["id"] ?? "-", event["from"].map { $0.isEmpty ? "<>" : $0 } ?? "-",
                event["to"] ?? "-",
                state ?? event.title,
            ]
            let subject = Human.safe(json["event"]?["subject"]?.asText ?? "-", limit: 50)
            return cells + extra.map { _ in subject } + [details ?? ""]
        }
        return table.withAccounts(rows.reversed().map { $0["event"]?["account"]?.asText }).text
    }
}
