// CheckCommand.swift - posthouse check config: every fault before a start or reload; see also
// CheckRelayCommand.

import API
import ArgumentParser
import CLI
import CommandIO
import Directories
import Management
import NodeAPI
import Primitives
import Settings
import SettingsFiles
import Tenants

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
            "Check an installation file in a pull request.",
            "check config mail.toml --shared --no-secrets"),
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
            each file. With --shared, it checks installation files or files for posthouse.d \
            together, and needs no node.
            """
    )
    @Argument(help: ArgumentHelp("The files to check with --shared.", valueName: "file"))
    var files: [String] = []
    @Flag(help: "The files have shared settings, and say nothing about a machine.")
    var shared = false
    @Flag(help: "With --shared: secrets, certificates and the users file may be missing.")
    var noSecrets = false
    @Option(help: "The settings file. \(SetupFiles.defaultsText)")
    var config: String?
    @Flag(help: "Check only the local files, as `serve` reads them with the same option.")
    var withoutClusterSettings = false

    private static let declarations: [any DeclaredRows.Type] = [
        AccountService.self, DeclaredKeys.self, WebhookDeclarations.self, DeclaredDomains.self,
        DedicatedPools.self,
    ]

    func validate() throws {
        if self.shared, self.files.isEmpty, self.config == nil {
            throw ValidationError("--shared needs the files to check")
        }
        if !self.shared, self.noSecrets || self.files.count + self.config.asArray.count > 1 {
            throw ValidationError("--no-secrets and several files need --shared")
        }
    }

    func perform(_ terminal: Terminal) throws(CommandFailure) {
        let files = self.files + self.config.asArray
        guard !self.shared else { return try self.checkShared(files, terminal) }
        try self.checkNode(files.first ?? terminal.settingsFile, terminal)
    }

    private func checkShared(_ files: [String], _ terminal: Terminal) throws(CommandFailure) {
        let settings: Settings
        do {
            settings = try SharedFiles.checked(files, needsSecrets: !self.noSecrets)
        } catch {
            terminal.tell(error.description)
            throw CommandFailure(.configuration)
        }
        var portable = settings
        portable.cluster = nil
        let certificates =
            self.noSecrets ? [] : CertificateCheck(portable, now: terminal.wallTime).faults
        try Self.fail(with: certificates.map { $0.text(in: files[0]) }, of: settings, terminal)
        // The other warnings are about the machine.
        for warning in settings.warnings where warning.file != nil {
            terminal.tell(warning.text(in: files[0], note: "warning: "))
        }
        terminal.write("\(files.joined(separator: ", ")): no faults\n")
    }

    /// Adds the faults of the declarations, and ends the command if there is any fault.
    private static func fail(with faults: [String], of settings: Settings, _ terminal: Terminal)
        throws(CommandFailure)
    {
        let all = faults + Declarations.faults(ofFilesIn: settings, kinds: Self.declarations)
        for fault in all { terminal.tell(fault) }
        if !all.isEmpty { throw CommandFailure(.configuration) }
    }

    private func checkNode(_ file: String, _ terminal: Terminal) throws(CommandFailure) {
        let (node, access) = try NodeSettings.forCheck(
            file, withCluster: !self.withoutClusterSettings, terminal)
        let check = ConfigCheck(node.settings, now: terminal.wallTime)
        let certificates = check.certificates
        node.settings.lookups.attach(RemoteTables(config: file))
        let running = AdminClient.running(file)
        let files = FilesCheck(node, running: running)
        let faults =
            access.faults + certificates.faults + self.closingFaults(of: node.combined, in: file)
            + UpgradeCheck.faults(running: running) + files.faults
        try Self.fail(with: faults.map { $0.text(in: file) }, of: node.settings, terminal)
        // Without a node, there is no status that would show the waiting mail.
        let unverified = running == nil ? VerificationCheck.faults(node.settings) : []
        for warning in access.warnings + check.warnings + certificates.warnings + unverified {
            terminal.tell(warning.text(in: file, note: "warning: "))
        }
        for remark in files.remarks { terminal.tell("\(file): \(remark)") }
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
