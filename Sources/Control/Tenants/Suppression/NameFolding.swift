// NameFolding.swift - converts the suppression entries of release 0.3.0 to normalized addresses.
//
// One address can have several spellings. For example, Unicode can write "ö" as one character, or
// as "o" with a combining mark. A suppression must apply to all spellings, so an entry is stored
// under a normalized, or folded, address. Entries of release 0.3.0 may have another spelling.
//
// The leader reads all suppression lists and renames those entries.
// One batch deletes the old row and stores the new row, so the address is suppressed at every
// moment. If the lists are long, a marker row records that the work is done. Short lists are simply
// read again after a restart.
//
// See       QueueModel/Tables/Suppression/StoredNames.

import Cluster
import Logging
import MailQueue
import QueueModel
import Synchronization
import Tables

extension SuppressionService {
    /// Call on the leader every few seconds.
    package func foldOldNames() {
        guard !self.skipsFolding.exchange(true, ordering: .relaxed) else { return }
        Task {
            do {
                try await self.foldLists()
            } catch {
                self.node.logger.debug(
                    "the renaming of suppression entries is interrupted; the leader repeats it",
                    metadata: ["error": "\(error)"])
                self.skipsFolding.store(false, ordering: .relaxed)
            }
        }
    }

    private func foldLists() async throws {
        let done = SuppressionSettings.foldingDone
        guard try await self.node.tables.row(SuppressionSettings.self, done.key) == nil else {
            return
        }
        var count = try await self.fold(\Suppression.self)
        count += try await self.fold(\AccountSuppression.entry)
        // Short lists are simply read again after a restart.
        if count > RowScan.rowsMax { try await self.node.tables.commit(TableBatch(put: done)) }
    }

    /// - Returns: how many rows it has read.
    private func fold<Row: TableRow>(_ path: WritableKeyPath<Row, Suppression>) async throws -> Int
    {
        var after: RowKey?
        var count = 0
        repeat {
            let page = try await self.node.tables.page(
                Row.self, after: after, limit: RowScan.rowsMax)
            for old in page.rows {
                let entry = old.row[keyPath: path]
                let name = Suppression.folded(entry.address)
                guard !name.utf8.elementsEqual(entry.address.utf8) else { continue }
                var renamed = entry.renamed(name)
                if entry.listedAt == nil {
                    renamed.listedAt = await self.node.wallTime(of: entry.since)
                }
                var new = old.row
                new[keyPath: path] = renamed
                var batch = TableBatch()
                batch.delete(old)
                batch.put(new, if: entry.replacement, else: .skip)
                // It is refused if the entry has just been removed, or if its list is overfull.
                _ = try await self.node.tables.rewriting.change(batch)
            }
            count += page.rows.count
            after = page.next
        } while after != nil
        return count
    }
}
