// AddressCommand.swift - posthouse address: all that is kept about one person.

import API
package import ArgumentParser
import CommandIO

package struct AddressCommand: ParsableCommand, CommandWithExamples {
    package static let configuration = CommandConfiguration(
        commandName: "address", abstract: "Show or erase the stored data about a person.",
        subcommands: [AddressShow.self, AddressErase.self])
    package static let examples = [
        CommandExample("Answer a data access request.", "address show dana@example.org -o json"),
        CommandExample(
            "Erase a recipient from one account.", "address erase dana@example.org --account shop"),
        CommandExample(
            "Erase all addresses that a file lists.", "address erase --file leavers.txt --yes"),
    ]

    package init() {}
}

struct AddressShow: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "show", abstract: "List all stored data about an address.")
    @OptionGroup var server: AdminOptions
    @Argument(help: "A mail address.") var address: String
    @Option(help: "Include only this account's data.") var account: String?

    func perform(_ api: APISession) throws(CommandFailure) {
        var query = AddressQuery()
        query.address = self.address
        query.account = self.account
        let found = try api.callAndShow(API.showAddress, query: query) { found in
            found.sections.isEmpty
                ? "Nothing is kept about \(Human.safe(found.address)).\n"
                : found.sections.map(\.text).joined(separator: "\n")
        }
        if found.replyTo > 0 {
            api.terminal.tell(
                "Messages that have the address only in Reply-To: \(Human.count(found.replyTo))")
        }
        api.tellSimilar(found.similar)
        for sentence in found.unchecked.sentences(unreadReports: found.unreadReports) {
            api.terminal.tell(sentence)
        }
        if found.isErasing { api.terminal.tell("This address is being erased.") }
        if !found.gaps.isEmpty { api.terminal.tell("This node lacks some events; ask another.") }
        if found.isCut {
            api.terminal.tell(
                "A list ends after \(AddressDocument.itemsMax) items. `posthouse events` and "
                    + "`posthouse queue list` have no such limit.")
        }
    }
}

extension APISession {
    func tellSimilar(_ similar: [String]) {
        for address in similar {
            self.terminal.tell("Not included, but perhaps the same person: \(Human.safe(address))")
        }
    }
}

extension UncheckedDocument {
    /// Says what a search has left out.
    func sentences(unreadReports: Int) -> [String] {
        var sentences: [String] = []
        if unreadReports > 0 {
            sentences.append("Queued reports that were not searched: \(Human.count(unreadReports))")
        }
        if self.hasFormerAccounts == true {
            sentences.append(
                "Not checked: the platform's former accounts, which only the operator can search.")
        }
        if self.hasOldEvents {
            let end = self.oldEventsUntil.map { " at about \(EventLine.time($0).prefix(16)) UTC" }
            sentences.append(
                "Not checked: the Reply-To of older mail that is neither queued nor kept, because "
                    + "its events are from before Reply-To was recorded. If such mail named the "
                    + "person only there, as a contact form does, its events stay until they "
                    + "expire\(end ?? "").")
        }
        if self.messages > 0 {
            sentences.append(
                "Older queued or kept messages whose Reply-To was not checked: "
                    + Human.count(self.messages))
        }
        if !self.nodes.isEmpty {
            sentences.append(
                "The history of these nodes could not be searched, so repeat the command when they "
                    + "are well: \(Human.safe(self.nodes.joined(separator: ", ")))")
        }
        return sentences
    }
}

struct AddressSection {
    let heading: String
    var table: TextTable

    var text: String { self.heading + "\n" + self.table.text }

    init(_ title: String, _ columns: [String], _ rows: [[String?]]) {
        self.heading = "\(title): \(Human.count(rows.count))"
        self.table = TextTable(columns)
        self.table.rows = rows.map { $0.map { Human.safe($0 ?? "-", limit: 200) } }
    }

    /// A section with one column.
    init(_ title: String, _ column: String, _ cells: [String]) {
        self.init(title, [column], cells.map { [$0] })
    }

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
    var sections: [AddressSection] {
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
            AddressSection("Messages with kept content", "ID", self.kept),
            AddressSection(
                "Events", ["TIME", "ID", "ACCOUNT", "EVENT", "FROM", "TO", "SUBJECT"], events),
            AddressSection(
                "Suppression entries", ["SINCE", "ACCOUNT", "LIST", "CAUSE", "REASON"], stops),
            AddressSection("Standing rules", "ID", self.rules),
            AddressSection("Lookup tables", "NAME", self.tables),
            AddressSection("Kept reports", ["TIME", "ID", "ACCOUNT", "KIND"], reports),
            AddressSection("Audit entries", ["TIME", "SUMMARY"], audit),
        ].filter { !$0.table.rows.isEmpty }
    }
}
