// Posthouse.swift - the `posthouse` command and its subcommands.

import ArgumentParser
import CMimalloc  // links it, and so replaces malloc
import Console
import Glibc
import OpenSSL

@main
struct Posthouse: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "posthouse",
        abstract: "A relay for outbound mail whose queue survives its machines.",
        subcommands: [
            Serve.self,
            DemoCommand.self,
            CheckCommand.self,
            ClusterCommand.self,
            QueueCommand.self,
            WhyCommand.self,
            TraceCommand.self,
            EventsCommand.self,
            SiteCommand.self,
            BackupCommand.self,
            SuppressCommand.self,
            SendCommand.self,
            SendmailCommand.self,
            UserCommand.self,
            CACommand.self,
            DKIMCommand.self,
            ImportCommand.self,
            InitCommand.self,
            JoinCommand.self,
            TokenCommand.self,
            VersionCommand.self,
            DocsCommand.self,
        ])

    static func main() async {
        // Without root, libdispatch tells syslog at each run that it cannot raise a priority.
        setenv("LIBDISPATCH_LOG", "NO", 0)
        ProcessEnd.keepsOpenSSL()
        await Self.main(SendmailCommand.translate(CommandLine.arguments))
    }
}
