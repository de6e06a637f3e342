// KeyUses.swift - records when each API key was last used.
//
// Operators want to see which keys are still in use, but a replicated write for every request would
// be too expensive. A node therefore notes the time in memory once a key's secret is verified, over
// HTTP or by SMTP AUTH, and ignores further uses for 5 minutes. A background task stores the noted
// times in batches, and retries after a failure. It never delays or fails a request. A crash loses
// the times that are not stored yet.
//
// For example, if a key is used on one node at 10:00, 10:02 and 10:06, the node stores 10:00 and
// then 10:06.
//
// The times have a separate table, because a change that a key requests is committed only while the
// key's own row is unchanged (see KeyedChanges).
//
// See       Docs/Internals/Access.md#last-use.

import Cluster
import MailQueue
import Networking
package import Primitives
import QueueModel
import Synchronization
import Tables

package final class KeyUses: Sendable {
    private static let precision = Duration.seconds(300)
    /// The task pauses this long between two batches, and after a failure.
    private static let pause = Duration.seconds(2)
    private static let batchRows = 250

    private struct State {
        var noted: [String: WallTime] = [:]
        /// The ids whose noted time is not stored yet.
        var owed: Set<String> = []
        var isStoring = false
    }

    private let node: NodeAccess
    private let stored: TableWatch<KeyUse>
    private let state = Mutex(State())

    init(_ node: NodeAccess) {
        self.node = node
        self.stored = node.tables.watch(KeyUse.self)
    }

    package subscript(id: String) -> WallTime? {
        [self.state.withLock { $0.noted[id] }, self.stored.rows?[RowKey(id)]?.time]
            .compactMap(\.self).max()
    }

    /// Records a use. Call this method only after the key's secret is verified.
    package func note(_ id: String) {
        let now = SystemClock.wallTime()
        let mustBegin = self.state.withLock { state in
            if let last = state.noted[id], now - last < Self.precision { return false }
            if state.noted.count >= APIKey.table.rowsMax {
                state = State(isStoring: state.isStoring)
            }
            state.noted[id] = now
            state.owed.insert(id)
            defer { state.isStoring = true }
            return !state.isStoring
        }
        if mustBegin { Task { await self.storeAll() } }
    }

    private func storeAll() async {
        while case let uses = self.takeOwed(), !uses.isEmpty {
            do {
                try await self.store(uses)
            } catch {
                // There is no quorum, which the status reports.
                self.state.withLock { $0.owed.formUnion(uses.map(\.id)) }
            }
            await Periodic.wait(Self.pause)
        }
    }

    private func takeOwed() -> [KeyUse] {
        self.state.withLock { state in
            let ids = state.owed.prefix(Self.batchRows).sorted()
            state.owed.subtract(ids)
            let uses = ids.compactMap { id in state.noted[id].map { KeyUse(id: id, time: $0) } }
            state.isStoring = !uses.isEmpty
            return uses
        }
    }

    private func store(_ uses: [KeyUse]) async throws(NodeError) {
        let (keys, excess) = try await self.node.read { queue, now in
            (
                queue.records.tables.rows(APIKey.self, at: now),
                queue.records.tables.count(of: KeyUse.table)
                    - queue.records.tables.count(of: APIKey.table)
            )
        }
        var batch = TableBatch()
        if excess >= Self.batchRows {
            let orphans = (self.stored.rows?.all() ?? []).filter { keys[$0.key] == nil }
            for use in orphans.prefix(Self.batchRows) { batch.delete(KeyUse.self, use.key) }
        }
        for use in uses { batch.put(KeyUse(id: use.id, time: self[use.id] ?? use.time)) }
        try await self.node.tables.commit(batch)
    }
}
