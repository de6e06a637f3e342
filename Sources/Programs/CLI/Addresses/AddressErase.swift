// AddressErase.swift - posthouse address erase: erases addresses, and says what is left of them.

import API
import ArgumentParser
import CommandIO
import Primitives
import QueueModel
import SMTP
import Settings
import SuppressionImport

struct AddressErase: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "erase", abstract: "Erase addresses on all nodes.",
        discussion: """
            Queued mail for these addresses is deleted without a bounce. Suppression entries are \
            retained as hashes, and continue to block mail. The exit code is 10 if something is \
            left, could not be searched, or is still being erased. See Docs/Guides/PersonalData.md.
            """)
    @OptionGroup var server: AdminOptions
    @Argument(help: ArgumentHelp("The mail addresses to erase.", valueName: "address"))
    var addresses: [String] = []
    @Option(help: "A list of addresses, a CSV file with a header, or - for standard input.")
    var file: String?
    @Option(help: "The title or number of a CSV column with addresses to erase. Can be repeated.")
    var column: [String] = []
    @Option(help: "Include only this account's data.") var account: String?
    @Flag(help: "Do not ask for confirmation.") var yes = false
    @Flag(
        help: ArgumentHelp(
            """
            Erase the messages that have one of the addresses in Reply-To, even if there are more \
            than \(ErasureDocument.unconfirmedMessagesMax). --yes does not imply this option.
            """))
    var confirmReplyTo = false

    func validate() throws {
        guard !self.addresses.isEmpty || self.file != nil else {
            throw ValidationError("name an address, or a file of addresses with --file")
        }
    }

    func perform(_ api: APISession) throws(CommandFailure) {
        let addresses = self.addresses + (try self.addressesInFile(api.terminal))
        var request = AddressRequest()
        request.account = self.account
        if self.confirmReplyTo { request.confirmsReplyTo = true }
        if !self.yes { try self.ask(about: addresses, &request, api) }
        var done = ErasureDocument()
        var client = try api.client
        client.work = CountedWork(activity: "erasing", unit: "records", isStoppable: false)
        for start in stride(from: 0, to: addresses.count, by: ErasureStep.addressesMax) {
            let some = Array(addresses[start...].prefix(ErasureStep.addressesMax))
            request.addresses = some
            let answer = try client.call(API.eraseAddress, body: request).value
            if start == 0 { done = answer } else { done.append(answer) }
            guard start + some.count < addresses.count else { break }
            api.terminal.tell(
                "\(Human.count(start + some.count)) of \(Human.count(addresses.count)) addresses…")
        }
        api.show(document: done) { $0.text(about: addresses) }
        api.tellSimilar(done.similar)
        guard done.isComplete else { throw CommandFailure(.degraded) }
    }

    /// Checks the whole file before anything is erased.
    private func addressesInFile(_ terminal: Terminal) throws(CommandFailure) -> [String] {
        guard let file else { return [] }
        let name = file == "-" ? "standard input" : file
        let bytes: [UInt8]
        do {
            bytes = try terminal.read(file)
        } catch {
            throw CommandFailure(
                error == .missing ? .noSuchThing : .inputOutput, "\(name) \(error.text)")
        }
        let text: String
        do { text = try SavedText.read(bytes) } catch {
            throw CommandFailure(
                .badData, "\(name), line \(error.line): \(error.what); save the file as UTF-8")
        }
        var lines = SavedText.entries(of: text, comments: .atWordStart).map {
            (number: $0.number, text: $0.text)
        }
        if !self.column.isEmpty || lines.first?.text.contains("@") == false {
            lines = try AddressTable.cells(of: text, in: self.column, terminal) ?? lines
        }
        var found: [String] = []
        for line in lines {
            guard let address = Path.pastedAddress(line.text) else {
                throw CommandFailure(
                    .badData, "\(name), line \(line.number), is not one address; nothing changed")
            }
            found.append(address)
        }
        guard !found.isEmpty else { throw CommandFailure(.badData, "\(name) has no address") }
        return found
    }

    private func ask(
        about addresses: [String], _ request: inout AddressRequest, _ api: APISession
    ) throws(CommandFailure) {
        guard addresses.count == 1 else {
            return try api.terminal.confirm(
                "Erase \(Human.count(addresses.count)) addresses? This cannot be undone.",
                hint: "add --yes to erase them")
        }
        var query = AddressQuery()
        query.address = addresses[0]
        query.account = self.account
        let found = try api.client.call(API.showAddress, query: query).value
        for section in found.sections { api.terminal.tell(section.heading) }
        try api.terminal.confirm(
            "Erase \(Human.safe(found.address))? This cannot be undone.",
            hint: "add --yes to erase it")
        guard !self.confirmReplyTo, found.replyTo > ErasureDocument.unconfirmedMessagesMax else {
            return
        }
        let question =
            "\(Human.count(found.replyTo)) messages have this address only in Reply-To. "
            + "Erase those too?"
        if api.terminal.agrees(question) { request.confirmsReplyTo = true }
    }
}

extension ErasureDocument {
    /// A longer table would push the result off the screen.
    private static let unknownRowsMax = 20

    fileprivate func text(about asked: [String]) -> String {
        let unknown = self.isUnknown ? [] : self.addresses.filter(\.isUnknown).map(\.address)
        let isListed = unknown.count <= Self.unknownRowsMax
        let left = self.addresses.filter { $0.replyToLeft > 0 }
        let sections = [
            AddressSection("Still queued, with unchanged text", self.stillQueued),
            AddressSection("Standing rules that still name an address", "ID", self.rules),
            AddressSection(
                "Lookup tables that still name an address", "NAME", self.tables),
            AddressSection(
                "Nodes that erase when they catch up", "NODE", self.nodesBehind),
            AddressSection(
                "Addresses that stay in the Reply-To of messages", ["ADDRESS", "MESSAGES"],
                left.map { [$0.address, Human.count($0.replyToLeft)] }),
            AddressSection(
                "Addresses of which nothing was found", "ADDRESS", isListed ? unknown : []),
        ]
        var notes = self.unchecked.sentences(unreadReports: self.unreadReports)
        if !left.isEmpty {
            notes.insert(
                "To erase those messages too, repeat the command with --confirm-reply-to.",
                at: 0)
        } else if self.unchecked.messages > 0 {
            notes.append("With --confirm-reply-to, the command reads all messages.")
        }
        if !isListed {
            notes.append(
                "Nothing was found for \(Human.count(unknown.count)) of the addresses. The output "
                    + "of `-o json` has the result for each address.")
        }
        if let scope = self.scope { notes.append(Human.safe(scope, limit: 200)) }
        return self.headline(about: asked) + "\n"
            + sections.filter { !$0.table.rows.isEmpty }.map { "\n" + $0.text }.joined()
            + (notes.isEmpty ? "" : "\n" + notes.map { $0 + "\n" }.joined())
    }

    private func headline(about asked: [String]) -> String {
        guard self.isFinished else {
            return "The erasure goes on in the background. When it has ended, "
                + "`posthouse address show` lists what is left."
        }
        if self.isUnknown {
            return asked.count == 1
                ? "Nothing was found for \(Human.safe(asked[0])). Check its spelling."
                : "Nothing was found for any of these addresses."
        }
        var result = self.isComplete ? "Erased." : "Erased in part; the rest is listed below."
        if self.isAllFoundErased, !self.isComplete {
            let whom = asked.count == 1 ? "the address" : "the addresses"
            result =
                "Erased all mail from or to \(whom), with its events, and all else that was found."
        }
        return result
            + " The erased text leaves the disks within history.scrub_within, a day at most."
    }
}
