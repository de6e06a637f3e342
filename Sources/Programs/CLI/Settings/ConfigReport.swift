// ConfigReport.swift - a change of the cluster's settings, and what each node says, for people.

import API
import CommandIO
import Settings

struct ConfigReport {
    /// If a list is wider than this, only the entries that differ are shown.
    private static let wholeListColumns = 100

    private let change: ConfigChangeDocument

    init(_ change: ConfigChangeDocument) { self.change = change }

    var refusing: [String] { self.change.nodes.filter { $0.verdict == "refuses" }.map(\.name) }

    static func sentence(left keys: [String]) -> String {
        "not stored, since they belong in files: \(keys.joined(separator: ", "))"
    }

    var difference: String {
        var lines = self.change.changes.flatMap(Self.lines)
        for adopted in self.change.adopted where adopted.count > 0 {
            let rest = adopted.count - adopted.names.count
            lines.append(
                "+ \(adopted.kind): \(adopted.names.joined(separator: ", "))"
                    + (rest > 0 ? " and \(Human.count(rest)) more" : ""))
            if adopted.kind == "user" {
                lines.append("  before you delete their file, take relay.users out of the settings")
            }
        }
        if !self.change.left.isEmpty { lines.append(Self.sentence(left: self.change.left)) }
        lines += self.change.warnings.map { "warning: \($0)" }
        let restored = self.change.restoredAccess
        let opened = self.change.opensRelaying.filter { !restored.contains($0) }
        lines += opened.map { "this opens relaying: \($0)" }
        lines += restored.map { "this restores access: \($0)" }
        return Human.lines(lines)
    }

    var verdicts: String {
        var lines = self.change.nodes.flatMap { node in
            var lines = ["\(node.name): \(Self.words(for: node.verdict))"]
            lines += node.faults.map { "  \($0)" }
            if !node.restart.isEmpty {
                lines.append("  restart it for: \(node.restart.joined(separator: ", "))")
            }
            lines += node.overrides.map { "  its own file wins: \(StoredNames.current($0))" }
            let differing: [String] = node.differing.map { StoredNames.current($0) }
            return lines + differing.map { "  its file differs, and does not count: \($0)" }
        }
        if self.change.isStored {
            lines.append("version \(self.change.version) is stored")
        } else if self.change.isUnchanged {
            lines.append("unchanged: version \(self.change.version) stays")
        }
        return Human.lines(lines)
    }

    private static func words(for verdict: String) -> String {
        verdict == "unreached"
            ? "not reached; it takes the newest version when it returns" : verdict
    }

    private static func lines(_ change: ConfigChangeDocument.Change) -> [String] {
        let key = StoredNames.current(change.key)
        let file = change.file.map { "  # \($0)" } ?? ""
        guard change.old != change.new else { return ["~ \(key): \(change.note)\(file)"] }
        let restart = (change.needsRestart ? "  (after a restart)" : "") + file
        let whole = [("-", change.old), ("+", change.new)].compactMap { sign, value in
            value.map { "\(sign) \(StoredNames.assignment(key, $0))\(restart)" }
        }
        guard let old = change.old.flatMap(Self.entries),
            let new = change.new.flatMap(Self.entries),
            whole.contains(where: { $0.count > Self.wholeListColumns })
        else { return whole }
        let (before, after) = (Set(old), Set(new))
        let lines =
            old.filter { !after.contains($0) }.map { "- \(key): \"\($0)\"" }
            + new.filter { !before.contains($0) }.map { "+ \(key): \"\($0)\"" }
        return lines.isEmpty ? whole : lines
    }

    /// The entries of a list of strings, without their quotes.
    private static func entries(_ list: String) -> [Substring]? {
        guard list.hasPrefix("[\""), list.hasSuffix("\"]") else { return nil }
        return list.dropFirst(2).dropLast(2).split(separator: "\", \"")
    }
}
