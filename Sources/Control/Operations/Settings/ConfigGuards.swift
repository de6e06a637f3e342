// ConfigGuards.swift - refuses settings that would undo a later change, or stop an older node.
//
// An operator saves `config show` on Monday, a colleague adds a route on Tuesday, and the operator
// applies Monday's file on Wednesday. The file replaces all settings, so the route would be lost.
//
// `config show` therefore prints a heading with the version's number. Suppose that a file began as
// version N, and the newest version is M. `checkAge` refuses the file if a key that changed from N
// to M has another value in the file than in M, or if the file lacks a comment added since N.
//
// Versions that were stored from the same file are excluded, so an operator can edit and apply one
// file repeatedly. The command lists those versions in further heading lines, which are not stored
// (see AppliedFile). Each unbroken series of other versions is compared with the version before
// that series. Only headings that end in a sentence of `SettingsHeading.AgeCheck` are checked, so
// exports and files without a heading can be applied at any time. `config add` makes its own
// comparison in the command.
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

    /// Refuses a file that began as an earlier version, unless it has all changes made since.
    ///
    /// Versions that were stored from the same file do not count. The author of a version makes no
    /// difference, because colleagues who use sudo or the admin token all have the same name.
    ///
    /// - Parameter text: the file as it was sent, with its headings.
    /// - Parameter versions: all stored versions, with the oldest first.
    func checkAge(
        of text: String, _ bundle: SettingsBundle, over present: SettingsBundle,
        _ versions: [SettingsVersion]
    ) throws {
        guard let heading = SettingsHeading(in: text), let ageCheck = heading.ageCheck,
            let oldest = versions.first, let newest = versions.last,
            heading.version < newest.number
        else { return }
        let applied = SettingsHeading.all(in: text).filter { $0.ageCheck == .applied }
        let later = versions.filter { $0.number > heading.version }
        let own = Set(later.filter { row in applied.contains { $0.names(row) } }.map(\.number))
        var origin = versions.first(where: { $0.number == heading.version })
        // A heading with a different time comes from another cluster.
        if let origin, !heading.names(origin) { return }
        if origin == nil, own.contains(oldest.number) {
            // The first versions are no longer kept, which is harmless if all came from this file.
            let numbers = Set(applied.map(\.version))
            let gone: Range<UInt64> = heading.version..<oldest.number
            if gone.allSatisfy({ numbers.contains($0 + 1) }) { origin = oldest }
        }
        var lost = SettingsDifference(from: present, to: bundle).changes
        var lostComments: [String] = []
        if let origin {
            let undone = Set(lost.map(Self.subject))
            let dropped = Set(present.comments).subtracting(bundle.comments)
            lost = []
            for (start, end) in Self.spans(of: later, after: origin, without: own) {
                let before = try self.present(start).bundle
                let after = try self.present(end).bundle
                lost += SettingsDifference(from: before, to: after).changes
                    .filter { undone.contains(Self.subject(of: $0)) }
                let added = dropped.subtracting(before.comments)
                lostComments += after.comments.filter { added.contains($0) }
            }
        }
        let other = later.last(where: { !own.contains($0.number) }) ?? newest
        guard !lost.isEmpty || !lostComments.isEmpty else { return }
        let changes = lost.map(Self.lines) + lostComments.map { ["+ \(Self.shortened(value: $0))"] }
        let rest = changes.count - Self.shownMax.changes
        var lines = [
            "this file began as version \(heading.version), but \(other.by) has stored version "
                + "\(other.number) since. The file would undo or replace these changes:"
        ]
        lines += changes.prefix(Self.shownMax.changes).joined()
        if rest > 0 { lines.append("and \(rest) more") }
        lines.append(
            "Nothing was stored. Copy these changes into the file, or begin again with posthouse "
                + "config edit. To overwrite them, add --base \(newest.number)")
        if ageCheck == .copy {
            lines.append("If the file is your master copy, delete its line \"# Version\".")
        }
        throw APIError(.conflict, lines.joined(separator: "\n"))
    }

    /// Returns, for each unbroken series of other people's versions, the version before the series
    /// and the last version in it.
    private static func spans(
        of later: [SettingsVersion], after origin: SettingsVersion, without own: Set<UInt64>
    ) -> [(SettingsVersion, SettingsVersion)] {
        var spans: [(SettingsVersion, SettingsVersion)] = []
        var previous = origin
        for row in later {
            if !own.contains(row.number) {
                if spans.last?.1.number == previous.number {
                    spans[spans.count - 1].1 = row
                } else {
                    spans.append((previous, row))
                }
            }
            previous = row
        }
        return spans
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

    /// A change of order is reported under either of the two tables, so it counts for their kind.
    private static func subject(of change: SettingsDifference.Change) -> String {
        change.old == nil && change.new == nil
            ? String(change.key.prefix { $0 != "[" }) : change.key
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
        case .v6: 6
        case .v7: 7
        }
    }
}

extension SettingsHeading {
    fileprivate func names(_ row: SettingsVersion) -> Bool {
        guard self.version == row.number else { return false }
        return self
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
