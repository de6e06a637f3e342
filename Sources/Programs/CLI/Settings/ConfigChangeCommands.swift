// ConfigChangeCommands.swift - posthouse config apply, rollback, submit and adopt.
//
// Order     the nodes check; the difference is shown; the operator agrees; the version is stored,
//           unless another was stored since the check.
// Ends      0 stored, unchanged or dry run; 10 stored, but a node refuses it; 75 another change
//           came between; 77 not agreed; 78 the settings have a fault.

import API
import ArgumentParser
import CommandIO
import Primitives
import Settings
import SettingsFiles

struct ConfigApplyCommand: CLICommand {
    static let configuration = CommandConfiguration(
        commandName: "apply",
        abstract: "Replace the cluster's settings with the contents of a file.",
        discussion: """
            The cluster also stores the files that the settings refer to. Relative paths are \
            resolved from the directory of the settings file. Settings that are specific to one \
            machine are omitted. If the file is a node's own settings file, its posthouse.d \
            directory is included. No new version is created if nothing has changed. A file that \
            came from `config show` is rejected if the settings have changed since, unless you \
            add --base or delete the file's first line.
            """)
    @Argument(help: "The settings file, or - for standard input.")
    var file: String
    @OptionGroup var change: ConfigChange

    func perform(_ terminal: Terminal) throws(CommandFailure) {
        // Standard input and pipes can be read only once.
        let bytes = try terminal.settingsBytes(of: self.file)
        var files = FileAccess.system
        files.read = { [file = self.file] path throws(FileAccess.Failure) in
            path == file ? bytes : try FileAccess.system.read(path)
        }
        let draft: SettingsBundle.Draft
        do {
            draft = try SettingsBundle.read(self.file, files: files)
        } catch {
            terminal.tell(error.description)
            throw CommandFailure(.configuration)
        }
        if draft.paths.count > 1 { terminal.tell("read: \(draft.paths.joined(separator: ", "))") }
        if !draft.left.isEmpty { terminal.tell(ConfigReport.sentence(left: draft.left)) }
        try self.change.refuseEmpty(draft.bundle, name: self.file)
        let text = SavedText.readLeniently(bytes)
        try self.change.upload(
            draft.bundle, written: text, folder: SetupFiles.parent(of: self.file), terminal)
    }
}

struct ConfigRollbackCommand: CLICommand {
    static let configuration = CommandConfiguration(
        commandName: "rollback",
        abstract: "Restore the settings that the commands had in an earlier version.",
        discussion: """
            Settings from the nodes' files stay as they are; revert those files instead. The files \
            and secrets that the commands have stored are restored too. A certificate or secret \
            file that was renewed since keeps its newer content, unless you add --force, or the \
            rollback undoes only that renewal. The cluster's users and DKIM keys do not change. \
            Accounts, API keys, domains and webhooks change only if the settings declare them. \
            The command names each removed key, user or network that would come back, and asks.
            """)
    @Argument(help: "A version from `config history`.")
    var version: UInt64
    @Flag(help: "With --yes, also agree that removed keys, users and networks come back.")
    var restoreAccess = false
    @OptionGroup var change: ConfigChange

    func perform(_ terminal: Terminal) throws(CommandFailure) {
        var request = ConfigRollbackRequest()
        request.version = self.version
        try self.change.run(terminal) { client, options throws(CommandFailure) in
            if request.restoresAccess == true, self.change.yes, !self.restoreAccess {
                throw CommandFailure(
                    .notPermitted, "nothing stored; add --restore-access to restore this access")
            }
            request.options = options
            let answer = try client.call(API.rollbackConfig, body: request)
            // The second request agrees only if the dry run has shown something to agree to.
            if !answer.value.restoredAccess.isEmpty { request.restoresAccess = true }
            return answer
        }
    }
}

struct ConfigSubmitCommand: CLICommand {
    static let configuration = CommandConfiguration(
        commandName: "submit",
        abstract: "Make a node the source, whose files apply on all nodes.",
        discussion: """
            The node's files replace all settings and DKIM keys that files have provided. Use this \
            command if the status says that a node's files differ from the cluster's settings, and \
            the files are right. When most voters have the same files, the majority decides again.
            """)
    @OptionGroup var change: ConfigChange

    func perform(_ terminal: Terminal) throws(CommandFailure) {
        try self.change.run(terminal) { client, options throws(CommandFailure) in
            var (client, request) = (client, ConfigSubmitRequest())
            // The node may have to read and seal 10,000 keys.
            client.silenceMax = .seconds(600)
            request.options = options
            return try client.call(API.submitConfig, body: request)
        }
    }
}

struct ConfigAdoptCommand: CLICommand {
    static let configuration = CommandConfiguration(
        commandName: "adopt",
        abstract: "Hand the settings, users and DKIM keys of the files over to the commands.",
        discussion: """
            You can then change them with commands such as `config set`, and all nodes ignore the \
            adopted lines in their files. The files are not modified. If the command fails, run it \
            again.
            """)
    @Flag(help: "Adopt users and keys again if their secrets were lost with the seal key.")
    var again = false
    @OptionGroup var change: ConfigChange

    func perform(_ terminal: Terminal) throws(CommandFailure) {
        try self.change.run(terminal) { client, options throws(CommandFailure) in
            var (client, request) = (client, ConfigAdoptRequest())
            // The node may have to read and seal 10,000 keys.
            client.silenceMax = .seconds(600)
            (request.again, request.options) = (self.again ? true : nil, options)
            let answer = try client.call(API.adoptConfig, body: request)
            let keys = answer.value.changes.map(\.key)
            if options.dryRun == true, keys.contains(where: { $0.hasSuffix(".certificate") }) {
                terminal.tell(
                    "note: nodes will use the cluster's copy of each certificate; after a renewal, "
                        + "run posthouse config refresh")
            }
            // The adoption stands in any case, and `config refresh` can ask for the paths.
            UploadedFiles(terminal).add((try? Self.newFiles(in: answer.value, client)) ?? [])
            return answer
        }
    }

    /// The certificates and secrets that the node's own files have brought.
    private static func newFiles(in change: ConfigChangeDocument, _ client: AdminClient)
        throws(CommandFailure) -> [String]
    {
        func files(_ version: UInt64) throws(CommandFailure) -> [String] {
            if version == 0 { return [] }
            let text = try client.config(version: version).text
            return try SettingsBundle(text: text).fileNames(onlyCredentials: true)
        }
        guard change.version != change.base else { return [] }
        let before = try files(change.base)
        return try files(change.version).filter { !before.contains($0) }
    }
}

/// The options and the course that all changes of the settings share.
struct ConfigChange: ParsableArguments {
    typealias Call = (AdminClient, ConfigChangeOptions) throws(CommandFailure) -> Answer<
        ConfigChangeDocument
    >

    /// Can refuse a change after its dry run.
    typealias Review = (ConfigChangeDocument) throws(CommandFailure) -> Void

    @OptionGroup var server: AdminOptions
    @Flag(help: "Show the changes and the result of each node's check, but store nothing.")
    var dryRun = false
    @Flag(help: "Do not ask for confirmation.")
    var yes = false
    @Flag(
        help: """
            Store the settings even if they stop mail, or if some nodes reject them. Those nodes \
            keep their previous settings, or stop handling mail if they have none.
            """)
    var force = false
    @Option(
        help: ArgumentHelp("Fail unless this version is still the newest.", valueName: "version"))
    var base: UInt64?

    @discardableResult
    func run(
        _ terminal: Terminal, needsPreview: Bool = true, _ call: Call
    ) throws(CommandFailure) -> ConfigChangeDocument {
        let api = APISession(self.server, terminal)
        let client = try api.client
        var options = ConfigChangeOptions()
        options.base = self.base
        options.force = self.force ? true : nil
        // Without a question, the one request that stores the change can also describe it.
        options.dryRun = self.dryRun || !self.yes || needsPreview ? true : nil
        var stored = try call(client, options)
        let checked = stored.value
        let preview = ConfigReport(checked)
        if self.dryRun || checked.isUnchanged {
            api.show(stored) { _ in preview.difference + preview.verdicts }
            if self.dryRun, !checked.isUnchanged { terminal.tell("dry run: nothing stored") }
            return checked
        }
        self.tell(preview.difference + (self.yes ? "" : preview.verdicts), terminal)
        if !self.yes {
            var warning = checked.opensRelaying.isEmpty ? "" : ", and open relaying"
            if !checked.restoredAccess.isEmpty { warning = ", and restore the access above" }
            try terminal.confirm(
                "store this for all nodes\(warning)?", declined: "nothing stored",
                hint: "add --yes to store this")
        }
        if options.dryRun == true {
            (options.dryRun, options.base) = (nil, checked.base)
            stored = try call(client, options)
        }
        let result = ConfigReport(stored.value)
        api.show(stored) { _ in result.verdicts }
        guard result.refusing.isEmpty else {
            let names = Human.safe(result.refusing.joined(separator: ", "))
            throw CommandFailure(
                .degraded,
                "not in force on \(names); correct that, or return with posthouse "
                    + "config rollback")
        }
        return stored.value
    }

    /// With `-o json`, standard output has only the last answer.
    private func tell(_ lines: String, _ terminal: Terminal) {
        guard self.server.output == .json else { return terminal.write(lines) }
        for line in lines.split(separator: "\n") { terminal.tell(String(line)) }
    }
}
