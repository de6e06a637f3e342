// TraceCommand.swift - posthouse trace: what became of a message.

import API
package import ArgumentParser
package import CommandIO
import Primitives

package struct TraceCommand: CLICommand {
    package static let configuration = CommandConfiguration(
        commandName: "trace", abstract: "Show what happened to a message. Times are in UTC.")

    @OptionGroup var server: ListOptions
    @OptionGroup var cells: CellOptions
    @Argument(
        help: ArgumentHelp(
            """
            A queue id, a Message-ID, or the address of a recipient or sender. You can also search \
            for an address prefix (jo*), a domain (@example.org), or words in addresses, subjects, \
            tags and metadata.
            """))
    var text = ""
    @OptionGroup var search: TraceSearch
    @Option(
        help: """
            Show only messages with an event since this time, such as 2d or 2026-03-02T22:00:00Z.
            """)
    var since: String?
    @Option(
        help: "Show at most this many of the newest messages. Defaults to 100, or to all for CSV.")
    var limit: Int?
    @Flag(help: "Also show the SMTP transcripts from failed attempts and from `queue transcribe`.")
    var transcript = false

    package init() {}

    package func perform(_ terminal: Terminal) throws(CommandFailure) {
        let api = self.server.session(terminal)
        let isCSV = self.server.output == .csv
        var query = TraceQuery()
        query.text = Self.plain(self.text)
        (query.limit, query.account) = (self.limit ?? TraceQuery.usualLimit, self.account)
        if let since { query.sinceMilliseconds = try api.terminal.age(since) }
        if self.text.isEmpty, self.search.isEmpty, self.since == nil, self.account == nil {
            throw CommandFailure(.usage, "specify a queue id, a Message-ID, an address or a filter")
        }
        try self.checkTranscriptOption()
        if !self.search.isEmpty || self.isPattern || isCSV {
            guard self.cells.isEmpty else {
                throw CommandFailure(
                    .usage,
                    "a search covers only one cell; select a node of that cell with --server")
            }
            if isCSV { return try self.search.export(query, limit: self.limit ?? .max, api) }
            return try self.search.run(query, api)
        }
        let (answer, failures) = try self.ask(query, api)
        let messages = answer["messages"]?.asList ?? []
        let hasWords = self.text.split(separator: " ").count > 1 && !self.text.hasSuffix(">")
        let isName = self.text.contains("@") && !hasWords || QueueID(text: query.text) != nil
        if messages.isEmpty, !isName, !self.transcript, self.cells.isEmpty {
            return try self.search.run(query, api)
        }
        api.terminal.show(answer, as: api.output) {
            messages.reversed().map { Self.text($0) + Self.transcripts($0) }.joined(separator: "\n")
        }
        for line in EventLine.gaps(of: answer) { api.terminal.tell(line) }
        if answer["more"]?.asFlag == true {
            api.terminal.tell("posthouse: older messages are left out; --limit shows more")
        }
        for failure in failures { api.terminal.tell("posthouse: \(failure.message)") }
        // A cell that has not answered may have the message.
        if let failure = failures.first { throw CommandFailure(failure.status) }
        guard messages.isEmpty else { return }
        let begins = answer["oldest"]?.asText.map { "; it begins at \(EventLine.time($0)) UTC" }
        let name = self.text.split(separator: "<").last ?? ""
        let start = name.prefix(1) + name.dropFirst().prefix { $0 != "@" && $0 != "+" }
        let similar = Human.safe(shellWord("\(start)*"))
        let hint = "; for similar addresses: posthouse trace \(similar)"
        throw CommandFailure(
            .noSuchThing,
            "the history has no mail for \(Human.safe(self.text))\(begins ?? "")\(hint)")
    }

    private func checkTranscriptOption() throws(CommandFailure) {
        guard self.transcript else { return }
        guard self.search.isEmpty, !self.isPattern, self.server.output != .csv, self.cells.isEmpty
        else {
            throw CommandFailure(
                .usage,
                "--transcript takes a queue id, a Message-ID or an address; "
                    + "it works with neither a search, nor CSV, nor several cells")
        }
    }

    private static func transcripts(_ message: JSON) -> String {
        guard let list = message["transcripts"]?.asList else { return "" }
        guard list.isEmpty else {
            return list.map { TranscriptDocument(reading: $0).text }.joined()
        }
        return "No transcript was found on the nodes that answered.\n"
            + "To record successful attempts too: posthouse queue transcribe\n"
    }

    private var account: String? { self.search.selector.account }

    private var isPattern: Bool {
        self.text.isEmpty || self.text.trimmingPrefix("*").hasPrefix("@")
            || self.text.hasSuffix("*")
    }

    /// - Returns: the answer, and why cells are missing from it.
    private func ask(
        _ query: TraceQuery, _ api: APISession
    ) throws(CommandFailure) -> (JSON, [CommandFailure]) {
        @Sendable func request(_ client: AdminClient) throws(CommandFailure) -> JSON {
            try client.call(API.trace, query: query).json
        }
        if self.cells.isEmpty {
            let trace = try request(api.client)
            guard self.transcript else { return (trace, []) }
            var reader = TranscriptReader(api)
            return (try reader.adding(to: trace), [])
        }
        let answers = try self.cells.ask(
            self.server.node, api.terminal, isGood: { _ in true }, request)
        let trace = CellsTrace(answers, limit: self.limit ?? TraceQuery.usualLimit)
        return (trace.json, trace.failures)
    }

    /// A queue id of `events -o postfix` in its usual form.
    private static func plain(_ text: String) -> String {
        let isLong = text.count >= 17 && text.count(where: \.isLowercase) == 1
        return isLong ? QueueID(text: text.replacing("z", with: "-"))?.text ?? text : text
    }

    private static func cause(_ waiting: EventLine) -> String {
        let next = waiting["next_attempt"].map { ", next at \(EventLine.time($0))" } ?? ""
        let state = QueueState.text(waiting["state"] ?? "queued", cause: waiting["cause"]) + next
        if let reply = waiting["last_reply"] { return "\(state): \(reply)" }
        if waiting["state"] == QueueState.scheduled.rawValue { return state }
        let domain = waiting["to"]?.split(separator: "@").last ?? ""
        return "\(state); see: posthouse why \(domain)"
    }

    private static func text(_ message: JSON) -> String {
        let events = (message["events"]?.asList ?? []).map(EventLine.init)
        guard let first = events.first else { return "" }
        let id = first["id"] ?? "-"
        let head: [String?] = [
            id, EventLine(json: message)["cell"].map { "in \($0)" },
            first["from"].map { "from <\($0)>" },
            first["header_from"].flatMap { $0 == first["from"] ? nil : "From: \($0)" },
            first["from_name"].map { "(\($0))" },
            first["account"].map { "account \($0)" },
            first["resend_of"].map { "resend of \($0)" },
            first["size"].flatMap { UInt64($0) }.map(Human.bytes),
            first["message_id"].map { "Message-ID \($0)" },
            EventDocument(reading: first.json).tags.map {
                "tags " + Human.safe($0.lines.joined(separator: ", "))
            },
        ]
        var table = TextTable(["TIME", "EVENT", "TO", "DETAILS"])
        table.rows = events.map { [$0.time, $0.title, $0["to"] ?? "-", $0.details] }
        let waiting = (message["waiting"]?.asList ?? []).map(EventLine.init)
        table.rows += waiting.map { ["now", "waiting", $0["to"] ?? "-", Self.cause($0)] }
        let ended = Set(events.filter { $0.kind?.isFinal == true }.map { $0["to"] })
        let waits = events.contains { $0["to"] != nil && !ended.contains($0["to"]) }
        let subject = first["subject"].map { "Subject: \($0)\n" } ?? ""
        let resends = (message["resent_as"]?.asList ?? []).compactMap(\.asText)
        let top = head.compactMap { $0 }.joined(separator: "  ") + "\n" + subject
        return top + table.text
            + resends.map { "Resent as \(Human.safe($0))\n" }.joined()
            + (waits ? "Not finished; see: posthouse queue show \(id)\n" : "")
    }
}

extension TraceCommand: CommandWithExamples {
    package static let examples = [
        CommandExample("Find out what happened to a recipient's mail.", "trace ann@example.org"),
        CommandExample(
            "Find a message by a word in its subject.", "trace ann@example.org --subject invoice"),
        CommandExample(
            "Show the replies of the receiving server.", "trace ann@example.org --transcript"),
        CommandExample("Export the mail of the last day.", "trace --since 1d -o csv > mail.csv"),
        CommandExample(
            "List the failures for a domain in the last day.",
            "trace @example.org --outcome failed --since 1d"),
    ]
}
