// CheckCommand.swift - posthouse check config: every fault before a start or reload; see also
// CheckRelayCommand.

import API
import ArgumentParser
import CLI
import CommandIO
import Primitives
import Settings
import SettingsFiles

struct CheckCommand: CommandWithExamples {
    static let configuration = CommandConfiguration(
        commandName: "check",
        abstract: "Test settings, relay rules, routes and DNS records.",
        subcommands: [
            CheckConfigCommand.self, CheckRelayCommand.self, CheckRouteCommand.self,
            CheckSenderCommand.self, CheckNotifyCommand.self,
        ])
    static let examples = [
        CommandExample("Check the settings before a reload.", "check config"),
        CommandExample(
            "Test the connection and authentication for mail to a domain.",
            "check route example.org"),
        CommandExample("Check SPF, DKIM, DMARC and reverse DNS.", "check sender example.com"),
        CommandExample("Send a test notification.", "check notify"),
        CommandExample(
            "Check whether a client may relay.",
            "check relay --from 10.0.0.7 app@example.com ann@example.org"),
    ]
}

struct CheckConfigCommand: CLICommand {
    static let configuration = CommandConfiguration(
        commandName: "config",
        abstract: "Validate a settings file and the files that it refers to.",
        discussion: """
            Prints each error to standard error, with its file, line and remedy. The exit code is \
            78 if there is an error. Valid but risky settings produce warnings. If the cluster \
            stores settings, the files are checked together with the last version that this node \
            has applied. When run as root, the command also checks that the relay's user can read \
            each file.
            """
    )
    @Option(help: "The settings file.")
    var config = SetupFiles.defaultSettings
    @Flag(help: "Check only the local files, as `serve` reads them with the same option.")
    var withoutClusterSettings = false

    func perform(_ terminal: Terminal) throws(CommandFailure) {
        let (layers, version, access) = try NodeSettings.forCheck(
            self.config, withCluster: !self.withoutClusterSettings, terminal)
        let check = ConfigCheck(layers, now: terminal.wallTime)
        let certificates = check.certificates
        layers.settings.lookups.attach(RemoteTables(config: self.config))
        let upgrade = UpgradeCheck(layers.settings, running: AdminClient.running(self.config))
        let faults =
            access.faults + certificates.faults + layers.hidingFaults(where: self.isFromCluster)
            + upgrade.faults
        for fault in faults { terminal.tell(fault.text(in: self.config)) }
        if !faults.isEmpty { throw CommandFailure(.configuration) }
        // Without a node, there is no status that would show the waiting mail.
        let hasNode = AdminClient.running(self.config) != nil
        let unverified = hasNode ? [] : VerificationCheck.faults(layers.settings)
        for warning in access.warnings + check.warnings + certificates.warnings + unverified {
            terminal.tell(warning.text(in: self.config, note: "warning: "))
        }
        for note in layers.overrides {
            terminal.tell("\(note.place): note: \(note.key) replaces the cluster's")
        }
        let under = version.map { ", over version \($0) of the cluster's settings" } ?? ""
        terminal.write("\(self.config): no faults\(under)\n")
    }

    /// Whether the running node uses the cluster's value, so that a reload would refuse to hide it.
    private func isFromCluster(_ setting: String) -> Bool {
        // Without a running node, the next step is a start, which refuses no override.
        let running = try? AdminClient.running(self.config)?.call(API.effectiveConfig).value
        let value = running?.values.first {
            $0.key.prefix { $0 != "[" } == StoredNames.stored(setting)
        }
        return value?.origin.hasPrefix("cluster version") == true
    }
}
