// LegacyState.swift - what the tables replace: its commands, and its move into the tables.
//
// Below `FeatureLevel.tables`, lists such as the suppressed addresses are part of the checkpoint's
// metadata, and have their own commands. This code only replays old logs and reads old backups, and
// must reproduce the state, results and bytes of the releases that wrote them. Do not change it.
//
// The log entry that raises the level moves the lists into tables, as unsaved rows. The next
// checkpoint saves those rows and drops the old sections in one transaction. For example, a node
// that is killed between the raise and that checkpoint starts at level 3, applies the entry again,
// and gets the same rows. An old command that commits after the raise is refused as `outdated`, and
// its sender must repeat it.

package import Primitives
import Tables

/// This state is empty from `FeatureLevel.tables` on.
package struct LegacyState: Sendable {
    package var suppressions = LegacySuppressions()
    package var policies = LegacyPolicies()
    package var webhooks = LegacyWebhooks()
    package var idempotency = LegacyIdempotency()
    package var rules = LegacyRules()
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

extension ClusterRecords {
    package var usesTables: Bool { self.level >= FeatureLevel.tables }

    /// Applies a command that `change` replaces. It may have been under way during the raise.
    package mutating func performLegacy(_ action: Command.Action) -> CommandResult {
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

    package mutating func moveIntoTables() {
        let old = self.legacy
        self.legacy = LegacyState()
        // The users' counts differ between nodes, so they stay behind.
        self.move(
            [SuppressionSettings(old.suppressions.policy)].filter {
                $0.policy != SuppressionPolicy()
            })
        self.move(old.suppressions.entries)
        self.move(old.suppressions.evidence.firstBounces)
        self.move(old.suppressions.evidence.providers)
        self.move(old.policies.rows.map { STSPolicyRow(policy: $0.policy, end: $0.end) })
        self.move(old.webhooks.rows)
        self.move(old.idempotency.rows)
        self.move(old.rules.rows)
    }

    private mutating func move<Row: TableRow>(_ rows: some Sequence<Row>) {
        for row in rows { self.tables.put(row, ignoringLimit: true) }
    }
}
