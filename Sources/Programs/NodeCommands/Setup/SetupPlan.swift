// SetupPlan.swift - what `posthouse setup` will change, from its options and questions.
//
// Rule      a default is added only to a new relay. A stored value changes only if an option
//           states another one, so a second run corrects a mistake and keeps everything else.
// Never     changes anything before `writeFiles`.
// See       SetupPlan+Route, SetupPlan+Machine and SetupPlan+Listeners for the parts.

import API
import CLI
import CommandIO
import DKIM
import NodeAPI
import Primitives
import QueueModel
import Settings
import SettingsFiles

struct SetupPlan {
    /// A change of the cluster's settings.
    enum Edit {
        case set(String, to: String)
        case unset(String)
        /// Tables, as `config add` takes them.
        case add(String)
    }

    let domain: String
    let options: SetupCommand
    let machine: Installation
    let terminal: Terminal

    var hostname: String
    /// `delivery.public_address`, if this run states it.
    var publicAddresses: [String] = []
    /// The route for all mail that will be in use; nil: mail goes to the MX hosts.
    var route: Settings.Route?
    var changesRoute = false
    /// The new route requires TLS only because `setup` has chosen so.
    var freesMovedMail = false
    var edits: [Edit] = []
    /// Lines for the summary about what `edits` do.
    var notes: [String] = []
    /// A secret that was typed, under the name of the file that the settings give it.
    var typedFiles: [String: [UInt8]] = [:]
    /// The cluster keeps no settings, and no other machine can send. Only then we add defaults.
    private(set) var isNew = true

    /// The values that are not defaults.
    private var stated: [CombinedSettings.Value] = []
    /// The version of the cluster's settings that this plan was made for.
    private var version: UInt64?

    var settings: Settings { self.machine.settings }
    var provider: SmartHostPreset? {
        self.options.provider ?? self.route.flatMap { SmartHostPreset(host: $0.via.host) }
    }

    init(_ options: SetupCommand, _ machine: Installation, _ terminal: Terminal)
        throws(CommandFailure)
    {
        self.domain = try KeyName.checkedDomain(options.domain)
        self.options = options
        self.machine = machine
        self.terminal = terminal
        self.hostname = machine.settings.node.hostname
        if machine.hasFile {
            let node = try NodeSettings(machine.file, terminal)
            self.stated = node.combined.values.filter { $0.origin != "default" }
            self.version = node.newest
            let isClosed = self.settings.listeners.allSatisfy(\.isOnLoopback)
            self.isNew = node.version == nil && isClosed
        }
        try self.chooseRoute()
        try self.chooseMachine()
        try self.chooseDelivery()
        try self.chooseListeners()
    }

    var summary: [String] {
        let before = self.settings.node.hostname
        let wasNamed = self.machine.hasFile && Settings.isPublic(hostname: before)
        let old = wasNamed && before != self.hostname ? ", in place of \(before)" : ""
        return [
            "domain     \(self.domain)", "host name  \(self.hostname)\(old)",
            "way out    \(self.route?.viaText ?? "directly to the recipients' MX hosts")",
        ] + self.notes
    }

    // MARK: Choosing.

    var mayAsk: Bool { self.terminal.isInteractive && !self.options.yes }

    /// Nil if nobody can be asked, or the answer is empty.
    func ask(_ question: String) -> String? {
        guard self.mayAsk else { return nil }
        let answer = SavedText.trimmed((self.terminal.ask("\(question): ") ?? "")[...])
        return answer.nilIfEmpty
    }

    /// The values of a table or key that come from settings files.
    func own(_ table: String) -> [CombinedSettings.Value] {
        self.stated.filter { $0.key.hasPrefix(table) && $0.origin.hasPrefix("/") }
    }

    private var origins: SettingOrigins {
        SettingOrigins(
            self.stated.map { (key: $0.key, origin: $0.origin) }, data: self.settings.node.data)
    }

    /// Fails with the name of the file or variable that provides a key or table, if one does.
    func refuseIfInFile(_ name: String) throws(CommandFailure) {
        try self.origins.refuseIfInFile(Self.key(name))
    }

    /// Returns the name by which the commands' part has one of the node's repeated tables.
    ///
    /// - Parameter index: among the tables of all parts, counting from 0.
    func storedTable(_ name: String, at index: Int) throws(CommandFailure) -> String {
        try self.origins.inCommandsPart(Self.key("\(name)[\(index + 1)]")).typed
    }

    private static func key(_ name: String) -> SettingKey {
        // The names are constants.
        guard let key = try? SettingKey(name) else { unreachable("setup names only known keys") }
        return key
    }

    private mutating func chooseDelivery() throws(CommandFailure) {
        let present = self.settings.delivery.postmaster
        var wanted = self.options.postmaster
        if wanted == nil, present.isEmpty, self.isNew {
            // A mailbox may send only as itself, and the relay's reports come from this address.
            let mailbox = self.route?.oauthUser
            let usual = mailbox ?? "postmaster@\(self.domain)"
            wanted = self.ask("Who gets mail about problems [\(usual)]") ?? usual
        }
        if let wanted {
            guard let address = Syntax.mailbox(wanted) else {
                throw CommandFailure(.usage, "the postmaster \(wanted) is no mail address")
            }
            if address != present { try self.change("delivery.postmaster", to: address) }
        }
        // Providers refuse an IPv6 address without records, and few hosts have those at first.
        if self.isNew, self.route == nil, self.settings.delivery.source.isEmpty,
            Self.ownAddresses.contains(where: \.isV4)
        {
            self.propose("delivery.ipv6", "false")
        }
    }

    /// Sets a key that the operator has asked for.
    mutating func change(_ key: String, to value: String) throws(CommandFailure) {
        try self.refuseIfInFile(key)
        let old = self.stated.first { $0.key == key }.map { ", in place of \($0.value)" }
        self.edits.append(.set(key, to: value))
        self.notes.append("sets       \(key) = \(value)\(old ?? "")")
    }

    /// Sets a key unless it is stated.
    mutating func propose(_ key: String, _ value: String) {
        guard !self.stated.contains(where: { $0.key == key }) else { return }
        self.edits.append(.set(key, to: value))
        self.notes.append("sets       \(key) = \(value)")
    }

    // MARK: Writing.

    /// This machine's files, and `typedFiles`.
    func files(adding more: [String: [UInt8]] = [:]) -> FileAccess {
        var files = FileAccess.system
        let known = self.typedFiles.merging(more) { first, _ in first }
        files.read = { path throws(FileAccess.Failure) in
            if let bytes = known[path] { return bytes }
            return try FileAccess.system.read(path)
        }
        return files
    }

    /// Nil if there is nothing to change.
    ///
    /// - Parameter present: the cluster's settings.
    func bundle(over present: ConfigDocument) throws(CommandFailure) -> SettingsBundle? {
        if self.edits.isEmpty { return nil }
        do {
            var text = try SettingsText(
                SettingsText.editable(present.text, written: present.written))
            for edit in self.edits { try self.apply(edit, to: &text, present.version) }
            if self.freesMovedMail {
                let route = "[[route]]\ndomains = [\"*\"]\nmoves_keep_tls = false\n"
                try self.apply(.add(route), to: &text, present.version)
            }
            if text.hasMovedComments { self.terminal.tell(SettingsText.movedCommentsNote) }
            let files = self.files(adding: ["setup": Array(text.text.utf8)])
            return try SettingsBundle.read("setup", files: files).bundle
        } catch let failure as CommandFailure {
            throw failure
        } catch {
            let message = (error as? SettingKey.Fault)?.message ?? "\(error)"
            throw CommandFailure(.configuration, message)
        }
    }

    private func apply(_ edit: Edit, to text: inout SettingsText, _ version: UInt64) throws {
        func key(_ name: String) throws -> SettingKey {
            let key = try SettingKey(name)
            // In another version, the position may belong to another table.
            guard !key.isPositional || version == self.version else {
                throw CommandFailure(.tryAgain, "the settings have changed meanwhile; repeat this")
            }
            return key
        }
        switch edit {
        case .set(let name, let value): try text.set(key(name), to: value, folder: "/")
        case .unset(let name): try text.unset(key(name))
        case .add(let tables): try text.add(tables, name: "setup", folder: "/")
        }
    }
}
