// WebhookLedger.swift - saves how far the accounts' webhooks have come, about once a second.
//
// Order     the positions of all that are behind a mark are stored before that mark, or with it.
//           No position is dropped before that mark is stored.
// Why       the mark is where the pass stood a second ago, so an endpoint that answers within that
//           time needs no row.

import Cluster
import MailQueue
import OpenSSL
import Primitives
import Tables

struct WebhookLedger {
    static let interval = Duration.seconds(1)
    static let rowsPerBatch = 1000
    /// A new leader reads at most about this many entries again that concerned no webhook.
    private static let idleEntriesMax: UInt64 = 100_000

    /// The tables as this node has applied them.
    struct Saved: Sendable {
        let mark: WebhookMark?
        let version: RowVersion?
        let rows: ResidentRows<WebhookProgress>

        init(_ tables: TableSet, at now: QueueTime) {
            self.mark = tables.row(WebhookMark.self, WebhookMark.key, at: now)
            self.version = tables.info(in: WebhookMark.table, WebhookMark.key, at: now)?.version
            self.rows = tables.rows(WebhookProgress.self, at: now)
        }

        var isEmpty: Bool { self.rows.first(1).isEmpty }
    }

    struct Batch: Equatable, Sendable {
        var rows: [WebhookProgress]
        var mark: EventPosition

        /// - Parameter version: that of the mark's row, if there is one.
        func changes(stamp: UInt64, over version: RowVersion?) -> TableBatch {
            var batch = TableBatch()
            let mark = WebhookMark(position: self.mark, stamp: stamp)
            batch.put(mark, if: version.map { .version($0) } ?? .absent)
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
    /// Of the mark that this ledger has last seen or stored. Nil: all rows must be compared.
    private var stamp: UInt64?
    private var last: (time: Instant, head: EventPosition)?
    private var storedAt: Instant?

    /// What is to be stored now, in this order. Give the result to `stored`.
    mutating func batches(
        _ fanOut: inout WebhookFanOut, over saved: Saved, now: Instant, idleInterval: Duration,
        isLast: Bool
    ) -> [Batch] {
        let last = self.last ?? (now, fanOut.head)
        self.last = last
        guard isLast || now - last.time >= Self.interval else { return [] }
        self.last = (now, fanOut.head)
        if self.stamp != saved.mark?.stamp ?? 0 {
            fanOut.reviewAll()
            fanOut.review(saved.rows.all().map(\.key))
            self.stamp = saved.mark?.stamp ?? 0
        }
        let (old, new) = (
            saved.mark?.position ?? EventPosition(index: 0), isLast ? fanOut.head : last.head
        )
        let all = fanOut.rows(for: new)
        for row in all {
            if row.failingSince == nil {
                self.failing.remove(row.key)
            } else {
                self.failing.insert(row.key)
            }
        }
        let rows = all.filter { row in saved.rows[row.key].map { $0 != row } ?? !row.isEmpty }
        // Also without events, so that the mark stays within `history.keep`.
        let isOld = self.storedAt.map { now - $0 >= idleInterval } ?? true
        let isDue = old < fanOut.lastGiven || isOld || new.index > old.index + Self.idleEntriesMax
        guard !rows.isEmpty || isDue && old < new else { return [] }
        self.storedAt = now
        var (batches, rest) = ([Batch](), rows.filter { $0.position != nil }[...])
        var holding = rest.count
        rest += rows.filter { $0.position == nil }
        repeat {
            holding -= Self.rowsPerBatch
            batches.append(
                Batch(rows: Array(rest.prefix(Self.rowsPerBatch)), mark: holding > 0 ? old : new))
            rest = rest.dropFirst(Self.rowsPerBatch)
        } while !rest.isEmpty
        return batches
    }

    /// - Parameter stamp: of the last batch; nil if any may have failed.
    mutating func stored(_ stamp: UInt64?) { self.stamp = stamp }

    /// A former leader's late batch fails here, or makes this one fail; they never mix.
    static func store(_ batches: [Batch], over saved: Saved, _ node: NodeAccess) async -> UInt64? {
        var (version, stamp) = (saved.version, UInt64(0))
        for batch in batches {
            stamp = Secrets.randomWord()
            do {
                let action = Command.Action.change(batch.changes(stamp: stamp, over: version))
                _ = try await node.propose(action, patience: .seconds(2))
                let now = try await node.read { Saved($0.tables, at: $1) }
                guard now.mark?.stamp == stamp else { return nil }
                version = now.version
            } catch {
                return nil  // the next round compares all rows
            }
        }
        return stamp
    }
}
