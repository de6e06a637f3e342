// SettingsDifference.swift - what changes between two bundles, and whether it opens relaying.
//
// Takes     two bundles. Spelling, comments and the order of keys are no difference.
// Never     a secret, or a part or hash of one.

import MemoryFiles
import Primitives
package import Settings

package struct SettingsDifference: Hashable, Sendable {
    package struct Change: Hashable, Sendable {
        /// `relay.allow`, `route["*"].via`.
        package var key: String
        /// As TOML; nil: not stated.
        package var old: String?
        package var new: String?
        /// What changed where `old` and `new` look the same.
        package var note = ""
        package var needsRestart = false
        /// The name of a file's part, or nil for the commands' part.
        package var file: String?
    }

    package private(set) var changes: [Change] = []
    /// One sentence for each way in which more clients could relay, or to more domains.
    package private(set) var opensRelaying: [String] = []
    /// One sentence for each network or kind of client that could newly relay or sign in.
    private(set) var newClients: [String] = []

    package var isEmpty: Bool { self.changes.isEmpty }

    /// - Parameter old: nil if the cluster keeps no settings yet.
    package init(from old: SettingsBundle?, to new: SettingsBundle) {
        let old = old ?? SettingsBundle()
        self.compare(Side(commandsOf: old), Side(commandsOf: new))
        let (before, after) = (old.parts ?? FileParts(), new.parts ?? FileParts())
        for name in (after.names + before.names).withoutDuplicates where before[name] != after[name]
        {
            let first = self.changes.count
            let same = before[name].settings(unchangedIn: after[name])
            self.compare(Side(before[name], without: same), Side(after[name], without: same))
            for index in first..<self.changes.count { self.changes[index].file = name }
            if !FilePart.areSame(before[name].included, after[name].included) {
                self.changes.append(
                    Change(key: "alias", note: "an included file changed", file: name))
            }
        }
        let mayOpen = self.changes.contains {
            Self.relayingTables.contains(where: $0.key.hasPrefix)
        }
        // What this release cannot read is left out. Loading the bundle reports it.
        guard mayOpen, let was = try? Self.settingsWithoutRules(old),
            // The same holds for the new settings.
            let now = try? Self.settingsWithoutRules(new)
        else { return }
        self.relaying(was, now)
    }

    /// The tables that `relaying` reads.
    private static let relayingTables = ["relay", "listener", "alias"]

    /// The files may have 200,000 access rules, and `relaying` reads none.
    private static func settingsWithoutRules(_ bundle: SettingsBundle) throws(SettingsFaults)
        -> Settings
    {
        var rest = bundle
        rest.parts = bundle.parts?.removing(["access"])
        return try OpenParts(rest).reading.settings
    }

    /// Only `opensRelaying`, for what counts on one node before and after a change.
    package init(relayingFrom old: Settings, to new: Settings) { self.relaying(old, new) }

    /// The values of one part.
    private struct Side {
        var names: [String] = []
        var values: [String: [ShownValue]] = [:]

        init(commandsOf bundle: SettingsBundle) {
            // What this release cannot read is left out. Loading the bundle reports it.
            guard let reading = bundle.commands else { return }
            self.add(reading, bundle.content)
        }

        init(_ part: FilePart, without settings: Set<String>) {
            let entries = part.entries.filter { !settings.contains($0.setting) }
            let document = PartEntry.document(of: entries, file: nil)
            self.add(Reading([document], mainFile: "", isLayer: true)) { value in
                value.held.flatMap { value.key.content == .file ? part.files[$0] : Array($0.utf8) }
            }
        }

        private mutating func add(_ reading: Reading, _ content: (WrittenValue) -> [UInt8]?) {
            for setting in WrittenSetting.all(of: reading) {
                self.names.append(setting.name)
                self.values[setting.name] = setting.shown(namesWebhooks: true, content)
            }
        }
    }

    private mutating func compare(_ before: Side, _ after: Side) {
        let names = after.names + before.names.filter { after.values[$0] == nil }
        for name in names { self.compare(before.values[name] ?? [], after.values[name] ?? []) }
    }

    /// The values of one setting.
    private mutating func compare(_ old: [ShownValue], _ new: [ShownValue]) {
        let before = Dictionary(old.map { ($0.key, $0) }) { first, _ in first }
        let after = Set(new.map(\.key))
        for value in old where !after.contains(value.key) {
            self.changes.append(
                Change(key: value.key, old: value.text, needsRestart: value.needsRestart))
        }
        for value in new {
            let earlier = before[value.key]
            // A file that has only moved, as into an export, is no change.
            let isSameFile = !value.isSecret && value.content != nil
            if earlier?.content == value.content, isSameFile || earlier?.text == value.text {
                continue
            }
            let note = value.isSecret ? "the secret changed" : "the file changed"
            self.changes.append(
                Change(
                    key: value.key, old: earlier?.text, new: value.text,
                    note: earlier?.text == value.text ? note : "", needsRestart: value.needsRestart)
            )
        }
        let oldOrder = old.filter { after.contains($0.key) }.map(\.table)
        let newOrder = new.filter { before[$0.key] != nil }.map(\.table)
        guard let (second, first) = zip(oldOrder, newOrder).first(where: { $0 != $1 }) else {
            return
        }
        self.changes.append(Change(key: first, note: "now comes before \(second)"))
    }

    // MARK: Relaying

    private mutating func relaying(_ old: Settings, _ new: Settings) {
        self.clients(old, new)
        self.listeners(old, new)
        self.domains(old.relay, new.relay)
        self.aliases(old, new)
        if self.isOther("relay.users", old.relay.users, new.relay.users) {
            self.opensRelaying.append(
                "the users of \(MemoryFile.path(of: new.relay.users)) may sign in")
        }
        if let dovecot = new.relay.dovecot, dovecot != old.relay.dovecot {
            self.admit(["the users of the Dovecot at \(dovecot)"], "may sign in")
        }
    }

    private mutating func aliases(_ old: Settings, _ new: Settings) {
        let known = Set(old.aliases)
        let changed = Set(self.changes.map(\.key))
        let forwarding = new.aliases.filter { alias in
            let file = MemoryFile.path(of: alias.file)
            let hasOtherFile = changed.contains("alias[\"\(file)\"].file")
            return alias.allowsOutside && (!known.contains(alias) || hasOtherFile)
        }
        self.name(
            forwarding.map {
                $0.match.first?.description ?? $0.table ?? MemoryFile.path(of: $0.file)
            },
            "may forward any client's mail to outside domains")
    }

    /// Whether the key now names a file that it did not, or one with another content.
    private func isOther(_ key: String, _ old: String, _ new: String) -> Bool {
        guard !new.isEmpty else { return false }
        return MemoryFile.path(of: old) != MemoryFile.path(of: new)
            || self.changes.contains { $0.key == key }
    }

    private mutating func domains(_ before: Settings.Relay, _ after: Settings.Relay) {
        let domains = Set(before.domains)
        self.name(
            after.domains.filter { !domains.contains($0) }, "will get mail from any client")
        self.name(
            after.domainTables.filter { !before.domainTables.contains($0) }
                .map { "the domains of the table \($0)" }, "will get mail from any client")
    }

    private mutating func clients(_ old: Settings, _ new: Settings) {
        let (before, after) = (old.relay, new.relay)
        self.admit(
            Self.added(after.allowed, to: before.allowed), "may send to anywhere without signing in"
        )
        let isWider =
            !before.clientNames.isEmpty
            && (after.clientNames.isEmpty
                || !Set(after.clientNames).isSubset(of: before.clientNames))
        let isOther = self.isOther("relay.client_ca", before.clientCA, after.clientCA)
        if !after.clientCA.isEmpty, isWider || isOther {
            self.admit(["further client certificates"], "may relay")
        }
        if after.authProxyChecksPasswords, !before.authProxyChecksPasswords {
            self.admit(["users whom Dovecot marks with `proxy`"], "may sign in")
        }
    }

    private mutating func listeners(_ old: Settings, _ new: Settings) {
        for listener in new.listeners {
            let earlier = old.listeners.first { $0.address == listener.address }
            self.admit(
                Self.added(listener.xclientTrusted, to: earlier?.xclientTrusted ?? []),
                "may relay as any client or user at \(listener.address)")
            self.admit(
                Self.added(listener.proxyTrusted, to: earlier?.proxyTrusted ?? []),
                "may claim any client's address at \(listener.address)")
            if listener.allow != nil || earlier?.allow != nil {
                self.admit(
                    Self.added(
                        listener.allowed ?? new.relay.allowed,
                        to: earlier.map { $0.allowed ?? old.relay.allowed } ?? []),
                    "may send to anywhere without signing in at \(listener.address)")
            }
            self.admit(
                Self.added(listener.plainAuthClients, to: earlier?.plainAuthClients ?? []),
                "may sign in without TLS at \(listener.address)")
            if earlier?.offersSignIn == false, listener.offersSignIn {
                self.admit(["users"], "may sign in at \(listener.address)")
            }
            if earlier?.mode == .submission, listener.mode == .relay {
                self.name(new.relay.domains, "will get mail from any client at \(listener.address)")
            }
            let allowed = (earlier?.proxyTrusted ?? []).filter { balancer in
                !listener.proxyProtocol
                    && listener.networks(new.relay).contains {
                        $0.contains(balancer.base) || balancer.contains($0.base)
                    }
            }
            self.admit(
                allowed.map(\.description),
                "may relay, and so may every client behind that balancer at \(listener.address)")
        }
    }

    private static func added(_ new: [AllowedNetwork], to old: [AllowedNetwork]) -> [String] {
        let ranges = new.filter { $0 != .host }.map(\.fixedRange)
        let host = new.contains(.host) && !old.contains(.host) ? ["the node's host"] : []
        return host + Self.added(ranges, to: old.map(\.fixedRange))
    }

    private static func added(_ new: [AddressRange], to old: [AddressRange]) -> [String] {
        var known = PatternIndex<NetworkPattern>()
        for range in old { known.add(NetworkPattern(range), rule: 0) }
        return new.filter { known.first(NetworkPattern($0)) == nil }.map(\.description)
    }

    private mutating func admit(_ clients: [String], _ predicate: String) {
        self.newClients += clients.map { "\($0) \(predicate)" }
        self.name(clients, predicate)
    }

    private mutating func name(_ subjects: [String], _ predicate: String) {
        guard !subjects.isEmpty else { return }
        let more = subjects.count > 5 ? " and \(subjects.count - 5) more" : ""
        self.opensRelaying.append(
            "\(subjects.prefix(5).joined(separator: ", "))\(more) \(predicate)")
    }
}
