// CommandTree.swift - the commands of the program, in the groups that help shows.

package import ArgumentParser
import CLI
package import CommandIO

package enum CommandTree {
    /// - Parameter servers: the commands of the program's own target, which this one cannot name.
    package static func groups(servers: [any ParsableCommand.Type]) -> [CommandGroup] {
        [
            // A newcomer needs these commands first, and in about this order.
            CommandGroup(
                name: "Basic",
                subcommands: [
                    SetupCommand.self, DNSCommand.self, DoctorCommand.self, SendCommand.self,
                    ClusterStatusCommand.self, TraceCommand.self, QueueCommand.self,
                    WhyCommand.self,
                ]),
            CommandGroup(name: "Server", subcommands: servers),
            CommandGroup(
                name: "Configuration",
                subcommands: [
                    CheckCommand.self, ConfigCommand.self, DomainCommand.self, DKIMCommand.self,
                    UserCommand.self, TableCommand.self, ImportCommand.self, VersionCommand.self,
                ]),
            CommandGroup(
                name: "Access",
                subcommands: [
                    AccountCommand.self, PlatformCommand.self, KeyCommand.self, LoginCommand.self,
                    LogoutCommand.self, AuditCommand.self, AddressCommand.self,
                ]),
            CommandGroup(
                name: "Sending",
                subcommands: [SendmailCommand.self, MessageCommand.self]),
            CommandGroup(
                name: "Delivery",
                subcommands: [
                    EventsCommand.self, StatsCommand.self, ProviderCommand.self,
                    SourceCommand.self, SuppressCommand.self, BounceCommand.self,
                    WebhookCommand.self,
                ]),
            CommandGroup(
                name: "Cluster",
                subcommands: [
                    ClusterCommand.self, InitCommand.self, TokenCommand.self, JoinCommand.self,
                    CACommand.self, CertificateCommand.self, BackupCommand.self, SealCommand.self,
                ]),
        ]
    }

    /// Runs a command without a process of its own; messages go to `terminal`.
    ///
    /// - Returns: the exit code.
    package static func run(_ arguments: [String], terminal: Terminal) -> Int32 {
        Terminal.$current.withValue(terminal) {
            var arguments = arguments
            do {
                arguments = try CommandAliases.expand(arguments, below: Commands.self)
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
                let error = CommandHints.explain(error, of: Commands.self, arguments: arguments)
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
            version: VersionCommand.text, groupedSubcommands: CommandTree.groups(servers: []))
    }
}
