// KeyVersions.swift - shows what a revoked key has changed in the settings.

import API
import CommandIO

struct KeyVersions {
    private static let linesPerVersion = 50

    let id: String
    let versions: [ConfigHistoryDocument.Version]
    let api: APISession

    /// A plain revocation is usually a rotation, so it only mentions the versions.
    func tell(isStolen: Bool) {
        guard !self.versions.isEmpty else { return }
        let terminal = self.api.terminal
        terminal.tell("The key, or a key created with it, has changed the settings.")
        guard isStolen else {
            return terminal.tell("If the key was stolen: posthouse key revoke \(self.id) --hold")
        }
        for version in self.versions {
            terminal.tell(Human.safe("version \(version.version), \(version.time), \(version.by):"))
            for line in self.changes(in: version) { terminal.tell("    " + Human.safe(line)) }
        }
        terminal.tell(
            "These changes are not undone. Remove each key, copy, route or network that you do not "
                + "know with posthouse config edit. For other changes: posthouse audit --by "
                + self.id)
    }

    private func changes(in version: ConfigHistoryDocument.Version) -> [String] {
        var query = ConfigComparison()
        query.version = version.version
        let rest = "see posthouse config diff \(version.version)"
        // A caller that has revoked its own key can no longer read the settings.
        guard let found = try? self.api.client.call(API.configChanges, query: query).value else {
            return ["\(version.summary); \(rest)"]
        }
        var change = ConfigChangeDocument()
        change.changes = found.changes
        let lines = ConfigReport(change).difference.split(separator: "\n").map { String($0) }
        let isWhole = lines.count <= Self.linesPerVersion && found.omitted == 0
        return lines.prefix(Self.linesPerVersion) + (isWhole ? [] : ["and more; \(rest)"])
    }
}
