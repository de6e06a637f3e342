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
    @Option(help: "The settings file. \(SetupFiles.defaultsText)")
    var config: String?
    @Flag(help: "Check only the local files, as `serve` reads them with the same option.")
    var withoutClusterSettings = false

    func perform(_ terminal: Terminal) throws(CommandFailure) {
        let file = self.config ?? terminal.settingsFile
        let (node, access) = try NodeSettings.forCheck(
            file, withCluster: !self.withoutClusterSettings, terminal)
        let check = ConfigCheck(node.settings, now: terminal.wallTime)
        let certificates = check.certificates
        node.settings.lookups.attach(RemoteTables(config: file))
        let running = AdminClient.running(file)
        let faults =
            access.faults + certificates.faults + self.closingFaults(of: node.combined, in: file)
            + UpgradeCheck.faults(running: running)
        for fault in faults { terminal.tell(fault.text(in: file)) }
        if !faults.isEmpty { throw CommandFailure(.configuration) }
        // Without a node, there is no status that would show the waiting mail.
        let unverified = running == nil ? VerificationCheck.faults(node.settings) : []
        for warning in access.warnings + check.warnings + certificates.warnings + unverified {
            terminal.tell(warning.text(in: file, note: "warning: "))
        }
        for text in node.narrowingNotes { terminal.tell("\(file): warning: \(text)") }
        if !node.differing.isEmpty {
            terminal.tell(
                "\(file): warning: the cluster's settings apply where the files differ in "
                    + "\(node.differing.joined(separator: ", ")); copy the newer files to this "
                    + "node, or run posthouse config submit to make these files count")
        }
        for note in node.combined.overrides {
            terminal.tell("\(note.place): note: \(note.key) replaces the cluster's")
        }
        let under = node.version.map { ", over version \($0) of the cluster's settings" } ?? ""
        terminal.write("\(file): no faults\(under)\n")
    }

    /// A reload refuses files that would close the stored listeners of the running node.
    private func closingFaults(of combined: CombinedSettings, in file: String) -> [SettingsFault] {
        guard !combined.overrides.isEmpty else { return [] }
        // Without a running node, the next step is a start, which refuses no override.
        let running = try? AdminClient.running(file)?.call(API.effectiveConfig).value
        let stored = (running?.values ?? []).filter {
            $0.key.hasPrefix("listener[") && $0.key.hasSuffix(".address")
                && $0.origin.hasPrefix("cluster version")
        }
        return combined.faults(
            closingListeners: stored.map { String($0.value.dropFirst().dropLast()) })
    }
}
