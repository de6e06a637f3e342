// WebhookWatermarkWriter.swift - saves the positions of all webhooks once a second.
//
// A new leader must know up to which event each webhook has been served. Storing every position
// after every request would flood the replicated log. So all webhooks that keep up share one
// position, the "watermark": the point to which the leader had read the history a second ago. Only
// a webhook that is behind the watermark needs its own position, in a `WebhookProgress` row.
//
// For example, 1,000 endpoints respond within a second, and one is down. The writer stores the
// position of the failing webhook, and after that usually only the watermark: one row each second.
//
// A large update takes several batches, and the leader may crash between them. So the positions
// behind a new watermark are stored before that watermark or with it, and no position is deleted
// before the watermark is stored. Each batch is a compare-and-set on the watermark's row. A former
// leader's late batch therefore either fails, or changes the row's random stamp, which makes the
// new leader compare all rows again.

import Cluster
import MailQueue
import OpenSSL
import Primitives
import QueueModel
import Tables

struct WebhookWatermarkWriter {
    /// A batch that is not committed within this time is treated as failed.
    private static let commitTimeout: Duration = .seconds(2)

    static let interval = Duration.seconds(1)
    static let rowsPerBatch = 1000
    /// A new leader reads at most about this many entries again that concerned no webhook.
    private static let idleEntriesMax: UInt64 = 100_000

    /// The tables as this node has applied them.
    struct Saved: Sendable {
        let watermark: WebhookWatermark?
        let version: RowVersion?
        let rows: ResidentRows<WebhookProgress>

        init(_ tables: TableSet, at now: QueueTime) {
            self.watermark = tables.row(WebhookWatermark.self, WebhookWatermark.key, at: now)
            self.version =
                tables.info(in: WebhookWatermark.table, WebhookWatermark.key, at: now)?.version
            self.rows = tables.rows(WebhookProgress.self, at: now)
        }

        var isEmpty: Bool { self.rows.first(1).isEmpty }
    }

    struct Batch: Equatable, Sendable {
        var rows: [WebhookProgress]
        var watermark: EventPosition

        /// - Parameter version: that of the watermark's row, if there is one.
        func changes(stamp: UInt64, over version: RowVersion?) -> TableBatch {
            var batch = TableBatch()
            let watermark = WebhookWatermark(position: self.watermark, stamp: stamp)
            batch.put(watermark, if: version.map { .version($0) } ?? .absent)
            for row in self.rows {
                if row.isEmpty {
                    batch.delete(WebhookProgress.self, row.key)
                } else {
                    batch.put(row)
                }
            }
            return batch
        }
    }

    /// These webhooks of accounts and platforms are failing. Their order is never used.
    private(set) var failing: Set<RowKey> = []
    /// This writer has last seen or stored this stamp. If it is nil, all rows must be compared.
    private var stamp: UInt64?
    private var last: (time: Instant, head: EventPosition)?
    private var storedAt: Instant?

    /// Returns the batches to store now, in order. Report the result of storing them to `stored`.
    mutating func batches(
        _ engine: inout WebhookEngine, over saved: Saved, now: Instant,
        idleInterval: Duration,
        isLast: Bool
    ) -> [Batch] {
        let last = self.last ?? (now, engine.head)
        self.last = last
        guard isLast || now - last.time >= Self.interval else { return [] }
        self.last = (now, engine.head)
        if self.stamp != saved.watermark?.stamp ?? 0 {
            engine.noteAllUnsaved()
            engine.noteUnsaved(saved.rows.all().map(\.key))
            self.stamp = saved.watermark?.stamp ?? 0
        }
        let old = saved.watermark?.position ?? EventPosition(index: 0)
        let new = isLast ? engine.head : last.head
        let all = engine.rows(for: new)
        for row in all where row.key.owner != RowKey("") {
            if row.failingSince == nil {
                self.failing.remove(row.key)
            } else {
                self.failing.insert(row.key)
            }
        }
        let rows = all.filter { row in saved.rows[row.key].map { $0 != row } ?? !row.isEmpty }
        // Also without events, so that the watermark stays within `history.keep`.
        let isOld = self.storedAt.map { now - $0 >= idleInterval } ?? true
        let isDue = old < engine.lastGiven || isOld || new.index > old.index + Self.idleEntriesMax
        guard !rows.isEmpty || isDue && old < new else { return [] }
        self.storedAt = now
        var batches = [Batch]()
        var rest = rows.filter { $0.position != nil }[...]
        var holding = rest.count
        rest += rows.filter { $0.position == nil }
        repeat {
            holding -= Self.rowsPerBatch
            batches.append(
                Batch(
                    rows: Array(rest.prefix(Self.rowsPerBatch)), watermark: holding > 0 ? old : new)
            )
            rest = rest.dropFirst(Self.rowsPerBatch)
        } while !rest.isEmpty
        return batches
    }

    /// - Parameter stamp: the last batch's stamp, or nil if any batch may have failed.
    mutating func stored(_ stamp: UInt64?) { self.stamp = stamp }

    /// A former leader's late batch fails here, or makes this one fail; they never mix.
    static func store(_ batches: [Batch], over saved: Saved, _ node: NodeAccess) async -> UInt64? {
        var version = saved.version
        var stamp = UInt64(0)
        for batch in batches {
            stamp = Secrets.randomWord()
            do {
                let action = Command.Action.change(batch.changes(stamp: stamp, over: version))
                _ = try await node.propose(action, timeout: Self.commitTimeout)
                let now = try await node.read { Saved($0.records.tables, at: $1) }
                guard now.watermark?.stamp == stamp else { return nil }
                version = now.version
            } catch {
                return nil  // the next round compares all rows
            }
        }
        return stamp
    }
}
