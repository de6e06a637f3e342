// LegacyState.swift - what the tables replace: its commands, and its move into the tables.
//
// Gives     below `FeatureLevel.tables`, the state, results and bytes of release 0.2.0.
// Order     the entry that raises the level moves everything, as unsaved rows. One checkpoint then
//           saves those rows together with metadata that lacks the old sections. A node that is
//           killed before that replays the entry.
// Never     changed: this folder goes when a release drops level 3, but for reading old backups.

package import Primitives
import Tables

/// Empty from `FeatureLevel.tables` on.
package struct LegacyState: Sendable {
    package internal(set) var suppressions = LegacySuppressions()
    var policies = LegacyPolicies()
    var webhooks = LegacyWebhooks()
    var idempotency = LegacyIdempotency()
    var rules = LegacyRules()
    var users = LegacyUserCounts()

    package init() {}

    /// The part that the header of a backup has.
    package var inBackup: LegacyState {
        var part = LegacyState()
        (part.policies, part.suppressions) = (self.policies, self.suppressions)
        return part
    }

    package func encodeForBackup(into writer: inout ByteWriter) {
        self.policies.encode(into: &writer)
        self.suppressions.encode(into: &writer)
    }

    package init(fromBackup reader: inout ByteReader) throws(CodecError) {
        try self.policies.restore(from: &reader)
        // Earlier backups end here.
        if reader.remaining > 0 { self.suppressions = try LegacySuppressions(from: &reader) }
    }
}

extension MailQueue {
    package var usesTables: Bool { self.level >= FeatureLevel.tables }

    /// One of the commands that `change` replaces. It may have been under way during the raise.
    mutating func performLegacy(_ action: Command.Action) -> CommandResult {
        guard !self.usesTables else { return .refused(.outdated) }
        let (now, index) = (self.time, self.applied)
        return switch action {
        case .setRule(let rule): self.legacy.rules.set(rule, index: index, at: now)
        case .cancelRule(let id): self.legacy.rules.cancel(id, at: now)
        case .suppress(let change): self.legacy.suppressions.apply(change, at: now)
        case .moveWebhook(let webhook): self.legacy.webhooks.move(webhook, at: now)
        case .storePolicy(let policy): self.legacy.policies.store(policy, at: now)
        case _: unreachable("only these commands are replaced")
        }
    }

    mutating func moveIntoTables() {
        let old = self.legacy
        self.legacy = LegacyState()
        // The users' counts differ between nodes, so they stay behind.
        self.move(
            [SuppressionSettings(old.suppressions.policy)].filter {
                $0.policy != SuppressionPolicy()
            })
        self.move(old.suppressions.entries)
        self.move(old.suppressions.evidence.firstBounces)
        self.move(old.suppressions.evidence.sites)
        self.move(old.policies.rows.map { STSPolicyRow(policy: $0.policy, end: $0.end) })
        self.move(old.webhooks.rows)
        self.move(old.idempotency.rows)
        self.move(old.rules.rows)
    }

    private mutating func move<Row: TableRow>(_ rows: some Sequence<Row>) {
        for row in rows { self.tables.put(row, ignoringLimit: true) }
    }
}
