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
            Prints the value that the contacted node uses, which may be a default or come from a \
            settings file. Strings are printed without quotes. Secrets are never printed.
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
            setting refers to a file, the cluster stores a copy of that file. If a settings file \
            provides the setting, the command names that file and changes nothing.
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
            let origins = try self.change.origins(terminal)
            if key.isShared, key.chosenTable == nil, !key.isTable, !text.has(key) {
                try origins.refuseIfInFile(key)
            }
            try text.assign(value, to: origins.target(key, in: text), folder: folder)
        }
        if key.isAdditive { self.change.noteFile(of: key, terminal) }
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
            let origins = try self.change.origins(terminal)
            let target = try origins.target(key, in: text)
            let before = text.text
            do throws(SettingKey.Fault) {
                try text.unset(target)
            } catch {
                throw CommandFailure(error)
            }
            guard text.text == before else { return }
            try origins.refuseIfInFile(key)
            terminal.tell("note: the cluster's settings do not have \(self.key)")
        }
        if key.chosenTable == nil { self.change.noteFile(of: key, terminal) }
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
            text.replacedDefaults = try self.listsOfMainFile(in: fragment, terminal)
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

    /// The fragment's lists that the main settings file states too.
    private func listsOfMainFile(in fragment: String, _ terminal: Terminal) throws(CommandFailure)
        -> Set<String>
    {
        // The merge reports a fragment that is not TOML.
        let names = (try? SettingsText(fragment).additiveLists) ?? []
        guard !names.isEmpty else { return [] }
        let origins = try self.change.origins(terminal)
        var found: Set<String> = []
        for name in names {
            if origins.isInMainFile(try SettingKey(argument: name)) { found.insert(name) }
        }
        return found
    }

    /// A machine's own keys, such as listeners, replace the stored ones, and nobody can edit a
    /// generated file.
    private func refuseOverriddenByVariables(
        _ change: ConfigChangeDocument, _ terminal: Terminal
    ) throws(CommandFailure) {
        guard !change.overridden.isEmpty else { return }
        let origins = try self.change.origins(terminal)
        guard let own = change.overridden.first(where: { origins.namesGeneratedFile($0.setting) })
        else { return }
        throw CommandFailure(
            .configuration,
            Human.safe("\(own.node) has its own \(origins.namingVariables(own.setting)), ")
                + "so this addition would have no effect. Nothing was stored. Add it to "
                + "POSTHOUSE_SETTINGS, or run posthouse config adopt once and repeat this command")
    }
}

extension SettingOrigins {
    /// Returns the key to change in the stored text. A node's own listeners replace the stored
    /// ones, so the key then refers to a stored listener, and the command reports the override.
    fileprivate func target(_ key: SettingKey, in text: SettingsText) throws(CommandFailure)
        -> SettingKey
    {
        key.section.isShared || !text.has(key.section) ? try self.inCommandsPart(key) : key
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

    fileprivate func origins(_ terminal: Terminal) throws(CommandFailure) -> SettingOrigins {
        try APISession(self.server, terminal).client.settingOrigins()
    }

    /// Says that a file still provides values of a key that has been changed.
    fileprivate func noteFile(of key: SettingKey, _ terminal: Terminal) {
        // The change is stored, so the command has succeeded even if the node does not answer now.
        guard let sentence = try? self.origins(terminal).sentence(about: key) else { return }
        terminal.tell("note: besides the stored settings, \(sentence)")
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
                if error.status == .configuration { throw Self.namingVariables(in: error, client) }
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
            do throws(CommandFailure) {
                return try Self.checkEffect(of: stored)
            } catch {
                throw Self.namingVariables(in: error, client)
            }
        }
    }

    private static func namingVariables(in failure: CommandFailure, _ client: AdminClient)
        -> CommandFailure
    {
        // If the node does not answer, the message keeps the generated file's name.
        guard let origins = try? client.settingOrigins() else { return failure }
        return CommandFailure(failure.status, origins.namingVariables(failure.message))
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

    /// A machine's own key, such as a listener, replaces the stored value on that node.
    private static func checkEffect(of change: ConfigChangeDocument) throws(CommandFailure) {
        guard change.isStored, let (node, setting) = change.overridden.first else { return }
        throw CommandFailure(
            .degraded,
            Human.safe("stored, but not in force on \(node), which has its own \(setting); ")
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
    init(_ fault: SettingKey.Fault) {
        let status: ExitStatus =
            switch fault.kind {
            case .unknownKey, .badValue: .configuration
            case .noSuchTable: .noSuchThing
            }
        self.init(status, Human.safe(fault.message))
    }
}
