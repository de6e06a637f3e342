// SuppressCommand.swift - posthouse suppress: the addresses that get no mail.

import API
package import ArgumentParser
import CommandIO
import Primitives
import QueueModel
import Settings
import SuppressionImport

package struct SuppressCommand: ParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "suppress",
        abstract: "Manage the lists of addresses to which no mail is sent.",
        subcommands: [
            SuppressList.self, SuppressAdd.self, SuppressImport.self, SuppressExport.self,
            SuppressRemove.self,
        ])
    package init() {}
}

/// Which suppression list a command is about, and which part of it.
struct SuppressionOptions: ParsableArguments {
    @Option(help: "Use this account's suppression list instead of the operator's.")
    var account: String?
    @Option(
        help: """
            Restrict the entries to this mailing list. Use '*' for all bulk mail, '**' for all \
            mail that is not marked as transactional, or '<ID>' for the discussion list with that \
            List-Id.
            """)
    var list: String?

    var request: SuppressionRequest {
        var request = SuppressionRequest()
        (request.account, request.list) = (self.account, self.list)
        return request
    }
}

struct SuppressList: CLICommand {
    static let configuration = CommandConfiguration(
        commandName: "list", abstract: "List suppressed addresses.",
        discussion: """
            Without --account, the command lists the entries of all accounts too. CSV is the \
            format of `suppress import`, so it has the entries of only one list.
            """)
    @OptionGroup var options: ListOptions
    @OptionGroup var owner: SuppressionOptions
    @Option(help: "List only entries added since this time, such as 12h or 2026-03-02T22:00:00Z.")
    var since: String?
    @Option(help: "List only entries with this cause, such as bounce or unsubscribe.")
    var cause: String?
    @Argument(help: "List only the entries for this address.") var address: String?

    func perform(_ terminal: Terminal) throws(CommandFailure) {
        let client = try self.options.node.client(terminal)
        var query = SuppressionQuery()
        (query.address, query.cause) = (self.address, self.cause)
        (query.account, query.list) = (self.owner.account, self.owner.list)
        if let since { query.sinceMilliseconds = try terminal.age(since) }
        let count =
            self.options.output == .csv
            ? try query.writeCSV(from: client, to: terminal)
            : try self.show(query, client, terminal)
        if let address, count == 0 {
            let isOneList = self.owner.account != nil || self.options.output == .csv
            throw CommandFailure(
                .noSuchThing, "\(Human.safe(address)) is not on \(isOneList ? "this" : "any") list")
        }
    }

    /// Returns how many entries there are.
    private func show(_ query: SuppressionQuery, _ client: AdminClient, _ terminal: Terminal)
        throws(CommandFailure) -> Int
    {
        var all = SuppressionsDocument()
        try client.forEachPage(API.listSuppressions, query: query) { page in
            (all.isEnabled, all.total) = (page.isEnabled, page.total)
            all.entries += page.entries
            all.accountEntries += page.accountEntries
        }
        let entries = all.entries + all.accountEntries
        self.options.session(terminal).show(document: all) { _ in Self.table(of: entries) }
        if !all.isEnabled {
            terminal.tell(
                "the operator's list is off (suppression.enabled); complaints, unsubscribes and "
                    + "other entries for lists apply all the same")
        }
        return entries.count
    }

    private static func table(of entries: [SuppressionsDocument.Entry]) -> String {
        let optional: [(title: String, value: Swift.KeyPath<SuppressionsDocument.Entry, String?>)] =
            [
                ("ACCOUNT", \.account), ("LIST", \.list), ("FROM HASH", \.fromHash),
                ("EXPIRES", \.expires), ("IMPORT", \.importID),
            ]
        let used = optional.filter { column in entries.contains { $0[keyPath: column.value] != nil }
        }
        let titles = ["ADDRESS", "SINCE", "CAUSE"] + used.map(\.title) + ["REASON"]
        let rows = entries.map { entry -> [String] in
            let more: [String] = used.map {
                entry[keyPath: $0.value] ?? ($0.title == "LIST" ? "(all mail)" : "-")
            }
            return [entry.address, entry.since, entry.cause] + more + [entry.reason]
        }
        return Human.table(titles, rows: rows)
    }
}

struct SuppressAdd: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "add",
        abstract: "Add addresses to a suppression list, so that new mail to them is rejected.",
        discussion: """
            Invalid addresses are reported and skipped. The valid addresses are still added, but \
            the exit code is then 65.
            """)
    @OptionGroup var server: AdminOptions
    @OptionGroup var owner: SuppressionOptions
    @Option(help: "The reason, which `suppress list` shows.") var reason: String?
    @Argument(help: "The addresses.") var addresses: [String]

    func perform(_ api: APISession) throws(CommandFailure) {
        var request = self.owner.request
        request.reason = self.reason
        _ = try request.send(.add, self.addresses.map { ("", $0) }, api)
    }
}

struct SuppressRemove: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "remove", abstract: "Remove addresses from a suppression list.")
    @OptionGroup var server: AdminOptions
    @OptionGroup var owner: SuppressionOptions
    @Option(
        help: """
            Remove the entries that bounces have added since this time, such as 12h or \
            2026-03-02T22:00:00Z.
            """)
    var since: String?
    @Option(
        name: .customLong("import"),
        help: "Undo the import with this id, which `suppress import` printed.")
    var importID: String?
    @Argument(help: "The addresses.") var addresses: [String] = []

    func validate() throws {
        let given = [!self.addresses.isEmpty, self.since != nil, self.importID != nil]
        if given.count(where: { $0 }) != 1 {
            throw ValidationError("give either addresses, --since or --import")
        }
    }

    private func undo(_ importID: String, _ api: APISession) throws(CommandFailure) {
        var request = self.owner.request
        request.importID = importID
        var changed = 0
        repeat {
            let answer = try api.client.call(API.removeSuppressions, body: request).value
            changed += answer.changed
            request.after = answer.next
        } while request.after != nil
        SuppressionRequest.show(changed, .remove, api)
        if changed == 0 {
            throw CommandFailure(.noSuchThing, "this list has no entry of only that import")
        }
    }

    func perform(_ api: APISession) throws(CommandFailure) {
        if let importID { return try self.undo(importID, api) }
        var request = self.owner.request
        if let since {
            request.sinceMilliseconds = try api.terminal.age(since)
            let time = StatedTime(since)?.time(at: api.terminal.wallTime)
            let owner = self.owner.account.map { " of the account \(Human.safe($0))" } ?? ""
            api.terminal.tell(
                "Removing all addresses that refusals have added to the list\(owner) "
                    + "since \(time?.rfc3339 ?? since).")
            let changed = try request.post(.remove, try api.client)
            return SuppressionRequest.show(changed, .remove, api)
        }
        if try request.send(.remove, self.addresses.map { ("", $0) }, api) == 0 {
            throw CommandFailure(
                .noSuchThing,
                "none of these addresses is on the list" + (try self.hint(api)))
        }
    }

    /// Names the entries that the first address has instead.
    private func hint(_ api: APISession) throws(CommandFailure) -> String {
        var query = SuppressionQuery()
        query.account = self.owner.account
        query.address = self.addresses.first.flatMap { AddressCell.address(in: $0) }
        guard let address = query.address else { return "" }
        let page = try api.client.call(API.listSuppressions, query: query).value
        let ways = (page.entries + page.accountEntries).map { entry -> String in
            let account = entry.account.map { "--account \($0)" }
            let options = [account, entry.list.map { "--list '\($0)'" }].compactMap(\.self)
            return options.isEmpty ? "without --list" : "with " + options.joined(separator: " ")
        }.withoutDuplicates
        guard !ways.isEmpty else { return "" }
        return Human.safe("; remove \(address) \(ways.joined(separator: " or "))", limit: 600)
    }
}

extension SuppressionRequest {
    enum Verb: String {
        case add, remove

        var past: String { self == .add ? "added" : "removed" }
    }

    /// Sends the good addresses in parts that a node takes, and prints and returns how many
    /// changed. One bad row must not leave the people after it unprotected.
    fileprivate func send(
        _ verb: Verb, _ rows: [(place: String, text: String)], _ api: APISession
    ) throws(CommandFailure) -> Int {
        let client = try api.client
        var (addresses, bad): ([String], Int) = ([], 0)
        let single = rows.flatMap { row in AddressCell.parts(of: row.text).map { (row.place, $0) } }
        for (place, text) in single where !SavedText.trimmed(text[...]).isEmpty {
            if let address = AddressCell.address(in: text) {
                addresses.append(address)
            } else {
                bad += 1
                api.terminal.tell(Human.safe("\(place)\(text)", limit: 400) + " is not an address")
            }
        }
        var changed = 0
        for start in stride(from: 0, to: addresses.count, by: SuppressionChange.addressesMax) {
            var part = self
            part.addresses = Array(addresses[start...].prefix(SuppressionChange.addressesMax))
            do {
                changed += try part.post(verb, client)
            } catch {
                guard start > 0 else { throw error }
                throw CommandFailure(
                    error.status,
                    "\(error.message); the first \(Human.count(start)) of "
                        + "\(Human.count(addresses.count)) addresses are done, and it is safe to "
                        + "repeat the command")
            }
        }
        Self.show(changed, verb, api)
        guard bad == 0 else {
            throw CommandFailure(.badData, "\(Human.count(bad)) left out; all others are done")
        }
        return changed
    }

    func post(_ verb: Verb, _ client: AdminClient) throws(CommandFailure) -> Int {
        let endpoint = verb == .add ? API.addSuppressions : API.removeSuppressions
        return try client.call(endpoint, body: self).value.changed
    }

    fileprivate static func show(
        _ changed: Int, _ verb: Verb, _ api: APISession
    ) {
        var sum = SuppressedDocument()
        sum.changed = changed
        api.show(document: sum) {
            "\(verb.past) \(Human.count($0.changed))\n"
        }
    }
}

extension SuppressCommand: CommandWithExamples {
    package static let examples = [
        CommandExample(
            "List the addresses that were added in the last day.", "suppress list --since 1d"),
        CommandExample(
            "Find an address on the lists of all accounts.", "suppress list ann@example.org"),
        CommandExample(
            "Stop mail to an address.", "suppress add ann@example.org --reason 'Asked us to'"),
        CommandExample(
            "Stop only one account's newsletter.",
            "suppress add ann@example.org --account shop --list news"),
        CommandExample(
            "Import the list from your previous provider.", "suppress import bounces.csv"),
        CommandExample(
            "Import only the matching rows of a table.",
            "suppress import people.csv --stop-if Left=yes"),
        CommandExample(
            "Import both addresses of each person.",
            "suppress import people.csv --column Email --column 'Email 2'"),
        CommandExample("Save an account's list.", "suppress export --account shop"),
        CommandExample("Allow mail to an address again.", "suppress remove ann@example.org"),
    ]
}

extension SuppressionQuery: PagedQuery {}
extension SuppressionsDocument: PagedDocument {}
