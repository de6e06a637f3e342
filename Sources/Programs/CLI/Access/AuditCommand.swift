// AuditCommand.swift - posthouse audit: who has changed what.

import API
package import ArgumentParser
import Primitives

package struct AuditCommand: ConsoleCommand {
    package static let configuration = CommandConfiguration(
        commandName: "audit", abstract: "List who has changed what, the newest first.")

    @OptionGroup var server: AdminOptions
    @Argument(help: "Only entries that mention this, such as a domain or a user.")
    var text: String?
    @Option(help: "Only by this key (name or id), local user, or token.") var by: String?
    @Option(help: "Only actions with this in their name, such as key or dropMail.")
    var action: String?
    @Option(help: "Only since then: 7d, or 2026-03-02T22:00:00Z.") var since: String?
    @Option(help: "The most entries.") var limit = AuditQuery.usualLimit
    @Option(help: "Only entries older than the one with this id.") var after: String?

    package init() {}

    package func validate() throws {
        guard self.limit > 0 else { throw ValidationError("--limit takes 1 or more") }
    }

    func perform(_ terminal: Terminal) throws(CommandFailure) {
        let client = try self.server.client(terminal)
        var (query, all) = (AuditQuery(), AuditDocument())
        (query.text, query.by, query.action) = (self.text, self.by, self.action)
        let began = terminal.now()
        let age = try self.since.map { text throws(CommandFailure) in try terminal.age(text) }
        all.next = self.after
        repeat {
            // The age grows, so that it names the same time on each page.
            query.sinceMilliseconds = age.map { $0 + max(0, terminal.now() - began) }
            query.after = all.next
            query.limit = min(self.limit - all.entries.count, AuditQuery.limitMax)
            let page = try client.call(API.listAudit, query: query).value
            all.entries += page.entries
            all.next = page.next
        } while all.next != nil && all.entries.count < self.limit
        self.server.show(Answer<AuditDocument>(all.json), terminal) { log in
            let titles = ["TIME", "BY", "KEY", "CLIENT", "NODE", "ACTION", "DETAILS"]
            var table = Table(titles.map { ($0, .left) })
            table.rows = log.entries.map {
                [$0.time, $0.by, $0.keyID ?? "-", $0.client ?? "-", $0.node, $0.action, $0.line]
                    .map { Human.safe($0, limit: 400) }
            }
            return table.text
        }
        if self.server.output == .table, let next = all.next {
            terminal.tell("For older entries, raise --limit, or add --after \(Human.safe(next))")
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
        CommandExample("See what one key has done.", "audit --by anna -o json"),
    ]
}
