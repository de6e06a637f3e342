// HelpEntry.swift - posthouse help SETTING and posthouse help LABEL.
//
// Problem   messages name settings and problems, and their reader may have only a terminal.
// Example   `help relay.allow` prints one setting, `help relay` its whole table, and
//           `help disk_slow` a problem. A command takes precedence over an entry of the same name.

import ArgumentParser
import CLI
import CommandIO
import NodeAPI
import Settings

struct HelpEntry {
    /// The full name comes first.
    private let names: [String]
    private let text: String

    private init(_ key: SectionText.KeyText, of table: SectionText) {
        self.names = ["\(table.name).\(key.name)", key.name, table.name, table.header]
        self.text = """
            \(key.text)

              Value:    \(key.kind)
              Default:  \(key.preset ?? "none (required)")
              Applies:  after a \(key.effect)
            """
    }

    private init(_ problem: ProblemKind) {
        self.names = [problem.rawValue]
        // The links start from the folder of the reference.
        let meaning = problem.meaning.replacing("](#", with: "](Status.md#")
            .replacing("](", with: "](Docs/Reference/").replacing("Reference/../", with: "")
        self.text = """
            \(meaning)

              Severity: \(problem.severity.name)
              Remedy:   \(problem.remedy)
            """
    }

    /// Returns nil if the command line is one for ArgumentParser.
    static func text(for arguments: [String]) throws -> String? {
        guard arguments.count == 2, arguments[0] == "help",
            !Posthouse.configuration.subcommands.contains(where: { $0._commandName == arguments[1] }
            )
        else { return nil }
        let name = arguments[1]
        let settings = Catalogue.all.flatMap { table in table.keys.map { Self($0, of: table) } }
        let all = settings + ProblemKind.all.map(Self.init)
        let found = all.filter { $0.names.contains(name) }.map { "\($0.names[0])\n\n\($0.text)\n" }
        if !found.isEmpty { return found.joined(separator: "\n") }
        // A plain word is more likely a mistyped command, for which CommandHints has the advice.
        guard name.contains(where: "._[".contains) else { return nil }
        let meant = nearest(StoredNames.current(name), among: all.flatMap(\.names))
        let hint = meant.map { "Did you mean '\($0)'?" }
        throw OptionCheck.refusal(
            "'\(Human.safe(name))' is not a command, a setting or a problem. "
                + (hint ?? "See Docs/Reference/Settings.md and Docs/Reference/Problems.md."))
    }
}
