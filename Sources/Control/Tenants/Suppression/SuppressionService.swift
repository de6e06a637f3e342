// SuppressionService.swift - reads and edits the suppression lists: the operator's and accounts'.
//
// Never     adds an entry by itself. Complaints, unsubscribes and late bounces suppress when their
//           event is applied, in Sources/State/MailQueue/Late/LateEvents.swift.
// Never     touches another list than the given one: an account's keys all begin with its name.
// See       QueueModel/Tables/Suppression, for the rows.

package import Cluster
package import Directories
import MailQueue
import Networking
import NodeAPI
import Primitives
import QueueModel
import SMTP
import Synchronization
import Tables

package final class SuppressionService: Sendable {
    /// One request looks at no more entries, so that it ends within seconds.
    private static let searchedGlobalEntriesMax = 1_000_000
    /// An account's request looks at no more entries, so that it leaves the disk to others.
    private static let searchedAccountEntriesMax = 100_000

    let node: NodeAccess
    let accounts: ClusterAccounts
    /// `foldOldNames` is running, or has nothing more to do.
    let skipsFolding = Atomic(false)

    package init(_ node: NodeAccess, accounts: ClusterAccounts) {
        self.node = node
        self.accounts = accounts
    }

    // MARK: Reading.

    func page(
        of list: SuppressionList, _ filter: SuppressionFilter, limit: Int
    ) async throws(NodeError) -> SuppressionPage {
        var filter = filter
        if let address = filter.address { filter.address = try Self.canonical([address])[0] }
        switch list {
        case .global: return try await self.globalPage(filter, limit: limit)
        case .account(let name, _):
            try await self.node.readBarrier()
            var page = try await self.page(ofAccount: name, filter, limit: limit)
            if let address = filter.address, page.next == nil, !filter.stopsUnmarkedMail {
                let inherited = try await self.inheritedEntries(of: address, account: name)
                page.entries += inherited.filter(filter.matches)
            }
            return page
        }
    }

    private func globalPage(
        _ filter: SuppressionFilter, limit: Int
    ) async throws(NodeError) -> SuppressionPage {
        let start = await self.node.wallTime(of: .zero)
        var page = try await self.node.read { queue, _ in
            SuppressionPage(
                total: queue.records.suppressionCount,
                isEnabled: queue.records.suppressionPolicy.isOn)
        }
        let entry = { (row: Suppression) in SuppressionEntry(row, queueStart: start) }
        if let address = filter.address {
            var row: Suppression?
            for name in await self.storedNames(of: [address], account: "") where row == nil {
                row = try await self.node.tables.row(Suppression.self, Suppression.key(name))?.row
            }
            if let row, filter.matches(entry(row)) { page.entries = [entry(row)] }
        } else {
            var after: RowKey? = Suppression.key(filter.after ?? "")
            var searched = 0
            while after != nil, page.entries.count <= limit, page.next == nil {
                let found = try await self.node.tables.page(
                    Suppression.self, after: after,
                    limit: filter.since == nil ? limit + 1 : RowScan.rowsMax)
                page.entries += found.rows.map { entry($0.row) }.filter(filter.matches)
                after = found.next
                searched += found.rows.count
                if after != nil, searched >= Self.searchedGlobalEntriesMax {
                    page.next = found.rows.last?.row.address
                }
            }
        }
        if page.entries.count > limit {
            page.entries.removeSubrange(limit...)
            page.next = page.entries.last?.position
        }
        return page
    }

    /// Call after a read barrier, with a canonical address. It leaves out inherited entries.
    func page(
        ofAccount account: String, _ filter: SuppressionFilter, limit: Int
    ) async throws(NodeError) -> SuppressionPage {
        var prefixes = [RowKey(account)]
        if let address = filter.address {
            let names = await self.storedNames(of: [address], account: account)
            prefixes = names.map { AccountSuppression.key(account, $0) }.sorted()
        }
        let start = await self.node.wallTime(of: .zero)
        var page = try await self.node.read { queue, _ in
            SuppressionPage(
                total: queue.records.tables.count(of: AccountSuppression.table, owner: account))
        }
        var after = filter.after.map { Self.key(after: $0, of: account) }
        var searched = 0
        var last: SuppressionEntry?
        if let after { prefixes.removeAll { $0 < after && !after.hasPrefix($0) } }
        while let prefix = prefixes.first {
            let found = try await self.node.tables.page(
                AccountSuppression.self, prefix: prefix,
                after: after.flatMap { $0 < prefix ? nil : $0 },
                limit: searched == 0 ? limit + 1 : RowScan.rowsMax)
            for row in found.rows.map(\.row) {
                var entry = SuppressionEntry(row.entry, queueStart: start)
                entry.scope = row.scope
                entry.cause = row.cause
                entry.author = row.author
                let isRepeat =
                    filter.stopsUnmarkedMail && page.entries.last?.address == entry.address
                let matches = filter.matches(entry) && !isRepeat
                let isFull = matches && page.entries.count == limit
                if isFull || searched == Self.searchedAccountEntriesMax {
                    page.next = last?.position
                    return page
                }
                if matches { page.entries.append(entry) }
                last = entry
                searched += 1
            }
            after = found.next
            if after == nil { prefixes.removeFirst() }
        }
        return page
    }

    /// A comma after the last `@` begins the scope, since neither a domain nor a scope has one.
    private static func key(after position: String, of account: String) -> RowKey {
        let domain = position.lastIndex(of: "@") ?? position.startIndex
        let comma = position[domain...].firstIndex(of: ",") ?? position.endIndex
        return AccountSuppression.key(account, String(position[..<comma]))
            + RowKey(String(position[comma...].dropFirst()))
    }

    // MARK: Changes.

    /// - Returns: how many entries were added or removed.
    @discardableResult
    func edit(_ list: SuppressionList, _ edit: SuppressionEdit) async throws(NodeError) -> Int {
        if list == .global, case .addImported(let entries) = edit,
            entries.contains(where: { $0.scope != .allMail })
        {
            return try await self.addWithoutAccount(entries)
        }
        let changed = try await self.apply(edit, to: list)
        // Other nodes may have leased mail that the new entries stop.
        switch edit {
        case .add, .addImported, .replace: await self.node.waitUntilPeersApply()
        case _: break
        }
        return changed
    }

    private func apply(_ edit: SuppressionEdit, to list: SuppressionList) async throws(NodeError)
        -> Int
    {
        if list == .global { try await self.prepareGlobalList(for: edit) }
        switch edit {
        case .add(let entries), .addImported(let entries):
            return try await self.add(entries, to: list, replaces: false)
        case .replace(let entry): return try await self.add([entry], to: list, replaces: true)
        case .remove(let addresses, let scope):
            return try await self.remove(addresses, scope, from: list)
        case .removeSince(let time): return try await self.removeAutomatic(since: time, from: list)
        }
    }

    private func prepareGlobalList(for edit: SuppressionEdit) async throws(NodeError) {
        try await self.node.awaitQuorum()
        let isOn = try await self.node.prepareSuppression()
        switch edit {
        case .add, .addImported, .replace:
            guard isOn else {
                throw .conflict("suppression is off; set suppression.enabled to true")
            }
        case .remove, .removeSince: break
        }
    }

    /// Adds all entries or none.
    private func add(
        _ entries: [SuppressionEntry], to list: SuppressionList, replaces: Bool
    ) async throws(NodeError) -> Int {
        let placed = try await self.placingComplaints(entries, in: list)
        let entries = try await self.protectingFromUndo(placed, in: list)
        var batch = TableBatch()
        let now = SystemClock.wallTime()
        let start = await self.node.wallTime(of: .zero)
        let addresses = try Self.canonical(entries.map(\.address))
        try await self.node.learnKeys(
            in: entries.compactMap { Path.pastedAddress($0.address) }, of: list.accountName)
        for (entry, address) in zip(entries, addresses) {
            var row = Suppression(
                Suppression.folded(address), since: .zero,
                isAutomatic: entry.isAutomatic && entry.cause == .bounce, reason: entry.reason)
            row.listedAt = entry.since ?? now
            row.expiry = entry.expires.map { QueueTime.zero + max(.zero, $0 - start) }
            row.batch = entry.batch
            switch list {
            case .global: batch.suppress(row)
            case .account(let name, _):
                batch.put(
                    AccountSuppression(
                        row, account: name, scope: entry.scope, cause: entry.cause,
                        author: entry.author),
                    if: replaces ? .always : .absentOrEvictable, else: .skip)
            }
        }
        guard case .account(_, let keyID) = list else {
            return try await self.commit(batch, to: list)
        }
        let result = try await self.node.tables.change(batch, by: keyID)
        if case .applied(let changed) = result { return Int(changed) }
        guard case .full = result else { throw NodeError(result) }
        throw .conflict("the account's suppression list is full; remove some entries")
    }

    private func remove(
        _ addresses: [String], _ scope: SuppressionScope, from list: SuppressionList
    ) async throws(NodeError) -> Int {
        let given = try Self.canonical(addresses)
        // An address has a further name for each key with which the list has hashed addresses.
        let names = await self.storedNames(of: given, account: list.accountName)
        var removed = 0
        for some in names.slices(of: TableBatch.changesMax / 2) {
            removed += try await self.remove(names: some, scope, from: list)
        }
        guard case .account(let name, let keyID) = list else { return removed }
        if scope == .allLists { removed += try await self.removeComplaints(given, from: list) }
        return try await removed + self.liftInherited(given, scope, account: name, by: keyID)
    }

    private func remove(
        names: [String], _ scope: SuppressionScope, from list: SuppressionList
    ) async throws(NodeError) -> Int {
        var firstBounces = TableBatch()
        var entries = TableBatch()
        for address in names {
            switch list {
            case .global:
                firstBounces.delete(FirstBounce.self, FirstBounce.key(address))
                entries.delete(Suppression.self, Suppression.key(address))
            case .account(let name, _):
                firstBounces.delete(AccountFirstBounce.self, AccountFirstBounce.key(name, address))
                entries.delete(
                    AccountSuppression.self, AccountSuppression.key(name, address, scope))
            }
        }
        if scope == .allMail { _ = try await self.commit(firstBounces, to: list) }
        return try await self.commit(entries, to: list)
    }

    private func removeAutomatic(
        since time: WallTime, from list: SuppressionList
    ) async throws(NodeError) -> Int {
        let since = await self.queueTime(of: time)
        switch list {
        case .global:
            _ = try await self.node.tables.deleteEvictable(from: FirstBounce.table, since: since)
            return try await self.node.tables.deleteEvictable(from: Suppression.table, since: since)
        case .account(let name, let keyID):
            try await self.node.readBarrier()
            _ = try await self.deleteEvictable(
                AccountFirstBounce.self, of: name, since: since, by: keyID)
            return try await self.deleteEvictable(
                AccountSuppression.self, of: name, since: since, by: keyID)
        }
    }

    private func deleteEvictable<Row: TableRow>(
        _ type: Row.Type, of account: String, since: QueueTime, by keyID: String
    )
        async throws(NodeError) -> Int
    {
        try await self.node.tables.update(
            type, prefix: RowKey(account), pageRows: TableBatch.changesMax / 2, by: keyID
        ) { found, batch in
            if let order = found.row.evictionOrder, order >= since {
                batch.delete(found, else: .skip)
            }
        }
    }

    func commit(_ batch: TableBatch, to list: SuppressionList) async throws(NodeError)
        -> Int
    {
        switch list {
        case .global: try await self.node.tables.commit(batch)
        case .account(_, let keyID): try await self.node.tables.commit(batch, by: keyID)
        }
    }

    func storedNames(of addresses: [String], account: String) async -> [String] {
        await self.node.peek { queue, _ in
            var names: [String] = []
            for address in addresses {
                names += queue.records.storedNames(of: address, account: account)
            }
            return names
        }
    }

    private func queueTime(of time: WallTime) async -> QueueTime {
        QueueTime.zero + (time - (await self.node.wallTime(of: .zero)))
    }

    static func canonical(_ addresses: [String]) throws(NodeError) -> [String] {
        try addresses.map { text throws(NodeError) in
            guard let address = Path.pastedAddress(text) else { throw .badAddress(text) }
            return AddressKey.stored(address)
        }
    }
}

extension SuppressionEntry {
    /// - Parameter queueStart: the wall time of queue time zero.
    fileprivate init(_ row: Suppression, queueStart: WallTime) {
        self.init(
            address: row.address, cause: row.isAutomatic ? .bounce : .operatorEntry,
            reason: row.reason, since: row.listedAt ?? queueStart + (row.since - .zero),
            isAutomatic: row.isAutomatic, expires: row.expiry.map { queueStart + ($0 - .zero) },
            batch: row.batch)
    }

    /// The entry's place, as `SuppressionFilter.after` takes it.
    fileprivate var position: String {
        self.scope == .allMail ? self.address : "\(self.address),\(self.scope.keyText)"
    }
}
