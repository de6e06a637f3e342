// Auditing.swift - stores rows of the audit log, with their change or after it.
//
// The audit log is a replicated table. A crash should not separate a change from its audit row, but
// a problem with the audit log must never block a change. A row is stored in one of two ways:
//
// - `change(_:audit:)` adds the row to a batch of table changes, so both are applied or neither is.
//   If the audit table is full, or the row does not fit into the batch, the batch is committed
//   without the row.
// - `record` stores the row separately, and waits at most 2 seconds for the commit. Without a
//   quorum it returns immediately. After a failure it retries in the background, 120 times with
//   pauses of one second.
//
// For example, a new API key is a table row, so it is committed together with its audit row.
// Dropping queued mail is not a change of tables, so its audit row follows separately. In both
// cases, CallAudit.swift also writes a line to the node's own log.
//
// See       Docs/Internals/Access.md#the-audit-log.

import Logging
import MailQueue
import Networking
import Primitives
package import QueueModel
import Storage
import Synchronization
package import Tables

/// The counter begins at a random value, so that two nodes do not create the same row key.
private let auditSerial = Atomic<UInt64>(UInt64.random(in: 0..<1 << 63))

extension NodeAccess {
    /// How long a request waits for its row.
    private static let auditTimeout = Duration.seconds(2)
    /// A row that could not be stored is tried again each second, this many times.
    private static let auditRetries = 120

    /// Builds a row for an action that happens on this node now.
    package func auditRow(
        action: String, summary: String, by: String = "cluster", keyID: String = "",
        client: String = "", facts: [String: String] = [:]
    ) -> AuditRow {
        let counter = auditSerial.add(1, ordering: .relaxed).newValue
        return AuditRow(
            time: SystemClock.wallTime(),
            serial: AuditRow.serialWithOwner(counter: counter),
            node: self.node.identity.node, action: action, summary: summary, by: by, keyID: keyID,
            client: client, facts: facts)
    }

    /// Stores the row, unless it was committed with its change. Without a quorum, this method
    /// returns immediately and retries in the background.
    package func record(_ row: AuditRow) async {
        if await self.store(row) { return }
        Task {
            for _ in 0..<Self.auditRetries {
                await Periodic.wait(.seconds(1))
                if await self.store(row) { return }
            }
            self.logger.warning(
                "an audit entry is not stored", metadata: ["action": "\(row.action)"])
        }
    }

    /// Returns false if another attempt is needed.
    private func store(_ row: AuditRow) async -> Bool {
        let (isNeeded, hasQuorum) = await self.inspect { queue, state in
            let isStored = queue.records.tables.info(in: AuditRow.table, row.key, at: .zero) != nil
            return (!isStored, state.hasQuorum)
        }
        guard isNeeded, hasQuorum else { return !isNeeded }
        var batch = TableBatch()
        batch.put(row, if: .absent, else: .skip)
        do {
            let result = try await self.propose(.change(batch), timeout: Self.auditTimeout)
            if case .tables(.applied) = result { return true } else { return false }
        } catch {
            return false
        }
    }
}

extension TableService {
    /// Proposes the batch and an audit row in one log entry, so both are applied or neither is.
    /// Neither is applied if the row's API key is revoked by then.
    package func change(
        _ batch: TableBatch, audit row: AuditRow
    ) async throws(NodeError) -> TableResult {
        var both = batch
        both.put(row)
        switch try await self.change(both, by: row.keyID) {
        case .applied(let changed): return .applied(changed: changed - 1)
        // A batch that is too large is invalid at its last change, which is the audit row.
        case .full(UInt32(AuditRow.table.id)), .invalid(UInt32(batch.changes.count)):
            return try await self.change(batch, by: row.keyID)
        case let refusal: return refusal
        }
    }

    /// Calls `change(_:audit:)`, and throws unless the batch is applied.
    @discardableResult
    package func commit(_ batch: TableBatch, audit row: AuditRow) async throws(NodeError) -> Int {
        let result = try await self.change(batch, audit: row)
        guard case .applied(let changed) = result else { throw NodeError(result) }
        return Int(changed)
    }

    /// Returns false if another change came first. The caller then reads its rows again.
    package func commitUnlessConflict(_ batch: TableBatch, audit row: AuditRow)
        async throws(NodeError) -> Bool
    {
        switch try await self.change(batch, audit: row) {
        case .applied: return true
        case .conflict: return false
        case let refusal: throw NodeError(refusal)
        }
    }
}
