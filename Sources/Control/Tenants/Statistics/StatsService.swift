// StatsService.swift - answers a query for statistics: its rows, their order and their pages.
//
// See       StatsRequest, StatsReader; Docs/Internals/History.md#statistics.

package import API
package import Cluster
package import Directories
import MailQueue
import Networking
import NodeAPI
import Primitives
import QueueModel
import Tables

package final class StatsService: Sendable {

    let node: NodeAccess
    let accounts: ClusterAccounts
    private let queue: any TenantQueue  // `any`: Operations is beside this target

    package init(_ node: NodeAccess, accounts: ClusterAccounts, queue: any TenantQueue) {
        self.queue = queue
        self.node = node
        self.accounts = accounts
    }

    /// - Parameter isConfined: the account or the platform of the query asks itself.
    package func statistics(_ query: StatsQuery, isConfined: Bool) async throws -> StatsDocument {
        let request = try StatsRequest(query, at: SystemClock.wallTime())
        let (account, order) = (query.account?.lowercased(), try StatsOrder(query.sort))
        guard account != "" else { throw APIError.invalid("account takes a name") }
        guard request.by != .source || account == nil else {
            throw APIError.invalid("source addresses are not counted for each account")
        }
        guard query.isIncoming != true || account == nil else {
            throw APIError.invalid("incoming mail belongs to no account")
        }
        let (view, accounts) = try await self.node.readLastKnown { queue, now in
            (
                queue.statistics.view(in: queue.records),
                queue.records.tables.rows(AccountRow.self, at: now)
            )
        }
        var scope = StatsScope(
            account: account, isConfined: isConfined, by: request.by, accounts: accounts,
            isIncoming: query.isIncoming)
        if let name = account.flatMap({ Platform.name(ofOwner: $0) }), isConfined {
            scope.account = nil
            scope.platform = AccountScope(.platform(name)) { accounts[RowKey($0)] }
        }
        scope.isTransactional = query.isTransactional
        // Waiting mail has no source address yet.
        let waiting = request.by == .source ? WaitingTimes() : await self.queue.waitingTimes()
        var reader = StatsReader(self.node.tables, view, waiting, request, scope)
        try await reader.readTotals()
        if let account = scope.account, reader.groups.isEmpty {
            try await self.accounts.require(account)
        }
        var answer = StatsDocument()
        (answer.account, answer.by, answer.step) = (scope.account, query.by, query.step)
        (answer.since, answer.until) = (request.since.rfc3339, request.until.rfc3339)
        answer.total = StatsRow(reader.groups.reduce(into: Tally()) { $0 += $1.tally })
        if reader.incoming.volume > 0 { answer.incoming = StatsRow(reader.incoming) }
        guard request.by != nil else {
            answer.rows = try await reader.allPeriods(of: request) ?? [answer.total]
            return answer
        }
        let sorted = order.sorted(reader.groups)
        let page = try query.page(of: sorted, rowsMax: scope.rowsMax) {
            request.step == nil
                ? 1 : min(reader.groups[$0].periods, request.ranges[0].periods.count)
        }
        (answer.names, answer.next) = (
            sorted.count, page.endIndex < sorted.count ? page.endIndex : nil
        )
        answer.rows = try await reader.rows(of: Array(page), step: request.step)
        return answer
    }
}

extension StatsQuery {
    /// - Parameter rows: of one name.
    fileprivate func page(
        of sorted: [Int], rowsMax: Int, rows: (Int) -> Int
    ) throws(APIError) -> ArraySlice<Int> {
        let isCSV = self.format == "csv"
        let all = sorted.dropFirst(self.offset ?? 0)
            .prefix(self.limit ?? (isCSV ? .max : Self.usualLimit))
        var count = 0
        let page = all.prefix { index in
            count += rows(index)
            return count <= (isCSV ? rowsMax : Self.pageRows) || index == all.first
        }
        // CSV has no place to say that more follows.
        guard !isCSV || page.count == all.count else {
            throw .invalid(
                "the answer has more than \(rowsMax) rows; choose a limit, a longer step or a "
                    + "later since")
        }
        return page
    }
}

extension StatsReader {
    /// A row for each period, also without events; nil without a step.
    fileprivate mutating func allPeriods(of request: StatsRequest) async throws -> [StatsRow]? {
        guard let step = request.step else { return nil }
        let series = try await self.readSeries(of: Array(self.groups.indices))[0] ?? [:]
        return request.ranges[0].periods.map {
            StatsRow(series[$0] ?? Tally(), time: step.start(of: $0))
        }
    }

    fileprivate mutating func rows(of page: [Int], step: Resolution?) async throws -> [StatsRow] {
        guard let step else {
            return page.map { StatsRow(self.groups[$0].tally, name: self.groups[$0].name) }
        }
        let series = try await self.readSeries(of: page)
        return page.flatMap { index in
            (series[index] ?? [:]).sortedByKey.map {
                StatsRow($1, name: self.groups[index].name, time: step.start(of: $0))
            }
        }
    }
}

private struct StatsOrder {
    /// Nil: by the sum of all events.
    private let member: String?

    init(_ member: String?) throws(APIError) {
        let members = StatsRow.schema.members.map(\.name).filter { $0 != "time" }
        guard member.map(members.contains) ?? true else {
            throw .invalid("sort takes one of \(members.joined(separator: ", "))")
        }
        self.member = member
    }

    /// Indexes of `groups`. Equal ones go by name, so all nodes agree.
    func sorted(_ groups: [StatsReader.Group]) -> [Int] {
        let values: [Double] = groups.map { group in
            guard let member else { return Double(group.tally.volume) }
            return member == "name" ? 0 : StatsRow(group.tally).json[member]?.asReal ?? -1
        }
        return groups.indices.sorted {
            values[$0] != values[$1] ? values[$0] > values[$1] : groups[$0].name < groups[$1].name
        }
    }
}

extension StatsRow {
    init(_ tally: Tally, name: String? = nil, time: WallTime? = nil) {
        self.init()
        (self.name, self.time) = (name, time?.rfc3339)
        (self.accepted, self.delivered) = (tally[.accepted], tally[.delivered])
        (self.deferred, self.returned) = (tally[.deferred], tally[.returned])
        (self.expired, self.dropped) = (tally[.expired], tally[.dropped])
        (self.suppressed, self.bounced) = (tally[.suppressed], tally[.bounced])
        (self.complained, self.unsubscribed) = (tally[.complained], tally[.unsubscribed])
        (self.test, self.answered) = (tally[.test], tally[.answered])
        (self.badMailboxes, self.reportable) = (tally[.badMailboxes], tally[.reportable])
        self.reportedComplaints = tally[.reportedComplaints]
        self.badMailboxRate = Self.rate(self.badMailboxes, of: self.answered)
        self.complaintRate = Self.rate(self.reportedComplaints, of: self.reportable)
        let times = tally.deliveryTimes
        let count = times.reduce(0, &+)
        guard count > 0 else { return }
        func within(percent: UInt64) -> UInt64? {
            var sum: UInt64 = 0
            return zip(times, Tally.classEnds).first {
                sum += $0.0
                return sum * 100 >= count * percent
            }?.1
        }
        self.deliveryMean = tally[.deliveryMilliseconds] / count
        (self.deliveryMedian, self.deliveryP95) = (within(percent: 50), within(percent: 95))
    }

    /// In whole millionths, which keeps answers short. Reports about the mail of an earlier
    /// period can outnumber `whole`.
    package static func rate(_ count: UInt64, of whole: UInt64) -> Double? {
        whole == 0 ? nil : (Double(min(count, whole)) / Double(whole) * 1e6).rounded() / 1e6
    }
}
