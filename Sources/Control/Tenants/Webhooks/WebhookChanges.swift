// WebhookChanges.swift - finds, creates and changes webhooks.
//
// Order     each change is a compare-and-set, and is repeated if another came first.

import API
import Cluster
import Directories
import History
import MailQueue
import Networking
import Primitives
import QueueModel
import Settings
import Tables

extension WebhookService {
    private static let webhookRacesMax = 2 * AccountWebhook.slotsMax
    private static let noSuchWebhook = APIError(.noSuchWebhook, "no webhook has this id")
    private static let tooManyRaces = APIError(
        .conflict, "too many other changes came first; try again")

    /// Returns the webhook with its declared values.
    ///
    /// - Parameter account: nil: any owner's, which takes time in proportion to their number.
    func webhook(_ id: String, of account: String?) async throws -> AccountWebhook {
        let rows = try await self.node.lastKnownRows(AccountWebhook.self)
        let prefix = account.map { RowKey($0) } ?? RowKey()
        let all = rows.all(prefix: prefix)
        guard let hook = all.first(where: { $0.id == id }) else { throw Self.noSuchWebhook }
        return self.declared.resolved(hook)
    }

    /// - Parameter fill: sets what the request has asked for.
    func createWebhook(
        _ id: String, of name: String, secret: [UInt8], audit: AuditRow,
        fill: (inout AccountWebhook) async throws -> Void
    ) async throws -> AccountWebhook {
        guard self.node.history != nil else { throw HistoryFailure.off }
        try await self.node.readBarrier()
        for _ in 0..<Self.webhookRacesMax {
            var batch = try await self.batch(forRowsOf: name)
            let rows = try await self.node.readRows(AccountWebhook.self)
            let keys = (0..<AccountWebhook.slotsMax).map { AccountWebhook.key(name, slot: $0) }
            let free = keys.firstIndex { rows[$0] == nil }
            let slot = free ?? 0
            let sealed = try await self.node.seal.seal(
                secret, for: AccountWebhook.table, keys[slot])
            var hook = AccountWebhook(
                account: name, slot: slot, id: id, createdAt: SystemClock.wallTime(), secret: sealed
            )
            try await fill(&hook)
            let others = rows.all(prefix: RowKey(name)).map(self.declared.resolved)
            if let twin = others.first(where: hook.duplicates) {
                throw APIError(
                    .webhookExists, "the webhook \(twin.id) already posts these events to this URL")
            }
            guard free != nil else {
                throw APIError(
                    .conflict, "an account can have \(AccountWebhook.slotsMax) webhooks; delete one"
                )
            }
            // A concurrent request may have found another slot free.
            for key in keys where key != hook.key {
                if let found = rows.versioned(key) {
                    batch.require(found)
                } else {
                    batch.delete(AccountWebhook.self, key, if: .absent)
                }
            }
            batch.put(hook, if: .absent)
            if try await self.commitUnlessConflict(batch, audit) { return hook }
        }
        throw Self.tooManyRaces
    }

    /// Returns the start of a batch that adds a webhook, and fails if its account is deleted.
    func batch(forRowsOf name: String) async throws -> TableBatch {
        if name.isEmpty { return TableBatch() }
        guard let batch = try await self.node.batch(forRowsOf: name) else {
            throw APIError(.noSuchAccount, "the cluster keeps no account of that name")
        }
        return batch
    }

    /// - Parameter edit: gets the row without its declared values. Nil deletes the webhook.
    /// - Returns: the webhook as it is stored, or as it was before its deletion.
    func changeWebhook(
        _ hook: AccountWebhook, audit: AuditRow,
        edit: (AccountWebhook) async throws -> AccountWebhook?
    ) async throws -> AccountWebhook {
        for _ in 0..<Self.webhookRacesMax {
            guard let found = try await self.node.tables.row(AccountWebhook.self, hook.key),
                found.row.id == hook.id
            else { throw Self.noSuchWebhook }
            var batch = TableBatch()
            let changed = try await edit(found.row)
            batch.add(
                AccountWebhook.table.id, hook.key, changed?.value, if: .version(found.version),
                else: .refuseBatch)
            if try await self.commitUnlessConflict(batch, audit) { return changed ?? found.row }
        }
        throw Self.tooManyRaces
    }

    /// The event that a request to skip means.
    func eventToSkip(_ named: String?, of hook: AccountWebhook) async throws(APIError) -> String {
        if let named {
            let parts = named.split(separator: ".")
            guard parts.count == 5, EventKind(label: parts[4]) != nil,
                named.utf8.count <= AccountWebhook.eventIDBytesMax,
                named.utf8.allSatisfy({ $0 > 0x20 && $0 < 0x7F })
            else { throw .invalid("event_id takes the `event_id` of an event") }
            return named
        }
        let attempts = await self.attempts(of: hook).attempts
        guard let last = attempts.first(where: { !$0.isTest }), !last.isConfirmed else {
            throw APIError(.conflict, "the last request has not failed, so nothing is skipped")
        }
        guard let id = last.eventID else {
            throw APIError(
                .conflict,
                "the failed request had \(last.events) events; name one, or try again when the "
                    + "retries have singled out the refused one")
        }
        return id
    }

    /// False if another change came first.
    private func commitUnlessConflict(_ batch: TableBatch, _ audit: AuditRow) async throws -> Bool {
        switch try await self.node.tables.change(batch, audit: audit) {
        case .applied: return true
        case .conflict: return false
        case .full: throw APIError(.conflict, "the cluster has no room for more webhooks")
        case .invalid: throw APIError.invalid("the webhook cannot be stored")
        }
    }

    /// The position before the webhook's first event from `time` on, or before a gap that may have
    /// had some. It is never after an event that still waits.
    func replayStart(of hook: AccountWebhook, since time: WallTime) async throws
        -> EventPosition
    {
        guard let scope = self.scope(of: hook) else { throw Self.noSuchWebhook }
        var filter = EventFilter()
        filter.confine(to: scope)
        filter.since = time
        let created = EventCursor(
            cluster: await self.node.state().cluster,
            position: EventPosition(index: self.accounts.id(named: hook.account).storedIndex))
        let page = try await self.history.events(.after(created), filter, limit: 1, wait: .zero)
            .page
        let saved = try await self.progress(of: [hook])[0].position
        return WebhookItem.all(of: page).map(\.before).reduce(min(saved, page.next), min)
    }

    /// Returns where a new `[[webhook]]` begins, or nil if the history cannot be read now.
    func firstPosition(of entry: DeclaredWebhooks.Entry) async -> EventPosition? {
        var filter = EventFilter()
        filter.since = entry.declaredAt
        do {
            let page = try await self.history.events(.oldest, filter, limit: 1, wait: .zero).page
            return page.events.first.map { EventPosition(index: $0.index - 1) } ?? page.next
        } catch {
            return nil  // the history logs its faults
        }
    }
}

extension AccountWebhook {
    /// Whether both post the same events to the same URL, however these are spelled or ordered.
    /// Both meanings of `bounced` count as one, so a script that is run again creates no twin.
    func duplicates(_ other: Self) -> Bool {
        func sets(_ filter: WebhookFilter) -> [Set<String>] {
            let kinds = filter.kinds.flatMap { EventKind.selected(by: $0)?.map(\.label) ?? [$0] }
            return [kinds, filter.tags, filter.lists, filter.streams, filter.domains].map {
                Set($0)
            }
        }
        return WebURL(self.url) == WebURL(other.url)
            && sets(self.selection) == sets(other.selection)
    }
}
