// SuppressImport.swift - posthouse suppress import: another provider's list, of any length.
//
// Rows are sent while the file is read, so memory does not grow with the file. A failure leaves
// the earlier rows on the list. That does no harm: adding an address again changes nothing.

import API
import ArgumentParser
import CommandIO
import QueueModel
import SuppressionImport

struct SuppressImport: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "import", abstract: "Add the addresses in a file to a suppression list.",
        discussion: """
            Reads the output of `suppress export`, exports from SendGrid, Mailgun, Amazon SES, \
            Postmark and Mailchimp, and any other table or plain list. Rows that are marked as \
            subscribed or active are skipped. If an unknown column, such as "Accepts Marketing", \
            divides the rows into groups, the command asks which rows to import. Invalid rows are \
            reported and skipped. The valid rows are still added, but the exit code is then 65.
            """)
    @OptionGroup var server: AdminOptions
    @OptionGroup var owner: SuppressionOptions
    @Option(help: "The reason that `suppress list` shows, instead of each row's own reason.")
    var reason: String?
    @Option(help: "The title or number of the column to import, if several contain addresses.")
    var column: String?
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
    }

    func perform(_ api: APISession) throws(CommandFailure) {
        let rules = try ColumnRules(
            addresses: self.column, stopIf: self.stopIf, ignoring: self.ignore)
        let source = try ExportSource(self.file, api.terminal)
        var run = ImportRun(
            file: self.file, reason: self.reason, list: self.owner.list, takesAllRows: self.allRows,
            upload: self.dryRun ? nil : self.upload(to: try api.client), api.terminal)
        try run.read(source, rules: rules)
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
    }

    private func upload(to client: AdminClient) -> ImportUpload {
        ImportUpload(self.owner.request) {
            request throws(CommandFailure) in try request.post(.add, client)
        }
    }
}
