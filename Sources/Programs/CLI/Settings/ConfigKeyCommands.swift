// ConfigKeyCommands.swift - posthouse config get, set, unset and add.
//
// Order     1 Fetch the newest version's text. 2 Change that text here. 3 Store the result, unless
//           a colleague's version has come between. In that case, begin again with that version.

import API
import ArgumentParser
import CommandIO
import Primitives
import Settings
import SettingsFiles

private let keyHelp = ArgumentHelp(
    """
    A setting, such as delivery.expire. Select a repeated table by its first value or by its \
    position, as in route[example.org].via or route[2].via.
    """)

struct ConfigGetCommand: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "get", abstract: "Print the value of a setting, or the values of a table.",
        discussion: """
            Prints the value that the contacted node uses, which may be a default or come from the \
            node's own files. Strings are printed without quotes. Secrets are never printed.
            """)
    @Argument(help: keyHelp) var key: String
    @OptionGroup var server: AdminOptions

    func perform(_ api: APISession) throws(CommandFailure) {
        let key = try SettingKey(argument: self.key)
        var document = try api.client.call(API.effectiveConfig).value
        let all = document.values
        do {
            document.values = try key.select(from: all.map(\.key)).map { all[$0] }
        } catch {
            throw CommandFailure(error)
        }
        if document.values.isEmpty, let preset = key.preset {
            var value = EffectiveConfigDocument.Value()
            value.key = self.key
            value.value = preset
            value.origin = "default"
            document.values = [value]
        }
        document.restart = document.restart.filter(Set(document.values.map(\.key)).contains)
        guard let first = document.values.first, let plain = key.plainText(ofValue: first.value)
        else { throw CommandFailure(.noSuchThing, "\(self.key) is not set") }
        var json = document.json
        if !key.isTable {
            json = [
                "schema": "posthouse.config_value/1", "key": .text(self.key), "value": .text(plain),
                "origin": .text(first.origin),
            ]
        }
        api.terminal.show(json, as: api.output) {
            let rows = document.values.map { StoredNames.assignment($0.key, $0.value) }
            let value = StoredNames.current(value: first.value, of: first.key)
            let lines = key.isTable ? rows : [key.plainText(ofValue: value) ?? plain]
            return Human.lines(lines)
        }
        for name in document.restart {
            api.terminal.tell("note: \(Human.safe(name)) takes effect when the node restarts")
        }
    }
}

struct ConfigSetCommand: CLICommand {
    static let configuration = CommandConfiguration(
        commandName: "set", abstract: "Change one setting for all nodes.",
        discussion: """
            Every node checks the change first. Other settings and comments are preserved. If the \
            setting refers to a file, the cluster stores a copy of that file.
            """)
    @Argument(help: keyHelp) var key: String
    @Argument(
        help: """
            The value: 3d, true, a list such as 10.0.0.0/8,192.168.0.0/16, or any TOML value. \
            With -, the value is read from standard input, which keeps a password out of the \
            shell's history.
            """)
    var value: String
    @OptionGroup var change: ConfigChange

    func perform(_ terminal: Terminal) throws(CommandFailure) {
        let key = try SettingKey(changing: self.key)
        let value = self.value == "-" ? try self.readValue(terminal) : self.value
        let folder = SetupFiles.parent(of: try SetupFiles.absolute("-"))
        try self.change.update(terminal, mayRepeat: !key.isPositional) {
            text throws(CommandFailure) in
            try text.assign(value, to: key, folder: folder)
        }
    }

    private func readValue(_ terminal: Terminal) throws(CommandFailure) -> String {
        var value: String?
        if terminal.isInteractive {
            value = terminal.askSecret("Value of \(self.key): ")
        } else {
            let text = try terminal.settingsText(of: "-")
            let lines = SavedText.entries(of: text, edges: .secret).map(\.text)
            value = lines.joined(separator: "\n")
        }
        guard let value, !value.isEmpty else {
            throw CommandFailure(.badData, "standard input has no value; nothing was stored")
        }
        return value
    }
}

struct ConfigUnsetCommand: CLICommand {
    static let configuration = CommandConfiguration(
        commandName: "unset", abstract: "Reset a setting to its default, or remove a table.",
        discussion: """
            The command asks for confirmation before it removes a whole section, such as all \
            routes.
            """)
    @Argument(help: keyHelp) var key: String
    @OptionGroup var change: ConfigChange

    func perform(_ terminal: Terminal) throws(CommandFailure) {
        let key = try SettingKey(changing: self.key)
        try self.change.update(terminal, asks: key.isWholeSection, mayRepeat: !key.isPositional) {
            text throws(CommandFailure) in
            let before = text.text
            do throws(SettingKey.Fault) {
                try text.unset(key)
            } catch {
                throw CommandFailure(error)
            }
            guard text.text == before else { return }
            terminal.tell("note: the cluster's settings do not have \(self.key)")
            try self.refuseOwnValue(key, terminal)
        }
    }

    /// The operator wants the default, but a node's own file keeps another value in force.
    private func refuseOwnValue(_ key: SettingKey, _ terminal: Terminal) throws(CommandFailure) {
        let values = try self.change.effectiveValues(terminal)
        // A table that the node does not have comes from no file.
        let found = ((try? key.select(from: values.map(\.key))) ?? []).map { values[$0] }
        let own = found.first { $0.origin != "default" && !$0.origin.hasPrefix("cluster version") }
        guard let own else { return }
        throw CommandFailure(
            .configuration,
            "\(Human.safe(StoredNames.current(own.key))) comes from \(Human.safe(own.origin)); "
                + "remove it there and reload the node, or run posthouse config adopt first")
    }
}

struct ConfigAddCommand: CLICommand {
    static let configuration = CommandConfiguration(
        commandName: "add", abstract: "Merge a TOML fragment into the cluster's settings.",
        discussion: """
            The file's keys replace existing values, but lists such as relay.allow are extended. \
            An existing table for the same listener, route or name is updated, and other tables \
            are added. Relative paths are resolved from the file's directory. A fragment that \
            would stop the mail of a served domain without naming that domain needs --force.
            """)
    @Argument(help: "A TOML file, - for standard input, or a list to extend, such as relay.allow.")
    var file: String
    @Argument(help: "The entries to add to the named list, separated by commas.")
    var entries: String?
    @OptionGroup var change: ConfigChange

    /// The lines that `config add KEY ENTRIES` stands for.
    private func lines(adding entries: String) throws(CommandFailure) -> String {
        let key = try SettingKey(changing: self.file)
        // An empty text is valid TOML, so only the first condition can fail.
        guard key.isAdditive, var text = try? SettingsText("") else {
            throw CommandFailure(
                .usage, "\(key.name) is not a list that grows; use posthouse config set")
        }
        try text.assign(entries, to: key, folder: "/")
        return text.text
    }

    func perform(_ terminal: Terminal) throws(CommandFailure) {
        let fragment: String
        if let entries = self.entries {
            fragment = try self.lines(adding: entries)
        } else {
            fragment = try terminal.settingsText(of: self.file)
        }
        let name = self.file == "-" ? "standard input" : self.file
        guard SavedText.entries(of: fragment).contains(where: { !$0.text.hasPrefix("#") }) else {
            throw CommandFailure(.configuration, "\(name) has no setting")
        }
        let folder = SetupFiles.parent(of: try SetupFiles.absolute(self.file))
        let heading = SettingsHeading(in: fragment)
        let review: ConfigChange.Review = { change throws(CommandFailure) in
            guard !self.change.force else { return }
            try Self.refuseStoppedMail(change, by: fragment)
            try self.refuseOverriddenByVariables(change, terminal)
        }
        try self.change.update(terminal, heading: heading, review: review) {
            text throws(CommandFailure) in
            let hadListeners = text.hasListeners
            do throws(SettingsFaults) {
                for note in try text.add(fragment, name: name, folder: folder) {
                    terminal.tell("note: \(note)")
                }
            } catch {
                throw CommandFailure(.configuration, error.description)
            }
            guard text.hasListeners, !hadListeners else { return }
            let own = try self.change.effectiveValues(terminal)
                .filter { $0.key.hasPrefix("listener[") }.map(\.value)
            if own.count == 1, Settings.firstListeners.contains(own[0]) {
                text.keepFirstListener(at: own[0])
            }
        }
    }

    private static func refuseStoppedMail(_ change: ConfigChangeDocument, by fragment: String)
        throws(CommandFailure)
    {
        // The fragment has been merged, so it is valid TOML.
        guard let domain = try? SettingsText(fragment).unnamed(change.stoppedDomains).first else {
            return
        }
        throw CommandFailure(
            .configuration,
            ConfigReport(change).difference
                + "Nothing was stored, because this addition would stop the mail of "
                + "\(Human.safe(domain)). If you intend that, add --force.")
    }

    /// A relay without a settings file writes its files at each start, so nobody can edit them.
    private func refuseOverriddenByVariables(_ change: ConfigChangeDocument, _ terminal: Terminal)
        throws(CommandFailure)
    {
        guard !change.overridden.isEmpty else { return }
        let values = try self.change.effectiveValues(terminal)
        let data = values.first { $0.key == "node.data" }?.value.dropFirst().dropLast() ?? ""
        let folder = SetupFiles.parent(of: SetupFiles.settings(inData: String(data)))
        guard let own = change.overridden.first(where: { $0.setting.contains("(\(folder)/") })
        else { return }
        throw CommandFailure(
            .configuration,
            Human.safe("the variables or options of \(own.node) set \(own.setting), ")
                + "so this addition would have no effect. Nothing was stored. Run posthouse config "
                + "adopt once, and repeat this command")
    }
}

extension ConfigChange {
    /// Each round is won by one operator, so this many can change the settings at the same moment.
    private static let attemptsMax = 20

    /// The values that the contacted node uses.
    fileprivate func effectiveValues(_ terminal: Terminal) throws(CommandFailure)
        -> [EffectiveConfigDocument.Value]
    {
        try APISession(self.server, terminal).client.call(API.effectiveConfig).value.values
    }

    /// Stores the result of changing the newest version's text.
    ///
    /// - Parameter mayRepeat: the change means the same in a colleague's newer version.
    /// - Parameter heading: of the file from which the change comes.
    fileprivate func update(
        _ terminal: Terminal, asks: Bool = false, mayRepeat: Bool = true,
        heading: SettingsHeading? = nil, review: Review? = nil,
        _ edit: (inout SettingsText) throws(CommandFailure) -> Void
    ) throws(CommandFailure) {
        let client = try APISession(self.server, terminal).client
        var present = try client.config()
        var first: SettingsText?
        for attempt in 1...Self.attemptsMax {
            var text = try SettingsText(stored: present.editableText)
            let newest = text
            try edit(&text)
            if let first {
                try Self.refuse(undoing: text.undoneChanges(from: first, to: newest), in: present)
            }
            first = first ?? newest
            // An empty first version would only make the cluster begin to keep settings.
            guard present.version > 0 || !text.text.isEmpty else { return }
            var change = self
            change.yes = self.yes || !asks
            // The node checks a heading only in a request without a base.
            change.base = self.base ?? (heading == nil ? present.version : nil)
            let edited = present.version
            let check: Review = { found throws(CommandFailure) in
                guard found.base == edited else {
                    throw CommandFailure(.tryAgain, "the settings have changed meanwhile")
                }
                try review?(found)
            }
            let lines = (heading?.line(by: "-") ?? "") + text.text
            let stored: ConfigChangeDocument
            do {
                stored = try change.store(lines, name: "cluster settings", review: check, terminal)
            } catch {
                guard error.status == .tryAgain, mayRepeat, self.base == nil,
                    attempt < Self.attemptsMax
                else { throw error }
                let newer = try client.config()
                guard newer.version != present.version else { throw error }
                present = newer
                terminal.tell("note: version \(newer.version) came first; repeating the change")
                continue
            }
            if text.hasMovedComments { terminal.tell(SettingsText.movedCommentsNote) }
            return try Self.checkEffect(of: stored)
        }
    }

    private static func refuse(undoing changes: [String], in newest: ConfigDocument)
        throws(CommandFailure)
    {
        guard !changes.isEmpty else { return }
        let opening =
            "\(newest.by ?? "a colleague") has just stored version \(newest.version). Your "
            + "command would undo or replace these changes:"
        let end = "Nothing was stored. To overwrite them, repeat the command."
        let lines: [String] = [opening] + changes + [end]
        throw CommandFailure(.tryAgain, lines.safeToPrint.joined(separator: "\n"))
    }

    /// A value in a node's own files wins, so the stored change may have no effect there.
    private static func checkEffect(of change: ConfigChangeDocument) throws(CommandFailure) {
        guard change.isStored, let (node, setting) = change.overridden.first else { return }
        throw CommandFailure(
            .degraded,
            Human.safe("stored, but not in force on \(node), whose own file has \(setting); ")
                + "remove the setting there, and reload the node")
    }
}

extension ConfigChangeDocument {
    /// The changed settings that a node's own files override, each with its file and line.
    fileprivate var overridden: [(node: String, setting: String)] {
        func name(_ text: String) -> Substring { text.prefix { $0 != "[" && $0 != " " } }
        let changed = Set(self.changes.map { name($0.key) })
        return self.nodes.flatMap { node in
            node.overrides.filter { changed.contains(name($0)) }.map {
                (node.name, StoredNames.current($0))
            }
        }
    }
}

extension SettingsText {
    fileprivate init(stored text: String) throws(CommandFailure) {
        do { try self.init(text) } catch {
            throw CommandFailure(.badData, "\(error); use the nodes' release")
        }
    }

    fileprivate mutating func assign(_ value: String, to key: SettingKey, folder: String)
        throws(CommandFailure)
    {
        do { try self.set(key, to: value, folder: folder) } catch { throw CommandFailure(error) }
    }
}

extension SettingKey {
    fileprivate init(argument: String) throws(CommandFailure) {
        do { try self.init(argument) } catch { throw CommandFailure(error) }
    }

    fileprivate init(changing argument: String) throws(CommandFailure) {
        try self.init(argument: argument)
        guard self.isOfMachine else { return }
        throw CommandFailure(
            .configuration, "\(self.name) belongs to one machine; \(Self.remedyOfMachine)")
    }
}

extension CommandFailure {
    fileprivate init(_ fault: SettingKey.Fault) {
        let status: ExitStatus =
            switch fault.kind {
            case .unknownKey, .badValue: .configuration
            case .noSuchTable: .noSuchThing
            }
        self.init(status, Human.safe(fault.message))
    }
}
