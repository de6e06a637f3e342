// ImportCommand.swift - posthouse import postfix: settings on stdout, the differences on stderr.

package import ArgumentParser
import CommandIO
import Glibc
import PostfixImport
import Primitives
import Settings

package struct ImportCommand: ParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "import", abstract: "Convert the configuration of another mail server.",
        subcommands: [ImportPostfixCommand.self])
    package init() {}
}

struct ImportPostfixCommand: CLICommand {
    static let configuration = CommandConfiguration(
        commandName: "postfix",
        abstract: "Convert a Postfix configuration, and print the resulting settings.",
        discussion: """
            Reads main.cf, master.cf and the text files of their lookup tables, without modifying \
            them. Lines that cannot be converted are listed on standard error, the most serious \
            first. Before you switch, review the lines that have a label in capital letters. The \
            output contains the passwords from sasl_passwd.
            """)
    @Argument(
        help: "The directory that contains main.cf, or a copy of that directory.",
        completion: .directory)
    var directory = "/etc/postfix"
    @Flag(help: "Also list the harmless lines, instead of counting them.") var all = false
    @Option(
        help: ArgumentHelp(
            "Write the OAuth secrets to this existing directory.", valueName: "folder"),
        completion: .directory)
    var secrets: String?
    @Option(
        name: [.short, .customLong("output")],
        help: "The output format: table, or json to include both the settings and the notes.")
    var output = OutputFormat.table

    func perform(_ terminal: Terminal) throws(CommandFailure) {
        let given = self.directory
        let main = given.hasSuffix("main.cf") ? given : given + "/main.cf"
        let real = realpath(main.dropLast("main.cf".count) + ".", nil)
        defer { free(real) }
        let files = PostfixFiles(directory: real.map { String(cString: $0) } ?? given)
        let lines: [PostfixLine]
        do {
            lines = try files.lines(of: files.directory + "/main.cf")
        } catch {
            throw CommandFailure(
                error == .notPermitted ? .notPermitted : .noSuchThing,
                "\(main) \(error.text); name the directory that postconf config_directory prints")
        }
        let parameters = PostfixParameters(lines, files)
        if parameters.isEmpty, let first = lines.first {
            throw CommandFailure(
                .badData, "\(main):\(first.number): no line is name = value; give Postfix's main.cf"
            )
        }
        let oauth = PostfixOAuth(folder: try self.secretsFolder())
        let text = PostfixImporter(parameters, files, oauth: oauth).settings()
        for (path, secret) in oauth.secrets {
            do {
                try AtomicFile.replace(path, with: Array(secret.utf8) + [10], mode: 0o600)
            } catch {
                throw CommandFailure(
                    .inputOutput, "\(path): \(String(cString: strerror(error.code)))")
            }
        }
        let document: JSON = [
            "schema": "posthouse.import/1", "settings": JSON(text), "notes": files.notes.json,
        ]
        terminal.show(document, as: self.output) { text }
        if self.output == .table {
            for note in files.notes.lines(all: self.all) { terminal.tell(note) }
        }
        do {
            _ = try SettingsParser.parse(text, path: "stdout")
        } catch {
            terminal.tell(error.description)
            throw CommandFailure(.configuration, "correct these lines of the printed settings")
        }
    }

    /// As an absolute path, since the settings name its files.
    private func secretsFolder() throws(CommandFailure) -> String? {
        guard let secrets else { return nil }
        guard let real = realpath(secrets + "/.", nil) else {
            throw CommandFailure(.noSuchThing, "\(secrets) is no folder; create it first")
        }
        defer { free(real) }
        return String(cString: real)
    }
}

extension ImportCommand: CommandWithExamples {
    package static let examples = [
        CommandExample(
            "Convert this machine's Postfix configuration.", "import postfix > posthouse.toml")
    ]
}
