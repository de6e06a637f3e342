// AccountSearch.swift - lists the managed accounts, with filters, sorting and pages.
//
// An operator with thousands of accounts needs to find the few that cause trouble. For example,
// `sort=worst` lists first the accounts that are reported for their bounces or complaints, then the
// paused accounts, and then the rest, each group by severity.
//
// Such an order must visit every account. It reads only the records that the automatic pause has in
// memory, and neither statistics nor history. Those records belong to the node's event loop, which
// also handles mail, so the search ranks 500 accounts at a time. Only the accounts of the requested
// page are converted into JSON documents.
//
// See       AccountService; Docs/Guides/Accounts.md.

package import API
import Cluster
import Directories
import MailQueue
import Networking
import Primitives
import Tables

private struct AccountSearch: Sendable {
    enum Order: String { case name, worst, queued }
    enum State: String { case active, paused, reported }

    /// The search ranks this many accounts before it yields the event loop.
    static let sliceAccounts = 500

    let text: [UInt8]
    let state: State?
    let order: Order
    /// The offset is nil if the order is by name. The query's `after` is then a name.
    let offset: Int?

    init(_ query: AccountsQuery) throws(APIError) {
        guard let order = Order(rawValue: query.sort ?? "name") else {
            throw .invalid("sort takes name, worst or queued")
        }
        self.state = query.state.flatMap(State.init)
        guard self.state != nil || query.state == nil else {
            throw .invalid("state takes active, paused or reported")
        }
        guard query.search != "" else { throw .invalid("search takes a part of a name or domain") }
        (self.text, self.order) = (Array((query.search ?? "").lowercased().utf8), order)
        self.offset = order == .name ? nil : Int(query.after ?? "0")
        guard order == .name || self.offset ?? -1 >= 0 else {
            throw .invalid("after takes the next of a page with the same sort")
        }
    }

    func finds(_ name: String) -> Bool {
        let name = Array(name.utf8)
        guard name.count >= self.text.count else { return false }
        return (0...name.count - self.text.count).contains { name[$0...].starts(with: self.text) }
    }

    /// Returns nil if the account lacks the requested state. A higher rank is listed first.
    func rank(_ row: ManagedAccount, in queue: borrowing MailQueue, at now: WallTime) -> Rank? {
        if self.state == .paused, row.pause == nil { return nil }
        if self.state == .active, row.pause != nil || row.life != .active { return nil }
        let needsFinding = self.order == .worst || self.state == .reported
        let finding = needsFinding ? queue.brakeFinding(of: row.id, at: now) : nil
        if self.state == .reported, finding?.isReported != true { return nil }
        switch self.order {
        case .name: return (0, 0)
        case .queued: return (0, Double(queue.usedQuota(ofAccount: row.name).messages))
        case .worst:
            let tier = finding?.isReported == true ? 2 : row.pause == nil ? 0 : 1
            return (tier, finding?.severity ?? 0)
        }
    }

    typealias Rank = (tier: Int, number: Double)
}

extension AccountService {
    package func listAccounts(
        _ query: AccountsQuery, of platform: String?
    ) async throws -> AccountsDocument {
        let search = try AccountSearch(query)
        let found = try await self.accounts(foundBy: search, of: platform)
        let start = search.offset ?? found.prefix { $0.name <= query.after ?? "" }.count
        let limit = query.limit ?? AccountsQuery.usualLimit
        let page = found.dropFirst(start).prefix(limit)
        var list = AccountsDocument()
        (list.accounts, list.total) = (await self.documents(of: Array(page)), found.count)
        if page.endIndex < found.count {
            list.next = search.offset == nil ? page.last?.name : "\(page.endIndex)"
        }
        if query.after == nil, search.state == nil, platform == nil {
            list.inSettings = Array(
                self.accounts.configuredNames.filter(search.finds).sorted().prefix(limit))
        }
        return list
    }

    /// Accounts of equal rank are ordered by name, so that all nodes agree.
    private func accounts(
        foundBy search: AccountSearch, of platform: String?
    ) async throws -> [ManagedAccount] {
        let (accounts, domains) = try await self.node.readLastKnown { queue, now in
            (
                queue.tables.rows(ManagedAccount.self, at: now),
                queue.tables.rows(SigningDomain.self, at: now)
            )
        }
        var rows = accounts.all().filter { $0.life != .deleted && $0.isReached(by: platform) }
        if !search.text.isEmpty {
            let owners = Set(domains.all().filter { search.finds($0.name) }.map(\.account))
            rows = rows.filter { search.finds($0.name) || owners.contains($0.name) }
        }
        guard search.order != .name || search.state != nil else { return rows }
        let now = SystemClock.wallTime()
        var ranks: [AccountSearch.Rank?] = []
        while ranks.count < rows.count {
            try Task.checkCancellation()
            let slice = rows[ranks.count...].prefix(AccountSearch.sliceAccounts)
            ranks += await self.node.peek { queue, _ in
                var ranks: [AccountSearch.Rank?] = []
                for row in slice { ranks.append(search.rank(row, in: queue, at: now)) }
                return ranks
            }
        }
        let ranked = ranks.enumerated().compactMap { index, rank in rank.map { (index, $0) } }
        return ranked.sorted { $0.1 != $1.1 ? $0.1 > $1.1 : $0.0 < $1.0 }.map { rows[$0.0] }
    }
}
