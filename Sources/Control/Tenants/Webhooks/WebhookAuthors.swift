// WebhookAuthors.swift - learns from the audit log whether a key knows a webhook's URL or secret.
//
// A webhook's row does not name its author, but each change of the row has one audit entry. Entries
// expire, and a thief can push them out of a full log. The row counts its changes, so a missing
// entry is noticed, and the finding is then `unknown` instead of `clear`.
//
// For example, a webhook has the revision 2, so it was created and then changed twice. If the log
// has only two entries about it, the third may have been the thief's change of the URL.
//
// A `[[webhook]]` gets its URL from the settings. Its row names the versions that may have set the
// URL or a secret, and the audit log tells which keys have stored those versions.
//
// The suspect key answers for all keys that stem from it, including those that have ended. When
// an account leaves a platform, the keys of platforms are the suspects.

import API
package import Cluster
package import Primitives
package import QueueModel
import Tables

package struct WebhookAuthors: Sendable {
    package enum Finding: Sendable { case clear, unknown, suspect }

    private enum Limit {
        /// Entries have the times of different nodes' clocks.
        static let clockMargin = Duration.seconds(600)
        /// A search that is not thorough reads at most this many entries.
        static let quickRows = 100_000
        static let pageRows = 1000
        /// A longer chain of keys that have created each other counts as unknown.
        static let generations = 1000
    }

    private struct Trail: Sendable {
        var entries: UInt64 = 0
        var hasCreation = false
        /// The keys that have set the URL or the secret since the suspect key exists.
        var authors: Set<String> = []
    }

    private var suspects: Set<String> = []
    /// If it is set, the keys of all other platforms are suspects.
    private var trustedPlatform: String?
    /// What has happened before this time is not the suspect key's doing.
    private let start: Int64
    private var trails: [String: Trail] = [:]
    /// The key that has stored each version of the settings.
    private var versionAuthors: [(version: UInt64, keyID: String)] = []
    /// By the id of a key. The creator is "" if no key has created it.
    private var origins: [String: (creator: String, time: WallTime)] = [:]

    /// - Parameter since: when the suspect key was created.
    package init(of hooks: [AccountWebhook], suspect: String, since: WallTime, keys: [APIKey]) {
        self.suspects = [suspect]
        self.start = since.milliseconds - Limit.clockMargin.inMilliseconds
        for hook in hooks { self.trails[hook.id] = Trail() }
        for key in keys { self.origins[key.id] = (key.creatorID ?? "", key.createdAt) }
    }

    /// - Parameter trusted: "" to suspect all platforms.
    package init(of hooks: [AccountWebhook], platformsExcept trusted: String, keys: [APIKey]) {
        self.init(of: hooks, suspect: "", since: WallTime(milliseconds: 0), keys: keys)
        self.suspects = []
        self.trustedPlatform = trusted
        for key in keys { self.note(key: key.id, name: key.name, role: key.role) }
    }

    private mutating func note(key id: String, name: String?, role: String?) {
        guard let trustedPlatform, role == Role.platform.rawValue else { return }
        if name?.lowercased() != trustedPlatform { self.suspects.insert(id) }
    }

    /// - Parameter isThorough: reads the whole log. Otherwise `unknown` has no meaning.
    package mutating func read(from node: NodeAccess, isThorough: Bool) async throws {
        var after: RowKey?
        var count = 0
        repeat {
            let page = try await node.tables.page(
                AuditRow.self, after: after, limit: Limit.pageRows)
            for found in page.rows { self.take(found.row) }
            after = page.next
            count += Limit.pageRows
            let isEarlier = page.rows.last.map { $0.row.time.milliseconds < self.start } ?? false
            if !isThorough, isEarlier || count >= Limit.quickRows { return }
        } while after != nil
    }

    mutating func take(_ row: AuditRow) {
        func fact(_ name: String) -> String? { row.facts.first { $0.name == name }?.value }
        if row.summary == "key created", let id = fact("id") {
            self.origins[id] = (row.keyID, row.time)
            self.note(key: id, name: fact("name"), role: fact("role"))
        }
        if row.summary == "settings changed by an operator",
            let base = fact("base").flatMap({ UInt64($0) })
        {
            self.versionAuthors.append((base + 1, row.keyID))
        }
        // Other entries name a webhook without changing it, such as those of its tests.
        guard row.summary.hasPrefix("webhook"), let id = fact("id") else { return }
        self.trails[id]?.entries += 1
        if row.summary == "webhook created" { self.trails[id]?.hasCreation = true }
        let isRotation = row.summary == "webhook's secret rotated"
        if fact("server") != nil || isRotation, row.time.milliseconds >= self.start {
            self.trails[id]?.authors.insert(row.keyID)
        }
    }

    package func finding(for hook: AccountWebhook) -> Finding {
        if let declaration = hook.declaration {
            let isSuspect = self.versionAuthors.contains {
                declaration.firstVersion <= $0.version && $0.version <= declaration.lastVersion
                    && self.finding(forKey: $0.keyID) == .suspect
            }
            return isSuspect ? .suspect : .clear
        }
        let trail = self.trails[hook.id] ?? Trail()
        let findings = trail.authors.map { self.finding(forKey: $0) }
        if findings.contains(.suspect) { return .suspect }
        // The creation of an older webhook needs no entry.
        let isExcused = !trail.hasCreation && hook.createdAt.milliseconds < self.start
        let isComplete = trail.entries + (isExcused ? 1 : 0) > hook.revision
        return isComplete && !findings.contains(.unknown) ? .clear : .unknown
    }

    package func finding(forKey id: String) -> Finding {
        var id = id
        for _ in 0..<Limit.generations {
            if self.suspects.contains(id) { return .suspect }
            if id.isEmpty { return .clear }
            guard let origin = self.origins[id] else { return .unknown }
            if origin.time.milliseconds < self.start { return .clear }
            id = origin.creator
        }
        return .unknown
    }
}

extension APIKey {
    package var creatorID: String? { Self.id(inAuthor: self.createdBy) }

    /// If a key has made a change, the author has the form `NAME (key ID)`.
    package static func id(inAuthor author: String) -> String? {
        let end = author.suffix(26)
        guard end.hasPrefix("(key "), end.hasSuffix(")") else { return nil }
        return String(end.dropFirst(5).dropLast())
    }
}
