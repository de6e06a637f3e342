// KeptDeletion.swift - deletes the kept content of all or some messages.
//
// In `posthouse dev`, a test deletes mail so that the next test starts clean. Everything that would
// change the next test's mail must therefore go too. For example, if the idempotency key
// `invoice-1` survived its message, the next request with that key would get 202 but queue nothing.
// A deleted message also leaves the queue, and deleting all mail empties the suppression lists.

import API
import Cluster
import HTTPServer
import MailQueue
import NodeAPI
import Primitives
import QueueModel
import SMTP
import Tables

extension ContentService {
    private static let batchRows = 1000

    /// Returns the number of deleted messages.
    func clear(_ query: ClearQuery, for call: Call) async throws -> Int {
        if call.rules.isDev { try await self.awaitAcceptedMail() }
        let ids = try await self.select(query, for: call)
        try await self.node.awaitQuorum()
        if call.rules.isDev { try await self.forget(ids, for: call) }
        try await self.node.readBarrier()
        guard let sorted = ids?.sorted() else { return try await self.deleteRows(KeptMessage.self) }
        var count = 0
        for slice in sorted.slices(of: Self.batchRows) {
            var batch = TableBatch()
            for id in slice {
                batch.delete(KeptMessage.self, KeptMessage.key(id))
            }
            count += try await self.node.tables.commit(batch)
        }
        return count
    }

    /// Returns nil if the query selects all mail.
    private func select(_ query: ClearQuery, for call: Call) async throws -> Set<QueueID>? {
        // An unset variable in a script must not delete everything.
        for value in query.filter.values + (query.ids ?? [])
        where value.allSatisfy({ $0.isWhitespace || $0 == "\"" }) {
            throw APIError.invalid("a parameter is empty; to delete all mail, give no parameter")
        }
        var named: Set<QueueID> = []
        for text in (query.ids ?? []).joined(separator: ",").split(separator: ",") {
            guard let id = QueueID(text: String(text)) else {
                throw APIError.invalid("id takes queue ids")
            }
            named.insert(id)
        }
        if query.filter.values.isEmpty { return query.ids == nil ? nil : named }
        var listing = KeptQuery()
        listing.filter = query.filter
        listing.limit = Self.batchRows
        var found: Set<QueueID> = []
        repeat {
            let page = try await self.inTurn(of: call) { try await self.list(listing, for: call) }
            found.formUnion(page.messages.compactMap { QueueID(text: $0.id) })
            listing.after = page.next
        } while listing.after != nil
        return query.ids == nil ? found : found.intersection(named)
    }

    /// Removes what these messages, or all messages, have left in `posthouse dev` besides content.
    private func forget(_ ids: Set<QueueID>?, for call: Call) async throws {
        let name = await call.caller.name
        var filter = QueueFilter()
        if let ids {
            for id in ids.sorted() {
                let isQueued = try await self.node.read { queue, _ in queue.unfinished(id) != nil }
                guard isQueued else { continue }
                filter.id = id
                try await self.messages.history.queue.drop(filter, reason: "cleared", by: name)
            }
        } else {
            try await self.messages.history.queue.drop(filter, reason: "cleared", by: name)
            // A remote caller without an API key may undo only what the mail's links have done.
            let isAdmin = await call.has(.administer)
            try await self.deleteRows(AccountSuppression.self) {
                isAdmin || $0.cause == .unsubscribe
            }
            if isAdmin { try await self.deleteRows(Suppression.self) }
        }
        try await self.deleteRows(AccountIdempotencyRow.self) { ids?.contains($0.queueID) ?? true }
        try await self.deleteRows(OwnedIdempotencyRow.self) {
            ids?.contains($0.stored.queueID) ?? true
        }
    }

    @discardableResult
    private func deleteRows<Row: TableRow>(
        _ type: Row.Type, where isWanted: (Row) -> Bool = { _ in true }
    ) async throws -> Int {
        try await self.node.tables.update(type, pageRows: Self.batchRows) { found, batch in
            if isWanted(found.row) { batch.delete(type, found.row.key) }
        }
    }
}
