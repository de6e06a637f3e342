// SuppressImport.swift - posthouse suppress import: another provider's list, of any length.
//
// Rows are sent while the file is read, so memory does not grow with the file. A failure leaves
// the earlier rows on the list. That does no harm: adding an address again changes nothing.

import API
import ArgumentParser
import CommandIO
import MailQueue
import Primitives
import SuppressionImport

struct SuppressImport: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "import", abstract: "Refuse new mail for the addresses in a file.",
        discussion: """
            Reads the exports of SendGrid, Mailgun, Amazon SES, Postmark and Mailchimp, and plain \
            lists. Rows that the file marks as subscribed or active are left out. A bad row is \
            named and left out. The rest is added, and the exit code is 65.
            """)
    @OptionGroup var server: AdminOptions
    @OptionGroup var owner: SuppressionOptions
    @Option(help: "Why, in place of each row's own reason; shown by `suppress list`.")
    var reason: String?
    @Option(help: "The title or number of the column to take, if several hold addresses.")
    var column: String?
    @Flag(help: "Add every row, whatever the file says of its state.") var allRows = false
    @Flag(help: "Read the file and count its rows, but add nothing.") var dryRun = false
    @Argument(help: "CSV, JSON, or one address a line; - is standard input.") var file: String

    func perform(_ api: APISession) throws(CommandFailure) {
        let text = try ExportText(ExportSource(self.file, api.terminal))
        var run = ImportRun(
            file: self.file, reason: self.reason, takesAllRows: self.allRows,
            upload: self.dryRun ? nil : try self.upload(to: api.client), api.terminal)
        try run.read(text, column: self.column)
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

    private func upload(to client: AdminClient) throws(CommandFailure) -> ImportUpload {
        let takesEntries: Bool
        do {
            let level = try client.call(API.clusterStatus).value.featureLevel
            takesEntries = level ?? .max >= FeatureLevel.tables
        } catch {
            // An account's key may not ask. It exists only at a level that takes entries.
            guard error.status == .notPermitted || error.status == .noSuchThing else { throw error }
            takesEntries = true
        }
        return ImportUpload(self.owner.request, takesEntries: takesEntries) {
            request throws(CommandFailure) in try request.post(.add, client)
        }
    }
}
