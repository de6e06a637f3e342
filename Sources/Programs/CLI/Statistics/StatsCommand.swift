// StatsCommand.swift - posthouse stats: what has become of the mail, by sender, provider or time.

import API
package import ArgumentParser
package import CommandIO
import Primitives
import Settings

package struct StatsCommand: CLICommand {
    package static let configuration = CommandConfiguration(
        commandName: "stats", abstract: "Show delivery statistics.")
    /// Names in a table, unless `--limit` says otherwise.
    private static let tableNames = 50

    enum Grouping: String, ExpressibleByArgument, CaseIterable {
        case account, domain, provider, source, stream, list

        /// The HTTP API calls a provider a site.
        var parameter: String { self == .provider ? "site" : self.rawValue }
    }

    enum Step: String, ExpressibleByArgument, CaseIterable {
        case minute, hour, day
    }

    @OptionGroup var server: AdminAddress
    @Option(help: "Count only this account's mail.") var account: String?
    @Flag(inversion: .prefixedNo, help: "Count only incoming mail, and not your own mail.")
    var incoming: Bool?
    @Option(
        help: ArgumentHelp(
            "Group by account, sender domain, provider, source address, stream or list."))
    var by: Grouping?
    @Option(help: "With --by, show only the row with this name.") var name: String?
    @Option(help: "Show a row for each minute, hour or day.") var step: Step?
    @Option(
        help: """
            The start of the period, such as 7d or 2026-03-02T22:00:00Z. Defaults to 24h, to 1h \
            with --step minute, and to 30d with --step day.
            """)
    var since: String?
    @Option(help: "The end of the period, as an age or a time. Defaults to now.") var until: String?
    @Option(
        help: """
            Sort by name, or by a figure such as bad_mailbox_rate. Defaults to the total number of \
            events.
            """)
    var sort: String?
    @Option(help: "The maximum number of groups. Defaults to 50 for a table, and otherwise to all.")
    var limit: Int?
    @Option(name: [.short, .customLong("output")], help: "The output format: table, json or csv.")
    var output = ListOptions.Form.table

    package init() {}

    package func validate() throws {
        guard (1...StatsQuery.pageRows).contains(self.limit ?? 1) else {
            throw ValidationError("--limit takes 1 to \(StatsQuery.pageRows)")
        }
    }

    package func perform(_ terminal: Terminal) throws(CommandFailure) {
        let client = try self.server.client(terminal)
        var query = StatsQuery()
        (query.account, query.by, query.name) = (self.account, self.by?.parameter, self.name)
        (query.step, query.sort, query.limit) = (self.step?.rawValue, self.sort, self.limit)
        (query.since, query.until) = (self.since.map(Self.time), self.until.map(Self.time))
        query.isIncoming = self.incoming
        if query.since != nil, query.since == query.until {
            terminal.tell("The span ends where it begins. For one day, give --until the next day")
        }
        switch self.output {
        case .csv:
            query.format = "csv"
            terminal.writeBytes(try client.bytes(API.showStats, Nothing(), query: query))
        case .json: terminal.write(json: try self.read(query, from: client).json)
        case .table:
            query.limit = self.limit ?? Self.tableNames
            let answer = try self.read(query, from: client)
            terminal.write(answer.table)
            terminal.tell(
                "Recipients from \(Self.minute(answer.since)) to \(Self.minute(answer.until)) UTC")
            if self.incoming == nil, answer.incoming != nil {
                terminal.tell(
                    "The counts include incoming mail, but the rates do not; "
                        + "add --incoming or --no-incoming")
            }
            guard let shown = answer.next else { return }
            terminal.tell("\(shown) of \(answer.names) names; raise --limit, or add -o csv")
        }
    }

    /// A time as tables print it becomes a whole one. An age stays as it is.
    private static func time(_ text: String) -> String {
        guard case .absolute(let time, _)? = StatedTime(text) else { return text }
        return time.rfc3339
    }

    fileprivate static func minute(_ time: String) -> String {
        Human.safe(String(time.prefix(16))).replacing("T", with: " ")
    }

    /// All pages, up to the query's limit.
    private func read(
        _ given: StatsQuery, from client: AdminClient
    ) throws(CommandFailure) -> StatsDocument {
        var query = given
        query.limit = given.limit ?? StatsQuery.pageRows
        var all = try client.stats(query)
        if all.next != nil, given.limit == nil, given.sort == nil {
            // New events change the order by numbers between two pages.
            query.sort = "name"
            all = try client.stats(query)
        }
        (query.since, query.until) = (all.since, all.until)
        while let next = all.next, next < given.limit ?? .max {
            query.offset = next
            if let limit = given.limit { query.limit = limit - next }
            let page = try client.stats(query)
            all.rows += page.rows
            all.next = page.next
        }
        return all
    }
}

extension StatsDocument {
    fileprivate var table: String {
        let title = self.by == "site" ? "PROVIDER" : self.by?.uppercased()
        let keys = [title, self.step == nil ? nil : "TIME"].compactMap { $0 }
        let titles = [
            "ACCEPTED", "DELIVERED", "DEFERRED", "HARD BOUNCES", "EXPIRED", "LATE BOUNCES",
            "COMPLAINED",
            "UNSUBSCRIBED", "BOUNCE RATE", "SPAM", "95% IN",
        ]
        var table = TextTable(keys.safeToPrint).adding(.right, titles)
        table.rows = self.rows.map { row in
            [row.name.map { Human.safe($0, limit: 60) }, row.time.map(StatsCommand.minute)]
                .compactMap { $0 }.prefix(keys.count) + row.cells
        }
        .filter { $0.count == table.columns.count }
        if !keys.isEmpty {
            table.rows.append(["total"] + keys.dropFirst().map { _ in "" } + self.total.cells)
        }
        return table.text
    }
}

extension StatsRow {
    fileprivate var cells: [String] {
        let counts = [
            self.accepted, self.delivered, self.deferred, self.returned, self.expired, self.bounced,
            self.complained, self.unsubscribed,
        ]
        let time = self.deliveryP95.map { Human.span(milliseconds: Int64(clamping: $0)) }
        return counts.map { Human.count($0) } + [
            self.badMailboxRate.map(Human.percent) ?? "-",
            self.complaintRate.map(Human.percent) ?? "unknown",
            time ?? (self.deliveryMean == nil ? "-" : ">1d"),
        ]
    }
}

extension StatsCommand: CommandWithExamples {
    package static let examples = [
        CommandExample("Compare the accounts over a week.", "stats --by account --since 7d"),
        CommandExample(
            "Show an account's results for each provider.", "stats --account shop --by provider"),
        CommandExample("Export daily figures for the last month.", "stats --step day -o csv"),
    ]
}

extension AdminClient {
    /// Reads one page of statistics.
    func stats(_ query: StatsQuery) throws(CommandFailure) -> StatsDocument {
        try self.answer(self.bytes(API.showStats, Nothing(), query: query)).value
    }
}
