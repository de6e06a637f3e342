// VersionCommand.swift - posthouse version.

package import ArgumentParser
package import CommandIO
import Primitives

package struct VersionCommand: CLICommand {
    package static let configuration = CommandConfiguration(
        commandName: "version", abstract: "Print the version.")
    package static let text: String =
        "posthouse \(Version.text)" + (Version.isOptimized ? "" : " (unoptimized)")
    package init() {}

    package func perform(_ terminal: Terminal) throws(CommandFailure) {
        terminal.write(Self.text + "\n")
    }
}

extension VersionCommand: CommandWithExamples {
    package static let examples = [
        CommandExample("Print the version, as --version does.", "version")
    ]
}
