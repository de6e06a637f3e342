// ConfigGuards.swift - refuses settings that would undo a later change, or stop an older node.
//
// An operator saves `config show` on Monday, a colleague adds a route on Tuesday, and the operator
// applies Monday's file on Wednesday. The file replaces all settings, so the route would be lost.
//
// `config show` therefore prints a heading with the version's number, and `checkHeading` refuses
// the file once the settings differ from that version. Exports and files without a heading can be
// applied at any time.
//
// A second guard, `checkLevel`, refuses settings that an earlier release cannot read until the
// upgrade is finalized, because a node may still run that release or return to it.

import API
import Cluster
import Primitives
import QueueModel
import Settings
import SettingsFiles

extension ConfigService {
    /// A refusal lists at most this many changes, each with at most this many characters a value.
    private static let shownMax = (changes: 20, characters: 200)

    /// An older node refuses these settings when it is asked. But it may be down now, or an
    /// upgraded node may go back to that release, and it would then handle no mail.
    ///
    /// - Parameter known: features that are in use already, and must not block other changes.
    func checkLevel(of features: [SettingsFeature], known: [SettingsFeature]) async throws(APIError)
    {
        let level = await self.node.peekLevel()
        let early = features.filter { $0.since.level > level && !known.contains($0) }
        guard let release = early.map(\.since.rawValue).min() else { return }
        let names = early.map(\.name).joined(separator: ", ")
        throw APIError(
            .badSettings,
            "release 0.\(release - 1).0 would reject \(names), and the upgrade is not finalized; "
                + "run `posthouse cluster finalize` first. Nothing was stored.")
    }

    /// Nodes load a version with empty conditions, so they cannot be the ones that refuse it. The
    /// conditions that are stored already must not block other changes, such as a new certificate.
    static func checkConditions(
        of bundle: SettingsBundle, over present: SettingsBundle?
    ) throws(APIError) {
        let found = bundle.emptyConditions
        guard !found.isEmpty else { return }
        let counts = Dictionary(grouping: found, by: \.name).mapValues(\.count)
        let known = Dictionary(grouping: present?.emptyConditions ?? [], by: \.name)
        let added = found.filter { counts[$0.name, default: 0] > known[$0.name, default: []].count }
        guard !added.isEmpty else { return }
        let faults = SettingsFaults(
            path: "cluster settings", faults: added.prefix(Self.shownMax.changes).map(\.fault))
        throw APIError(.badSettings, "\(faults.description)\nNothing was stored.")
    }

    static func checkNewDomains(of new: Settings, over old: Settings) throws(APIError) {
        guard let refusal = IncomingTrial.refusalOfNewDomains(from: old, to: new) else { return }
        throw APIError(.badSettings, "\(refusal). Nothing was stored.")
    }

    /// Refuses the faults that nodes tolerate in a stored file, unless a version has that file.
    func checkNewFiles(
        in bundle: SettingsBundle, _ warnings: [SettingsFault], _ versions: [SettingsVersion]
    ) throws(APIError) {
        var names = Set(warnings.compactMap(\.storedFile))
        for row in versions.reversed() where !names.isEmpty {
            // A version whose secrets are lost has no files to compare.
            guard let old = try? self.bundle(of: row, needsParts: false) else { continue }
            names = names.filter { name in
                !old.files.values.contains { $0 == bundle.files[name] }
            }
        }
        let faults = warnings.filter { names.contains($0.storedFile ?? "") }
        guard !faults.isEmpty else { return }
        let lines = faults.map { $0.text(in: self.reloader.path) } + ["Nothing was stored."]
        throw APIError(.badSettings, lines.joined(separator: "\n"))
    }

    /// Refuses a file whose heading names an earlier version, if the settings have changed since.
    ///
    /// - Parameter text: the file as it was sent.
    /// - Parameter versions: all stored versions, with the oldest first.
    func checkHeading(of text: String, over present: SettingsBundle, _ versions: [SettingsVersion])
        throws
    {
        guard let heading = SettingsHeading(in: text), let newest = versions.last,
            heading.version < newest.number
        else { return }
        var lines = [
            "this file began as version \(heading.version), but \(newest.by) has stored version "
                + "\(newest.number) since."
        ]
        if let row = versions.first(where: { $0.number == heading.version }) {
            // A heading with a different time comes from another cluster.
            guard heading.names(row) else { return }
            let origin = try self.present(row).bundle
            // A version that records a change of the nodes' files leaves these three as they are.
            let isSame =
                origin.text == present.text && origin.files == present.files
                && origin.comments == present.comments
            guard !isSame else { return }
            lines += Self.lines(from: origin, to: present)
        } else {
            lines.append("The cluster no longer keeps that version; see posthouse config history.")
        }
        lines.append(
            "Nothing was stored. Begin again with posthouse config show or config edit, or copy "
                + "the later changes into the file and add --base \(newest.number)")
        if heading.ageCheck == .copy {
            lines.append("If the file is your master copy, delete its line \"# Version\".")
        }
        throw APIError(.conflict, lines.joined(separator: "\n"))
    }

    private static func lines(from old: SettingsBundle, to new: SettingsBundle) -> [String] {
        var changes = SettingsDifference(from: old, to: new).changes.map { Self.lines(of: $0) }
        if old.comments != new.comments { changes.append(["~ comments: changed"]) }
        let rest = changes.count - Self.shownMax.changes
        let shown = Array(changes.prefix(Self.shownMax.changes).joined())
        return rest > 0 ? shown + ["and \(rest) more"] : shown
    }

    /// A stated `relay.allow` replaces the default, whose loopback entries no difference shows.
    static func lockout(from old: Settings, to new: Settings) -> [String] {
        guard let loopback = IPAddress("127.0.0.1"),
            old.relay.allowed.contains(where: { $0.fixedRange.contains(loopback) }),
            !new.relay.allowed.contains(where: { $0.fixedRange.contains(loopback) })
        else { return [] }
        return [
            "relay.allow no longer includes 127.0.0.1, so programs on a node cannot relay over "
                + "SMTP without signing in. To allow them, run posthouse config add relay.allow "
                + "127.0.0.0/8,::1/128"
        ]
    }

    private static func lines(of change: SettingsDifference.Change) -> [String] {
        let key = StoredNames.current(change.key)
        guard change.old != change.new else { return ["~ \(key): \(change.note)"] }
        return [("-", change.old), ("+", change.new)].compactMap { sign, value in
            value.map { "\(sign) \(StoredNames.assignment(key, Self.shortened(value: $0)))" }
        }
    }

    private static func shortened(value: String) -> String {
        let limit = Self.shownMax.characters
        return value.count > limit ? value.prefix(limit) + "…" : value
    }
}

extension Release {
    /// From this feature level on, no node can run an earlier release.
    fileprivate var level: UInt8 {
        switch self {
        case .v7: 7
        case .v8: 8
        }
    }
}

extension SettingsHeading {
    fileprivate func names(_ row: SettingsVersion) -> Bool {
        self
            == SettingsHeading(version: row.number, time: row.time.rfc3339, ageCheck: self.ageCheck)
    }
}

extension ConfigChangeDocument.Change {
    /// Stands for a version that differs from the one before only in its comments.
    static var comments: Self {
        var change = Self()
        change.key = "comments"
        change.note = "changed"
        return change
    }
}
