// UnappliedRows.swift - the rows that this node has in its log, and has not applied.
//
// Why       without a leader, a node cannot learn which of its entries are committed. After a
//           restart, that is every entry since its checkpoint.
// Never     tells what will be applied: an entry may be replaced, refused, or a repeat. So this
//           suits only rows for which acting too early does no harm.
// Cost      each entry is read once, and only if it is still unapplied at a `scan`.

import MailQueue
import Primitives
import Raft
import Replication
package import Tables

/// Confined to the node's loop.
struct UnappliedRows {
    private let table: Table
    private let publish: ([TableBatch.Change]) -> Void
    /// In the order of the log.
    private var changes: [(index: UInt64, change: TableBatch.Change)] = []
    private var scanned = LogPosition.zero

    init(of table: Table, _ publish: @escaping ([TableBatch.Change]) -> Void) {
        (self.table, self.publish) = (table, publish)
    }

    mutating func scan(_ log: RaftLog, applied: UInt64) {
        let before = self.changes.map(\.change)
        // A new leader may have replaced entries.
        if !log.matches(self.scanned) { (self.changes, self.scanned) = ([], .zero) }
        self.changes.removeAll { $0.index <= applied }
        let first = max(max(applied, self.scanned.index) + 1, log.firstIndex)
        if first <= log.lastIndex {
            for entry in log.slice(first...log.lastIndex, bytesMax: .max) {
                self.changes += self.changes(in: entry).map { (entry.index, $0) }
            }
        }
        self.scanned = log.last
        if self.changes.map(\.change) != before { self.publish(self.changes.map(\.change)) }
    }

    /// Call after the watches have the applied rows, so that a reader never lacks both.
    mutating func forget(upTo applied: UInt64) {
        guard let first = self.changes.first, first.index <= applied else { return }
        self.changes.removeAll { $0.index <= applied }
        self.publish(self.changes.map(\.change))
    }

    private func changes(in entry: Entry) -> [TableBatch.Change] {
        guard entry.kind == .normal, !entry.data.isEmpty else { return [] }
        do {
            let logged = try LogEntry(index: entry.index, term: entry.term, bytes: entry.data)
            guard case .change(let batch) = logged.command.action else { return [] }
            return batch.changes.filter { $0.table == self.table.id }
        } catch {
            return []  // the node reports it when it comes to apply the entry
        }
    }
}

extension TableService {
    /// Tells the changes of a table that are in this node's log and not applied: at once, when the
    /// leader changes, and otherwise within a second. Call it once, at the start.
    ///
    /// - Parameter onChange: called on the node's loop, with all such changes in their order.
    package func watchUnapplied(
        _ table: Table, onChange: @escaping @Sendable ([TableBatch.Change]) -> Void
    ) {
        self.access.node.onLoop { node in
            node.tables.unapplied.append(UnappliedRows(of: table, onChange))
            node.tables.scanUnapplied()
        }
    }
}
