// SuppressImport.swift - posthouse suppress import: another provider's list, of any length.
//
// Rows are sent while the file is read, so memory does not grow with the file. A failure leaves
// the earlier rows on the list. That does no harm: adding an address again changes nothing.

import API
import ArgumentParser
import Primitives

struct SuppressImport: ConsoleCommand {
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

    func perform(_ terminal: Terminal) throws(CommandFailure) {
        let text = try ExportText(ExportSource(self.file, terminal))
        let upload =
            self.dryRun ? nil : try ImportUpload(self.server.client(terminal), self.owner.request)
        var run = ImportRun(self, upload, terminal)
        if JSONExport.recognizes(text) {
            try run.read(JSONExport(text, column: self.column))
        } else {
            try run.read(try TableExport(text, column: self.column))
        }
        let counts = run.counts
        self.server.show(Answer<ImportedDocument>(counts.json), terminal) {
            self.dryRun
                ? "would add up to \(Human.count($0.addresses))\n"
                : "added \(Human.count($0.changed))\n"
        }
        for note in run.notes { terminal.tell(note) }
        guard counts.bad == 0 else {
            let rest = self.dryRun ? "" : "; all others are done"
            throw CommandFailure(.badData, "\(Human.count(counts.bad)) left out\(rest)")
        }
    }
}

/// `posthouse.suppressed/1` as for `suppress add`, and what became of the other rows.
struct ImportedDocument: Document {
    /// Addresses that were not on the list before.
    var changed = 0
    /// Those that the file asks to suppress, repeats included.
    var addresses = 0
    var active = 0
    var bad = 0
    /// Addresses whose row has a time that cannot be read.
    var undated = 0

    mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitSchema("posthouse.suppressed/1")
        visitor.visit("changed", &self.changed)
        visitor.visit("addresses", &self.addresses)
        visitor.visit("active", &self.active)
        visitor.visit("bad", &self.bad)
        visitor.visit("undated", &self.undated)
    }
}
