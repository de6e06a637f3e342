// SuppressExport.swift - posthouse suppress export: a whole list as CSV, page by page.

import API
import ArgumentParser
import CommandIO
import SuppressionImport

struct SuppressExport: CLICommand {
    static let configuration = CommandConfiguration(
        commandName: "export",
        abstract: "Export a suppression list as CSV, in a format that `suppress import` reads.")
    @OptionGroup var server: AdminAddress
    @Option(help: "Use this account's suppression list instead of the operator's.")
    var account: String?

    func perform(_ terminal: Terminal) throws(CommandFailure) {
        var query = SuppressionQuery()
        (query.account, query.isExport) = (self.account, true)
        try query.writeCSV(from: self.server.client(terminal), to: terminal)
    }
}

extension SuppressionQuery {
    /// Returns how many entries there are.
    @discardableResult
    func writeCSV(from client: AdminClient, to terminal: Terminal) throws(CommandFailure) -> Int {
        // A request that fails must not leave what looks like an empty list.
        var titles = SuppressionsDocument.csvTitles
        var count = 0
        var query = self
        repeat {
            let page = try client.call(API.listSuppressions, query: query).value
            terminal.write(titles + page.csvRows)
            titles = ""
            count += page.entries.count
            if page.inherits == true {
                terminal.tell(
                    "this sender's bulk mail also obeys the list of its former account, or that "
                        + "for mail without an account; an operator must export that list too")
            }
            guard page.accountEntries.isEmpty else {
                terminal.tell("CSV has only one list; for an account's entries, add --account NAME")
                break
            }
            query.after = page.next
        } while query.after != nil
        return count
    }
}
