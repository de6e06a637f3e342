// CommandGroups.swift - the commands of the program, in the groups that help shows.

package import ArgumentParser

extension Console {
    /// - Parameter servers: the commands of the program's own target, which this one cannot name.
    package static func groups(servers: [any ParsableCommand.Type]) -> [CommandGroup] {
        [
            CommandGroup(name: "Server", subcommands: servers),
            CommandGroup(
                name: "Setup",
                subcommands: [
                    CheckCommand.self, ConfigCommand.self, DomainCommand.self, DKIMCommand.self,
                    UserCommand.self,
                    ImportCommand.self,
                    VersionCommand.self,
                ]),
            CommandGroup(
                name: "Access",
                subcommands: [
                    AccountCommand.self, KeyCommand.self, LoginCommand.self, LogoutCommand.self,
                    AuditCommand.self,
                ]),
            CommandGroup(name: "Sending", subcommands: [SendCommand.self, SendmailCommand.self]),
            CommandGroup(
                name: "Queue and delivery",
                subcommands: [
                    QueueCommand.self, WhyCommand.self, TraceCommand.self, EventsCommand.self,
                    StatsCommand.self, SiteCommand.self, SuppressCommand.self, BounceCommand.self,
                    WebhookCommand.self,
                ]),
            CommandGroup(
                name: "Cluster",
                subcommands: [
                    ClusterCommand.self, InitCommand.self, TokenCommand.self, JoinCommand.self,
                    CACommand.self, BackupCommand.self, SealCommand.self,
                ]),
        ]
    }
}
