// SuppressionService.swift - an operator reads and edits the suppression list.
//
// See       MailQueue/Tables/Suppression.

package import Cluster
import MailPolicy
package import MailQueue
import Networking
package import Primitives
import SMTP
import Tables

/// A part of the suppression list.
package struct SuppressionPage: Sendable {
    package var isOn: Bool
    /// Of the whole list.
    package var total: Int
    package var entries: [Suppression]
    /// The wall time of queue time zero.
    package var queueStart: WallTime
    /// Set if the search has stopped at this address, with fewer entries than were asked for.
    package var searchedTo: String?

    /// When the address was listed, here or by the provider that it was imported from.
    package func since(_ entry: Suppression) -> WallTime {
        entry.listedAt ?? self.queueStart + (entry.since - .zero)
    }
}

/// What an operator wants of the suppression list.
package enum SuppressionEdit: Equatable, Sendable {
    /// An address with a reason and a time of its own, as providers export them.
    package struct Entry: Equatable, Sendable {
        package var address: String
        package var reason: String
        package var since: WallTime?

        package init(address: String, reason: String, since: WallTime?) {
            (self.address, self.reason, self.since) = (address, reason, since)
        }
    }

    case add([String], reason: String)
    case addEntries([Entry])
    case remove([String])
    case removeSince(WallTime)
}

extension OperatorService {
    /// One request looks at no more entries, so that it ends within seconds.
    private static let searchedEntriesMax = 1_000_000

    /// - Parameter only: an address; the page then has its entry or none.
    package func suppressions(
        only: String?, after: String, since: WallTime?, limit: Int
    ) async throws(NodeError) -> SuppressionPage {
        let only = try Self.canonical(only.map { [$0] } ?? []).first
        let start = await self.wallTime(of: .zero)
        var (page, legacy) = try await self.node.read { queue, _ in
            let page = SuppressionPage(
                isOn: queue.suppressionPolicy.isOn, total: queue.suppressionCount, entries: [],
                queueStart: start)
            return (page, queue.usesTables ? nil : queue.legacy.suppressions)
        }
        let isWanted = { [page] (entry: Suppression) in
            since.map { page.since(entry) >= $0 } ?? true
        }
        if let legacy {
            let from = QueueTime.zero + ((since ?? start) - start)
            page.entries =
                only.map { [legacy[$0]].compactMap { $0 }.filter(isWanted) }
                ?? legacy.page(after: after, since: from, limit: limit)
        } else if let only {
            let found = try await self.tables.row(Suppression.self, Suppression.key(only))
            page.entries = [found?.row].compactMap { $0 }.filter(isWanted)
        } else {
            var (next, searched) = (Optional(Suppression.key(after)), 0)
            while let after = next, page.entries.count < limit, page.searchedTo == nil {
                let found = try await self.tables.page(
                    Suppression.self, after: after, limit: since == nil ? limit : RowScan.rowsMax)
                page.entries += found.rows.map(\.row).filter(isWanted).prefix(
                    limit - page.entries.count)
                (next, searched) = (found.next, searched + found.rows.count)
                if next != nil, searched >= Self.searchedEntriesMax, page.entries.count < limit {
                    page.searchedTo = found.rows.last?.row.address
                }
            }
        }
        return page
    }

    /// - Returns: how many entries were added or removed.
    package func edit(_ edit: SuppressionEdit) async throws(NodeError) -> Int {
        try await self.node.awaitQuorum()
        let (level, isOn) = try await self.node.prepareSuppression()
        guard level >= FeatureLevel.suppression else { throw Self.notFinalized }
        switch edit {
        case .add where !isOn, .addEntries where !isOn:
            throw .conflict("suppression is off; set suppression.enabled on all nodes")
        case _ where level < FeatureLevel.tables: return try await self.editLegacy(edit)
        case .add(let addresses, let reason):
            return try await self.add(
                addresses.map { .init(address: $0, reason: reason, since: nil) })
        case .addEntries(let entries): return try await self.add(entries)
        case .remove(let addresses):
            var (suspects, entries) = (TableBatch(), TableBatch())
            for address in try Self.canonical(addresses) {
                suspects.delete(Suspect.self, Suspect.key(address))
                entries.delete(Suppression.self, Suppression.key(address))
            }
            try await self.tables.commit(suspects)
            return try await self.tables.commit(entries)
        case .removeSince(let time):
            let since = await self.queueTime(of: time)
            _ = try await self.tables.deleteEvictable(from: Suspect.table, since: since)
            return try await self.tables.deleteEvictable(from: Suppression.table, since: since)
        }
    }

    private func add(_ entries: [SuppressionEdit.Entry]) async throws(NodeError) -> Int {
        var batch = TableBatch()
        let now = SystemClock.wallTime()
        for (entry, address) in zip(entries, try Self.canonical(entries.map(\.address))) {
            var row = Suppression(address, since: .zero, isAutomatic: false, reason: entry.reason)
            row.listedAt = entry.since ?? now
            batch.suppress(row)
        }
        return try await self.tables.commit(batch)
    }

    static let notFinalized = NodeError.conflict(
        "the upgrade is not finalized; run `posthouse cluster finalize`")

    func queueTime(of time: WallTime) async -> QueueTime {
        QueueTime.zero + (time - (await self.wallTime(of: .zero)))
    }

    static func canonical(_ addresses: [String]) throws(NodeError) -> [String] {
        try addresses.map { text throws(NodeError) in
            guard let address = Path.pastedAddress(text) else { throw .badAddress(text) }
            return address
        }
    }
}
