// ConfigCommand.swift - posthouse config: shows the settings that the cluster keeps.
//
// See       ConfigChangeCommands for the verbs that change them; Docs/Guides/Configure.md.

import API
package import ArgumentParser
import CommandIO
import Primitives
import Settings
import SettingsFiles

package struct ConfigCommand: ParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "config", abstract: "Show and change the cluster's settings.",
        subcommands: [
            ConfigGetCommand.self, ConfigSetCommand.self, ConfigUnsetCommand.self,
            ConfigAddCommand.self, ConfigEditCommand.self,
            ConfigApplyCommand.self, ConfigShowCommand.self, ConfigHistoryCommand.self,
            ConfigDiffCommand.self, ConfigRollbackCommand.self, ConfigAdoptCommand.self,
            ConfigSubmitCommand.self, ConfigExportCommand.self, ConfigRefreshCommand.self,
        ])
    package init() {}

}

extension ConfigCommand: CommandWithExamples {
    package static let examples = [
        CommandExample("Print one setting.", "config get delivery.expire"),
        CommandExample("Change a setting on all nodes.", "config set delivery.expire 3d"),
        CommandExample("Enter the smart host's new password.", "config set route.password -"),
        CommandExample("Reset a setting to its default.", "config unset delivery.expire"),
        CommandExample("Merge a file with a new route into the settings.", "config add route.toml"),
        CommandExample("Change the settings in your editor.", "config edit"),
        CommandExample("See what a file would change.", "config apply cluster.toml --dry-run"),
        CommandExample(
            "Apply a file to all nodes without confirmation.", "config apply cluster.toml --yes"),
        CommandExample(
            "Store renewed certificates from a certbot hook.",
            "config refresh /etc/letsencrypt/live/mail.example.com"),
        CommandExample("Print the cluster's settings.", "config show"),
        CommandExample("Show where each of a node's values comes from.", "config show --effective"),
        CommandExample("List the versions.", "config history"),
        CommandExample("See what version 4 has changed.", "config diff 4"),
        CommandExample("Restore the settings of version 3.", "config rollback 3"),
        CommandExample("Make this node's files apply on all nodes.", "config submit"),
        CommandExample("Change the files' settings by commands from now on.", "config adopt"),
        CommandExample("Save the settings with their secrets.", "config export /root/settings"),
    ]
}

struct ConfigShowCommand: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "show", abstract: "Print the cluster's settings, without secrets.",
        discussion: """
            Prints the settings that commands have stored. Those from settings files appear only \
            with --effective. You can edit the output and apply it. A value of the form \
            "cluster:NAME" refers to a file or secret that the cluster stores. Leave such a value \
            unchanged to keep that file or secret.
            """)
    @OptionGroup var server: AdminOptions
    @Flag(help: "List each value that the contacted node uses, and where the value comes from.")
    var effective = false
    @Argument(help: "The version of the settings. Defaults to the newest.")
    var version: UInt64?

    func perform(_ api: APISession) throws(CommandFailure) {
        guard !self.effective else { return try self.showEffective(api) }
        var choice = ConfigChoice()
        choice.version = self.version
        let answer = try api.callAndShow(API.showConfig, query: choice) {
            $0.version == 0 ? "" : $0.heading(.copy) + $0.editableText
        }
        if answer.version == 0 { api.terminal.tell(ConfigDocument.absence) }
        guard let sources = try answer.otherSources(api.client) else { return }
        api.terminal.tell(
            "note: further settings come from \(sources); posthouse config show --effective "
                + "shows all"
        )
    }

    private func showEffective(_ api: APISession) throws(CommandFailure) {
        guard self.version == nil else {
            throw CommandFailure(.usage, "--effective shows the present values; give no version")
        }
        let answer = try api.client.call(API.effectiveConfig)
        let restart = Set(answer.value.restart)
        api.show(answer) { document in
            document.values.map { value in
                let line = Human.safe(StoredNames.assignment(value.key, value.value))
                let gap = String(repeating: " ", count: max(2, 60 - line.count))
                let note = restart.contains(value.key) ? "; after a restart" : ""
                return "\(line)\(gap)# \(Human.safe(value.origin))\(note)\n"
            }.joined()
        }
    }
}

struct ConfigHistoryCommand: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "history", abstract: "List the versions of the settings, newest first.")
    @OptionGroup var server: AdminOptions

    func perform(_ api: APISession) throws(CommandFailure) {
        let answer = try api.client.call(API.configHistory)
        if answer.value.versions.isEmpty { api.terminal.tell(ConfigDocument.absence) }
        api.show(answer) { history in
            var table = TextTable([])
                .adding(.right, ["VERSION"])
                .adding(.left, ["TIME (UTC)", "BY", "CHANGE"])
            table.rows = history.versions.map {
                [
                    "\($0.version)", EventLine.time($0.time), Human.safe($0.by),
                    Human.safe($0.summary),
                ]
            }
            return table.rows.isEmpty ? "" : table.text
        }
    }
}

struct ConfigDiffCommand: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "diff", abstract: "Show the changes in a version of the settings.")
    @OptionGroup var server: AdminOptions
    @Argument(help: "The version to show. Defaults to the newest.") var version: UInt64?
    @Option(help: "The version to compare with. Defaults to the previous version.")
    var base: UInt64?

    func perform(_ api: APISession) throws(CommandFailure) {
        var query = ConfigComparison()
        (query.version, query.base) = (self.version, self.base)
        let answer = try api.client.call(API.configChanges, query: query)
        if answer.value.omitted > 0 {
            api.terminal.tell(
                "\(answer.value.omitted) changes are left out; see posthouse config show")
        }
        api.show(answer) { found in
            var change = ConfigChangeDocument()
            (change.changes, change.opensRelaying) = (found.changes, found.opensRelaying)
            return ConfigReport(change).difference
        }
    }
}

struct ConfigExportCommand: CLICommand {
    static let configuration = CommandConfiguration(
        commandName: "export",
        abstract: "Export the settings, including all secrets, to a new directory.",
        discussion: """
            The directory contains cluster.toml and the files that it refers to, ready for `config \
            apply` on any cluster. Only the directory's owner can read it. The export is recorded \
            in the audit log. It does not include the settings that come from settings files.
            """)
    @OptionGroup var server: AdminAddress
    @Argument(help: "The directory to create, which must not exist yet.")
    var folder: String
    @Argument(help: "The version of the settings. Defaults to the newest.")
    var version: UInt64?

    func perform(_ terminal: Terminal) throws(CommandFailure) {
        guard !self.folder.isEmpty, !SetupFiles.exists(self.folder) else {
            throw CommandFailure(.usage, "name a folder that does not exist yet")
        }
        var choice = ConfigChoice()
        choice.version = self.version
        let client = try self.server.client(terminal)
        let document = try client.call(API.exportConfig, body: choice).value
        guard document.version > 0 else {
            throw CommandFailure(.noSuchThing, ConfigDocument.absence)
        }
        if let sources = try document.otherSources(client) {
            let advice = "copy those too, or run posthouse config adopt first"
            guard !document.text.isEmpty else {
                throw CommandFailure(
                    .noSuchThing,
                    "there is nothing to export, because all settings come from \(sources); copy "
                        + "those, or run posthouse config adopt first")
            }
            terminal.tell("note: the export lacks the settings from \(sources); \(advice)")
        }
        let unpacked: (text: String, files: [(name: String, bytes: [UInt8])])
        do {
            let bytes = Base64.decode((document.bundle ?? "").utf8) ?? []
            unpacked = try SettingsBundle(encoded: bytes).unpacked()
        } catch {
            throw CommandFailure(
                .badData, "this release cannot read those settings (\(error)); use the node's")
        }
        try SetupFiles.makeFolder(self.folder, mode: 0o700)
        let main = (
            name: "cluster.toml", bytes: Array((document.heading(nil) + unpacked.text).utf8)
        )
        for (name, bytes) in unpacked.files + [main] {
            let path = "\(self.folder)/\(name)"
            do {
                try AtomicFile.create(path, with: bytes, mode: 0o600, owner: nil)
            } catch {
                throw SetupFiles.failure("write", path, error.code)
            }
        }
        terminal.write("\(self.folder)/\(main.name)\n")
    }
}

extension ConfigDocument {
    fileprivate static let absence =
        "the cluster keeps no settings; store some with posthouse config set or config apply FILE"

    /// Names the files, options and variables that provide further settings, if any do.
    fileprivate func otherSources(_ client: AdminClient) throws(CommandFailure) -> String? {
        guard let files else { return nil }
        let text = files.joined(separator: ", ")
        // The origins take long for large settings, and only a generated file needs them.
        let folder = SetupFiles.parent(of: SetupFiles.settings(inData: "")) + "/"
        let mayBeGenerated = files.contains { $0.dropFirst().contains(folder) }
        return Human.safe(mayBeGenerated ? try client.settingOrigins().namingVariables(text) : text)
    }

    /// The settings with their comments, if the caller may see those.
    var editableText: String { SettingsText.editable(self.text, written: self.written) }

    func heading(_ ageCheck: SettingsHeading.AgeCheck?) -> String {
        SettingsHeading(version: self.version, time: self.time ?? "-", ageCheck: ageCheck)
            .line(by: Human.safe(self.by ?? "-")) + "\n"
    }
}

extension AdminClient {
    /// Returns a version of the cluster's settings, by default the newest.
    func config(version: UInt64? = nil) throws(CommandFailure) -> ConfigDocument {
        var choice = ConfigChoice()
        choice.version = version
        return try self.call(API.showConfig, query: choice).value
    }
}
