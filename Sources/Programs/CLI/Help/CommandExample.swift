// CommandExample.swift - the examples that help and the reference show for each command.
//
// `posthouse docs commands` fails if a command has none, or if the program would refuse one.

package import ArgumentParser

/// A top-level command.
package protocol CommandWithExamples: ParsableCommand {
    /// The examples cover the subcommands too. The command's own help shows only the first few, so
    /// the usual ones come first.
    static var examples: [CommandExample] { get }
}

package struct CommandExample: Sendable {
    /// The program's own help shows the first example of each of these commands.
    private static let overview = ["setup", "status", "trace"]

    let purpose: String
    /// What follows `posthouse` in a shell.
    let line: String

    package init(_ purpose: String, _ line: String) { (self.purpose, self.line) = (purpose, line) }

    /// For a shell, with a line end.
    var text: String { "# \(self.purpose)\nposthouse \(self.line)\n" }

    /// As the shell passes them.
    var arguments: [String] {
        let parts = self.line.split(separator: "'", omittingEmptySubsequences: false)
        let words = parts.enumerated().flatMap { $0 % 2 == 1 ? [$1] : $1.split(separator: " ") }
        return words.prefix { $0 != "<" && $0 != ">" }.map(String.init)
    }

    /// Those of a command and its subcommands; for the program itself, those of `overview`.
    static func of(_ path: [String], below root: any ParsableCommand.Type) -> [CommandExample] {
        let all = root.configuration.subcommands.flatMap { command in
            (command as? any CommandWithExamples.Type)?.examples ?? []
        }
        guard path.isEmpty else { return all.filter { $0.arguments.starts(with: path) } }
        return Self.overview.compactMap { name in all.first { $0.arguments.first == name } }
    }
}
