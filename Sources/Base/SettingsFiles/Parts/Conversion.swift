// Conversion.swift - turns a version of 0.6.0 into a version with parts, keeping what applies.
//
// In 0.6.0, a setting in a node's files replaced the stored setting as a whole. For example, one
// route in a file hid all stored routes. Parts combine instead, so the hidden routes must not be
// carried over. They remain in the history of versions.
//
// The files' value did not apply if it was adopted, unless it was in a file called override.toml.
// It also did not apply if the cluster stored a setting that the leader decided.
//
// See       Docs/Internals/Secrets.md#upgrades-and-restores.

import Primitives
package import Settings

extension SettingsBundle {
    /// The settings that the leader decided, by their beginnings.
    private static let settingsOfLeader = [
        "acme.", "brake.", "notify.", "suppression.", "webhook", "history.keep_content",
        "history.content_size", "delivery.retry", "delivery.expire", "delivery.delay_notice",
        "delivery.connections_per_destination", "delivery.cells", "cluster.forget_after",
        "cluster.copies", "cluster.session_time", "cluster.hold_down", "cluster.clock_drift",
        "cluster.renewal", "cluster.dot_guard",
    ]

    fileprivate static func wasDecidedByLeader(_ setting: String) -> Bool {
        Self.settingsOfLeader.contains(where: setting.hasPrefix)
    }

    /// - Parameter earlier: the last version with parts, if a node of 0.6.0 has stored this one
    ///   after it. What that version has combined with the files stays.
    package func converted(with inputs: FileParts, after earlier: SettingsBundle = SettingsBundle())
        throws(SettingsFaults) -> SettingsBundle
    {
        let stored = try self.writtenSettings()
        let hashes = Set(self.adoptedHashes).subtracting(earlier.adoptedHashes).sorted()
        let ofLeader = stored.map(\.name).filter(Self.wasDecidedByLeader)
        let parts = inputs.removing(
            try inputs.adopted(by: hashes).subtracting(inputs.forced).union(ofLeader))
        let hidden = parts.settings.intersection(stored.map(\.name))
        var bundle = self
        if !hidden.isEmpty {
            let combined = try earlier.writtenSettings().filter { hidden.contains($0.name) }
            bundle = try self.rebuilt(
                from: stored.filter { !hidden.contains($0.name) } + combined,
                adoptedHashes: self.adoptedHashes
            ) { self.files[$0] ?? earlier.files[$0] }
        }
        bundle.parts = try parts.withoutCopiedDefaults()
        bundle.isUpgraded = self.isUpgraded
        return bundle
    }
}

extension FileParts {
    /// `join` of 0.6.0 copied the shared settings of another node into these files.
    static let joinCopies = ["posthouse.d/cluster.toml", "posthouse.d/cluster-routes.toml"]

    /// The names of the settings whose values in these files have been adopted.
    func adopted(by hashes: [UInt64]) throws(SettingsFaults) -> Set<String> {
        guard !hashes.isEmpty else { return [] }
        let open = try OpenParts(SettingsBundle(parts: self))
        let adopted = WrittenSetting.all(of: open.reading).filter {
            $0.isAdopted(by: hashes, open.content)
        }
        return Set(adopted.map(\.name))
    }

    /// The settings that applied even if they were adopted.
    fileprivate var forced: Set<String> {
        FileParts(self.parts.filter { $0.key.hasSuffix("override.toml") }).settings
    }

    fileprivate var originals: FileParts {
        FileParts(self.parts.filter { !Self.joinCopies.contains($0.key) })
    }

    /// `join` also copied defaults. As parts, they would hide a later edit of the main file.
    fileprivate func withoutCopiedDefaults() throws(SettingsFaults) -> FileParts {
        let copied = self.settings.subtracting(self.originals.settings)
        guard !copied.isEmpty else { return self }
        let meanings = try OpenParts(SettingsBundle(parts: self)).meanings
        return self.removing(
            copied.filter { SettingsBundle.wasDecidedByLeader($0) && meanings[$0] == nil })
    }
}
