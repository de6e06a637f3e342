// AccountRemoval.swift - deletes an account: its mail, and its rows in all tables.
//
// An account can have more mail and rows than one Raft log entry can remove, and a node may crash
// in the middle of the work. The account's row therefore records the progress of the deletion:
//
// 1. One entry marks the row as `dropping`. The account's API keys fail, new mail is refused, and
//    queued mail stops. An account that has mail can be deleted only with `drop_mail`.
// 2. Many entries drop the mail, revoke the keys, and remove the account's rows from other tables.
//    The caller must choose whether a suppression list with more than bounces goes too.
// 3. When no mail is left, the row is marked as `deleted`, which frees the name. The row expires
//    after a day.
//
// Any node may repeat steps 2 and 3, and the leader does so for every `dropping` account, which
// completes a deletion after a crash. The request itself waits for at most 5 seconds.
//
// Each batch of step 2 is applied only if the account's row is unchanged. For example, a node
// stalls while deleting `shop`, the leader finishes the deletion, and an operator creates a new
// `shop`. The stalled node's next batch fails, and removes nothing from the new account.
//
// See       Docs/Internals/Access.md#deletion.

import API
import Cluster
import Directories
import Logging
import MailQueue
import Networking
import NodeAPI
import Primitives
import QueueModel
import Raft
import SMTP
import Settings
import Synchronization
import Tables
import Tenants

extension AccountService {
    /// One batch deletes at most this many of an account's rows.
    private static let rowsPerRemovalBatch: Int = 1000

    /// A longer suppression list needs a choice whatever it holds, so that the search is brief.
    private static let searchedSuppressionsMax = 100_000

    /// How long a request waits for the removal.
    private static let removalTimeout = Duration.seconds(5)

    /// Removes the account's rows from other tables. This is safe to repeat, even after a crash.
    /// Commit each batch with `commit(_:whileRemoving:)`.
    private func removeData(of account: Versioned<AccountRow>) async throws(NodeError) {
        try await self.revokeKeys(of: account)
        let tables = await self.node.peek { queue, _ in queue.records.tablesOfAccounts }
        for table in tables where !account.row.mayHaveRows(in: table) {
            try await self.removeRows(of: account, from: table)
        }
    }

    func deleteAccount(
        _ name: String, dropsMail: Bool, keepsSuppressions: Bool?, of platform: String?,
        audit: AuditRow
    ) async throws -> AccountDocument {
        var document = try await self.edit(name, of: platform, audit) { account, platform in
            // A platform could otherwise recreate the account without the pause.
            try platform?.refuseForeignPause(of: account)
            try self.checkDeletion(of: account, by: platform)
            let name = account.name
            let count = await self.node.peek { [account] queue, _ in
                queue.load(of: account).messages
            }
            guard dropsMail || count == 0 else {
                throw APIError(
                    .mailQueued,
                    "\(name) has \(count) \(count == 1 ? "message" : "messages") in the queue; "
                        + "wait until it is empty, or drop it with drop_mail=true (--drop-mail)")
            }
            if keepsSuppressions == nil {
                if platform == nil { try await self.refuseIfListIsShared(of: name) }
                try await self.refuseIfListHasOptOuts(of: name, mayKeep: platform == nil)
            } else if platform != nil, keepsSuppressions == true {
                throw APIError(.forbidden, "only an operator can keep a deleted account's list")
            }
            account.keepsSuppressions = keepsSuppressions == true
            (account.life, account.dropsMail) = (.dropping, dropsMail)
        }
        if try await self.awaitRemoval(of: document.name)?.row.life != .dropping {
            (document.state, document.queuedMessages, document.queuedBytes) = ("deleted", 0, 0)
        }
        return document
    }

    /// A later account of the name would get the declared domains, keys and webhooks. A platform
    /// must not free the clients that an admin has bound, or replace a disabled account.
    private func checkDeletion(of account: AccountRow, by platform: Platform?) throws(APIError) {
        try self.refuseIfDeclared(account, by: platform)
        let settings = self.accounts.settings
        if let path = settings.declaration(ownedBy: account.name) {
            // A platform does not learn the operator's paths.
            throw .declared(
                "a \(path.prefix { $0 != "[" }) of \(account.name)", at: path,
                in: platform == nil ? settings : Settings())
        }
        guard platform != nil, account.options.hasClients || account.isDisabled else { return }
        throw APIError(.forbidden, "only the operator can delete \(account.name)")
    }

    /// Requires an explicit choice about a shared suppression list. Otherwise a sender that has
    /// moved to another account would mail recipients who had unsubscribed.
    private func refuseIfListIsShared(of name: String) async throws {
        let isShared: Bool = await self.node.peek { queue, _ in
            guard queue.records.usesWishRules,
                queue.records.tables.count(of: AccountSuppression.table, owner: name) > 0
            else { return false }
            return !queue.records.formerAccounts(of: name, sender: nil).isEmpty
        }
        guard isShared else { return }
        throw APIError(
            .listNeedsChoice,
            "mail outside \(name) obeys its suppression list too; choose with keep_suppressions "
                + "(--keep-suppressions or --no-keep-suppressions)")
    }

    /// New bounces restore the entries for bounces. Nothing restores the others, and unsubscribes
    /// that were added by hand or from a plain list have the cause `manual` or `import`.
    private func refuseIfListHasOptOuts(of name: String, mayKeep: Bool) async throws {
        let count = await self.node.peek { queue, _ in
            queue.records.tables.count(of: AccountSuppression.table, owner: name)
        }
        guard count > 0 else { return }
        if count <= Self.searchedSuppressionsMax {
            let found = try await self.node.tables.rows(
                AccountSuppression.self, prefix: RowKey(name), limit: 1
            ) { $0.cause != .bounce }
            if found.isEmpty { return }
        }
        let keeping =
            mayKeep ? "keep it with keep_suppressions=true (--keep-suppressions), or " : ""
        throw APIError(
            .listNeedsChoice,
            "the suppression list of \(name) may have people who have unsubscribed or complained; "
                + "\(keeping)save it with `posthouse suppress export --account \(name)` and "
                + "delete it with keep_suppressions=false (--no-keep-suppressions)")
    }

    /// Before a name is used again, the removal is repeated: the queue's own rules, such as
    /// `recordOptOut`, may have added a row since.
    ///
    /// - Parameter keepsSuppressions: whether the new account takes over a list that was kept. Only
    ///   the operator knows whether the name goes to the same customer.
    func clearName(
        of former: Versioned<AccountRow>, keepsSuppressions: Bool?
    ) async throws -> Versioned<AccountRow>? {
        var row = former.row
        if row.keepsSuppressions {
            guard let keepsSuppressions else {
                throw APIError(
                    .listNeedsChoice,
                    "a deleted account \(row.name) has left its suppression list; take it over "
                        + "with keep_suppressions=true (--keep-suppressions), delete it with "
                        + "keep_suppressions=false (--no-keep-suppressions), or use another name")
            }
            row.keepsSuppressions = keepsSuppressions
        }
        if row.life == .deleted { (row.life, row.dropsMail) = (.dropping, false) }
        if row.life != former.row.life || row.keepsSuppressions != former.row.keepsSuppressions {
            try await self.node.tables.commit(TableBatch(replacing: former, with: row, else: .skip))
        }
        let cleared = try await self.awaitRemoval(of: row.name)
        // The commit was skipped if the row had changed meanwhile.
        guard keepsSuppressions == true || cleared?.row.keepsSuppressions != true else {
            throw APIError(.conflict, "the account \(row.name) is still being deleted; try again")
        }
        return cleared
    }

    private func awaitRemoval(of name: String) async throws(NodeError) -> Versioned<AccountRow>? {
        let end = SystemClock.bootTime() + Self.removalTimeout
        self.beginRemoval(of: name)
        while true {
            let found = try await self.stored(name)
            guard found?.row.life == .dropping, SystemClock.bootTime() < end else { return found }
            try await self.node.pause()
        }
    }

    /// Call on the leader every few seconds.
    package func finishRemovals() {
        for name in self.accounts.dropping { self.beginRemoval(of: name) }
    }

    private func beginRemoval(of name: String) {
        guard self.removals.withLock({ $0.insert(name).inserted }) else { return }
        Task {
            defer { _ = self.removals.withLock { $0.remove(name) } }
            do {
                try await self.remove(name)
            } catch {
                self.node.logger.notice(
                    "the removal of an account is interrupted; the leader goes on with it",
                    metadata: ["account": "\(name)", "error": "\(error)"])
            }
        }
    }

    private func remove(_ name: String) async throws(NodeError) {
        // The index is read first, so that no mail of a later account can precede it.
        var filter = QueueFilter()
        (filter.account, filter.enqueuedBefore) = (name, await self.node.state().applied.index + 1)
        guard let account = try await self.stored(name), account.row.life == .dropping else {
            return
        }
        if account.row.dropsMail, try await self.queue.hasMail(filter) {
            do throws(NodeError) {
                try await self.queue.drop(filter, reason: "account deleted", by: "account delete")
            } catch {
                // This error means that the last message has left the queue in the meantime.
                guard case .noSuchAccount = error else { throw error }
            }
        }
        try await self.removeData(of: account)
        // Deliveries in flight and reports end by themselves; the leader looks again.
        filter.enqueuedBefore = nil
        guard try await !self.queue.hasMail(filter) else { return }
        var row = account.row
        row.life = .deleted
        try await self.node.tables.commit(TableBatch(replacing: account, with: row, else: .skip))
    }

    private func removeRows(
        of account: Versioned<AccountRow>, from table: Table
    ) async throws(NodeError) {
        var after: RowKey?
        repeat {
            let view = try await self.node.read { $0.records.tables.view(of: table, at: $1) }
            let page = try await self.node.tables.page(
                of: view, prefix: account.row.key, after: after, limit: Self.rowsPerRemovalBatch)
            var batch = TableBatch()
            for row in page.rows { batch.add(table.id, row.key, nil, if: .always, else: .skip) }
            try await self.commit(batch, whileRemoving: account)
            after = page.next
        } while after != nil
    }

    /// Commits the batch unless the account's removal has ended meanwhile.
    func commit(
        _ batch: TableBatch, whileRemoving account: Versioned<AccountRow>
    ) async throws(NodeError) {
        guard !batch.isEmpty else { return }
        var batch = batch
        batch.require(account)
        try await self.node.tables.commit(batch)
    }

    private func revokeKeys(of account: Versioned<AccountRow>) async throws(NodeError) {
        // The rows of declared keys are never deleted, so they may not fit into one batch.
        for keys in self.keys.all(of: account.row.name).slices(of: TableBatch.changesMax / 2) {
            var batch = TableBatch()
            for key in keys {
                batch.put(key.revoked(at: SystemClock.wallTime(), leavingAccount: true))
            }
            try await self.commit(batch, whileRemoving: account)
        }
    }
}
