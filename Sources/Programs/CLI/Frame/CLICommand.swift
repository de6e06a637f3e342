// CLICommand.swift - the two kinds of command, and how a failure becomes an exit code.
//
// See       Docs/Contributing.md#add-a-command.

package import ArgumentParser
package import CommandIO

/// A command whose failures become exit codes, whoever runs it.
package protocol CLICommand: ParsableCommand {
    func perform(_ terminal: Terminal) throws(CommandFailure)
    /// Only this module implements it, so a command's file must import CLI. Without that import,
    /// the command would get ArgumentParser's `run`, which prints the help and succeeds.
    func runInTerminal() throws
}

extension CLICommand {
    package mutating func run() throws { try self.runInTerminal() }

    package func runInTerminal() throws {
        let terminal = Terminal.current
        do {
            try self.perform(terminal)
        } catch {
            if !error.message.isEmpty { terminal.tell("posthouse: \(error.message)") }
            throw ExitCode(error.status.rawValue)
        }
    }
}

/// A command that calls a node's API, and prints a table or JSON.
package protocol APICommand: CLICommand {
    var server: AdminOptions { get }
    func perform(_ api: APISession) throws(CommandFailure)
}

extension APICommand {
    package func perform(_ terminal: Terminal) throws(CommandFailure) {
        try self.perform(APISession(self.server, terminal))
    }
}
