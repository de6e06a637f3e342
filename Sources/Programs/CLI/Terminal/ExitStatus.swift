// ExitStatus.swift - how commands end, for scripts.

import ArgumentParser

/// Exit codes of all commands; those above 63 as in sysexits.h.
package enum ExitStatus: Int32, Sendable, CaseIterable {
    case ok = 0
    case degraded = 10
    /// No quorum or no leader.
    case noQuorum = 11
    case usage = 64
    case badData = 65
    case noSuchThing = 66
    case noNodeReachable = 69
    case internalFault = 70
    case inputOutput = 74
    case tryAgain = 75
    case notPermitted = 77
    case configuration = 78

    /// For the reference.
    var meaning: String {
        switch self {
        case .ok: "Success."
        case .degraded: "The cluster works but needs attention, or a backup lacks some bodies."
        case .noQuorum: "The cluster has no leader, or most of its voters cannot be reached."
        case .usage: "The command line is wrong."
        case .badData: "An address, a file or other input is wrong, or a check found an error."
        case .noSuchThing: "The message, node, user or file does not exist."
        case .noNodeReachable: "No node could be reached."
        case .internalFault: "Posthouse or its storage has a fault."
        case .inputOutput: "A file could not be read or written, or a port could not be opened."
        case .tryAgain: "It is not possible now, but may be later."
        case .notPermitted: "It is not permitted: the token or this user's rights do not suffice."
        case .configuration: "The settings have a fault."
        }
    }
}

/// Why a command does not do what it was asked for; told on stderr as `posthouse: message`.
struct CommandFailure: Error, Equatable {
    var status: ExitStatus
    /// Empty if the command has already reported the failure.
    var message: String
    /// The node may still be starting, so a retry may succeed soon.
    var mayBeStarting: Bool

    init(_ status: ExitStatus, _ message: String = "", mayBeStarting: Bool = false) {
        self.status = status
        self.message = message
        self.mayBeStarting = mayBeStarting
    }
}

/// A command whose failures become exit codes, whoever runs it.
protocol ConsoleCommand: ParsableCommand {
    func perform(_ terminal: Terminal) throws(CommandFailure)
}

extension ConsoleCommand {
    package mutating func run() throws {
        let terminal = Terminal.current
        do {
            try self.perform(terminal)
        } catch {
            if !error.message.isEmpty { terminal.tell("posthouse: \(error.message)") }
            throw ExitCode(error.status.rawValue)
        }
    }
}

/// Runs the commands of this target without a process of their own.
package enum Console {
    /// Parses and runs; messages go to `terminal`.
    ///
    /// - Returns: the exit code.
    package static func run(_ arguments: [String], terminal: Terminal) -> Int32 {
        Terminal.$current.withValue(terminal) {
            do {
                var command = try Commands.parseAsRoot(arguments)
                try OptionCheck.check(arguments, of: command)
                try command.run()
                return ExitStatus.ok.rawValue
            } catch {
                if let help = CommandHelp.text(for: error, of: Commands.self, arguments: arguments)
                {
                    terminal.write(help)
                    return ExitStatus.ok.rawValue
                }
                let code = Commands.exitCode(for: error)
                let message = Commands.fullMessage(for: error)
                if !message.isEmpty {
                    code == .success ? terminal.write(message + "\n") : terminal.tell(message)
                }
                return code.rawValue
            }
        }
    }

    private struct Commands: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "posthouse", abstract: "The commands that run no node.",
            version: VersionCommand.text, groupedSubcommands: Console.groups(servers: []))
    }
}
