// AddressCommand.swift - posthouse address: all that is kept about one person.

import API
package import ArgumentParser
import CommandIO
import Primitives

package struct AddressCommand: ParsableCommand, CommandWithExamples {
    package static let configuration = CommandConfiguration(
        commandName: "address", abstract: "Show or erase what is kept about one person.",
        subcommands: [AddressShow.self, AddressErase.self])
    package static let examples = [
        CommandExample("Answer a request for access.", "address show dana@example.org -o json"),
        CommandExample("Forget a reader.", "address erase dana@example.org --account shop"),
    ]

    package init() {}
}

struct PersonOptions: ParsableArguments {
    @Argument(help: "A mail address.") var address: String
    @Option(help: "Only what belongs to this account.") var account: String?

    var request: AddressRequest {
        var request = AddressRequest()
        request.address = self.address
        request.account = self.account
        return request
    }
}

struct AddressShow: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "show", abstract: "List all that is kept about an address.")
    @OptionGroup var server: AdminOptions
    @OptionGroup var person: PersonOptions

    func perform(_ api: APISession) throws(CommandFailure) {
        let found = try api.callAndShow(API.showAddress, query: self.person.request) { found in
            found.sections.isEmpty
                ? "Nothing is kept about \(Human.safe(found.address)).\n"
                : found.sections.map(\.text).joined(separator: "\n")
        }
        api.tellOmissions(found.similar, unreadReports: found.unreadReports)
        if found.isErasing { api.terminal.tell("This address is being erased.") }
        if !found.gaps.isEmpty { api.terminal.tell("This node lacks some events; ask another.") }
        if found.isCut {
            api.terminal.tell(
                "A list ends after \(AddressDocument.itemsMax) items. `posthouse events` and "
                    + "`posthouse queue list` have no such limit.")
        }
    }
}

struct AddressErase: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "erase", abstract: "Erase an address on all nodes.",
        discussion: "Its queued mail is dropped without a report. Its suppression entries stay as "
            + "hashes, and still stop mail. See Docs/Guides/PersonalData.md.")
    @OptionGroup var server: AdminOptions
    @OptionGroup var person: PersonOptions
    @Flag(help: "Do not ask.") var yes = false

    func perform(_ api: APISession) throws(CommandFailure) {
        if !self.yes {
            let found = try api.client.call(API.showAddress, query: self.person.request).value
            for section in found.sections { api.terminal.tell(section.heading) }
            try api.terminal.confirm(
                "Erase \(Human.safe(found.address))? This cannot be undone.",
                hint: "add --yes to erase it")
        }
        let done = try api.callAndShow(API.eraseAddress, body: self.person.request) { done in
            let state = done.isFinished ? "Erased." : "The erasure goes on in the background."
            let rest = [
                AddressSection("Still queued for others, with unchanged text", done.stillQueued),
                AddressSection("Standing rules that still name it", ids: done.rules),
                AddressSection(
                    "Nodes that erase it when they catch up", ["NODE"],
                    done.nodesBehind.map { [$0] }
                ),
            ]
            let summary =
                done.isUnknown
                ? "Nothing was found for \(Human.safe(self.person.address)). Check its spelling.\n"
                : "\(state) The text leaves the disks within history.scrub_within, a day at most.\n"
            return summary
                + rest.filter { !$0.table.rows.isEmpty }.map { "\n" + $0.text }.joined()
        }
        api.tellOmissions(done.similar, unreadReports: done.unreadReports)
    }
}

extension APISession {
    fileprivate func tellOmissions(_ similar: [String], unreadReports: Int) {
        for address in similar {
            self.terminal.tell("Not included, but perhaps the same person: \(Human.safe(address))")
        }
        guard unreadReports > 0 else { return }
        self.terminal.tell("Queued reports that were not searched: \(Human.count(unreadReports))")
    }
}

private struct AddressSection {
    let heading: String
    var table: TextTable

    var text: String { self.heading + "\n" + self.table.text }

    init(_ title: String, _ columns: [String], _ rows: [[String?]]) {
        self.heading = "\(title): \(Human.count(rows.count))"
        self.table = TextTable(columns.map { ($0, .left) })
        self.table.rows = rows.map { $0.map { Human.safe($0 ?? "-", limit: 200) } }
    }

    init(_ title: String, ids: [String]) { self.init(title, ["ID"], ids.map { [$0] }) }

    init(_ title: String, _ mail: [AddressMessage]) {
        self.init(
            title, ["ACCEPTED", "ID", "RELATION", "ACCOUNT", "FROM", "OTHER RECIPIENTS"],
            mail.map {
                [
                    EventLine.time($0.acceptedAt), $0.id, $0.relation, $0.account, $0.from,
                    "\($0.others)",
                ]
            }
        )
    }
}

extension AddressDocument {
    /// Without the empty ones.
    fileprivate var sections: [AddressSection] {
        let events: [[String?]] = self.events.map {
            [EventLine.time($0.time), $0.id, $0.account, $0.kind, $0.from, $0.to, $0.subject]
        }
        let stops: [[String?]] = self.suppressions.map {
            [
                EventLine.time($0.since), $0.account, $0.list ?? "(all mail)", $0.cause,
                $0.isHashed ? "(kept only as a hash)" : $0.reason,
            ]
        }
        let reports: [[String?]] = self.reports.map {
            [EventLine.time($0.time), $0.id, $0.account, $0.kind]
        }
        let audit: [[String?]] = self.audit.map { [EventLine.time($0.time), $0.summary] }
        return [
            AddressSection("Queued messages", self.queued),
            AddressSection("Messages with kept content", ids: self.kept),
            AddressSection(
                "Events", ["TIME", "ID", "ACCOUNT", "EVENT", "FROM", "TO", "SUBJECT"], events),
            AddressSection(
                "Suppression entries", ["SINCE", "ACCOUNT", "LIST", "CAUSE", "REASON"], stops),
            AddressSection("Standing rules", ids: self.rules),
            AddressSection("Kept reports", ["TIME", "ID", "ACCOUNT", "KIND"], reports),
            AddressSection("Audit entries", ["TIME", "SUMMARY"], audit),
        ].filter { !$0.table.rows.isEmpty }
    }
}
