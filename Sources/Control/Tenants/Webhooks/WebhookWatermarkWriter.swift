// WebhookWatermarkWriter.swift - saves how far the accounts' webhooks have come, once a second.
//
// Order     the positions of all that are behind a watermark are stored before it, or with it.
//           No position is dropped before that watermark is stored.
// Why       the watermark is where the pass stood a second ago, so an endpoint that answers within
//           that time needs no row.

import Cluster
import MailQueue
import OpenSSL
import Primitives
import Tables

struct WebhookWatermarkWriter {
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

    /// Never iterated.
    private(set) var failing: Set<RowKey> = []
    /// The stamp that this writer has last seen or stored. Nil: all rows must be compared.
    private var stamp: UInt64?
    private var last: (time: Instant, head: EventPosition)?
    private var storedAt: Instant?

    /// What is to be stored now, in this order. Give the result to `stored`.
    mutating func batches(
        _ engine: inout WebhookEngine<AccountWebhook>, over saved: Saved, now: Instant,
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
        for row in all {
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

    /// - Parameter stamp: of the last batch; nil if any may have failed.
    mutating func stored(_ stamp: UInt64?) { self.stamp = stamp }

    /// A former leader's late batch fails here, or makes this one fail; they never mix.
    static func store(_ batches: [Batch], over saved: Saved, _ node: NodeAccess) async -> UInt64? {
        var version = saved.version
        var stamp = UInt64(0)
        for batch in batches {
            stamp = Secrets.randomWord()
            do {
                let action = Command.Action.change(batch.changes(stamp: stamp, over: version))
                _ = try await node.propose(action, timeout: .seconds(2))
                let now = try await node.read { Saved($0.tables, at: $1) }
                guard now.watermark?.stamp == stamp else { return nil }
                version = now.version
            } catch {
                return nil  // the next round compares all rows
            }
        }
        return stamp
    }
}
