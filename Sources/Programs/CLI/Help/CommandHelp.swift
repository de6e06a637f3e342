// CommandHelp.swift - ArgumentParser's help, with examples at its end.

package import ArgumentParser

package enum CommandHelp {
    /// Examples in the help of a command that has subcommands.
    private static let overviewExamples = 3

    /// Nil unless `error` asks for help.
    package static func text(
        for error: any Error, of root: any ParsableCommand.Type, arguments: [String]
    ) -> String? {
        guard root.exitCode(for: error) == .success else { return nil }
        let help = root.fullMessage(for: error)
        guard help.hasPrefix("OVERVIEW:") else { return nil }
        let command = CommandPath(root, arguments: arguments)
        let examples = CommandExample.of(command.words, below: root).prefix(
            command.children.isEmpty ? .max : Self.overviewExamples)
        guard !examples.isEmpty else { return nil }
        let lines = examples.flatMap { $0.text.split(separator: "\n") }.map { "  \($0)\n" }
        return help + (help.hasSuffix("\n") ? "\n" : "\n\n") + "EXAMPLES:\n" + lines.joined()
    }
}
