// AccountSuppressions.swift - reads and edits the suppression list of one account.
//
// Never     another account's rows, or the operator's: every key begins with this account's name.
// See       MailQueue/Tables/AccountSuppression.

package import Cluster
package import MailQueue
import Networking
package import Primitives
package import SMTP
import Tables

extension OperatorService {
    /// - Parameters:
    ///   - account: in lower case. The caller has checked that it may use that account.
    ///   - keyID: of the key that asks, or empty.
    package func suppressions(of account: String, by keyID: String) -> AccountSuppressions {
        AccountSuppressions(service: self, keyID: keyID, account: account)
    }
}

package struct AccountSuppressions: Sendable {
    package struct Entry: Equatable, Sendable {
        package var address: String
        package var scope: SuppressionScope
        package var cause: SuppressionCause
        package var reason: String
        /// To `add`: nil for now. Never nil in a page.
        package var since: WallTime?

        package init(
            address: String, scope: SuppressionScope = .allMail, cause: SuppressionCause = .manual,
            reason: String = "", since: WallTime? = nil
        ) {
            (self.address, self.scope, self.cause) = (address, scope, cause)
            (self.reason, self.since) = (reason, since)
        }

        /// As `Filter.after` takes it.
        fileprivate var position: String {
            self.scope == .allMail ? self.address : "\(self.address),\(self.scope.text)"
        }
    }

    package struct Filter: Sendable {
        package var address: String?
        package var scope: SuppressionScope?
        /// Empty: all.
        package var causes: [SuppressionCause] = []
        package var since: WallTime?
        package var until: WallTime?
        /// The `next` of the page before.
        package var after: String?

        package init() {}

        fileprivate func matches(_ entry: Entry, at time: WallTime) -> Bool {
            (self.scope ?? entry.scope) == entry.scope
                && (self.causes.isEmpty || self.causes.contains(entry.cause))
                && (self.since ?? time) <= time && time <= (self.until ?? time)
        }
    }

    package struct Page: Sendable {
        /// By address, then scope. There may be few or none before the end.
        package var entries: [Entry] = []
        package var next: String?
        /// Of the account's whole list.
        package var total = 0
    }

    /// One request looks at no more entries, so that it leaves the disk to others.
    private static let searchedEntriesMax = 100_000

    fileprivate let service: OperatorService
    fileprivate let keyID: String
    package let account: String

    package func page(_ filter: Filter, limit: Int) async throws(NodeError) -> Page {
        let address = try OperatorService.canonical(filter.address.map { [$0] } ?? []).first
        let prefix =
            address.map { AccountSuppression.key(self.account, $0) } ?? RowKey(self.account)
        try await self.service.node.catchUp()
        let start = await self.service.wallTime(of: .zero)
        var page = Page()
        page.total = try await self.service.node.read { queue, _ in
            queue.tables.count(of: AccountSuppression.table, owner: self.account)
        }
        var (after, searched) = (filter.after.map(self.key(after:)), 0)
        var last: Entry?
        repeat {
            let found = try await self.service.tables.page(
                AccountSuppression.self, prefix: prefix, after: after,
                limit: searched == 0 ? limit + 1 : RowScan.rowsMax)
            for row in found.rows.map(\.row) {
                let time = row.entry.listedAt ?? start + (row.entry.since - .zero)
                let entry = Entry(
                    address: row.entry.address, scope: row.scope, cause: row.cause,
                    reason: row.entry.reason, since: time)
                let matches = filter.matches(entry, at: time)
                if matches && page.entries.count == limit || searched == Self.searchedEntriesMax {
                    page.next = last?.position
                    return page
                }
                if matches { page.entries.append(entry) }
                (last, searched) = (entry, searched + 1)
            }
            after = found.next
        } while after != nil
        return page
    }

    /// A comma after the last `@` begins the scope, since neither a domain nor a scope has one.
    private func key(after position: String) -> RowKey {
        let domain = position.lastIndex(of: "@") ?? position.startIndex
        let comma = position[domain...].firstIndex(of: ",") ?? position.endIndex
        return AccountSuppression.key(self.account, String(position[..<comma]))
            + RowKey(String(position[comma...].dropFirst()))
    }

    /// Adds all entries or none.
    ///
    /// - Parameter replaces: false leaves an entry as it is, unless refusals have added it.
    /// - Returns: how many were stored.
    @discardableResult
    package func add(_ entries: [Entry], replaces: Bool = false) async throws(NodeError) -> Int {
        var batch = TableBatch()
        let now = SystemClock.wallTime()
        for (entry, address) in zip(entries, try OperatorService.canonical(entries.map(\.address)))
        {
            var kept = Suppression(address, since: .zero, isAutomatic: false, reason: entry.reason)
            kept.listedAt = entry.since ?? now
            let row = AccountSuppression(
                kept, account: self.account, scope: entry.scope, cause: entry.cause)
            batch.put(row, if: replaces ? .always : .absentOrEvictable, else: .skip)
        }
        let result = try await self.service.tables.change(batch, by: self.keyID)
        if case .applied(let changed) = result { return Int(changed) }
        guard case .full = result else { throw NodeError(result) }
        throw .conflict("the account's suppression list is full; remove some entries")
    }

    /// Removes the addresses' entries of this scope. Those of other scopes stay.
    ///
    /// - Returns: how many were removed.
    @discardableResult
    package func remove(_ addresses: [String], from scope: SuppressionScope = .allMail)
        async throws(NodeError) -> Int
    {
        var (suspects, entries) = (TableBatch(), TableBatch())
        for address in try OperatorService.canonical(addresses) {
            suspects.delete(AccountSuspect.self, AccountSuspect.key(self.account, address))
            entries.delete(
                AccountSuppression.self, AccountSuppression.key(self.account, address, scope))
        }
        if scope == .allMail { try await self.service.tables.commit(suspects, by: self.keyID) }
        return try await self.service.tables.commit(entries, by: self.keyID)
    }

    /// Undoes what refusals have done since then.
    package func removeAutomatic(since time: WallTime) async throws(NodeError) -> Int {
        let since = await self.service.queueTime(of: time)
        try await self.service.node.catchUp()
        _ = try await self.deleteEvictable(AccountSuspect.self, since: since)
        return try await self.deleteEvictable(AccountSuppression.self, since: since)
    }

    private func deleteEvictable<Row: TableRow>(_ type: Row.Type, since: QueueTime)
        async throws(NodeError) -> Int
    {
        var (after, count) = (RowKey?.none, 0)
        repeat {
            let found = try await self.service.tables.page(
                type, prefix: RowKey(self.account), after: after, limit: TableBatch.changesMax / 2)
            var batch = TableBatch()
            for one in found.rows where one.row.evictionOrder.map({ $0 >= since }) == true {
                batch.delete(type, one.row.key, if: .version(one.version), else: .skip)
            }
            if !batch.isEmpty {
                count += try await self.service.tables.commit(batch, by: self.keyID)
            }
            after = found.next
        } while after != nil
        return count
    }
}
