// EventsCommand.swift - posthouse events: the stream of events, past and live.

import API
package import ArgumentParser
package import CommandIO
import Glibc
import Primitives

package struct EventsCommand: CLICommand {
    package static let configuration = CommandConfiguration(
        commandName: "events", abstract: "List delivery events, oldest first.")

    enum Form: String, ExpressibleByArgument, CaseIterable { case table, json, csv, postfix }

    @OptionGroup var server: AdminAddress
    @Option(
        name: [.short, .customLong("output")],
        help: "The output format: table, json (one event per line), csv or postfix.")
    var output = Form.table
    @Flag(
        name: .shortAndLong,
        help: "Print new events as they occur. Without --since or --after, past events are omitted."
    )
    var follow = false
    @Option(help: "List events since this time, such as 2h or 2026-03-02T22:00:00Z.")
    var since: String?
    @Option(help: "List events after this cursor from the HTTP API.")
    var after: String?
    @OptionGroup var selector: SelectorOptions
    @Option(
        help: """
            List only these event types, such as delivered,held. The type failed means \
            returned,expired, and bounced means hard_bounce,late_bounce.
            """)
    var event: [String] = []

    package init() {}

    package func perform(_ terminal: Terminal) throws(CommandFailure) {
        let client = try self.server.client(terminal)
        var cursor = self.after ?? (self.follow && self.since == nil ? "now" : nil)
        let began = terminal.now()
        let firstAge = try self.since.map { text throws(CommandFailure) in try terminal.age(text) }
        var (log, isFirst, hasFailed) = (PostfixLog(), true, false)
        while true {
            let answer: JSON
            do {
                // The age grows, so that it names the same time on each page.
                let age = firstAge.map { $0 + max(0, terminal.now() - began) }
                answer = try self.page(after: cursor, age: age, waits: !isFirst, client)
            } catch {
                guard self.follow, !isFirst, error.status.isTransient else { throw error }
                if !hasFailed { terminal.tell("posthouse: \(error.message); trying again") }
                hasFailed = true
                sleep(1)
                continue
            }
            if isFirst, self.output == .csv { terminal.write(MailCSV.eventHeader) }
            (isFirst, hasFailed, cursor) = (false, false, answer["next"]?.asText)
            for line in EventLine.gaps(of: answer) { terminal.tell(line) }
            let events = (answer["events"]?.asList ?? []).map(EventLine.init)
            terminal.write(events.map { self.text($0, &log) }.joined())
            if !self.follow, answer["more"]?.asFlag != true { return }
        }
    }

    private func page(
        after cursor: String?, age: Int64?, waits: Bool, _ client: AdminClient
    ) throws(CommandFailure) -> JSON {
        var query = EventsQuery()
        query.after = cursor
        query.sinceMilliseconds = age
        query.limit = 2000
        query.wait = self.follow && waits ? "30s" : nil
        query.filter = self.selector.request
        query.kinds = self.event
        return try client.call(API.events, query: query).json
    }

    private func text(_ event: EventLine, _ log: inout PostfixLog) -> String {
        switch self.output {
        case .json: return String(decoding: event.json.bytes + [10], as: UTF8.self)
        case .csv: return MailCSV.lines([EventDocument(reading: event.json)])
        case .postfix: return log.lines(of: event)
        case .table where event.kind?.isAboutAccount == true:
            let words = [event["event"], event["account"], event["domain"], event["reason"]]
            return ([event.time, "-"] + words.compactMap { $0 }).joined(separator: "  ") + "\n"
        case .table:
            let route = "<\(event["from"] ?? "")> -> <\(event["to"] ?? "")>"
            return [event.time, event["id"] ?? "-", event.title, route, event.details]
                .joined(separator: "  ") + "\n"
        }
    }
}

extension EventsCommand: CommandWithExamples {
    package static let examples = [
        CommandExample("Watch hard bounces as they occur.", "events --follow --event hard-bounce"),
        CommandExample(
            "Export the events of the last two hours as JSON.", "events --since 2h -o json"),
    ]
}
