// PeerComparison.swift - finds the shared settings in which nodes of 0.6.0 differ from this node.
//
// The first upgraded node has no converted version to compare its files with. A node of 0.6.0 does
// not send its settings, but it checks a candidate version, and names each setting that both the
// candidate and its own files state. Two candidates, which are never stored, reveal enough:
//
// 1. `presenceProbe` states every shared setting. A peer names all that its files provide.
// 2. `valueProbe` has this node's values, marked as adopted. A peer ignores an adopted value, so it
//    names only the settings for which its files have another one.
//
// For example, only this node has a [[route]]. The peer does not name `route` in its first answer,
// so it differs. If it names `route` in both answers, it has other routes.
//
// Never     a secret in a result.
// See       Conversion.swift; Docs/Internals/Secrets.md#upgrade.

import Primitives
package import Settings

package struct PeerComparison: Sendable {
    /// What a peer has said about a candidate that it accepts. An item is "SETTING (FILE:LINE)".
    package struct Answer: Sendable {
        fileprivate let overrides: [String: Substring]
        fileprivate let differing: Set<String>

        package init(overrides: [String], differing: [String]) {
            func setting(_ item: String) -> String {
                StoredNames.current(String(item.prefix { $0 != " " }))
            }
            let places = overrides.map { (setting($0), $0.drop { $0 != " " }) }
            self.overrides = Dictionary(places) { first, _ in first }
            self.differing = Set(differing.map(setting))
        }
    }

    private static let secretName = "upgrade-probe"
    /// One table of each shared repeated section. None of them can match any mail.
    private static let tables = """
        route = [{domains = ["probe.invalid"], via = "discard"}]
        rewrite = [{from = "a@probe.invalid", to = "b@probe.invalid"}]
        alias = [{match = "a@probe.invalid", to = "b@probe.invalid"}]
        copy = [{from = ["a@probe.invalid"], bcc = ["b@probe.invalid"]}]
        tag = [{header = "X-Upgrade-Probe", name = "probe"}]
        filter = [{name = "probe", address = "inet:probe.invalid:9"}]
        tls_override = [{domains = ["probe.invalid"], tls = "encrypt"}]
        provider = [{name = "probe", domains = ["probe.invalid"]}]
        pool = [{name = "probe", addresses = ["192.0.2.1"]}]
        account = [{name = "probe", users = ["a@probe.invalid"]}]
        access = [{to = ["a@probe.invalid"], do = "refuse"}]
        webhook = [{url = "https://probe.invalid/", secret_file = "cluster:\(Self.secretName)"}]

        """

    package let presenceProbe: SettingsBundle
    package let valueProbe: SettingsBundle
    /// The stored settings that this node's files hide. The conversion drops them for all nodes.
    package let dropped: [String]
    /// The settings that this node's files provide.
    private let provided: Set<String>
    /// Those of `provided` that a peer must provide too, or it would use another value.
    private let required: Set<String>
    private let shared: Set<String>
    private let stored: Set<String>

    /// - Parameter present: a version of 0.6.0, or an empty bundle.
    package init(_ inputs: FileParts, over present: SettingsBundle) throws(SettingsFaults) {
        let parts = try present.converted(with: inputs).parts ?? FileParts()
        let open = try OpenParts(SettingsBundle(parts: parts))
        // Users are compared one by one, because some may be adopted.
        let own = WrittenSetting.all(of: open.reading).filter { $0.name != "relay.users" }
        let stored = try present.writtenSettings()
        let secret = Array("whsec_\(String(repeating: "probe000", count: 4))".utf8)
        let content: (String) -> [UInt8]? = { $0 == Self.secretName ? secret : present.files[$0] }
        // A listener may need the ACME settings, and a candidate's would replace the files'.
        let acme = own.filter { $0.name.hasPrefix("acme.") }
        let general = Self.first(of: acme + stored + (try Self.placeholders()))
        let presence = try present.probe(of: general) { content($0) ?? open.content(ofFile: $0) }
        var values = try present.probe(of: Self.first(of: own + general)) {
            content($0) ?? open.content(ofFile: $0)
        }
        let unstated = try presence.sharedMeanings()
        let meanings = try values.sharedMeanings()
        values.adoptedHashes = Set(present.adoptedHashes).union(meanings.values)
            .union(own.map { $0.meaningHash(open.content) }).sorted()
        self.presenceProbe = presence
        self.valueProbe = values
        self.dropped = parts.settings.intersection(stored.map(\.name)).sorted()
        self.provided = Set(own.map(\.name))
        self.required = Set(own.map(\.name)).filter { meanings[$0] != unstated[$0] }
        self.shared = Set(meanings.keys).subtracting(["relay.users"])
        self.stored = Set(stored.map(\.name))
    }

    /// Returns the settings in which a peer differs.
    ///
    /// - Parameter values: its answer to `valueProbe`, or to an adoption of this node's files.
    package func differences(presence: Answer, values: Answer) -> [String] {
        let theirs = self.settings(providedIn: presence)
        let other = theirs.filter { setting in
            guard let place = values.overrides[setting] else {
                return values.differing.contains(setting)
            }
            // A value in override.toml is named even if it is the adopted one.
            return !place.contains("override.toml:") || !self.provided.contains(setting)
        }
        return other.union(self.required.subtracting(theirs)).sorted()
    }

    /// Returns the settings that only the peer's files provide. An adoption does not compare them.
    package func settings(onlyIn presence: Answer) -> [String] {
        self.settings(providedIn: presence).subtracting(self.provided).sorted()
    }

    /// A setting that the leader decided is named only if it differs from the candidate's.
    private func settings(providedIn presence: Answer) -> Set<String> {
        let ofLeader = presence.differing.filter(SettingsBundle.wasDecidedByLeader)
        return ofLeader.subtracting(self.stored).union(presence.overrides.keys)
            .intersection(self.shared)
    }

    private static func first(of settings: [WrittenSetting]) -> [WrittenSetting] {
        var seen: Set<String> = []
        return settings.filter { seen.insert($0.name).inserted }
    }

    /// Every shared key that 0.6.0 knows, with its default, and `tables`.
    private static func placeholders() throws(SettingsFaults) -> [WrittenSetting] {
        var text = Self.tables
        for section in Catalogue.all where !section.isArray {
            for key in section.keys where key.owner == .cluster && key.release == .v6 {
                guard let preset = key.preset else { continue }
                text += "\(section.name).\(key.name) = \(preset)\n"
            }
        }
        return try SettingsBundle(text: text).writtenSettings()
    }
}

extension SettingsBundle {
    fileprivate func probe(
        of settings: [WrittenSetting], _ content: @escaping (String) -> [UInt8]?
    ) throws(SettingsFaults) -> SettingsBundle {
        var bundle = try self.rebuilt(from: settings, adoptedHashes: self.adoptedHashes, content)
        bundle.written = nil
        return bundle
    }

    fileprivate func sharedMeanings() throws(SettingsFaults) -> [String: UInt64] {
        let shared = try self.writtenSettings().filter { $0.owner == .cluster }
        return Dictionary(
            uniqueKeysWithValues: shared.map { ($0.name, $0.meaningHash(self.content)) })
    }
}
