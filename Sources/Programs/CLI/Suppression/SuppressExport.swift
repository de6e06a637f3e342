// SuppressExport.swift - posthouse suppress export: a whole list as CSV, page by page.

import API
import ArgumentParser
import CommandIO
import SuppressionImport

struct SuppressExport: CLICommand {
    static let configuration = CommandConfiguration(
        commandName: "export", abstract: "Write a list as CSV that `suppress import` reads back.")
    @OptionGroup var server: AdminAddress
    @Option(help: "This account's list instead of the operator's.") var account: String?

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
        try client.forEachPage(API.listSuppressions, query: self) { page in
            terminal.write(titles + page.csvRows)
            titles = ""
            count += page.entries.count
        }
        return count
    }
}
