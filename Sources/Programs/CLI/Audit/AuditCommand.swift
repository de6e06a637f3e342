// AuditCommand.swift - posthouse audit: who has changed what.

import API
package import ArgumentParser
package import CommandIO
import Primitives

package struct AuditCommand: APICommand {
    package static let configuration = CommandConfiguration(
        commandName: "audit", abstract: "Show the audit log, newest entries first.")

    @OptionGroup package var server: AdminOptions
    @Argument(
        help: """
            Show only entries that contain this text, such as a domain, a user or a complete \
            address.
            """)
    var text: String?
    @Option(help: "Show only actions by this API key (name or id), local user or token.")
    var by: String?
    @Option(help: "Show only actions whose name contains this text, such as key or dropMail.")
    var action: String?
    @Option(help: "Show only entries since this time, such as 7d or 2026-03-02T22:00:00Z.")
    var since: String?
    @Option(help: "The maximum number of entries to show.") var limit = AuditQuery.usualLimit
    @Option(help: "Show only entries that are older than the entry with this id.")
    var after: String?

    package init() {}

    package func validate() throws {
        guard self.limit > 0 else { throw ValidationError("--limit takes 1 or more") }
    }

    package func perform(_ api: APISession) throws(CommandFailure) {
        let client = try api.client
        var (query, all) = (AuditQuery(), AuditDocument())
        (query.text, query.by, query.action) = (self.text, self.by, self.action)
        let began = api.terminal.now()
        let age = try self.since.map { text throws(CommandFailure) in try api.terminal.age(text) }
        query.after = self.after
        repeat {
            // The age grows, so that it names the same time on each page.
            query.sinceMilliseconds = age.map { $0 + max(0, api.terminal.now() - began) }
            query.limit = min(self.limit - all.entries.count, AuditQuery.limitMax)
            let page = try client.call(API.listAudit, query: query).value
            all.entries += page.entries
            all.next = page.next
            query.after = page.next
        } while all.next != nil && all.entries.count < self.limit
        api.show(document: all) { log in
            let titles = ["TIME", "BY", "KEY", "CLIENT", "NODE", "ACTION", "DETAILS"]
            var table = TextTable(titles)
            table.rows = log.entries.map {
                [$0.time, $0.by, $0.keyID ?? "-", $0.client ?? "-", $0.node, $0.action, $0.line]
                    .map { Human.safe($0, limit: 400) }
            }
            return table.text
        }
        if api.output == .table, let next = all.next {
            api.terminal.tell(
                "For older entries, raise --limit, or add --after \(Human.safe(next))")
        }
    }
}

extension AuditDocument.Entry {
    fileprivate var line: String {
        guard case .object(let members) = self.details else { return self.summary }
        let facts = members.compactMap { member in
            member.value.asText.flatMap { $0.isEmpty ? nil : "\(member.name)=\($0)" }
        }
        return self.summary + (facts.isEmpty ? "" : ": " + facts.joined(separator: " "))
    }
}

extension AuditCommand: CommandWithExamples {
    package static let examples = [
        CommandExample("See what was changed this week.", "audit --since 7d"),
        CommandExample("See what one API key has done.", "audit --by anna -o json"),
    ]
}
