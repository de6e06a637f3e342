// SuppressImport.swift - posthouse suppress import: another provider's list, of any length.
//
// Rows are sent while the file is read, so memory does not grow with the file. A failure leaves
// the earlier rows on the list. That does no harm: adding an address again changes nothing.

import API
import ArgumentParser
import CommandIO
import QueueModel
import SuppressionImport

extension UnsubscribeScope: ExpressibleByArgument {}

struct SuppressImport: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "import", abstract: "Add the addresses in a file to a suppression list.",
        discussion: """
            Reads the output of `suppress export`, exports from SendGrid, Mailgun, Amazon SES, \
            Postmark and Mailchimp, and any other table or plain list. Rows that are marked as \
            subscribed or active are skipped. If an unknown column, such as "Accepts Marketing", \
            divides the rows into groups, the command asks which rows to import. Invalid rows are \
            reported and skipped. The valid rows are still added, but the exit code is then 65. \
            It is 10 if the export lacks some of its pages.
            """)
    @OptionGroup var server: AdminOptions
    @OptionGroup var owner: SuppressionOptions
    @Option(help: "The reason that `suppress list` shows, instead of each row's own reason.")
    var reason: String?
    @Option(help: "The title or number of a column with addresses to import. Can be repeated.")
    var column: [String] = []
    @Option(
        help: """
            The mail that an unsubscribe stops: bulk mail, also unmarked mail, or all mail. The \
            default is bulk, or unmarked for the global opt-out of a sending service.
            """)
    var unsubscribesStop: UnsubscribeScope?
    @Option(help: "Suppress only the rows that match COLUMN=VALUE. Can be repeated.")
    var stopIf: [String] = []
    @Option(help: "Ignore this column when selecting the rows to import. Can be repeated.")
    var ignore: [String] = []
    @Flag(help: "Import every row, regardless of its subscription status.") var allRows = false
    @Flag(help: "Read the file and count its rows, but add nothing.") var dryRun = false
    @Argument(help: "A file with CSV, JSON or one address per line, or - for standard input.")
    var file: String

    func validate() throws {
        if self.allRows, !self.stopIf.isEmpty {
            throw ValidationError("give either --all-rows or --stop-if")
        }
        if self.owner.list != nil, self.unsubscribesStop != nil {
            throw ValidationError("give either --list or --unsubscribes-stop")
        }
    }

    func perform(_ api: APISession) throws(CommandFailure) {
        var rules = try ColumnRules(
            addresses: self.column, stopIf: self.stopIf, ignoring: self.ignore)
        let source = try ExportSource(self.file, api.terminal)
        let upload = self.dryRun ? nil : self.upload(to: try api.client)
        var run = ImportRun(
            file: self.file, reason: self.reason, list: self.owner.list,
            unsubscribeScope: self.unsubscribesStop, takesAllRows: self.allRows, upload: upload,
            api.terminal)
        try run.check(source, rules: &rules)
        if run.choosesScopes, !self.dryRun { try self.requireOwnerOfUnsubscribes(api.client) }
        try run.send(source, rules: rules)
        let counts = run.counts
        api.show(document: counts) {
            self.dryRun
                ? "would add up to \(Human.count($0.addresses))\n"
                : "added \(Human.count($0.changed))\n"
        }
        for note in run.notes { api.terminal.tell(note) }
        guard counts.bad == 0 else {
            let rest = self.dryRun ? "" : "; all others are done"
            throw CommandFailure(.badData, "\(Human.count(counts.bad)) left out\(rest)")
        }
        guard counts.isComplete else { throw CommandFailure(.degraded) }
    }

    /// Without an account, only an entry for all mail applies to every sender. A narrower one would
    /// let an account's newsletter reach the people who have left it.
    private func requireOwnerOfUnsubscribes(_ client: AdminClient) throws(CommandFailure) {
        guard self.owner.account == nil, client.account == nil else { return }
        var query = AccountsQuery()
        query.limit = 1
        let accounts: AccountsDocument
        do {
            accounts = try client.call(API.listAccounts, query: query).value
        } catch {
            // An account's key imports into its own list. It may not ask, and the port for
            // applications does not have the endpoint.
            guard [.notPermitted, .noSuchThing].contains(error.status) else { throw error }
            return
        }
        guard accounts.total > 0 || !accounts.inSettings.isEmpty else { return }
        throw CommandFailure(
            .badData,
            "nothing is added, because the file has unsubscribes, and each account has its own "
                + "list for those; give --account NAME, or `--unsubscribes-stop bulk` for mail "
                + "without an account, or `--unsubscribes-stop all` for all mail of all senders")
    }

    private func upload(to client: AdminClient) -> ImportUpload {
        ImportUpload(self.owner.request) {
            request throws(CommandFailure) in try request.post(.add, client)
        }
    }
}
