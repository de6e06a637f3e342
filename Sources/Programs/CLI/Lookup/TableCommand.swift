// TableCommand.swift - posthouse table: loads, lists, searches and removes lookup tables.

import API
package import ArgumentParser
import CommandIO
import Glibc
import Settings

package struct TableCommand: ParsableCommand, CommandWithExamples {
    package static let configuration = CommandConfiguration(
        commandName: "table",
        abstract: "Manage lookup tables of domains, recipients, aliases and routes.",
        subcommands: [
            TableLoadCommand.self, TableListCommand.self, TableLookupCommand.self,
            TableRemoveCommand.self,
        ])
    package static let examples = [
        CommandExample("Load a new list of recipients on all nodes.", "table load users users.txt"),
        CommandExample("List the tables and when they were loaded.", "table list"),
        CommandExample("Find the row for an address.", "table lookup users ann@example.com"),
        CommandExample("Remove a table that is no longer used.", "table remove users --yes"),
    ]

    package init() {}
}

struct TableLoadCommand: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "load", abstract: "Replace all rows of a table, on all nodes at once.",
        discussion: """
            Each line contains a key and an optional value, as in Postfix. In scripts, export the \
            data to a file first, because this command cannot detect that the program at the other \
            end of a pipe has failed halfway. If a row does not work as written, the table is \
            still loaded, but the exit code is 10.
            """)

    @OptionGroup var server: AdminOptions
    @Flag(help: "Load the file even if it removes most rows, is empty, or seems cut off.")
    var force = false
    @Argument(help: "The table's name.") var name: String
    @Argument(help: "A text file, or - for standard input.") var file: String

    func perform(_ api: APISession) throws(CommandFailure) {
        var query = TableLoadQuery()
        query.force = self.force ? true : nil
        let text = try self.text(api.terminal)
        let bytes = try api.client.bytes(
            API.loadTable, TablePath(self.name), query: query, body: text)
        let answer: Answer<TableChangeDocument> = try api.client.answer(bytes)
        for warning in answer.value.warnings {
            api.terminal.tell("warning: \(Human.safe(warning))")
        }
        api.show(answer) { change in
            let counts =
                "\(Human.count(change.added)) added, \(Human.count(change.removed)) removed"
            return "\(Human.safe(change.name)): \(Human.count(change.rows)) "
                + "\(Human.plural(change.rows, "row")) "
                + "(\(change.isChanged ? counts : "unchanged"))\n"
        }
        guard answer.value.warnings.isEmpty else { throw CommandFailure(.degraded) }
    }

    private func text(_ terminal: Terminal) throws(CommandFailure) -> [UInt8] {
        let isInput = self.file == "-"
        let descriptor = isInput ? STDIN_FILENO : open(self.file, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { throw self.failure(errno) }
        defer { if !isInput { close(descriptor) } }
        var bytes: [UInt8] = []
        while bytes.count <= LookupText.Limit.textBytes {
            let piece = isInput ? terminal.readAvailable() : Terminal.readPiece(from: descriptor)
            guard let piece else { throw self.failure(errno) }
            if piece.isEmpty { return bytes }
            bytes += piece
        }
        throw CommandFailure(
            .badData, "a table may have \(LookupText.Limit.textBytes >> 20) MiB; divide this one")
    }

    private func failure(_ code: Int32) -> CommandFailure {
        CommandFailure(
            code == ENOENT ? .noSuchThing : .inputOutput,
            "\(self.file) cannot be read: \(String(cString: strerror(code)))")
    }
}

struct TableListCommand: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "list", abstract: "List the tables, with their uses and sources.")

    @OptionGroup var server: AdminOptions

    func perform(_ api: APISession) throws(CommandFailure) {
        try api.callAndShow(API.listTables) { list in
            var table = TextTable(["NAME"])
                .adding(.right, ["ROWS"])
                .adding(.left, ["USED FOR", "CHANGED", "SOURCE"])
            table.rows = list.tables.map { entry in
                let uses = entry.uses.isEmpty ? "-" : entry.uses.joined(separator: ", ")
                let rows = entry.isLoaded ? Human.count(entry.rows) : "not loaded"
                let time = entry.changedAt.map { "\($0.prefix(19))Z" } ?? "-"
                let source = entry.node.map { "\(entry.file ?? "table load") on \($0)" } ?? "-"
                return [entry.name, rows, uses, time, source].safeToPrint
            }
            return table.text
        }
    }
}

struct TableLookupCommand: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "lookup", abstract: "Print the value of the row that matches a key.",
        discussion: """
            The lookup follows the same rules as the setting that uses the table. For example, \
            ann+news@example.com may match the row for ann@example.com or for example.com. The \
            exit code is 66 if no row matches.
            """)

    @OptionGroup var server: AdminOptions
    @Option(
        name: .customLong("as"),
        help: ArgumentHelp(
            "The lookup rules to apply: domains, recipients, aliases, access, clients or routes.",
            valueName: "use"))
    var use: String?
    @Argument(help: "The table's name.") var name: String
    @Argument(help: "An address, a domain or an IP address.") var key: String

    func perform(_ api: APISession) throws(CommandFailure) {
        var query = TableLookupQuery()
        query.key = self.key
        query.use = self.use
        let row = try api.callAndShow(API.lookUpInTable, TablePath(self.name), query: query) {
            $0.value.map { Human.safe($0) + "\n" } ?? ""
        }
        guard let key = row.key else {
            throw CommandFailure(.noSuchThing, "no row of \(self.name) applies to \(self.key)")
        }
        if key != self.key || row.value == "" { api.terminal.tell("found: \(Human.safe(key))") }
    }
}

struct TableRemoveCommand: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "remove", abstract: "Remove a table that the settings no longer use.")

    @OptionGroup var server: AdminOptions
    @Flag(help: "Do not ask for confirmation.") var yes = false
    @Argument(help: "The table's name.") var name: String

    func perform(_ api: APISession) throws(CommandFailure) {
        if !self.yes {
            try api.terminal.confirm("Remove the table \(self.name)?", hint: "add --yes")
        }
        try api.callAndShow(API.removeTable, TablePath(self.name)) {
            "\(Human.safe($0.name)) is removed\n"
        }
    }
}
